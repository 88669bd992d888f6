/**
 * A web server on the loopback interface. It serves the teaching page, and the live page, which shows the
 * state and the keys of a real cluster.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client, ServerStatus } from '../../client/index.ts'
import { type Principal, UNRESTRICTED_PRINCIPAL } from '../../protocol/access.ts'
import { StoreError } from '../../protocol/errors.ts'
import { asError } from '../../runtime/as-error.ts'
import { type HttpListener, openGuardedHttpServer, PLAIN_TEXT } from '../../runtime/http/guard.ts'
import type { KeyApi } from '../../server/http/key-api.ts'
import { builtPageDirectory, readPageFileResponse } from '../learn/page/serve/page-files.ts'
import { type LiveHealthReport, type LiveStreamEvent, LOGIN_REFUSED_MESSAGE } from './snapshot.ts'
import {
  type ClientListenerAddresses,
  ClusterStatusPoller,
  type ClusterStatusPollerOptions,
} from './status-poller.ts'
import { createStoreApi, type StoreReports } from './store-api.ts'

/** Controls for the cluster processes that the page's web server has started itself. */
interface Controls {
  /** Returns the reason why no action is allowed right now, or null if actions are allowed. */
  busy(): string | null
  processes(): readonly { readonly name: string; readonly runs: boolean }[]
  kill(name: string): Promise<void>
  restart(name: string): Promise<void>
}

/** The `StoreReports` need `keys`, because the same secret protects them. */
export interface LabServerOptions extends StoreReports {
  /** The port to listen on. 0 picks a free port. */
  readonly port: number
  /** The cluster to poll. Without it, only the teaching page is served. */
  readonly watch?: ClusterStatusPollerOptions
  readonly controls?: Controls
  /** Runs the checks of `catenary health`. It is called only while a viewer has the health page open. */
  readonly health?: (addresses: ClientListenerAddresses) => Promise<LiveHealthReport>
  /** Returns what `catenary status` says about the problems of these servers. */
  readonly remarks?: (servers: readonly ServerStatus[]) => readonly string[]
  /** Lets the page read and write keys, with the grants of the client that `connect` opens. */
  readonly keys?: {
    readonly connect: (addresses: ClientListenerAddresses) => Promise<Client>
    /** True if any account of this machine can use the store anyway. Otherwise the page needs a secret. */
    readonly areOpen?: boolean
  }
  /** Handles the requests of the board that displays a student's replicas. */
  readonly student?: (body: unknown) => Promise<unknown>
  /** The directory of the built teaching page. Default: the build's output directory. */
  readonly pageDirectory?: string
  /** The time between two polls. Default: `POLL_INTERVAL_MS`. */
  readonly everyMs?: number
}

export interface RunningLabServer {
  readonly port: number
  readonly url: string
  close(): Promise<void>
}

const HOST = '127.0.0.1'
const POLL_INTERVAL_MS = 500
/** While no browser has the page open, the interval for polling the cluster is multiplied by this factor. */
const IDLE_POLL_FACTOR = 2
/** The time between two polls while the login is refused. Each refusal costs a server a password check. */
const REFUSED_POLL_INTERVAL_MS = 3_000
/** How long a browser waits before it opens a broken event stream again. */
const STREAM_RETRY_MS = 1000
const CONTROL_REQUEST_CHARACTERS_MAX = 1024
const STUDENT_REQUEST_CHARACTERS_MAX = 1024 * 1024
/** A viewer is an open page that receives the event stream. */
const VIEWERS_MAX = 32
/** A viewer is disconnected when this many bytes are waiting to be sent to it. */
const UNSENT_BYTES_MAX = 4 * 1024 * 1024

/** @throws if the web server cannot listen on the port, for example with `EADDRINUSE`. */
export async function startLabServer(options: LabServerOptions): Promise<RunningLabServer> {
  const lab = new LabServer(options)
  await lab.open()
  return lab
}

class LabServer implements RunningLabServer {
  readonly #options: LabServerOptions
  /** A request to kill or restart a process must carry this token. The page gets it in the event stream. */
  readonly #controlToken = randomBytes(16).toString('hex')
  /** The secret that protects the keys and the activity, or null if none is needed. Only `url` reveals it. */
  readonly #keysSecret: string | null
  readonly #poller: ClusterStatusPoller | null
  readonly #keyApi: KeyApi | null
  #listener: HttpListener | null = null
  readonly #viewers = new Set<ServerResponse>()
  readonly #closing = new AbortController()
  #polling: Promise<void> = Promise.resolve()
  /** The health check in progress. All viewers share it. */
  #health: Promise<LiveHealthReport> | null = null

