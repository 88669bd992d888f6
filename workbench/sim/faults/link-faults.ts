import { linkKey, type Network } from '../kernel/network.ts'

/** One direction between two processes. */
export type Link = readonly [from: string, to: string]

export const bothWays = (a: string, b: string): Link[] => [
  [a, b],
  [b, a],
]

/**
 * Tracks the cuts, slowdowns and delays of links, which may overlap. A link recovers only when all its faults
 * have ended.
 */
export class LinkFaultTracker {
  readonly #network: Network
  readonly #cutCounts = new Map<string, number>()
  readonly #slowdownCounts = new Map<string, number>()
  readonly #extraUs = new Map<string, number>()

  constructor(network: Network) {
    this.#network = network
  }

  /** Messages on these links do not arrive from now on. */
  cut(links: readonly Link[]): void {
    for (const [from, to] of links) {
      const count = this.#cutCounts.get(linkKey(from, to)) ?? 0
      this.#cutCounts.set(linkKey(from, to), count + 1)
      if (count === 0) this.#network.cut(from, to)
    }
  }

  /** Ends one cut of each link. */
  restore(links: readonly Link[]): void {
    for (const [from, to] of links) {
      const left = (this.#cutCounts.get(linkKey(from, to)) ?? 1) - 1
      if (left > 0) this.#cutCounts.set(linkKey(from, to), left)
      else {
        this.#cutCounts.delete(linkKey(from, to))
        this.#network.heal(from, to)
      }
    }
  }

  /** Multiplies the latency of a link by `factor`. If slowdowns overlap, the newest factor applies. */
  slow(from: string, to: string, factor: number): void {
    this.#slowdownCounts.set(linkKey(from, to), (this.#slowdownCounts.get(linkKey(from, to)) ?? 0) + 1)
    this.#network.slow(from, to, factor)
  }

  /** Ends one slowdown. The link gets its normal speed back when none is left. */
  endSlow(from: string, to: string): void {
    const left = (this.#slowdownCounts.get(linkKey(from, to)) ?? 1) - 1
    if (left > 0) this.#slowdownCounts.set(linkKey(from, to), left)
    else {
      this.#slowdownCounts.delete(linkKey(from, to))
      this.#network.slow(from, to, 1)
    }
  }

  /** Adds `us` to the latency of each link. A negative number ends an earlier delay. */
  delay(links: readonly Link[], us: number): void {
    for (const [from, to] of links) {
      const extraUs = (this.#extraUs.get(linkKey(from, to)) ?? 0) + us
      this.#extraUs.set(linkKey(from, to), extraUs)
      this.#network.delay(from, to, extraUs)
    }
  }

  /** Ends all cuts, slowdowns and delays. */
  healAll(): void {
    this.#cutCounts.clear()
    this.#slowdownCounts.clear()
    this.#extraUs.clear()
    this.#network.healAll()
  }
}
