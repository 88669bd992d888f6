/** Accepts connections with or without TLS, for every listener. */

import { Server, type Socket } from 'node:net'
import { createServer as createTlsServer, type Server as TlsServer } from 'node:tls'
import { formatRemoteAddress } from '../protocol/address.ts'
import { unidentifiedConnectionsMax } from './descriptor-limits.ts'
import type { ListenerTlsCertificates } from './tls-options.ts'

/** Says how a TLS port treats clients that connect without TLS. */
interface PlainClientOptions {
  /** Whether such a client is served now. Default: never. */
  readonly takesPlain?: () => boolean
  /** The text for a client that is not served. Default: an alert of TLS. */
  readonly plainRefusal?: string
}

interface SocketServerOptions extends PlainClientOptions {
  /** Null: no TLS. */
  readonly tls: ListenerTlsCertificates | null
  /**
   * Decides whether to accept a connection. It is called before anything is read, so that connection limits
   * also cover connections that are still in their TLS handshake. Default: all are accepted.
   */
  readonly admits?: (socket: Socket) => boolean
  /**
   * Text that is sent to a refused connection before it is closed. A port that takes only TLS does not send
   * it, because it refuses before the handshake. Default: none.
   */
  readonly farewell?: string
  /** Gets each admitted connection; with TLS, after the handshake. */
  readonly onSocket: (socket: Socket) => void
}

/**
 * Creates a server, on which the caller then calls `listen`. Connections are counted and closed even if their
 * TLS handshake has not finished.
 */
export function createSocketServer(options: SocketServerOptions): Server {
  const { tls, admits = () => true, farewell = '', onSocket } = options
  const handshakes = tls === null ? null : new Handshakes(tls, onSocket, options)
  return new SocketServer(handshakes, (socket) => {
    if (admits(socket)) return handshakes === null ? onSocket(socket) : handshakes.begin(socket)
    socket.on('error', () => {}) // ignore errors: the socket is being closed anyway
    if (farewell !== '' && (tls === null || options.takesPlain?.()))
      socket.end(farewell, () => socket.destroy())
    else socket.destroy()
  })
}

/**
 * A server whose `close` also aborts unfinished TLS handshakes. The caller closes the established
 * connections.
 */
class SocketServer extends Server {
  readonly #handshakes: Handshakes | null

  constructor(handshakes: Handshakes | null, onSocket: (socket: Socket) => void) {
    super(onSocket)
    this.#handshakes = handshakes
  }

  override close(done?: (error?: Error) => void): this {
    this.#handshakes?.stop()
    return super.close(done)
  }
}

/**
 * `HANDSHAKE` is the first byte of every TLS handshake. `ALERT` is the TLS alert (RFC 8446 §6) that we send
 * to a client that starts with any other byte. Our own clients recognise the alert, and report that the
 * server needs TLS.
 */
const HANDSHAKE = 0x16
const ALERT = Uint8Array.of(0x15, 3, 1, 0, 2, 2, 70) // alert, TLS 1.0, length 2, fatal, protocol_version
/** A connection that sends nothing is closed after this long. The handshake has its own timeout. */
const SILENCE_MS = 5000
/** Most TLS handshakes in progress. When another one begins, the oldest is aborted. */
const HANDSHAKES_MAX = 1000

/**
 * Runs the TLS handshakes of connections that a plain TCP server has already accepted. TLS is kept separate
 * from listening so that a connection can be refused before the expensive handshake.
 */
export class Handshakes {
  readonly #tls: ListenerTlsCertificates
  readonly #onSocket: (socket: Socket) => void
  readonly #plain: PlainClientOptions
  readonly #server: TlsServer
  /** The handshakes in progress by remote address, oldest first. */
  readonly #sockets = new Map<string, Socket>()

  constructor(tls: ListenerTlsCertificates, onSocket: (socket: Socket) => void, plain: PlainClientOptions) {
    this.#tls = tls
    this.#onSocket = onSocket
    this.#plain = plain
    this.#server = createTlsServer(tls.serverOptions(), (socket) => {
      this.#sockets.delete(formatRemoteAddress(socket))
      onSocket(socket)
    })
    tls.registerServer(this.#server)
  }

  begin(socket: Socket): void {
    const remote = formatRemoteAddress(socket)
    const [oldest] = this.#sockets.entries()
    if (this.#sockets.size >= unidentifiedConnectionsMax(HANDSHAKES_MAX) && oldest !== undefined) {
      const [oldestRemote, oldestSocket] = oldest
      this.#sockets.delete(oldestRemote)
      oldestSocket.destroy()
    }
    this.#sockets.set(remote, socket)
    socket.on('error', () => {}) // the TLS server reports the error
    socket.once('close', () => {
      if (this.#sockets.get(remote) === socket) this.#sockets.delete(remote)
    })
    socket.setTimeout(SILENCE_MS, () => socket.destroy())
    socket.once('data', (first) => {
      socket.setTimeout(0)
      socket.pause()
      socket.unshift(first)
      if (first[0] !== HANDSHAKE && this.#plain.takesPlain?.()) {
        this.#sockets.delete(remote)
        this.#onSocket(socket)
        return void socket.resume()
      }
      if (first[0] !== HANDSHAKE) socket.write(this.#plain.plainRefusal ?? ALERT)
      socket.allowHalfOpen = false // a client that hangs up ends its handshake
      this.#server.emit('connection', socket)
    })
  }

  stop(): void {
    for (const socket of this.#sockets.values()) socket.destroy()
    this.#tls.unregisterServer(this.#server)
  }
}
