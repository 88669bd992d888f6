import type { Socket } from 'node:net'
import { remoteText } from '../../protocol/address.ts'
import { networkOf } from '../../transport/address-counts.ts'

interface Connection {
  readonly socket: Socket
  readonly network: string
  /** Number of requests without an answer. */
  asks: number
  hasAsked: boolean
}

/**
 * Connections of the http listener. If there are too many, the one that has been silent for longest is
 * closed, but never one with an unanswered request. So a client that keeps many connections open does not
 * lock out others.
 */
export class HttpConnections {
  readonly #max: number
  /**
   * Connections by remote address, because over TLS a request has another socket object. The last to ask
   * comes last.
   */
  readonly #open = new Map<string, Connection>()

  /** @param max - for all together; one network may have half of them. */
  constructor(max: number) {
    this.#max = max
  }

  opened(socket: Socket): void {
    const remote = remoteText(socket)
    const connection = { socket, network: networkOf(socket.remoteAddress ?? ''), asks: 0, hasAsked: false }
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
    // Among many connections without a request, close one of these first. Among few, their requests are
    // probably on the way.
    const [victim] = mute.length > crowd.length / 2 ? mute : [...silent].sort(byAsked)
    if (victim === undefined) return false
    this.#open.delete(victim[0])
    victim[1].socket.destroy()
    return true
  }

  /** Counts a request. @returns how many wait in this connection now; call `answered` when it is done. */
  asked(socket: Socket): { readonly waiting: number; readonly answered: () => void } {
    const remote = remoteText(socket)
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

/** Sorts connections that have sent a request first, and otherwise keeps the order. */
const byAsked = ([, one]: [string, Connection], [, other]: [string, Connection]): number =>
  Number(other.hasAsked) - Number(one.hasAsked)
