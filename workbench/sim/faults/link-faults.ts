import type { Network } from '../kernel/network.ts'

/**
 * Tracks network cuts and delays, which may overlap. A link between two processes recovers only when all its
 * faults have ended.
 */
export class LinkFaultTracker {
  readonly #network: Network
  readonly #cutCounts = new Map<string, number>()
  readonly #slowdownCounts = new Map<string, number>()
  readonly #extraUs = new Map<string, number>()

  constructor(network: Network) {
    this.#network = network
  }

  /** Messages from the first process of each pair do not reach the second from now on. */
  cut(pairs: readonly (readonly [string, string])[]): void {
    for (const [a, b] of pairs) {
      const count = this.#cutCounts.get(`${a}>${b}`) ?? 0
      this.#cutCounts.set(`${a}>${b}`, count + 1)
      if (count === 0) this.#network.cut(a, b)
    }
  }

  /** Ends one cut of each pair. */
  restore(pairs: readonly (readonly [string, string])[]): void {
    for (const [a, b] of pairs) {
      const left = (this.#cutCounts.get(`${a}>${b}`) ?? 1) - 1
      if (left > 0) this.#cutCounts.set(`${a}>${b}`, left)
      else {
        this.#cutCounts.delete(`${a}>${b}`)
        this.#network.heal(a, b)
      }
    }
  }

  slow(from: string, to: string, factor: number): void {
    this.#slowdownCounts.set(`${from}>${to}`, (this.#slowdownCounts.get(`${from}>${to}`) ?? 0) + 1)
    this.#network.slow(from, to, factor)
  }

  endSlow(from: string, to: string): void {
    const left = (this.#slowdownCounts.get(`${from}>${to}`) ?? 1) - 1
    if (left > 0) this.#slowdownCounts.set(`${from}>${to}`, left)
    else {
      this.#slowdownCounts.delete(`${from}>${to}`)
      this.#network.slow(from, to, 1)
    }
  }

  /** Adds a time to the latency from the first process of each pair to the second. It may be negative. */
  delay(pairs: readonly (readonly [string, string])[], us: number): void {
    for (const [a, b] of pairs) {
      const extraUs = (this.#extraUs.get(`${a}>${b}`) ?? 0) + us
      this.#extraUs.set(`${a}>${b}`, extraUs)
      this.#network.delay(a, b, extraUs)
    }
  }

  /** Ends all cuts and delays. */
  end(): void {
    this.#cutCounts.clear()
    this.#slowdownCounts.clear()
    this.#extraUs.clear()
    this.#network.healAll()
  }
}
