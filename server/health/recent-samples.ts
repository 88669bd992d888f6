/** The last few samples of a duration. Their median ignores single spikes. */
export class RecentDurationSamples {
  readonly #samples: number[]
  #median = 0

  /** @param size - an odd number. The window begins full of `initial`. */
  constructor(size: number, initial = 0) {
    this.#samples = new Array<number>(size).fill(initial)
    this.#median = initial
  }

  add(ms: number): void {
    const samples = this.#samples
    samples.shift()
    samples.push(ms)
    this.#median = [...samples].sort((a, b) => a - b)[samples.length >> 1] ?? 0
  }

  get median(): number {
    return this.#median
  }

  get newest(): number {
    return this.#samples.at(-1) ?? 0
  }
}
