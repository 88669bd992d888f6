/** A port on loopback that passes each connection on to another port, as a load balancer does. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'

export const LOOPBACK_ADDRESS = '127.0.0.1'

export interface PortForwarder {
  readonly port: number
  /** Stops listening, and breaks all connections. */
  close(): void
}

/**
 * Opens a port on loopback, and forwards each connection to the first target that accepts it.
 *
 * @param port - 0 takes a free one.
 * @param targets - returns the ports to try for a new connection, in order. If none accepts, or the call
 * fails, the connection is closed.
 * @throws if the port is taken.
 */
export async function openPortForwarder(
  port: number,
  targets: () => Promise<readonly number[]>,
): Promise<PortForwarder> {
  const clients = new Set<Socket>()
  const server = createServer({ noDelay: true, allowHalfOpen: true }, (client) => {
    clients.add(client)
    client.on('close', () => clients.delete(client))
    client.on('error', () => {}) // 'close' follows
    targets()
      .then((ports) => forward(client, ports))
      .catch(() => client.destroy())
  })
  await once(server.listen(port, LOOPBACK_ADDRESS), 'listening')
  return {
    port: (server.address() as AddressInfo).port,
    close() {
      server.close()
      for (const client of clients) client.destroy()
    },
  }
}

async function forward(client: Socket, ports: readonly number[]): Promise<void> {
  for (const port of ports) {
    const target = await dialLoopback(port)
    if (target === null) continue
    if (client.destroyed) return void target.destroy()
    client.on('close', () => target.destroy())
    target.on('close', () => client.destroySoon())
    client.pipe(target).pipe(client)
    return
  }
  client.destroy()
}

/** Connects to a port on loopback. Resolves with null if nothing accepts the connection. */
export function dialLoopback(port: number): Promise<Socket | null> {
  return new Promise((resolve) => {
    const socket = connect({ host: LOOPBACK_ADDRESS, port, noDelay: true }, () => resolve(socket))
    socket.on('error', () => resolve(null))
  })
}
