/** The http listener, which reports a process's health, status and metrics, and may serve keys. */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { isAdmin, type Principal, UNRESTRICTED_PRINCIPAL } from '../../protocol/access.ts'
import { StoreError } from '../../protocol/errors.ts'
import type { UserDirectory } from '../../protocol/scram.ts'
import type { CertificateAuthenticator } from '../../transport/certificates.ts'
import { asError } from '../as-error.ts'
import { httpStatusOfError } from '../json-records.ts'
import { packageVersion } from '../package-version.ts'
import type { LoginChecker } from '../security/logins.ts'
import {
  type GuardedHttpOptions,
  type HttpListener,
  openGuardedHttpServer,
  PLAIN_TEXT,
  type RequestTarget,
} from './guard.ts'

export type { HttpListener }

/** The paths at which a data server serves keys. server/http/ implements them. */
export interface KeyRoutes {
  serves(path: string): boolean
  /**
   * Answers a request for a path that it `serves`. It never rejects.
   *
   * @param logIn - resolves with the caller's principal, or rejects with a `StoreError`.
   */
  answer(
    request: IncomingMessage,
    response: ServerResponse,
    target: RequestTarget,
    logIn: () => Promise<Principal>,
  ): Promise<void>
}

/** The additional headers of a response that reports an error. */
export const HEADERS_OF_ERRORS: Partial<Record<StoreError['code'], Record<string, string>>> = {
  UNAUTHENTICATED: { 'www-authenticate': 'Basic realm="catenary", charset="UTF-8"' },
  OVERLOADED: { 'retry-after': '1' },
  NOT_SERVING: { 'retry-after': '1' },
}

export const USERS_NOT_LOADED = 'this server has not loaded the users yet'

interface HttpListenerOptions extends GuardedHttpOptions {
  /** The content of `/status`. The version of the package is added to it. */
  readonly status: () => object
  /**
   * The answer to `/healthz`: null if the process is healthy, otherwise a problem that will not go away by
   * itself.
   */
  readonly unhealthy: () => string | null
  /** The answer to `/readyz`: null if clients should be sent to the process, otherwise why not. */
  readonly unready: () => string | null
  /**
   * The answer to `/syncedz`: null if a rolling restart may go on with the next process, otherwise what this
   * one waits for. Default: the answer to `/readyz`.
   */
  readonly unsynced?: (query: URLSearchParams) => string | null
  /** The page for `/metrics` (Prometheus). */
  readonly metrics: MetricsPage
  /** Handlers of further paths, for GET only. If the cluster requires logins, only admins may read them. */
  readonly routes?: Readonly<Record<string, RouteHandler>>
  /** Called when somebody has logged in for `/metrics`, `/status` or one of `routes`. */
  readonly onLogin?: (principal: Principal, request: IncomingMessage) => void
  /** Called before one of `routes` answers an admin who has logged in. */
  readonly onAdminRequest?: (
    admin: Principal,
    request: IncomingMessage,
    target: { readonly path: string; readonly query: string },
  ) => void
  /** Handlers of paths for POST. They get an empty query, and must authenticate their callers themselves. */
  readonly posts?: Readonly<Record<string, RouteHandler>> | undefined
  /** Serves `/kv` and `/changes`. Default: there are no such paths. */
  readonly keys?: KeyRoutes | undefined
  /** Checks logins (HTTP Basic), except for `CHECK_PATHS` and `posts`. Default: no login is needed. */
  readonly logins?: Pick<LoginChecker, 'check' | 'users'> | null
  /** Authenticates clients by their certificates. Default: certificates are ignored. */
  readonly certificates?: CertificateAuthenticator | null
}

interface MetricsPage {
  readonly contentType: string
  text(): Promise<string>
}

/** Handles a request. `query` is the part after the question mark. */
export type RouteHandler = (
  request: IncomingMessage,
  response: ServerResponse,
  query: URLSearchParams,
) => void

/** Creates a route that answers with the JSON of a report. `report` must not reject. */
export const jsonRoute =
  (report: () => Promise<object>): RouteHandler =>
  async (_, response) => {
    const json = JSON.stringify(await report())
    response.writeHead(200, { 'content-type': 'application/json' }).end(json)
  }

/** The paths that load balancers poll. They accept any `Host` header, and need neither a login nor TLS. */
const CHECK_PATHS = ['/healthz', '/readyz', '/syncedz']

/**
 * Serves the checks `/healthz`, `/readyz` and `/syncedz` (200 `ok`, or 503 and the reason), `/metrics` (for
 * Prometheus) and `/status` (JSON). The last two need a login if `logins` or `certificates` is set. It also
 * serves the paths of `routes`, `posts` and `keys`.
 * @throws as `listen` does, for example `EADDRINUSE`.
 */
