/** Connects the nats transport to its brokers. */

import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { checkServerIdentity, type PeerCertificate } from 'node:tls'
import type { Authenticator, ConnectionOptions, NatsConnection } from 'nats'
import { StoreError } from '../protocol/errors.ts'
import { decodeUserText } from '../protocol/user-text.ts'
import { silenceLimitMs } from './link-silence.ts'
import { redialWhenSilent } from './nats-silence.ts'
import { type ParsedNatsUrl, parseNatsUrl } from './nats-url.ts'
import { nodeTimers } from './node-timers.ts'

type NatsLibrary = typeof import('nats')

declare global {
  interface ImportMeta {
    /** Set by scripts/build-exports.mjs. */
    readonly isCommonJs?: boolean
  }
}

interface NatsConnectOptions {
  /** A URL for `parseNatsUrl`. */
  readonly url: string
  /** The name that the broker shows for the connection. */
  readonly name: string
  /** Timeout of each round trip that opens a connection. Default: 2000 ms. */
  readonly timeoutMs?: number
}

const TIMEOUT_MS = 2000
const UNLIMITED_ATTEMPTS = -1
const RECONNECT_DELAY = { minMs: 50, jitterMs: 200 }
/** The round trips that open a connection: TCP, the broker's greeting, TLS, and the login. */
const ROUND_TRIPS = 4

/**
 * Connects to one of the brokers, and reconnects to any of them whenever the connection is lost or silent.
 * Credential files are read for each attempt, so that they can be replaced. TLS files are read once.
 *
 * @throws {StoreError} `BAD_ARGUMENT`: a bad URL, a file that cannot be read, or no package `nats`.
 * `CONNECTION_LOST`: no broker answers there, or none accepts our credentials.
 */
export async function connectNats(options: NatsConnectOptions): Promise<NatsConnection> {
  const parsedUrl = parseNatsUrl(options.url)
  const nats = await loadNatsLibrary()
  const wantsTls =
    parsedUrl.tls === true || ['ca', 'cert', 'key'].some((name) => name in (parsedUrl.files ?? {}))
  const settings: ConnectionOptions = {
    servers: [...parsedUrl.servers],
    name: options.name,
    maxReconnectAttempts: UNLIMITED_ATTEMPTS,
    ignoreAuthErrorAbort: true,
    // The delay before reconnecting is short, so that a broker's restart causes only a short pause. It is
    // random, so that the processes do not all reconnect at the same moment.
    reconnectDelayHandler: () => RECONNECT_DELAY.minMs + Math.random() * RECONNECT_DELAY.jitterMs,
    ...authenticatorOf(nats, parsedUrl),
    ...(wantsTls ? { tls: tlsOf(parsedUrl) } : {}),
  }
  try {
    return await connectWithLongerRetry(nats, settings, options.timeoutMs ?? TIMEOUT_MS)
  } catch (cause) {
    const causeText = messageOf(cause)
    // If the broker lacks an option that we require, the library's whole message is the name of that option.
    const why = causeText === 'tls' ? 'TLS is required, but the broker does not offer it' : causeText
    const message = `transport nats://${parsedUrl.servers}: no broker (${why}); is it running, and does it accept our credentials?`
    throw new StoreError('CONNECTION_LOST', message, { cause })
  }
}

/**
 * Loads `nats`, which is optional for `catenary-client`. No other file of the client may import its code.
 * Bundlers accept a missing package only if its import stands directly in a `try` block.
 */
async function loadNatsLibrary(): Promise<NatsLibrary> {
  try {
    // Jest refuses `import()` in CommonJS.
    return import.meta.isCommonJs ? require('nats') : await import('nats')
  } catch (cause) {
    const [why] = messageOf(cause).split('\n')
    const advice = 'run "npm install nats", and if your bundler cannot include it, mark it as external'
    throw new StoreError('BAD_ARGUMENT', `the nats transport cannot load its package (${why}): ${advice}`, {
      cause,
    })
  }
}

/**
 * Connects with a short timeout. If that expires, it tries again with a longer one, for distant brokers. The
 * NATS library has one timeout for all round trips together, and keeps it for reconnections. So a long one
 * from the start would make us wait longer for a nearby broker that has vanished.
 *
 * The connection that it returns redials when it goes silent.
 */
