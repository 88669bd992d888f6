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
import { Handshakes } from '../../transport/socket-server.ts'
import type { ListenerTlsCertificates } from '../../transport/tls-options.ts'
import { HttpConnectionLimiter } from './connections.ts'

/** How often Node.js checks the connections for timeouts. */
const CHECK_MS = 1000
const HEADERS_MS = 5_000
const REQUEST_MS = 10_000
/** A connection without traffic for so long is closed. */
const SILENCE_MS = 60_000
const CONNECTIONS_MAX = 256
/** The URL of a listing may hold two of the longest keys, with three characters for each byte. */
const HEADER_BYTES_MAX = 32 * 1024
/**
 * Maximum number of unanswered requests per connection. Responses are much larger than requests, and stay in
 * memory until the client reads them.
 */
const UNANSWERED_MAX = 8

export const PLAIN_TEXT = { 'content-type': 'text/plain; charset=utf-8' }

export interface GuardedHttpOptions extends Address {
  /**
   * Maximum number of connections. Beyond it, one that waits for no answer is closed. One address may use
   * half of them. Default: 256.
   */
  readonly connectionsMax?: number
  /** Default: null, no TLS. */
  readonly tls?: ListenerTlsCertificates | null
}

interface PathRules {
  /** Whether a caller of this path has to prove who it is, or learns nothing. If not, `Host` is checked. */
  readonly isProtected: (path: string) => boolean
  /** Whether this path is also served without TLS at a port with TLS. Default: none is. */
  readonly allowsPlain?: (path: string) => boolean
}

export interface RequestTarget {
  readonly path: string
  /** The part after the question mark. */
  readonly query: string
  /** Says that the client has passed the login, so that no new connection takes the place of this one. */
  readonly keep: () => void
  /** Says that another quota counts this request. Until it is answered, its connection keeps nobody out. */
  readonly exempt: () => void
}

export type GuardedHandler = (
  request: IncomingMessage,
  response: ServerResponse,
  target: RequestTarget,
) => void

export interface HttpListener {
  readonly port: number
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
  const connections = new HttpConnectionLimiter(
    options.connectionsMax ?? unidentifiedConnectionsMax(CONNECTIONS_MAX),
  )
  let isOnLoopback = true
  const limits = { connectionsCheckingInterval: CHECK_MS, maxHeaderSize: HEADER_BYTES_MAX }
  const server = createServer(limits, (request, response) => {
    if (connections.asked(request, response) > UNANSWERED_MAX) return void request.socket.destroy()
    // Do not use `new URL`: it throws for some paths that a client may send, such as `//`.
    const target = (request.url ?? '/').replace(/^https?:\/\/[^/]*/i, '')
    const path = target.replace(/[?#].*$/s, '')
    const refuse = (why: string) => void response.writeHead(403, PLAIN_TEXT).end(`${why}\n`)
    if (tls !== null && !(request.socket instanceof TLSSocket) && !allowsPlain?.(path))
      return refuse('this port speaks TLS: use https, and give --tls-ca to a command')
    if (isOnLoopback && !isProtected(path) && isForeignHost(request.headers.host, host))
      return refuse('this port serves only this machine: use the name localhost, or its address')
    const keep = () => connections.know(request.socket)
    const exempt = () => connections.exempt(request)
    handle(request, response, { path, query: target.replace(/^[^?]*\??/s, ''), keep, exempt })
  })
  server.headersTimeout = HEADERS_MS
  server.requestTimeout = REQUEST_MS
  // Cut off clients that do not read a long answer.
  server.timeout = SILENCE_MS
  // The server of Node.js gets a connection only after its first byte has shown whether it speaks TLS.
  const [serveHttp] = server.listeners('connection')
  const serve = (socket: Socket) => void serveHttp?.call(server, socket)
  const handshakes = tls && new Handshakes(tls, serve, { takesPlain: () => true })
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    if (!connections.opened(socket)) socket.destroy()
    else if (handshakes === null) serve(socket)
    else handshakes.begin(socket)
  })
  const bound = await listen(server, { host, port: options.port }, () => {})
  isOnLoopback = /^(::ffff:)?127\.|^::1$/.test(bound.host)
  return {
    port: bound.port,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve())
        handshakes?.stop()
        server.closeAllConnections()
      }),
  }
}

/**
 * Whether a request names a host that is not this machine. A foreign site can point its own name at
 * 127.0.0.1, and its page may then read our answers (DNS rebinding). Browsers always send the header.
 */
function isForeignHost(header: string | undefined, own: string): boolean {
  if (header === undefined) return false
  const name = parseHostPort(header.toLowerCase(), 80)?.host ?? ''
  const isLoopback = isIP(name) !== 0 && /^127\.|^::1$/.test(name)
  return !isLoopback && name !== 'localhost' && name !== own.toLowerCase()
}
