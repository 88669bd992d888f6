/** Accepts connections with or without TLS, for every listener (docs/internals/server.md). */

import { Server, type Socket } from 'node:net'
import { createServer as createTlsServer, type Server as TlsServer } from 'node:tls'
import { formatRemoteAddress } from '../protocol/address.ts'
import { AcceptQueueMark } from './accept-queue.ts'
import { AdmissionQueue, type Caller } from './admission.ts'
import { type ConnectionCounts, connectionCountsOf, type ListenerName } from './connection-counts.ts'
import { unidentifiedConnectionsMax } from './descriptor-limits.ts'
import { isAddressOfHost } from './name-lookup.ts'
import { nodeEventLoop } from './node-timers.ts'
import { TLS_ALERT, TLS_HANDSHAKE } from './tls-mistakes.ts'
import { type ListenerTlsCertificates, MEMBER_ALPN_PROTOCOL } from './tls-options.ts'

interface SocketServerOptions {
  readonly listener: ListenerName
  /** The certificates of the port, or null if it has no TLS. */
  readonly tls: ListenerTlsCertificates | null
  /** Whether a port with TLS now also serves clients without it. Default: never. */
  readonly takesPlain?: () => boolean
  /** The text that is sent to a client which is refused because it has no TLS. Default: a TLS alert. */
  readonly plainRefusal?: string
  /**
   * Decides whether to accept a connection. It is called before anything is read, so that connection limits
   * also cover connections that are still in their TLS handshake. Default: all are accepted.
   */
  readonly admits?: (socket: Socket) => boolean
  /**
   * The text that is sent to a connection which `admits` has refused. A port that takes only TLS sends no
   * text, because the handshake has not happened yet. Default: none.
   */
  readonly limitRefusal?: string
  /** The most connections that may wait for their handshake. Default: up to `WAITING_CONNECTIONS_MAX`. */
  readonly waitingMax?: number
  /** Returns the hosts of the cluster's other processes. Their handshakes come first at all our ports. */
  readonly memberHosts?: () => readonly string[]
  /** Gets each admitted connection; with TLS, after the handshake. */
  readonly onSocket: (socket: Socket) => void
}

/** A connection to a port with TLS that has not been passed to its listener yet. */
interface WaitingConnection {
  readonly socket: Socket
  readonly remote: string
  /** The connection's entry in the admission queue. Null until its first bytes ask for a handshake. */
  caller: Caller | null
}

/**
 * The TLS alert (RFC 8446 §6) that we send to a client that does not begin with a handshake. Our own clients
 * recognise the alert, and report that the server needs TLS. The numbers mean: TLS 1.0, length 2, fatal,
 * `protocol_version`.
 */
const NEEDS_TLS_ALERT = Uint8Array.of(TLS_ALERT, 3, 1, 0, 2, 2, 70)
/** A connection that sends nothing is closed after this long. The handshake has its own timeout. */
const FIRST_BYTE_TIMEOUT_MS = 10_000
/** The most connections of a port with an unfinished handshake. A further one closes the oldest. */
const WAITING_CONNECTIONS_MAX = 4096
/** A connection that sends more than this, one TLS record, before our first answer is closed. */
const CLIENT_HELLO_BYTES_MAX = 16 * 1024

const queue = new AdmissionQueue(nodeEventLoop)
const memberHostSources = new Set<() => readonly string[]>()

/** Counts the connections that all ports of this process have accepted. */
export const countAcceptedConnections = (): number => queue.acceptedCount

const isMemberAddress = (address: string): boolean =>
  [...memberHostSources].some((hosts) => hosts().some((host) => isAddressOfHost({ address, host })))

/**
 * Creates a server that does not listen yet. Its `close` also closes the connections that have not finished
 * their TLS handshake. The listener must close those that it got through `onSocket`.
 */
export function createSocketServer(options: SocketServerOptions): SocketServer {
  return new SocketServer(new PortAdmission(options))
}

export class SocketServer extends Server {
  readonly admission: PortAdmission

  constructor(admission: PortAdmission) {
    super((socket) => admission.accept(socket))
    this.admission = admission
  }

  override close(done?: (error?: Error) => void): this {
    this.admission.stop()
    return super.close(done)
  }
}

/**
 * Takes the connections that a plain TCP server has accepted, and passes them to their listener. TLS is kept
 * separate from listening, so that a connection can wait or be refused before the expensive handshake.
 */
export class PortAdmission {
  readonly #options: SocketServerOptions
  readonly #counts: ConnectionCounts
  readonly #tlsServer: TlsServer | null = null
  /** The oldest comes first. The key is the remote address, because TLS makes a new socket object. */
  readonly #waiting = new Map<string, WaitingConnection>()
  readonly #acceptQueue = new AcceptQueueMark(nodeEventLoop)

