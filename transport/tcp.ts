import type { Server, Socket } from 'node:net'
import { isAdmin, type Principal, sessionOwnerName } from '../protocol/access.ts'
import { formatRemoteAddress } from '../protocol/address.ts'
import { COMMAND_NAME, nameInClientId } from '../protocol/client-id.ts'
import type { Hello } from '../protocol/frame.ts'
import { isValidNodeId } from '../protocol/ids.ts'
import { NATIVE_CONNECTIONS_MAX } from '../protocol/limits.ts'
import type { ReportedLimit } from '../protocol/reached-limits.ts'
import type { Address, Transport } from '../protocol/transport.ts'
import { ScramAuthenticator, type ScramAuthenticatorOptions } from './authenticator.ts'
import { BufferMemoryLimit } from './buffer-memory-limit.ts'
import type { CertificateAuthenticator } from './certificates.ts'
import { type ConnectionCounts, connectionCountsOf, type ListenerName } from './connection-counts.ts'
import { AdminReserve, takeClientDescriptor, unidentifiedConnectionsMax } from './descriptor-limits.ts'
import { InboundConnection } from './inbound.ts'
import { listen } from './listen.ts'
import { PerAddressConnectionLimiter } from './per-address-limiter.ts'
import { noteReachedLimit } from './reached-limits.ts'
import { createSocketServer } from './socket-server.ts'
import { CLOSE_GRACE_MS, OutboundTcpTransport, type TcpTransportOptions } from './tcp-outbound.ts'
import type { ListenerTlsCertificates } from './tls-options.ts'
import { TUNNEL_ID_PREFIX } from './tunnel.ts'
import { MAIN_CONNECTION_SHARE, UserQuotas } from './user-quotas.ts'

export interface TcpServerTransportOptions extends TcpTransportOptions {
  readonly host: string
  /** Port 0 selects a free port. The transport's `address` reports it. */
  readonly port: number
  /** The name of this listener in the metrics. Default: `native`. */
  readonly listener?: ListenerName
  /** A peer must send its hello within this time after it has connected. Default: 10,000. */
  readonly helloTimeoutMs?: number
  /** A frame must be complete this long after its first byte. Default: 60,000. */
  readonly frameTimeoutMs?: number
  /**
   * The maximum number of incoming connections. If a login is required, the cluster's own processes are
   * not counted, and `UserQuotas` divides the connections among the users. Default: 25,000.
   */
  readonly connectionsMax?: number
  /** The maximum number of connections from one IP address. Default: nine tenths of `connectionsMax`. */
  readonly connectionsPerAddressMax?: number
  /**
   * The maximum number of connections that have not finished their hello and login. When another one
   * arrives, the oldest is closed. Default: 1000, but at most a sixteenth of the file descriptors.
   */
  readonly unauthenticatedMax?: number
  /**
   * Memory that all accepted connections may use together, for incomplete input and unsent output. Above it,
   * the connection that uses the most is closed. Default: 256 MiB.
   */
  readonly heldBytesMax?: number
  /** Requires SCRAM authentication. Default: every peer is accepted. */
  readonly authenticator?: ScramAuthenticatorOptions
  /** TLS for incoming connections, and also for outgoing ones unless `tls` is set. Default: none. */
  readonly secure?: ListenerTlsCertificates | null
  /**
   * Authenticates clients by their TLS certificates, if there is no `authenticator`. By default, every
   * client is accepted.
   */
  readonly certificates?: CertificateAuthenticator | null
}

/** A transport that also accepts incoming connections, as a server's does. */
export interface ListeningTransport extends Transport {
  /** Where this process listens. */
  readonly address: Address
}

const HELLO_TIMEOUT_MS = 10_000
const UNAUTHENTICATED_MAX = 1000
const HELD_BYTES_MAX = 256 * 1024 * 1024
/** The reason for a refusal because of `connectionsPerAddressMax`, and also because of `connectionsMax`. */
const CONNECTION_LIMIT_REASON = 'its address has too many connections'

