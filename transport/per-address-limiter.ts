import type { Socket } from 'node:net'

const IPV6_GROUPS = 8
const IPV6_NETWORK_GROUPS = 4

/**
 * Counts the connections of each IP address, so that one address cannot use all connections of a listener.
 */
export class PerAddressConnectionLimiter {
  readonly #max: number
  readonly #allMax: number
  readonly #counts = new Map<string, number>()
  #all = 0

  /**
   * @param max - the limit for one address. An IPv6 /64 network counts as one address, because one customer
   * gets a whole network.
   * @param allMax - the limit for all addresses together.
   */
  constructor(max: number, allMax = Number.POSITIVE_INFINITY) {
    this.#max = max
    this.#allMax = allMax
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
    const network = connectionLimitKeyOfAddress(address)
    const count = (this.#counts.get(network) ?? 0) + 1
    if (count > this.#max || this.#all >= this.#allMax) return false
    this.#counts.set(network, count)
    this.#all += 1
    return true
  }

  leave(address: string): void {
    const network = connectionLimitKeyOfAddress(address)
    const count = (this.#counts.get(network) ?? 0) - 1
    if (count > 0) this.#counts.set(network, count)
    else this.#counts.delete(network)
    this.#all -= 1
  }
}

/**
 * Returns the key under which connections from this address are counted: the address itself for IPv4, and its
 * /64 network for IPv6.
 */
export function connectionLimitKeyOfAddress(address: string): string {
  if (address.startsWith('::ffff:')) return address.slice('::ffff:'.length)
  if (!address.includes(':')) return address
  const [front = '', back = ''] = address.split('::')
  const groupsIn = (part: string) => part.split(':').filter((group) => group !== '')
  const head = groupsIn(front)
  const tail = groupsIn(back)
  const zeros = Array.from({ length: Math.max(0, IPV6_GROUPS - head.length - tail.length) }, () => '0')
  return [...head, ...zeros, ...tail].slice(0, IPV6_NETWORK_GROUPS).join(':')
}
