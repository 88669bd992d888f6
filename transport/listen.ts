import type { Server } from 'node:net'
import { formatAddress } from '../protocol/address.ts'
import type { Address } from '../protocol/transport.ts'

/** The length of the kernel's queue of connections that we have not accepted yet. */
export const BACKLOG = 1024

/**
 * Starts to listen. Port 0 selects a free port.
 *
 * @param onError - called if accepting a connection fails later (too many open files). Other connections are
 * not affected.
 * @returns the bound address. Rejects as `listen` does (`EADDRINUSE`, `EACCES`).
 */
export function listen(server: Server, address: Address, onError: (error: Error) => void): Promise<Address> {
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen({ ...address, backlog: BACKLOG }, () => {
      server.off('error', reject)
      server.on('error', onError)
      const bound = server.address()
      if (bound === null || typeof bound === 'string')
        reject(new Error(`${formatAddress(address)} is not a tcp port`))
      else resolve({ host: bound.address, port: bound.port })
    })
  })
}
