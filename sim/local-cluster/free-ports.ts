import { createSocket } from 'node:dgram'
import { createServer } from 'node:net'

/**
 * The kernel takes the ports of outgoing connections from 32,768 on, so that one below can only be lost to
 * another server.
 */
const [FIRST, LAST] = [10_000, 32_767]

/**
 * Finds TCP ports that nothing uses now. Until this process ends, no other caller of this function on the
 * machine gets them: the servers that shall listen there may take their time to start.
 *
 * @throws No such ports were found, for example because `host` is not an address of this machine.
 */
export async function freePorts(count: number, host = '127.0.0.1'): Promise<number[]> {
  const ports: number[] = []
  for (let tries = 0; ports.length < count; tries++) {
    if (tries > 100 * count) throw new Error(`${host} has no ${count} free ports from ${FIRST} to ${LAST}`)
    const port = FIRST + Math.floor(Math.random() * (LAST - FIRST + 1))
    if ((await claim(port)) && (await isFree(port, host))) ports.push(port)
  }
  return ports
}

/**
 * Binds the UDP port of the same number, which nobody else needs. No two processes can hold it, and the
 * kernel frees it when its process ends.
 */
function claim(port: number): Promise<boolean> {
  const socket = createSocket('udp4').unref()
  return new Promise((resolve) => {
    socket.once('error', () => resolve(false))
    socket.bind({ port, address: '127.0.0.1', exclusive: true }, () => resolve(true))
  })
}

function isFree(port: number, host: string): Promise<boolean> {
  const server = createServer()
  return new Promise((resolve) => {
    server.once('error', () => resolve(false))
    server.listen({ port, host, exclusive: true }, () => server.close(() => resolve(true)))
  })
}
