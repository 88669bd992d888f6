import type { Socket } from 'node:net'

/** Counts the connections of each address, so that one alone cannot take all that a listener has to give. */
export class AddressCounts {
  readonly #max: number
  readonly #allMax: number
  readonly #counts = new Map<string, number>()
  #all = 0

  /**
   * @param max - for one address. In IPv6, one customer gets a network of 64 bits, which counts as one
   * address.
   * @param allMax - for all addresses together.
   */
  constructor(max: number, allMax = Number.POSITIVE_INFINITY) {
    this.#max = max
    this.#allMax = allMax
  }

  /**
   * Counts a connection until it closes. @returns false if its address, or all together, have enough of them.
   */
  admits(socket: Socket): boolean {
    const address = socket.remoteAddress ?? ''
    if (!this.take(address)) return false
    socket.once('close', () => this.leave(address))
    return true
  }

  /** Counts one more until `leave`. @returns false if it is one too many; it is not counted then. */
  take(address: string): boolean {
    const network = networkOf(address)
    const count = (this.#counts.get(network) ?? 0) + 1
    if (count > this.#max || this.#all >= this.#allMax) return false
    this.#counts.set(network, count)
    this.#all += 1
    return true
  }

  leave(address: string): void {
    const network = networkOf(address)
    const count = (this.#counts.get(network) ?? 0) - 1
    if (count > 0) this.#counts.set(network, count)
    else this.#counts.delete(network)
    this.#all -= 1
  }
}

/** Returns what one customer gets: an IPv4 address, or an IPv6 network of 64 bits. */
export function networkOf(address: string): string {
  if (address.startsWith('::ffff:')) return address.slice('::ffff:'.length)
  if (!address.includes(':')) return address
  const [front = '', back = ''] = address.split('::')
  const [first, last] = [front, back].map((part) => part.split(':').filter((group) => group !== ''))
  const [head, tail] = [first ?? [], last ?? []]
  const zeros = Array.from({ length: Math.max(0, 8 - head.length - tail.length) }, () => '0')
  return [...head, ...zeros, ...tail].slice(0, 4).join(':')
}