  constructor(options: LabServerOptions) {
    this.#options = options
    const { keys } = options
    const poller = options.watch === undefined ? null : new ClusterStatusPoller(options.watch)
    this.#poller = poller
    this.#keysSecret = keys === undefined || keys.areOpen ? null : randomBytes(16).toString('hex')
    this.#keyApi =
      keys === undefined || poller === null ? null : createStoreApi(keys.connect, poller, options)
  }

  async open(): Promise<void> {
    this.#listener = await openGuardedHttpServer(
      // No path counts as protected, so the guard checks the `Host` header of every request.
      { host: HOST, port: this.#options.port, isProtected: () => false },
      (request, response, target) =>
        void (this.#keyApi?.serves(target.path)
          ? this.#keyApi.answer(request, response, target, () => this.#logIn(request))
          : this.#answer(request, response, target.path)),
    )
    if (this.#poller === null) return
    await this.#poller.attach()
    this.#polling = this.#pollUntilClosed(this.#poller)
  }

  get port(): number {
    return this.#listener?.port ?? 0
  }

  get url(): string {
    const parts = [
      this.#options.controls && 'cluster',
      this.#keysSecret && `secret=${this.#keysSecret}`,
    ].filter(Boolean)
    return `http://${HOST}:${this.port}/${parts.length === 0 ? '' : `#${parts.join('&')}`}`
  }

  async close(): Promise<void> {
    this.#closing.abort()
    for (const viewer of this.#viewers) viewer.end()
    await this.#keyApi?.close()
    await this.#listener?.close()
    await this.#polling
    await this.#poller?.close()
  }

  /** Checks only the secret. The servers check the grants of the user who started the command. */
  async #logIn({ headers }: IncomingMessage): Promise<Principal> {
    if (
      this.#keysSecret === null ||
      equalsInConstantTime(headers.authorization ?? '', `Bearer ${this.#keysSecret}`)
    )
      return UNRESTRICTED_PRINCIPAL
    throw new StoreError(
      'FORBIDDEN',
      'to see keys and clients, open the whole address that the command has printed',
    )
  }

  async #pollUntilClosed(poller: ClusterStatusPoller): Promise<void> {
    const { signal } = this.#closing
    const everyMs = this.#options.everyMs ?? POLL_INTERVAL_MS
    while (!signal.aborted) {
      const result = await poller.poll()
      for (const viewer of this.#viewers) this.#sendEvent(viewer, result)
      if (this.#viewers.size > 0) poller.searchIfDue()
      const pauseMs = this.#viewers.size === 0 ? everyMs * IDLE_POLL_FACTOR : everyMs
      await sleep(result.snapshot.isLoginRefused ? REFUSED_POLL_INTERVAL_MS : pauseMs, undefined, {
        signal,
      }).catch(() => {})
    }
  }

  #sendEvent(viewer: ServerResponse, { story, samples }: Pick<LiveStreamEvent, 'story' | 'samples'>): void {
    if (viewer.writableLength > UNSENT_BYTES_MAX) {
      viewer.destroy()
      return
    }
    const snapshot = this.#poller?.last ?? null
    if (snapshot === null) return
    const { controls, remarks } = this.#options
    const event: LiveStreamEvent = {
      snapshot,
      story,
      samples,
      remarks: remarks?.(this.#poller?.serverStatuses ?? []) ?? [],
      controls:
        controls === undefined
          ? null
          : { token: this.#controlToken, processes: controls.processes(), busy: controls.busy() },
    }
    viewer.write(`data: ${JSON.stringify(event)}\n\n`)
  }

  async #answer(request: IncomingMessage, response: ServerResponse, path: string): Promise<void> {
    if (path === '/live/act') return this.#killOrRestart(request, response)
    if (path === '/student') return this.#askStudent(request, response)
    if (request.method !== 'GET' && request.method !== 'HEAD')
      return void response.writeHead(405, PLAIN_TEXT).end('use GET here\n')
    if (path === '/live/events' && this.#poller !== null) return this.#addViewer(request, response)
    if (path === '/live/health') return this.#sendHealth(response)
    const isLivePage = path === '/' && this.#poller !== null
    const directory = isLivePage ? builtPageDirectory('live-page') : this.#options.pageDirectory
    const { status, headers, body } = await readPageFileResponse(
      directory ?? builtPageDirectory(),
      path === '/course' ? '/' : path,
    )
    response.writeHead(status, {
      ...headers,
      // Forbid framing, so that another site cannot trick the user into pressing buttons (clickjacking).
      ...(isLivePage && { 'content-security-policy': "frame-ancestors 'none'" }),
      'x-content-type-options': 'nosniff',
      'cache-control': 'no-cache',
    })
    response.end(request.method === 'HEAD' ? undefined : body)
  }

  async #sendHealth(response: ServerResponse): Promise<void> {
    const { health } = this.#options
    if (health === undefined || this.#poller === null)
      return void response.writeHead(404, PLAIN_TEXT).end('no cluster is connected\n')
    if (this.#poller.last?.isLoginRefused)
      return void response.writeHead(502, PLAIN_TEXT).end(`${LOGIN_REFUSED_MESSAGE}.\n`)
    this.#health ??= health(this.#poller.clientAddresses).finally(() => {
      this.#health = null
    })
    await sendResult(response, this.#health)
  }

  async #askStudent(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { student } = this.#options
    // Require the JSON content type to prevent cross-site request forgery. Browsers do not let another site's
    // page send this content type.
    if (student === undefined || request.headers['content-type'] !== 'application/json')
      return void response
        .writeHead(403, PLAIN_TEXT)
        .end('only the page of `catenary lab board` may ask this\n')
    await sendResult(response, student(await readJson(request, STUDENT_REQUEST_CHARACTERS_MAX)))
  }

  #addViewer(request: IncomingMessage, response: ServerResponse): void {
    if (this.#viewers.size >= VIEWERS_MAX)
      return void response
        .writeHead(503, PLAIN_TEXT)
        .end('too many pages show this cluster; close some of them\n')
    response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' })
    if (request.method === 'HEAD') return void response.end()
    this.#viewers.add(response)
    response.on('close', () => this.#viewers.delete(response))
    response.write(`retry: ${STREAM_RETRY_MS}\n\n`)
    this.#sendEvent(response, this.#poller ?? { story: [], samples: [] })
  }

  async #killOrRestart(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { controls } = this.#options
    const refuse = (status: number, why: string) =>
      void response.writeHead(status, PLAIN_TEXT).end(`${why}\n`)
    if (request.method !== 'POST') return refuse(405, 'use POST here')
    if (controls === undefined)
      return refuse(403, 'this cluster was not started here: use your own tools on it')
    const controlRequest = await readControlRequest(request)
    if (controlRequest === null)
      return refuse(400, 'the body must be JSON: {"token", "process", "do": "kill" or "restart"}')
    if (!equalsInConstantTime(controlRequest.token, this.#controlToken))
      return refuse(403, 'wrong token: reload the page')
    if (!controls.processes().some(({ name }) => name === controlRequest.process))
      return refuse(404, 'no such process was started here')
    const busy = controls.busy()
    if (busy !== null) return refuse(409, busy)
    await (controlRequest.do === 'kill'
      ? controls.kill(controlRequest.process)
      : controls.restart(controlRequest.process))
    response.writeHead(204).end()
  }
}

interface ControlRequest {
  readonly token: string
  readonly process: string
  readonly do: 'kill' | 'restart'
}

async function readControlRequest(request: IncomingMessage): Promise<ControlRequest | null> {
  const controlRequest = (await readJson(
    request,
    CONTROL_REQUEST_CHARACTERS_MAX,
  )) as Partial<ControlRequest> | null
  if (typeof controlRequest?.token !== 'string' || typeof controlRequest.process !== 'string') return null
  return controlRequest.do === 'kill' || controlRequest.do === 'restart'
    ? (controlRequest as ControlRequest)
    : null
}

/** @returns null if the body is too long, or is not JSON. */
async function readJson(request: IncomingMessage, charactersMax: number): Promise<unknown> {
  let text = ''
  try {
    for await (const part of request.setEncoding('utf8')) {
      text += part
      if (text.length > charactersMax) return null
    }
    return JSON.parse(text)
  } catch {
    return null
  }
}

/** Sends the result as JSON, or the reason for its failure as text. */
async function sendResult(response: ServerResponse, result: Promise<unknown>): Promise<void> {
  try {
    const body = JSON.stringify(await result)
    response.writeHead(200, { 'content-type': 'application/json', 'cache-control': 'no-store' }).end(body)
  } catch (error) {
    response.writeHead(502, PLAIN_TEXT).end(`${asError(error).message}\n`)
  }
}

function equalsInConstantTime(a: string, b: string): boolean {
  const left = Buffer.from(a)
  const right = Buffer.from(b)
  return left.length === right.length && timingSafeEqual(left, right)
}
