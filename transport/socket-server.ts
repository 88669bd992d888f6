/** Listens with or without TLS, for all listeners but http. */

import { Server, type Socket } from 'node:net'
import { createServer as createTlsServer, type Server as TlsServer } from 'node:tls'
import { remoteText } from '../protocol/address.ts'
import type { ListenerTls } from './tls-options.ts'

interface SocketServerOptions {
  /** Null: no TLS. */
  readonly tls: ListenerTls | null
  /**
   * Decides about each connection before anything is read from it, so that handshakes count as well. Default:
   * all are admitted.
   */
  readonly admits?: (socket: Socket) => boolean
  /**
   * Text for connections that are not admitted. With TLS nothing can be said before the handshake. Default:
   * none.
   */
  readonly farewell?: string
  /** Gets each admitted connection; with TLS, after the handshake. */
  readonly onSocket: (socket: Socket) => void
}

/**
 * Makes a server that has yet to `listen`. It counts and closes connections whether their handshake has ended
 * or not.
 */
export function createSocketServer(options: SocketServerOptions): Server {
  const { tls, admits = () => true, farewell = '', onSocket } = options
  const handshakes = tls === null ? null : new Handshakes(tls, onSocket)
  return new SocketServer(handshakes, (socket) => {
    if (admits(socket)) return handshakes === null ? onSocket(socket) : handshakes.begin(socket)
    socket.on('error', () => {}) // `close` follows
    if (tls === null && farewell !== '') socket.end(farewell, () => socket.destroy())
    else socket.destroy()
  })
}

/** Closes only handshakes. The owner closes the connections that it knows. */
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
 * Answers as TLS itself would (RFC 8446, section 6). A client of ours without TLS recognises the first bytes.
 */
const [HANDSHAKE, ALERT] = [0x16, Uint8Array.of(0x15, 3, 1, 0, 2, 2, 70)]
/** A connection that says nothing is closed after this long. The handshake has its own limit. */
const SILENCE_MS = 5000
/** Number of handshakes that may be under way. For one more, the oldest is cut off. */
const HANDSHAKES_MAX = 1000

/** A TLS server that never listens itself, so that a connection that is not admitted costs no handshake. */
class Handshakes {
  readonly #tls: ListenerTls
  readonly #server: TlsServer
  /** Handshakes under way by remote, the oldest first. */
  readonly #sockets = new Map<string, Socket>()

  constructor(tls: ListenerTls, onSocket: (socket: Socket) => void) {
    this.#tls = tls
    this.#server = createTlsServer(tls.serverOptions(), (socket) => {
      this.#sockets.delete(remoteText(socket))
      onSocket(socket)
    })
    tls.tend(this.#server)
  }

  begin(socket: Socket): void {
    const remote = remoteText(socket)
    const [oldest] = this.#sockets.entries()
    if (this.#sockets.size >= HANDSHAKES_MAX && oldest !== undefined) {
      this.#sockets.delete(oldest[0])
      oldest[1].destroy()
    }
    this.#sockets.set(remote, socket)
    socket.on('error', () => {}) // the handshake reports it
    socket.once('close', () => {
      if (this.#sockets.get(remote) === socket) this.#sockets.delete(remote)
    })
    socket.setTimeout(SILENCE_MS, () => socket.destroy())
    socket.once('data', (first) => {
      socket.setTimeout(0)
      socket.pause()
      if (first[0] !== HANDSHAKE) socket.write(ALERT)
      socket.unshift(first)
      this.#server.emit('connection', socket)
    })
  }

  stop(): void {
    for (const socket of this.#sockets.values()) socket.destroy()
    this.#tls.leave(this.#server)
  }
}
