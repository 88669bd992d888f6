/** The Redis listener on the sockets of Node.js. */

import type { AddressInfo, Server, Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import type { ProcessTlsCertificates } from '../../../runtime/security/tls.ts'
import { takeClientDescriptor } from '../../../transport/descriptor-limits.ts'
import { listen } from '../../../transport/listen.ts'
import { PerAddressConnectionLimiter } from '../../../transport/per-address-limiter.ts'
import { createSocketServer } from '../../../transport/socket-server.ts'
import { RedisListenerCore, type RedisListenerCoreOptions } from './listener.ts'
import { REDIS_LISTENER_LIMITS } from './settings.ts'

export interface TcpRedisListenerOptions extends RedisListenerCoreOptions {
  /** The port to listen on. 0 picks a free port. */
  readonly port: number
  /**
   * A second port, at which a proxy appears as a replica, and so does a head for its other
   * chains. 0 picks a free port. Default: null, which opens no such port.
   */
  readonly replicaPort?: number | null
  /** Default: null, no TLS. */
  readonly tls?: ProcessTlsCertificates | null
  /** Whether a port with TLS now also takes plain connections. Default: never. */
  readonly takesPlain?: () => boolean
  /** Default: 9,000. */
  readonly connectionsPerAddressMax?: number
}

const KEEP_ALIVE_MS = 300_000

export class NodeRedisListener extends RedisListenerCore {
  readonly #options: TcpRedisListenerOptions
  readonly #addresses: PerAddressConnectionLimiter
  readonly #server: Server
  readonly #replicaServer: Server | null
  /** The connections without TLS at a port that has it. */
  readonly #plain = new Set<Socket>()

  constructor(options: TcpRedisListenerOptions) {
    super(options)
    this.#options = options
    this.#addresses = new PerAddressConnectionLimiter(
      options.connectionsPerAddressMax ?? REDIS_LISTENER_LIMITS.connectionsPerAddressMax,
    )
    this.#server = this.#createServer({ follows: false })
    this.#replicaServer =
      (options.replicaPort ?? null) === null ? null : this.#createServer({ follows: true })
  }

  #createServer({ follows }: { follows: boolean }): Server {
    const { tls = null, takesPlain = () => false } = this.#options
    return createSocketServer({
      tls,
      takesPlain,
      plainRefusal: '-ERR this port takes only TLS: use rediss://, or redis-cli --tls\r\n',
      admits: (socket) => this.#admits(socket),
      farewell: '-ERR max number of clients reached\r\n',
      onSocket: (socket) => {
        socket.allowHalfOpen = true // a client that has finished sending may still wait for replies
        socket.setNoDelay(true)
        socket.setKeepAlive(true, KEEP_ALIVE_MS)
        socket.on('error', () => socket.destroy())
        if (tls !== null && !(socket instanceof TLSSocket)) {
          this.#plain.add(socket)
          socket.once('close', () => this.#plain.delete(socket))
        }
        this.accept(socket, follows)
      },
    })
  }

  async listen(): Promise<void> {
    const { host, port, replicaPort } = this.#options
    const onError = (error: Error) => this.onProtocolError('listener', error.message)
    await listen(this.#server, { host, port }, onError)
    this.port = portOf(this.#server)
    if (this.#replicaServer !== null)
      await listen(this.#replicaServer, { host, port: replicaPort ?? 0 }, onError)
  }

  closePlainConnections(): void {
    for (const socket of this.#plain) socket.destroy()
  }

  /** The second port, or 0 if there is none. */
  get replicaPort(): number {
    return portOf(this.#replicaServer)
  }

  #admits(socket: Socket): boolean {
    this.statistics.connectionsReceived++
    const { connectionsMax = REDIS_LISTENER_LIMITS.connectionsMax } = this.#options
    if (this.sessionCount < connectionsMax && this.#addresses.admits(socket) && takeClientDescriptor(socket))
      return true
    this.statistics.connectionsRejected++
    return false
  }

  override async close(): Promise<void> {
    const closed = [this.#server, this.#replicaServer].map(
      (server) => server && new Promise<void>((resolve) => server.close(() => resolve())),
    )
    await Promise.all([...closed, super.close()])
  }
}

const portOf = (server: Server | null): number => (server?.address() as AddressInfo | null)?.port ?? 0

/**
 * Opens the listener.
 *
 * @throws as `listen` does, `EADDRINUSE` among others.
 */
export async function openRedisListener(options: TcpRedisListenerOptions): Promise<NodeRedisListener> {
  const listener = new NodeRedisListener(options)
  await listener.listen()
  return listener
}
