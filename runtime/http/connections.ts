import type { Socket } from 'node:net'
import { formatRemoteAddress } from '../../protocol/address.ts'
import { connectionLimitKeyOfAddress } from '../../transport/address-counts.ts'

interface Connection {
  readonly socket: Socket
  readonly network: string
  /** Number of requests without an answer. */
  asks: number
  hasAsked: boolean
}

/**
 * Limits the connections of the http listener. If there are too many, the connection that has been idle for
 * longest is closed, but never one with an unanswered request. So a client that keeps many connections open
 * cannot lock out other clients.
 */
export class HttpConnectionLimiter {
  readonly #max: number
  /**
   * Connections, least recently used first. The key is the remote address, because with TLS a request has a
   * different socket object than its connection.
   */
  readonly #open = new Map<string, Connection>()

  /**
   * @param max - the total number of connections. The clients of one IPv4 address or IPv6 subnet may use half
   * of them.
   */
  constructor(max: number) {
    this.#max = max
  }

  opened(socket: Socket): void {
    const remote = formatRemoteAddress(socket)
    const connection = {
      socket,
      network: connectionLimitKeyOfAddress(socket.remoteAddress ?? ''),
      asks: 0,
      hasAsked: false,
    }
    if (!this.#makeRoom(connection)) return void socket.destroy()
    this.#open.set(remote, connection)
    socket.once('close', () => {
      if (this.#open.get(remote) === connection) this.#open.delete(remote)
    })
  }

  #makeRoom({ network }: Connection): boolean {
    const all = [...this.#open]
    const neighbours = all.filter(([, other]) => other.network === network)
    const isFull = all.length >= this.#max
    if (!isFull && neighbours.length < Math.ceil(this.#max / 2)) return true
    const crowd = isFull ? all : neighbours
    const silent = crowd.filter(([, { asks }]) => asks === 0)
    const mute = silent.filter(([, { hasAsked }]) => !hasAsked)
    // Choose an idle connection to close. If most connections have never sent a request, close one of those.
    // Otherwise prefer a connection that has been used before, because an unused one is probably new, and its
    // first request is in flight.
    const [victim] = mute.length > crowd.length / 2 ? mute : [...silent].sort(byAsked)
    if (victim === undefined) return false
    this.#open.delete(victim[0])
    victim[1].socket.destroy()
    return true
  }

  /**
   * Counts a request. Returns the number of unanswered requests on its connection, and a function to call
   * when it is answered.
   */
  asked(socket: Socket): { readonly waiting: number; readonly answered: () => void } {
    const remote = formatRemoteAddress(socket)
    const connection = this.#open.get(remote)
    if (connection === undefined) return { waiting: 1, answered: () => {} } // the connection is being closed
    connection.asks += 1
    connection.hasAsked = true
    this.#open.delete(remote)
    this.#open.set(remote, connection)
    return {
      waiting: connection.asks,
      answered: () => {
        connection.asks -= 1
      },
    }
  }
}

/**
 * A comparator that puts connections that have sent a request before those that never have. Otherwise it
 * keeps the order.
 */
const byAsked = ([, one]: [string, Connection], [, other]: [string, Connection]): number =>
  Number(other.hasAsked) - Number(one.hasAsked)