async function connectWithLongerRetry(
  nats: NatsLibrary,
  settings: ConnectionOptions,
  timeoutMs: number,
): Promise<NatsConnection> {
  const attempt = async (timeout: number) => {
    const beganMs = nodeTimers.nowMs()
    const connection = await nats.connect({ ...settings, timeout })
    redialWhenSilent(connection, silenceLimitMs(nodeTimers.nowMs() - beganMs))
    return connection
  }
  try {
    return await attempt(timeoutMs)
  } catch (error) {
    if (!(error instanceof nats.NatsError) || error.code !== nats.ErrorCode.Timeout) throw error
    return attempt(ROUND_TRIPS * timeoutMs)
  }
}

function authenticatorOf(
  nats: NatsLibrary,
  { user, password, token, files = {} }: ParsedNatsUrl,
): {
  authenticator?: Authenticator
} {
  const { creds, nkey } = files
  const kinds = [creds, nkey, files.token ?? token, user].filter((kind) => kind !== undefined)
  if (kinds.length > 1)
    throw new StoreError(
      'BAD_ARGUMENT',
      'a NATS broker takes one kind of login: give creds, nkey, a token or a user, not several',
    )
  if (creds !== undefined)
    return authenticatorFromFile(creds, (text) =>
      nats.credsAuthenticator(Buffer.from(withUnixLineEnds(text))),
    )
  if (nkey !== undefined)
    return authenticatorFromFile(nkey, (text) => nats.nkeyAuthenticator(Buffer.from(text.trim())))
  if (files.token !== undefined)
    return authenticatorFromFile(files.token, (text) => nats.tokenAuthenticator(text.trim()))
  if (token !== undefined) return { authenticator: nats.tokenAuthenticator(token) }
  if (user === undefined) return {}
  if (files.password !== undefined)
    return authenticatorFromFile(files.password, (text) =>
      nats.usernamePasswordAuthenticator(user, text.trim()),
    )
  return { authenticator: nats.usernamePasswordAuthenticator(user, password) }
}

/**
 * Reads a credentials file now, so that a wrong path is reported immediately. The file is read again for
 * every connection attempt.
 */
function authenticatorFromFile(
  path: string,
  make: (text: string) => Authenticator,
): { authenticator: Authenticator } {
  let latest = readCredentialsFile(path)
  return {
    authenticator: (nonce) => {
      try {
        latest = readCredentialsFile(path)
      } catch {
        // The file is being replaced, or was deleted. Its earlier content may still be valid.
      }
      return make(latest)(nonce)
    },
  }
}

function readCredentialsFile(path: string): string {
  try {
    return decodeUserText(readFileSync(path))
  } catch (cause) {
    const why = messageOf(cause)
    throw new StoreError('BAD_ARGUMENT', `credentials for NATS cannot be read (${why})`, { cause })
  }
}

const messageOf = (thrown: unknown): string => (thrown instanceof Error ? thrown.message : String(thrown))

/** The library reads a creds file only if every line, even the last, ends with a line feed alone. */
const withUnixLineEnds = (text: string): string => `${text.trim().replaceAll('\r\n', '\n')}\n`

/** Reads the TLS files now, so that an unreadable file is reported before any connection attempt. */
function tlsOf({ servers, files: { ca, cert, key } = {} }: ParsedNatsUrl) {
  const hosts = servers.map((server) => server.replace(/:\d+$/, '').replace(/^\[|\]$/g, ''))
  return {
    ...(ca === undefined ? {} : { ca: readCredentialsFile(ca) }),
    ...(cert === undefined ? {} : { cert: readCredentialsFile(cert) }),
    ...(key === undefined ? {} : { key: readCredentialsFile(key) }),
    /**
     * If a broker is given by its IP address, the NATS library passes no host name to TLS. The broker's
     * certificate would then be checked against the name `localhost`. Check it against the brokers' IP
     * addresses instead.
     */
    checkServerIdentity: (name: string, certificate: PeerCertificate) => {
      const addresses =
        name === 'localhost' && !hosts.includes(name) ? hosts.filter((host) => isIP(host) > 0) : []
      if (addresses.length === 0) return checkServerIdentity(name, certificate)
      const errors = addresses.map((address) => checkServerIdentity(address, certificate))
      return errors.includes(undefined) ? undefined : errors[0]
    },
  }
}
