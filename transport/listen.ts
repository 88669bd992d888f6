import { isIP, type Server } from 'node:net'
import { formatAddress } from '../protocol/address.ts'
import type { Address } from '../protocol/transport.ts'
import { BACKLOG } from './accept-queue.ts'
import { BacklogLimiter } from './backlog-limiter.ts'
import { lookUpName } from './name-lookup.ts'
import { nodeEventLoop } from './node-timers.ts'

/**
 * Starts to listen. Port 0 selects a free port.
 *
 * @param onError - called if accepting a connection fails later (too many open files). Other connections are
 * not affected.
 * @returns the bound address. Rejects as `listen` does (`EADDRINUSE`, `EACCES`).
 */
export async function listen(
  server: Server,
  address: Address,
  onError: (error: Error) => void,
): Promise<Address> {
  // Unlike `server.listen`, `lookUpName` keeps its last answer, in case the name server fails during a start.
  const [found] = isIP(address.host) === 0 && address.host !== '' ? await lookUpName(address.host) : []
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen({ ...address, ...(found && { host: found.address }), backlog: BACKLOG }, () => {
      server.off('error', reject)
      server.on('error', onError)
      server.on(
        'connection',
        new BacklogLimiter(nodeEventLoop, (length) => setBacklog(server, length)).onAccepted,
      )
      const bound = server.address()
      if (bound === null || typeof bound === 'string')
        reject(new Error(`${formatAddress(address)} is not a tcp port`))
      else resolve({ host: bound.address, port: bound.port })
    })
  })
}

/**
 * Changes the length of a listening server's accept queue, with a second `listen(2)`. The connections in the
 * queue stay. Node.js has no public call for this. A server that has been closed has no handle.
 */
function setBacklog(
  server: Server & { _handle?: { listen(backlog: number): number } | null },
  length: number,
): void {
  server._handle?.listen(length)
}
