/** A tcp proxy with which a test can simulate a pulled cable: no data passes, and neither end is notified. */
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'

const HOST = '127.0.0.1'

export interface TcpProxy {
  readonly port: number
  /** While true, data in both directions is held back, and so are new connections. */
  cut: boolean
  close(): Promise<void>
}

/** @param bytesPerSecond - the most that a connection carries to the target. Default: no limit. */
export async function startTcpProxy(targetPort: number, bytesPerSecond?: number): Promise<TcpProxy> {
  const sockets = new Set<Socket>()
  /** Clients that connected while the link was cut. */
  const held = new Set<Socket>()
  let isCut = false
  const join = (near: Socket) => {
    const far = connect({ host: HOST, port: targetPort, noDelay: true })
    for (const [socket, other] of [
      [near, far],
      [far, near],
    ] as const) {
      sockets.add(socket)
      socket.on('error', () => {})
      socket.on('data', (chunk) => other.write(chunk))
      // While the link is cut, a close is not passed on either.
      socket.on('close', () => {
        sockets.delete(socket)
        if (!isCut) other.destroy()
      })
    }
    if (bytesPerSecond !== undefined)
      near.on('data', ({ length }) => {
        near.pause()
        setTimeout(() => isCut || near.resume(), (1000 * length) / bytesPerSecond)
      })
    near.resume()
  }
  const server = createServer({ noDelay: true, pauseOnConnect: true }, (near) => {
    if (!isCut) return join(near)
    near.on('error', () => {})
    near.once('close', () => held.delete(near))
    held.add(near)
  })
  await new Promise<void>((resolve) => server.listen({ host: HOST, port: 0 }, resolve))
  return {
    port: (server.address() as AddressInfo).port,
    get cut() {
      return isCut
    },
    set cut(cut) {
      isCut = cut
      for (const socket of sockets) {
        if (cut) socket.pause()
        else socket.resume()
      }
      if (cut) return
      for (const near of held) join(near)
      held.clear()
    },
    close() {
      for (const socket of [...sockets, ...held]) socket.destroy()
      return new Promise<void>((resolve) => server.close(() => resolve()))
    },
  }
}
