import { createSocket } from 'node:dgram'
import { createServer } from 'node:net'

/**
 * The range of ports to choose from. The kernel gives outgoing connections ports from 32,768 upwards, so only
 * a listening server can occupy a port in this range. A server's second Redis port is 10,000 above its
 * first, and so lies outside the range.
 */
const FIRST_PORT = 10_000
const LAST_PORT = 19_999
const TRIES_PER_PORT = 100

/**
 * Finds unused TCP ports. No other caller of this function on the machine gets them until this process exits,
 * so the servers need not bind them immediately.
 *
 * @throws if no free ports were found, for example because `host` is not an address of this machine.
 */
export async function findFreePorts(count: number, host = '127.0.0.1'): Promise<number[]> {
  const ports: number[] = []
  for (let tries = 0; ports.length < count; tries++) {
    if (tries > TRIES_PER_PORT * count)
      throw new Error(`${host} has no ${count} free ports from ${FIRST_PORT} to ${LAST_PORT}`)
    const port = FIRST_PORT + Math.floor(Math.random() * (LAST_PORT - FIRST_PORT + 1))
    if ((await claimPort(port)) && (await isPortFree(port, host))) ports.push(port)
  }
  return ports
}

/**
 * Claims a TCP port number by binding the UDP port of the same number. Only one process can bind that port,
 * and the kernel releases it when the process exits.
 *
 * @returns false if the number is claimed already.
 */
export function claimPort(port: number): Promise<boolean> {
  const socket = createSocket('udp4').unref()
  return new Promise((resolve) => {
    socket.once('error', () => socket.close(() => resolve(false)))
    socket.bind({ port, address: '127.0.0.1', exclusive: true }, () => resolve(true))
  })
}

/** Whether this process can listen on a port now. */
export function isPortFree(port: number, host: string): Promise<boolean> {
  const server = createServer()
  return new Promise((resolve) => {
    server.once('error', () => resolve(false))
    server.listen({ port, host, exclusive: true }, () => server.close(() => resolve(true)))
  })
}