/**
 * The tcp transport of a server. A server sends to another server only on the connection that it opened
 * itself. So two servers have two connections, one for each direction, and TCP keeps the messages of each
 * direction in order. A client accepts no connections, so it is answered over the connection that it opened.
 */
class TcpTransport extends OutboundTcpTransport implements ListeningTransport {
  readonly #options: TcpServerTransportOptions
  readonly #server: Server
  readonly #counts: ConnectionCounts
  readonly #authenticator: ScramAuthenticator | null
  readonly #stopWatchingUsers: (() => void) | undefined
  /** The newest accepted connection of each peer. */
  readonly #inbound = new Map<string, InboundConnection>()
  /** The connections that have not finished their hello and login, oldest first. */
  readonly #unauthenticated = new Set<InboundConnection>()
  readonly #addressLimiter: PerAddressConnectionLimiter
  readonly #userQuotas: UserQuotas
  readonly #adminReserve = new AdminReserve()
  /** Whether every peer must log in, with a password or a certificate. */
  readonly #requiresLogin: boolean
  readonly #memoryLimit: BufferMemoryLimit

  constructor(options: TcpServerTransportOptions) {
    super({ ...(options.secure && { tls: options.secure.dial }), ...options, listens: true })
    this.#options = options
    const { connectionsMax = NATIVE_CONNECTIONS_MAX, secure = null, authenticator, certificates } = options
    this.#requiresLogin = authenticator !== undefined || (certificates ?? null) !== null
    const { listener = 'native' } = options
    this.#counts = connectionCountsOf(listener)
    this.#server = createSocketServer({
      listener,
      tls: secure,
      memberHosts: () => [...this.links.values()].map(({ address }) => address.host),
      // If a login is required, do not apply the connection limit yet. Connections that have not
      // logged in have their own limit, and a user's connections are counted after the login. So clients
      // cannot use up the connections that the cluster's servers need.
      admits: (socket) => this.#requiresLogin || this.#admitWithoutLogin(socket),
      onSocket: (socket) => this.#onConnection(socket),
    })
    const { connectionsPerAddressMax = Math.ceil(MAIN_CONNECTION_SHARE * connectionsMax) } = options
    this.#addressLimiter = new PerAddressConnectionLimiter(connectionsPerAddressMax, connectionsMax)
    this.#userQuotas = new UserQuotas(connectionsMax, MAIN_CONNECTION_SHARE)
    this.#memoryLimit = new BufferMemoryLimit(options.heldBytesMax ?? HELD_BYTES_MAX)
    this.#authenticator = authenticator === undefined ? null : new ScramAuthenticator(authenticator)
    const userDirectory = authenticator?.users ?? certificates?.users
    this.#stopWatchingUsers = userDirectory?.onChange?.((principal, change) => {
      if (change === 'gone') this.#disconnectUser(principal)
    })
  }

  async listen(): Promise<void> {
    const { events } = this.#options
    await listen(this.#server, this.#options, ({ message }) => events.onProtocolError?.('listener', message))
  }

  get address(): Address {
    const address = this.#server.address()
    if (address === null || typeof address === 'string')
      throw new Error(`${this.self}: the transport does not listen`)
    return { host: address.address, port: address.port }
  }

  override send(to: string, payload: Uint8Array): boolean {
    if (this.links.has(to)) return super.send(to, payload)
    if (payload.length > this.dialler.limits.frameBytesMax) return false
    const inbound = this.#inbound.get(to)
    // Reply over the peer's own connection only if the peer is a client. To a server we always send on the
    // connection that we open, because payloads on two connections could be reordered.
    return inbound !== undefined && !inbound.listens && inbound.connection.send(payload)
  }

  override waitingBytes(to: string): number {
    return (this.links.get(to) ?? this.#inbound.get(to)?.connection)?.waitingBytes ?? 0
  }

  receivedBytes(from: string): number {
    return this.#inbound.get(from)?.socket.bytesRead ?? 0
  }

  setPaused(peer: string, isPaused: boolean): void {
    this.#inbound.get(peer)?.connection.setPaused(isPaused)
  }

  refuse(peer: string, reason: string): void {
    this.#inbound.get(peer)?.connection.refuse(reason)
  }

  /** Counts a connection against the limit of its address and the total limit. Reports a refusal. */
  #admitWithoutLogin(socket: Socket): boolean {
    if (this.#addressLimiter.admits(socket)) return true
    noteReachedLimit('connections', `the address ${socket.remoteAddress}`)
    this.#options.events.onProtocolError?.(formatRemoteAddress(socket), CONNECTION_LIMIT_REASON)
    return false
  }

  #onConnection(socket: Socket): void {
    const remote = formatRemoteAddress(socket)
    const { cluster, events, frameTimeoutMs, helloTimeoutMs = HELLO_TIMEOUT_MS } = this.#options
    const { certificates = null } = this.#options
    const newInbound = new InboundConnection({
      socket,
      self: this.self,
      cluster,
      versions: this.dialler.versions,
      limits: this.dialler.limits,
      flusher: this.dialler.flusher,
      helloTimeoutMs,
      ...(frameTimeoutMs !== undefined && { frameTimeoutMs }),
      memoryLimit: this.#memoryLimit,
      authenticator: this.#authenticator,
      certificates,
      receiver: events,
      handlers: {
        refusalOf: (hello) => this.#refusalOf(hello),
        admitOrRefuse: (inbound) => this.#admitOrRefuse(inbound),
        onAccepted: (inbound) => this.#onAccepted(inbound),
        onProtocolError: (reason) => events.onProtocolError?.(remote, reason),
        onClosed: (inbound, reason) => this.#onClosed(inbound, reason),
      },
    })
    this.#unauthenticated.add(newInbound)
    const [oldest] = this.#unauthenticated
    const limit = this.#options.unauthenticatedMax ?? unidentifiedConnectionsMax(UNAUTHENTICATED_MAX)
    if (this.#unauthenticated.size > limit && oldest !== undefined)
      oldest.connection.refuse(this.#countRefusal('too many connections have not identified themselves'))
  }

  /** Counts a connection that is refused because of a limit, and returns the reason. */
  #countRefusal(reason: string): string {
    this.#counts.refused.limit++
    return reason
  }

  /** Returns why a hello is refused, or null if it is accepted. An empty `hello.to` accepts any server. */
  #refusalOf(hello: Hello): string | null {
    const { self, cluster } = this.#options
    if (hello.cluster !== cluster) return `belongs to cluster "${hello.cluster}", not "${cluster}"`
    if (hello.to !== '' && hello.to !== self)
      return `wants to connect to "${hello.to}", but this is "${self}"`
    if (!isValidNodeId(hello.from)) return 'sent an invalid id'
    if (hello.from === self) return 'uses the same id as this process'
    return null
  }

  /**
   * Admits an authenticated peer, and counts a client against the limits.
   *
   * @returns null if the peer is admitted. Otherwise it returns the reason: a limit is reached, or a user
   * announces the name of a server or of another user's client.
   */
  #admitOrRefuse(inbound: InboundConnection): string | null {
    const { peer, listens, principal, socket } = inbound
    // `principal.member` grants the rights of the cluster's own processes. Without logins every peer has
    // them, so only `listens` tells a server from a client.
    if (principal.member && (this.#requiresLogin || listens)) return null
    if (!principal.member) {
      if (listens || this.links.has(peer))
        return `user "${principal.name}" connects as a server, which only the servers of the cluster may do`
      const older = this.#inbound.get(peer)
      if (older !== undefined && older.principal.name !== principal.name)
        return `user "${principal.name}" uses the client id of another user's connection`
    }
    const reached = this.#countAgainstLimits(inbound)
    if (reached === null) return null
    // Applications that log in as an admin get only half of the reserve, so that they cannot lock out `health`.
    const isCommand = nameInClientId(peer) === COMMAND_NAME || peer.startsWith(TUNNEL_ID_PREFIX)
    const isAdmitted = isAdmin(principal) && this.#adminReserve.take(socket, isCommand ? 1 : 1 / 2)
    noteReachedLimit(
      reached.limit,
      isAdmitted ? null : `the user ${principal.name} at ${socket.remoteAddress}`,
    )
    return isAdmitted ? null : this.#countRefusal(reached.reason)
  }

  /**
   * Counts a client against the limits of descriptors, of its address and of its user. Whatever was counted is
   * released when the socket closes, also after a refusal.
   *
   * @returns the limit that is reached, or null.
   */
  #countAgainstLimits({
    principal,
    socket,
  }: InboundConnection): { limit: ReportedLimit; reason: string } | null {
    if (!takeClientDescriptor(socket))
      return {
        limit: 'open-files',
        reason: 'no file descriptors are left for clients: raise the limit of open files (ulimit -n)',
      }
    if (!this.#requiresLogin) return null
    if (!this.#addressLimiter.admits(socket)) return { limit: 'connections', reason: CONNECTION_LIMIT_REASON }
    const owner = sessionOwnerName(principal)
    if (!this.#userQuotas.take(owner))
      return { limit: 'connections', reason: `user "${principal.name}" has too many connections` }
    socket.once('close', () => this.#userQuotas.release(owner))
    return null
  }

  #onAccepted(inbound: InboundConnection): void {
    const { peer } = inbound
    const { events } = this.#options
    this.#unauthenticated.delete(inbound)
    const older = this.#inbound.get(peer)
    if (older !== undefined) {
      // Drop the older connection, so that its buffered data cannot arrive after data of the newer one.
      older.connection.drop()
      events.onDown(peer, 'replaced by a newer connection')
    }
    this.#inbound.set(peer, inbound)
    events.onUp?.(peer, { remote: formatRemoteAddress(inbound.socket), principal: inbound.principal })
  }

  /** Closes the connections of a user who was removed or has a new password. */
  #disconnectUser(principal: Principal): void {
    for (const inbound of [...this.#inbound.values()])
      if (inbound.principal === principal)
        inbound.connection.refuse(`user "${principal.name}" was removed, or has a new password`)
  }

  #onClosed(inbound: InboundConnection, reason: string): void {
    this.#unauthenticated.delete(inbound)
    const { peer } = inbound
    if (this.closed || this.#inbound.get(peer) !== inbound) return
    this.#inbound.delete(peer)
    this.#options.events.onDown(peer, reason)
  }

  override async close(): Promise<void> {
    this.closed = true
    const stopped = new Promise<void>((resolve) => this.#server.close(() => resolve()))
    this.#stopWatchingUsers?.()
    for (const { connection } of this.#unauthenticated) connection.drop()
    const accepted = [...this.#inbound.values()]
    this.#inbound.clear()
    await Promise.all(accepted.map(({ connection }) => connection.close(CLOSE_GRACE_MS)))
    await super.close()
    await stopped
  }
}

/**
 * Opens the transport of a server. It listens, dials the peers whose address it is told, and answers clients
 * over their own connections.
 *
 * @throws {StoreError} `BAD_ARGUMENT`: the name of the cluster or of `self` is invalid. It also throws the
 * errors of `listen` (`EADDRINUSE`, `EACCES`).
 *
 * @example
 * const options = { self: 'n1', cluster: 'main', host: '127.0.0.1', port: 0, events }
 * const transport = await openTcpServerTransport(options)
 */
export async function openTcpServerTransport(
  options: TcpServerTransportOptions,
): Promise<ListeningTransport> {
  const transport = new TcpTransport(options)
  await transport.listen()
  return transport
}
