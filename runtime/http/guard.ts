/**
 * Protects every http listener. It limits the connections, ends requests that do not finish, refuses the
 * pages of foreign sites, and lets only harmless paths pass without TLS.
 */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { isIP, type Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { parseHostPort } from '../../protocol/address.ts'
import type { Address } from '../../protocol/transport.ts'
import { unidentifiedConnectionsMax } from '../../transport/descriptor-limits.ts'
import { listen } from '../../transport/listen.ts'
import { PortAdmission } from '../../transport/socket-server.ts'
import type { ListenerTlsCertificates } from '../../transport/tls-options.ts'
import { MAIN_CONNECTION_SHARE } from '../../transport/user-quotas.ts'
import { HttpConnectionLimiter } from './connections.ts'

/** How often Node.js checks the connections for timeouts. */
const TIMEOUT_CHECK_INTERVAL_MS = 1000
const HEADERS_TIMEOUT_MS = 5_000
const REQUEST_TIMEOUT_MS = 10_000
/** A connection without traffic for this long is closed. */
const IDLE_TIMEOUT_MS = 60_000
const CONNECTIONS_MAX = 256
/** A port that serves keys keeps this many connections alive. In a burst, it accepts twice as many. */
const KEPT_CONNECTIONS_MAX = 2048
/** The URL of a listing may hold two of the longest keys, with three characters for each byte. */
const HEADER_BYTES_MAX = 32 * 1024
/**
 * Maximum number of unanswered requests per connection. Responses are much larger than requests, and stay in
 * memory until the client reads them.
 */
const UNANSWERED_MAX = 8
/** `127.x.x.x`, also mapped into IPv6, or `::1`. */
const LOOPBACK_ADDRESS = /^(::ffff:)?127\.|^::1$/

export const PLAIN_TEXT = { 'content-type': 'text/plain; charset=utf-8' }

export interface GuardedHttpOptions extends Address {
  /**
   * Maximum number of connections. Beyond it, an idle connection is closed. One address may use half of the
   * connections, or nine tenths at a port that serves keys. Default: 256, or 4096 at such a port, and less
   * if the process has few file descriptors.
   */
  readonly connectionsMax?: number
  /** Default: null, no TLS. */
  readonly tls?: ListenerTlsCertificates | null
}

interface PathRules {
  /** Whether applications use this port, and not only operators and their tools. Default: false. */
  readonly servesKeys?: boolean
  /**
   * Whether this path requires a login or reveals nothing private. For other paths, a listener on a loopback
   * address checks the `Host` header (`isForeignHost`).
   */
  readonly isProtected: (path: string) => boolean
  /** Whether this path is also served without TLS at a port with TLS. Default: none is. */
  readonly allowsPlain?: (path: string) => boolean
}

export interface RequestTarget {
  readonly path: string
  /** The part after the question mark. */
  readonly query: string
  /** Marks the client as logged in. While it waits for an answer, it is not disconnected to make room. */
  readonly markAuthenticated: () => void
  /**
   * Leaves this connection out of `connectionsMax` until the request is answered. Use it for a request that
   * another quota limits.
   */
  readonly exemptFromLimit: () => void
  /** Returns the reason once `endConnections` has ended the connection of this request, and null before. */
  readonly whyEnding: () => string | null
}

export type GuardedHandler = (
  request: IncomingMessage,
  response: ServerResponse,
  target: RequestTarget,
) => void

export interface HttpListener {
  readonly port: number
  /** Closes all connections, also those that the kernel has queued. One that waits for an answer gets it first. */
  endConnections(reason: string): void
  close(): Promise<void>
}

/**
 * Listens, and passes the requests that the guard allows to `handle`. Port 0 picks a free port.
 * @throws as `listen` does, for example `EADDRINUSE`.
 */
export async function openGuardedHttpServer(
  options: GuardedHttpOptions & PathRules,
  handle: GuardedHandler,
): Promise<HttpListener> {
  const { host, tls = null, isProtected, allowsPlain } = options
  const connections = createConnectionLimiter(options)
  // The bound address is known only after `listen`, below. Until then, assume the case with the stricter check.
  let isOnLoopback = true
  const limits = { connectionsCheckingInterval: TIMEOUT_CHECK_INTERVAL_MS, maxHeaderSize: HEADER_BYTES_MAX }
  const server = createServer(limits, (request, response) => {
    const whyEnding = connections.trackRequest(request, response)
    if (connections.unansweredCount(request.socket) > UNANSWERED_MAX) return void request.socket.destroy()
    // Tell the client to close. If we closed its idle connection later, a request in flight could be lost.
    if (connections.isCrowded) response.setHeader('connection', 'close')
    const { path, query } = splitUrl(request.url ?? '/')
    const refuse = (why: string) => void response.writeHead(403, PLAIN_TEXT).end(`${why}\n`)
    if (tls !== null && !(request.socket instanceof TLSSocket) && !allowsPlain?.(path))
      return refuse('this port speaks TLS: use https, and give --tls-ca to a command')
    if (isOnLoopback && !isProtected(path) && isForeignHost(request.headers.host, host))
      return refuse('this port serves only this machine: use the name localhost, or its address')
    const markAuthenticated = () => connections.markAuthenticated(request.socket)
    const exemptFromLimit = () => connections.exempt(request)
    handle(request, response, { path, query, markAuthenticated, exemptFromLimit, whyEnding })
  })
  server.headersTimeout = HEADERS_TIMEOUT_MS
  server.requestTimeout = REQUEST_TIMEOUT_MS
  // Cut off clients that do not read a long answer.
  server.timeout = IDLE_TIMEOUT_MS
  // With Node.js's default of 5 s, an application with few requests would need a handshake for each one.
  if (options.servesKeys) server.keepAliveTimeout = IDLE_TIMEOUT_MS
  // The server of Node.js gets a connection only after its first byte has shown whether it speaks TLS.
  // So its own handler is taken off the event, and `admission` calls it.
  const [serveHttp] = server.listeners('connection')
  const admission = new PortAdmission({
    listener: 'http',
    tls,
    takesPlain: () => true,
    admits: (socket) => connections.admit(socket),
    waitingMax: Number.POSITIVE_INFINITY, // `connections` also limits the unfinished handshakes
    onSocket: (socket) => serveHttp?.call(server, socket),
  })
  server.removeAllListeners('connection').on('connection', (socket: Socket) => admission.accept(socket))
  // If accepting a connection fails later, only that client is affected, and the listener goes on.
  const bound = await listen(server, { host, port: options.port }, () => {})
  isOnLoopback = LOOPBACK_ADDRESS.test(bound.host)
  return {
    port: bound.port,
    endConnections: (reason) => {
      admission.closeWaiting()
      connections.endAll(reason)
    },
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve())
        admission.stop()
        server.closeAllConnections()
      }),
  }
}