  constructor(options: SocketServerOptions) {
    const { listener, tls, memberHosts, onSocket } = options
    this.#options = options
    this.#counts = connectionCountsOf(listener)
    if (memberHosts !== undefined) memberHostSources.add(memberHosts)
    if (tls === null) return
    this.#tlsServer = createTlsServer(tls.serverOptions(), (socket) => {
      const connection = this.#waiting.get(formatRemoteAddress(socket))
      if (connection !== undefined) this.#forget(connection)
      onSocket(socket)
    })
    tls.registerServer(this.#tlsServer)
  }

  accept(socket: Socket): void {
    const { tls, admits = () => true, onSocket } = this.#options
    queue.onAccepted()
    this.#counts.accepted++
    this.#counts.open++
    socket.once('close', () => this.#counts.open--)
    socket.on('error', () => {}) // a `close` event follows every error
    if (this.#acceptQueue.onAccepted()) socket.destroy()
    else if (!admits(socket)) this.#refuse(socket)
    else if (tls === null) onSocket(socket)
    else this.#awaitFirstBytes({ socket, remote: formatRemoteAddress(socket), caller: null })
  }

  #refuse(socket: Socket): void {
    const { tls, takesPlain, limitRefusal } = this.#options
    this.#counts.refused.limit++
    if (limitRefusal !== undefined && (tls === null || takesPlain?.()))
      socket.end(limitRefusal, () => socket.destroy())
    else socket.destroy()
  }

  #awaitFirstBytes(connection: WaitingConnection): void {
    const { socket, remote } = connection
    this.#makeRoomFor(remote)
    this.#waiting.set(remote, connection)
    this.#counts.waiting++
    const closeIfSilent = () => {
      if (socket.bytesRead === 0) this.#close(connection, 'silent')
    }
    // Let the event loop read the socket first. If this process was stalled, the bytes may wait there.
    const { timers, nextIteration } = nodeEventLoop
    const timer = timers.after(FIRST_BYTE_TIMEOUT_MS, () => nextIteration(closeIfSilent))
    const onEnd = () => socket.destroy()
    socket.once('end', onEnd).once('close', () => {
      timer.cancel()
      this.#forget(connection)
    })
    socket.once('data', (first: Buffer) => {
      timer.cancel()
      socket.off('end', onEnd)
      if (first[0] === TLS_HANDSHAKE) this.#awaitHandshake(connection, first)
      else this.#onPlainBytes(connection, first)
    })
  }

  #makeRoomFor(remote: string): void {
    const { waitingMax = unidentifiedConnectionsMax(WAITING_CONNECTIONS_MAX) } = this.#options
    const replaced = this.#waiting.get(remote)
    if (replaced !== undefined) this.#close(replaced, 'left')
    const [oldest] = this.#waiting.values()
    if (this.#waiting.size >= waitingMax && oldest !== undefined) this.#close(oldest, 'queue-full')
  }

  /** A connection without TLS needs no handshake, so it does not wait. */
  #onPlainBytes(connection: WaitingConnection, first: Buffer): void {
    const { takesPlain, plainRefusal = NEEDS_TLS_ALERT, onSocket } = this.#options
    const { socket } = connection
    if (!takesPlain?.()) {
      socket.write(plainRefusal)
      return this.#passToTlsServer(socket, first) // it logs the mistake, and closes the connection
    }
    this.#forget(connection)
    socket.pause().unshift(first)
    onSocket(socket)
    socket.resume()
  }

  /** Queues a connection, and goes on reading it, because only that shows whether the peer hangs up. */
  #awaitHandshake(connection: WaitingConnection, first: Buffer): void {
    const { socket } = connection
    let received: Buffer = Buffer.alloc(0)
    const onData = (chunk: Buffer) => {
      received = Buffer.concat([received, chunk])
      if (received.length > CLIENT_HELLO_BYTES_MAX) this.#close(connection, 'limit')
    }
    const onLeft = () => this.#close(connection, 'left')
    socket.on('data', onData).on('end', onLeft).on('error', onLeft)
    connection.caller = {
      claimsToBeMember: first.includes(MEMBER_ALPN_PROTOCOL),
      isAtMemberAddress: isMemberAddress(socket.remoteAddress ?? ''),
      beginHandshake: () => {
        socket.off('data', onData).off('end', onLeft).off('error', onLeft)
        if (!socket.destroyed) this.#passToTlsServer(socket, received)
      },
    }
    queue.add(connection.caller)
    onData(first)
  }

  #passToTlsServer(socket: Socket, received: Buffer): void {
    socket.pause().unshift(received)
    socket.allowHalfOpen = false // a client that hangs up ends its handshake
    this.#tlsServer?.emit('connection', socket)
  }

  #close(connection: WaitingConnection, reason: keyof ConnectionCounts['refused']): void {
    this.#counts.refused[reason]++
    this.#forget(connection)
    connection.socket.destroy()
  }

  #forget(connection: WaitingConnection): void {
    if (this.#waiting.get(connection.remote) !== connection) return
    this.#waiting.delete(connection.remote)
    this.#counts.waiting--
    if (connection.caller !== null) queue.remove(connection.caller)
    connection.caller = null // frees its first bytes
  }

  /** Closes the connections that the listener has not got yet: those in a handshake, and those in the kernel. */
  closeWaiting(): void {
    this.#acceptQueue.mark()
    for (const { socket } of this.#waiting.values()) socket.destroy()
  }

  stop(): void {
    const { tls, memberHosts } = this.#options
    for (const { socket } of this.#waiting.values()) socket.destroy()
    if (memberHosts !== undefined) memberHostSources.delete(memberHosts)
    if (this.#tlsServer !== null) tls?.unregisterServer(this.#tlsServer)
  }
}
