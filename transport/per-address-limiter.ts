import type { Socket } from 'node:net'

const IPV6_GROUPS = 8
const IPV6_NETWORK_GROUPS = 4

/**
 * Counts the connections of each IP address, so that one address cannot use all connections of a listener.
 */
export class PerAddressConnectionLimiter {
  readonly #max: number
  readonly #totalMax: number
  readonly #counts = new Map<string, number>()
  #total = 0

  /**
   * @param max - the limit for one address. An IPv6 /64 network counts as one address, because one customer
   * gets a whole network.
   * @param totalMax - the limit for all addresses together.
   */
  constructor(max: number, totalMax = Number.POSITIVE_INFINITY) {
    this.#max = max
    this.#totalMax = totalMax
  }

  /**
   * Counts a connection until it closes.
   * @returns false if the limit of its address, or the total limit, is reached.
   */
  admits(socket: Socket): boolean {
    const address = socket.remoteAddress ?? ''
    if (!this.take(address)) return false
    socket.once('close', () => this.leave(address))
    return true
  }

  /**
   * Counts one more connection until `leave` is called.
   * @returns false, and counts nothing, if a limit is reached.
   */
  take(address: string): boolean {
    const network = networkOfAddress(address)
    const count = (this.#counts.get(network) ?? 0) + 1
    if (count > this.#max || this.#total >= this.#totalMax) return false
    this.#counts.set(network, count)
    this.#total += 1
    return true
  }

  /** Stops counting a connection that `take` has counted. */
  leave(address: string): void {
    const network = networkOfAddress(address)
    const count = (this.#counts.get(network) ?? 0) - 1
    if (count > 0) this.#counts.set(network, count)
    else this.#counts.delete(network)
    this.#total -= 1
  }
}

/**
 * Returns the network of an address, by which connections and logins are limited: the address itself for
 * IPv4, and its /64 prefix for IPv6.
 */
export function networkOfAddress(address: string): string {
  if (address.startsWith('::ffff:')) return address.slice('::ffff:'.length)
  if (!address.includes(':')) return address
  const [front = '', back = ''] = address.split('::')
  const groupsIn = (part: string) => part.split(':').filter((group) => group !== '')
  const frontGroups = groupsIn(front)
  const backGroups = groupsIn(back)
  const omittedCount = Math.max(0, IPV6_GROUPS - frontGroups.length - backGroups.length)
  const zeros = Array.from({ length: omittedCount }, () => '0')
  return [...frontGroups, ...zeros, ...backGroups].slice(0, IPV6_NETWORK_GROUPS).join(':')
}