function createConnectionLimiter({ connectionsMax, servesKeys }: GuardedHttpOptions & PathRules) {
  if (!servesKeys)
    return new HttpConnectionLimiter(connectionsMax ?? unidentifiedConnectionsMax(CONNECTIONS_MAX))
  const max = connectionsMax ?? 2 * unidentifiedConnectionsMax(KEPT_CONNECTIONS_MAX)
  // Behind a proxy, all applications have one address, so one address may use most of the connections.
  return new HttpConnectionLimiter(max, { networkShare: MAIN_CONNECTION_SHARE })
}

/** Splits a URL into path and query. `new URL` would throw for some paths that clients send, such as `//`. */
function splitUrl(url: string): Pick<RequestTarget, 'path' | 'query'> {
  const withoutOrigin = url.replace(/^https?:\/\/[^/]*/i, '')
  const [path = ''] = withoutOrigin.split(/[?#]/, 1)
  const questionMarkAt = withoutOrigin.indexOf('?')
  return { path, query: questionMarkAt < 0 ? '' : withoutOrigin.slice(questionMarkAt + 1) }
}

/**
 * Whether a request names a host that is not this machine. A foreign site can point its own name at
 * 127.0.0.1, and its page may then read our answers (DNS rebinding). A request without the `Host` header is
 * harmless, because browsers always send it.
 */
function isForeignHost(header: string | undefined, boundHost: string): boolean {
  if (header === undefined) return false
  const name = parseHostPort(header.toLowerCase(), 80)?.host ?? ''
  const isLoopback = isIP(name) !== 0 && /^127\.|^::1$/.test(name)
  return !isLoopback && name !== 'localhost' && name !== boundHost.toLowerCase()
}
