import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { formatRemoteAddress } from '../../protocol/address.ts'
import { ShortLivedMap } from '../../protocol/short-lived-map.ts'
import { connectionCountsOf } from '../../transport/connection-counts.ts'
import { networkOfAddress } from '../../transport/per-address-limiter.ts'

interface Connection {
  readonly socket: Socket
  readonly remote: string
  /** The client's IPv4 address or IPv6 subnet. */
  readonly network: string
  /** The responses of the requests without an answer. It is no `Map`, which would keep ended ones for long. */
  readonly unanswered: ServerResponse[]
  hasSentRequest: boolean
  /** Whether its client has passed the login, or the listener needs none. */
  isAuthenticated: boolean
  /** The reason that was given to `endAll`. */
  whyEnding?: string
}

/**
 * Limits the connections of an http listener. If there are too many, one that is idle or has an unfinished
 * request is closed, or else one of an unauthenticated client. So a client without a login cannot lock out
 * other clients.
 */
export class HttpConnectionLimiter {
  readonly #max: number
  readonly #networkMax: number
  /**
   * Connections, least recently used first. The key is the remote address, because with TLS a request has a
   * different socket object than its connection.
   */
  readonly #open = new Map<string, Connection>()
  /** The connections that are not counted here, each with its unanswered request, which another quota limits. */
  readonly #exempt = new ShortLivedMap<Connection, IncomingMessage>()

  /**
   * @param max - the total number of connections.
   * @param options.networkShare - the share of them that one IPv4 address or IPv6 subnet may use.
   */
  constructor(max: number, { networkShare = 1 / 2 } = {}) {
    this.#max = max
    this.#networkMax = Math.ceil(networkShare * max)
  }

  /** Whether more than half of the connections are in use. */
  get isCrowded(): boolean {
    return this.#open.size - this.#exempt.size > this.#max / 2
  }

  /** Adds a new connection, and closes another one if necessary. Returns false if there is no room. */
  admit(socket: Socket): boolean {
    const remote = formatRemoteAddress(socket)
    const connection = {
      socket,
      remote,
      network: networkOfAddress(socket.remoteAddress ?? ''),
      unanswered: [],
      hasSentRequest: false,
      isAuthenticated: false,
    }
    if (!this.#makeRoom(connection)) return false
    this.#open.set(remote, connection)
    socket.once('close', () => {
      this.#exempt.delete(connection)
      if (this.#open.get(remote) === connection) this.#open.delete(remote)
    })
    return true
  }

  /** Closes a connection if the listener or this network is at its limit. Returns whether there is room. */
  #makeRoom({ network }: Connection): boolean {
    if (this.#open.size - this.#exempt.size < this.#networkMax) return true
    const counted = [...this.#open.values()].filter((connection) => !this.#exempt.has(connection))
    const sameNetwork = counted.filter((other) => other.network === network)
    const isFull = counted.length >= this.#max
    if (!isFull && sameNetwork.length < this.#networkMax) return true
    const victim = chooseConnectionToClose(isFull ? counted : sameNetwork)
    if (victim === undefined) return false
    this.#open.delete(victim.remote)
    connectionCountsOf('http').refused.limit++
    // Send no status: an `EventSource` retries after a closed connection, but not after a 429.
    victim.socket.destroy()
    return true
  }

  /** Marks a connection as authenticated. It is then not closed to make room while it waits for an answer. */
  markAuthenticated(socket: Socket): void {
    const connection = this.#open.get(formatRemoteAddress(socket))
    if (connection !== undefined) connection.isAuthenticated = true
  }

  /** Leaves the connection of a request out of the count until the request is answered. */
  exempt(request: IncomingMessage): void {
    const connection = this.#open.get(formatRemoteAddress(request.socket))
    if (connection !== undefined) this.#exempt.set(connection, request)
  }

  /**
   * Records a request as unanswered until its response is closed.
   * @returns a function that gives the reason once `endAll` has ended its connection, and null before.
   */
  trackRequest(request: IncomingMessage, response: ServerResponse): () => string | null {
    const remote = formatRemoteAddress(request.socket)
    const connection = this.#open.get(remote)
    if (connection === undefined) return () => 'the connection is being closed'
    connection.unanswered.push(response)
    connection.hasSentRequest = true
    this.#open.delete(remote)
    this.#open.set(remote, connection)
    response.once('close', () => {
      connection.unanswered.splice(connection.unanswered.indexOf(response), 1)
      if (this.#exempt.get(connection) === request) this.#exempt.delete(connection)
      if (connection.whyEnding !== undefined) request.socket.destroySoon()
    })
    return () => connection.whyEnding ?? null
  }

  /** Closes every connection. One that waits for an answer gets that first. */
  endAll(reason: string): void {
    for (const connection of this.#open.values()) {
      connection.whyEnding = reason
      if (!awaitsAnswer(connection)) connection.socket.destroy()
      for (const response of connection.unanswered) response.shouldKeepAlive = false
    }
  }

  /** Returns the number of unanswered requests on a connection, or 0 if it is being closed. */
  unansweredCount(socket: Socket): number {
    return this.#open.get(formatRemoteAddress(socket))?.unanswered.length ?? 0
  }
}

/**
 * Chooses an idle connection, or else an unauthenticated one. An unused connection, which has never sent a
 * request, is probably new and has its first request in flight. So other idle connections are chosen before
 * it, unless most candidates are unused.
 */
function chooseConnectionToClose(candidates: readonly Connection[]): Connection | undefined {
  const idle = candidates.filter((connection) => !awaitsAnswer(connection))
  if (idle.length === 0) return candidates.find(({ isAuthenticated }) => !isAuthenticated)
  const unused = idle.filter(({ hasSentRequest }) => !hasSentRequest)
  if (unused.length > candidates.length / 2) return unused[0]
  return idle.find(({ hasSentRequest }) => hasSentRequest) ?? unused[0]
}

/** Whether a whole request is unanswered. A client that never finishes its request counts as idle. */
const awaitsAnswer = ({ unanswered }: Connection): boolean => unanswered.some(({ req }) => req.complete)
