/** The Redis listener on the sockets of Node.js. */

import { createServer, type Server, type Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { isAdmin, type Principal } from '../../../protocol/access.ts'
import { formatRemoteAddress } from '../../../protocol/address.ts'
import type { Address } from '../../../protocol/transport.ts'
import type { ProcessTlsCertificates } from '../../../runtime/security/tls.ts'
import { connectionCountsOf } from '../../../transport/connection-counts.ts'
import { ADMIN_RESERVE, AdminReserve, takeClientDescriptor } from '../../../transport/descriptor-limits.ts'
import { listen } from '../../../transport/listen.ts'
import { PerAddressConnectionLimiter } from '../../../transport/per-address-limiter.ts'
import { noteReachedLimit } from '../../../transport/reached-limits.ts'
import { createSocketServer, type SocketServer } from '../../../transport/socket-server.ts'
import type { RedisClientConnection } from '../connection/connection.ts'
import { RedisListenerCore, type RedisListenerCoreOptions } from './listener.ts'
import { REDIS_LISTENER_LIMITS } from './settings.ts'

export interface NodeRedisListenerOptions extends RedisListenerCoreOptions {
  /** The port to listen on. 0 picks a free port. */
  readonly port: number
  /**
   * A second port, at which this server appears as a Redis replica. There it serves reads of the chains in
   * which it is not the head. 0 picks a free port. Default: null, which opens no such port.
   */
  readonly replicaPort?: number | null
  /** The certificates for TLS. Default: null, which means no TLS. */
  readonly tls?: ProcessTlsCertificates | null
  /** Returns whether `plain-redis` is on. Absent if a port with TLS never takes plain connections. */
  readonly takesPlain?: () => boolean
  /** The maximum number of connections from one IP address. Default: 9,000. */
  readonly connectionsPerAddressMax?: number
}

/** TCP keep-alive probes begin after a connection has been idle for this long. */
const KEEP_ALIVE_MS = 300_000
/** The pause between attempts to open a port that another program took while this server was starting. */
const LISTEN_RETRY_MS = 1000
/** Clients recognise this text of Redis. */
const TOO_MANY_CLIENTS = 'max number of clients reached'

export class NodeRedisListener extends RedisListenerCore {
  readonly #options: NodeRedisListenerOptions
  readonly #addressLimiter: PerAddressConnectionLimiter
  readonly #mainSocketServer: SocketServer
  readonly #replicaSocketServer: SocketServer | null
  /** The plain connections that a port with TLS has accepted. */
  readonly #plainSockets = new Set<Socket>()
  /**
   * The connections beyond a limit that have not logged in yet, oldest first. Only an admin's may stay. The key
   * is the remote address, because TLS makes a new socket object.
   */
  readonly #beyondLimit = new Map<string, Socket>()
  readonly #adminReserve = new AdminReserve()
  #isClosed = false
  /** The replica port, or 0 if there is none. */
  replicaPort = 0

  constructor(options: NodeRedisListenerOptions) {
    super(options)
    this.#options = options
    this.#addressLimiter = new PerAddressConnectionLimiter(
      options.connectionsPerAddressMax ?? REDIS_LISTENER_LIMITS.connectionsPerAddressMax,
    )
    this.#mainSocketServer = this.#createSocketServer({ isReplicaPort: false })
    this.#replicaSocketServer =
      (options.replicaPort ?? null) === null ? null : this.#createSocketServer({ isReplicaPort: true })
    this.store.onInterruption(() => {
      this.#mainSocketServer.admission.closeWaiting()
      this.#replicaSocketServer?.admission.closeWaiting()
    })
  }

  #createSocketServer({ isReplicaPort }: { isReplicaPort: boolean }): SocketServer {
    const { tls = null, takesPlain } = this.#options
    const otherWay = takesPlain
      ? '. An admin can allow logins without TLS: catenary settings --plain-redis on'
      : ''
    return createSocketServer({
      listener: 'redis',
      tls,
      ...(takesPlain && { takesPlain }),
      plainRefusal: `-ERR this port takes only TLS: use rediss://, or redis-cli --tls, with the CA of the cluster${otherWay}\r\n`,
      admits: (socket) => this.#admits(socket),
      limitRefusal: `-ERR ${TOO_MANY_CLIENTS}\r\n`,
      onSocket: (socket) => {
        socket.allowHalfOpen = true // a client that has finished sending may still wait for replies
        socket.setNoDelay(true)
        socket.setKeepAlive(true, KEEP_ALIVE_MS)
        socket.on('error', () => socket.destroy())
        if (tls !== null && !(socket instanceof TLSSocket)) {
          this.#plainSockets.add(socket)
          socket.once('close', () => this.#plainSockets.delete(socket))
        }
        this.accept(socket, isReplicaPort)
      },
    })
  }

  async listen(): Promise<void> {
    const { host, port, replicaPort } = this.#options
    this.port = await this.#open(this.#mainSocketServer, { host, port })
    if (this.#replicaSocketServer !== null)
      this.replicaPort = await this.#open(this.#replicaSocketServer, { host, port: replicaPort ?? 0 })
  }

  /**
   * Checks that a port is free, and opens it once this server can serve. Until then the system refuses
   * connections, so clients ask another server, and a script that waits for the port goes on waiting. Port 0
   * opens at once, because no client knows its number yet.
   *
   * @returns the number of the port.
   */
  async #open(socketServer: Server, address: Address): Promise<number> {
    if (address.port === 0 || this.knowsCluster)
      return (await listen(socketServer, address, this.#onError)).port
    const probe = createServer((socket) => socket.destroy())
    const bound = await listen(probe, address, this.#onError)
    probe.close()
    this.#listenWhenClusterIsKnown(socketServer, bound)
    return bound.port
  }

  #listenWhenClusterIsKnown(socketServer: Server, address: Address): void {
    if (this.#isClosed) return
    const tryAgain = () => this.#listenWhenClusterIsKnown(socketServer, address)
    if (!this.knowsCluster) return this.store.view.afterNextConfig(tryAgain)
    listen(socketServer, address, this.#onError).catch((error: Error) => {
      this.#onError(error)
      // The failed attempt has left its callback registered.
      socketServer.removeAllListeners('listening')
      setTimeout(tryAgain, LISTEN_RETRY_MS).unref()
    })
  }

  /** Reports an error of a port. It concerns no client, so the word `listener` replaces the address. */
  readonly #onError = (error: Error) => this.onProtocolError('listener', error.message)

  /** Closes the connections without TLS that a port with TLS has accepted. */
  closePlainConnections(): void {
    for (const socket of this.#plainSockets) socket.destroy()
  }

  /** Counts a new connection, and returns whether it may go on to its login. */
  #admits(socket: Socket): boolean {
    this.statistics.connectionsReceived++
    const hasSlot = this.connectionCount < this.connectionsMax && this.#addressLimiter.admits(socket)
    if (hasSlot && takeClientDescriptor(socket)) return true
    noteReachedLimit(hasSlot ? 'open-files' : 'connections', `the address ${socket.remoteAddress}`)
    const hasLogins = this.access.initial === null
    if (hasLogins) this.#awaitAdminLogin(socket)
    else this.statistics.connectionsRejected++
    return hasLogins
  }

  /** Keeps a connection beyond a limit until its login. If too many wait for that, the oldest is closed. */
  #awaitAdminLogin(socket: Socket): void {
    const remote = formatRemoteAddress(socket)
    this.#beyondLimit.get(remote)?.destroy()
    const [oldest] = this.#beyondLimit
    if (oldest !== undefined && this.#beyondLimit.size >= ADMIN_RESERVE) {
      this.#beyondLimit.delete(oldest[0])
      oldest[1].destroy()
      this.#countRefusal()
    }
    this.#beyondLimit.set(remote, socket)
    socket.once('close', () => {
      if (this.#beyondLimit.get(remote) === socket) this.#beyondLimit.delete(remote)
    })
  }

  override countAgainstQuota(connection: RedisClientConnection, principal: Principal | null): string | null {
    const socket = this.#beyondLimit.get(connection.remote)
    if (socket === undefined || principal === null) {
      const refusal = super.countAgainstQuota(connection, principal)
      if (refusal !== null) noteReachedLimit('connections', `the user ${principal?.name}`)
      return refusal
    }
    if (isAdmin(principal) && this.#adminReserve.take(socket)) {
      this.#beyondLimit.delete(connection.remote)
      return null
    }
    this.#countRefusal()
    connection.endAfterReplies()
    return TOO_MANY_CLIENTS
  }

  #countRefusal(): void {
    this.statistics.connectionsRejected++
    connectionCountsOf('redis').refused.limit++
  }

  override async close(): Promise<void> {
    this.#isClosed = true
    const closed = [this.#mainSocketServer, this.#replicaSocketServer].map(
      (socketServer) => socketServer && new Promise<void>((resolve) => socketServer.close(() => resolve())),
    )
    await Promise.all([...closed, super.close()])
  }
}

/**
 * Opens the listener.
 *
 * @throws a port cannot be opened, for example with `EADDRINUSE`.
 */
export async function openRedisListener(options: NodeRedisListenerOptions): Promise<NodeRedisListener> {
  const listener = new NodeRedisListener(options)
  await listener.listen()
  return listener
}