export function openHttpListener(options: HttpListenerOptions): Promise<HttpListener> {
  const { logins = null, certificates = null, posts = {}, keys } = options
  const allowsPlain = (path: string) => CHECK_PATHS.includes(path)
  const isProtected = (path: string) =>
    logins !== null || certificates !== null || allowsPlain(path) || Object.hasOwn(posts, path)
  const rules = { isProtected, allowsPlain, servesKeys: keys !== undefined }
  return openGuardedHttpServer({ ...options, ...rules }, (request, response, target) => {
    const { path, query } = target
    if (keys?.serves(path))
      return void keys.answer(
        request,
        response,
        target,
        async () => (await logIn(request, options)) ?? UNRESTRICTED_PRINCIPAL,
      )
    if (request.method === 'POST' && Object.hasOwn(posts, path))
      return posts[path]?.(request, response, new URLSearchParams())
    if (request.method !== 'GET' && request.method !== 'HEAD')
      return void response.writeHead(405).end('only GET\n')
    if (path === '/healthz') return sendCheckResult(response, options.unhealthy())
    if (path === '/readyz') return sendCheckResult(response, options.unhealthy() ?? options.unready())
    if (path === '/syncedz')
      return sendCheckResult(
        response,
        options.unhealthy() ?? (options.unsynced ?? options.unready)(new URLSearchParams(query)),
      )
    answerAfterLogin(request, response, target, options)
  })
}

/** Answers a request for `/metrics`, `/status` or one of `routes`. Any other path gets a 404 at once. */
function answerAfterLogin(
  request: IncomingMessage,
  response: ServerResponse,
  { path, query, markAuthenticated }: RequestTarget,
  options: HttpListenerOptions,
): void {
  const route = Object.hasOwn(options.routes ?? {}, path) ? options.routes?.[path] : undefined
  if (route === undefined && path !== '/metrics' && path !== '/status') {
    const keyPaths = options.keys === undefined ? '' : '/kv, /changes, '
    const advice = `try ${keyPaths}/healthz, /readyz, /syncedz, /metrics or /status\n`
    return void response.writeHead(404, PLAIN_TEXT).end(advice)
  }
  const answer = (principal: Principal | null) => {
    if (principal !== null) options.onLogin?.(principal, request)
    if (route !== undefined && principal !== null && !isAdmin(principal))
      return refuse(
        response,
        new StoreError('FORBIDDEN', `user ${principal.name} is not an admin of all keys`),
      )
    markAuthenticated()
    if (path === '/metrics') return void sendMetrics(response, options.metrics)
    if (path === '/status') return sendStatus(response, { version: packageVersion(), ...options.status() })
    if (principal !== null) options.onAdminRequest?.(principal, request, { path, query })
    route?.(request, response, new URLSearchParams(query))
  }
  void logIn(request, options).then(answer, (error: StoreError) => refuse(response, error))
}

/**
 * Returns who has sent a request, or null if the listener needs no login.
 *
 * @throws {StoreError} `UNAUTHENTICATED`, `FORBIDDEN`, `NOT_SERVING` while the users are being loaded, or
 * `OVERLOADED` if too many logins are pending.
 */
async function logIn(
  request: IncomingMessage,
  { logins, certificates }: HttpListenerOptions,
): Promise<Principal | null> {
  if (certificates) {
    const login = certificates.authenticate(request.socket)
    if (login.type === 'refused')
      throw errorIfUsersNotLoaded(certificates.users) ?? new StoreError('FORBIDDEN', login.reason)
    return login.principal
  }
  if (!logins) return null
  const credentials = parseBasicCredentials(request.headers.authorization ?? '')
  const remote = request.socket.remoteAddress ?? ''
  const hasLeft = () => request.socket.destroyed
  const result =
    credentials === null
      ? 'refused'
      : await logins.check({ ...credentials, remote, listener: 'http', hasLeft })
  if (result === 'busy')
    throw (
      errorIfUsersNotLoaded(logins.users) ??
      new StoreError('OVERLOADED', 'this login was not checked: try again in a second')
    )
  if (result === 'refused') throw new StoreError('UNAUTHENTICATED', 'log in as a user of this cluster')
  return result
}

const errorIfUsersNotLoaded = (users: UserDirectory | null): StoreError | null =>
  users?.isComplete?.() === false
    ? new StoreError('NOT_SERVING', `${USERS_NOT_LOADED}: try again in a second`)
    : null

function refuse(response: ServerResponse, error: StoreError): void {
  const headers = { ...PLAIN_TEXT, ...HEADERS_OF_ERRORS[error.code] }
  response.writeHead(httpStatusOfError(error), headers).end(`${error.message}\n`)
}

/** Reads HTTP Basic credentials (RFC 7617); null if there are none. */
function parseBasicCredentials(
  authorization: string,
): { readonly name: string; readonly password: string } | null {
  const [, encoded] = /^Basic +([A-Za-z0-9+/=]+)$/i.exec(authorization) ?? []
  if (encoded === undefined) return null
  const text = Buffer.from(encoded, 'base64').toString('utf8')
  const colon = text.indexOf(':')
  return colon < 0 ? null : { name: text.slice(0, colon), password: text.slice(colon + 1) }
}

function sendStatus(response: ServerResponse, status: object): void {
  response.writeHead(200, { 'content-type': 'application/json' })
  response.end(`${JSON.stringify(status, null, 2)}\n`)
}

function sendCheckResult(response: ServerResponse, reason: string | null): void {
  response.writeHead(reason === null ? 200 : 503, PLAIN_TEXT).end(`${reason ?? 'ok'}\n`)
}

async function sendMetrics(response: ServerResponse, page: MetricsPage): Promise<void> {
  try {
    const text = await page.text()
    response.writeHead(200, { 'content-type': page.contentType }).end(text)
  } catch (error) {
    response.writeHead(500, PLAIN_TEXT).end(`${asError(error).message}\n`)
  }
}
