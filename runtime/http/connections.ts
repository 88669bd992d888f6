import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { formatRemoteAddress } from '../../protocol/address.ts'
import { connectionLimitKeyOfAddress } from '../../transport/per-address-limiter.ts'

interface Connection {
  readonly socket: Socket
  readonly network: string
  /** The requests without an answer. */
  readonly asks: Set<IncomingMessage>
  hasAsked: boolean
  /** Whether its client has passed the login, or the listener needs none. */
  isKnown: boolean
  /** The request that another quota counts. */
  exempted?: IncomingMessage
}

/**
 * Limits the connections of an http listener. If there are too many, one that is idle or has an unfinished
 * request is closed, or else one of an unauthenticated client. So nobody without a login can lock out other
 * clients.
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

  /** Returns false if there is no room for this connection. */
  opened(socket: Socket): boolean {
    const remote = formatRemoteAddress(socket)
    const connection = {
      socket,
      network: connectionLimitKeyOfAddress(socket.remoteAddress ?? ''),
      asks: new Set<IncomingMessage>(),
      hasAsked: false,
      isKnown: false,
    }
    if (!this.#makeRoom(connection)) return false
    this.#open.set(remote, connection)
    socket.once('close', () => {
      if (this.#open.get(remote) === connection) this.#open.delete(remote)
    })
    return true
  }

  #makeRoom({ network }: Connection): boolean {
    const all = [...this.#open].filter(([, { asks, exempted }]) => !exempted || !asks.has(exempted))
    const neighbours = all.filter(([, other]) => other.network === network)
    const isFull = all.length >= this.#max
    if (!isFull && neighbours.length < Math.ceil(this.#max / 2)) return true
    const crowd = isFull ? all : neighbours
    const silent = crowd.filter(([, { asks }]) => ![...asks].some(({ complete }) => complete))
    const mute = silent.filter(([, { hasAsked }]) => !hasAsked)
    // Choose an idle connection to close. If most connections have never sent a request, close one of those.
    // Otherwise prefer a connection that has been used before, because an unused one is probably new, and its
    // first request is in flight.
    const [idle] = mute.length > crowd.length / 2 ? mute : [...silent].sort(byAsked)
    const victim = idle ?? crowd.find(([, { isKnown }]) => !isKnown)
    if (victim === undefined) return false
    this.#open.delete(victim[0])
    victim[1].socket.destroy()
    return true
  }

  /** Keeps a connection from being closed for another one while it waits for an answer. */
  know(socket: Socket): void {
    const connection = this.#open.get(formatRemoteAddress(socket))
    if (connection !== undefined) connection.isKnown = true
  }

  /** Leaves the connection of a request out of the count until the request is answered. */
  exempt(request: IncomingMessage): void {
    const connection = this.#open.get(formatRemoteAddress(request.socket))
    if (connection !== undefined) connection.exempted = request
  }

  /** Counts a request until it is answered. Returns the number of unanswered requests on its connection. */
  asked(request: IncomingMessage, response: ServerResponse): number {
    const remote = formatRemoteAddress(request.socket)
    const connection = this.#open.get(remote)
    if (connection === undefined) return 1 // the connection is being closed
    connection.asks.add(request)
    connection.hasAsked = true
    this.#open.delete(remote)
    this.#open.set(remote, connection)
    response.once('close', () => connection.asks.delete(request))
    return connection.asks.size
  }
}

/**
 * A comparator that puts connections that have sent a request before those that never have. Otherwise it
 * keeps the order.
 */
const byAsked = ([, one]: [string, Connection], [, other]: [string, Connection]): number =>
  Number(other.hasAsked) - Number(one.hasAsked)
