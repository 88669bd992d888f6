/** The sockets of the ZooKeeper listener. */

import type { Server, Socket } from 'node:net'
import type { Logger } from 'pino'
import type { Address } from '../../protocol/transport.ts'
import type { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import { MEMBER_CERTIFICATE_ACL_ID } from '../../runtime/security/znode-access.ts'
import { isClusterMemberSocket } from '../../transport/certificates.ts'
import { connectionCountsOf } from '../../transport/connection-counts.ts'
import { listen } from '../../transport/listen.ts'
import { noteReachedLimit } from '../../transport/reached-limits.ts'
import { createSocketServer } from '../../transport/socket-server.ts'
import type { ZookeeperListener } from './zookeeper-listener.ts'

export class ZookeeperSocketServer {
  readonly #listener: ZookeeperListener
  readonly #logger: Logger
  readonly #server: Server

  /** @param tls - the TLS settings, or null for plain TCP. */
  constructor(listener: ZookeeperListener, logger: Logger, tls: ProcessTlsCertificates | null) {
    this.#listener = listener
    this.#logger = logger
    // No connection limit is set here: `ZookeeperListener` decides which connections to accept.
    this.#server = createSocketServer({
      listener: 'zookeeper',
      tls,
      takesPlain: () => listener.takesPlain,
      onSocket: (socket) => this.#onSocket(socket),
    })
  }

  /** Starts to accept connections. Rejects if the address cannot be bound (`EADDRINUSE`, `EACCES`). */
  listen(address: Address): Promise<Address> {
    return listen(this.#server, address, (err) =>
      this.#logger.warn({ err }, 'a client could not be accepted'),
    )
  }

  #onSocket(socket: Socket): void {
    socket.on('error', () => {}) // a `close` event follows every error
    const connection = this.#listener.accept(
      socket,
      isClusterMemberSocket(socket) ? [MEMBER_CERTIFICATE_ACL_ID] : [],
    )
    const { refused } = connectionCountsOf('zookeeper')
    const client = `the address ${socket.remoteAddress}`
    if (connection === null) {
      refused.limit++
      noteReachedLimit('zookeeper-connections', client)
      socket.destroy()
      return
    }
    socket.setNoDelay(true)
    let receivedBytes = 0
    socket.on('data', (chunk: Buffer) => {
      receivedBytes += chunk.length
      connection.onData(chunk)
    })
    const beganOnTrial = this.#listener.isOnTrial(connection)
    socket.on('close', () => {
      // It found no free connection slot, and has not authenticated since. So it counts as refused.
      if (beganOnTrial && !connection.isTrusted) {
        refused.limit++
        // The probes of `health` send a four-letter word at most, and must not report themselves.
        if (receivedBytes > 'srvr'.length) noteReachedLimit('zookeeper-connections', client)
      }
      connection.onClosed()
    })
  }

  /** Stops listening. Resolves when the connections, which the listener closes, are gone. */
  close(): Promise<void> {
    return new Promise((resolve) => {
      this.#server.close(() => resolve())
    })
  }
}
