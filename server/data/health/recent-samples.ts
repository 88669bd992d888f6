/** The last few samples of a duration. Their median ignores single spikes. */
export class RecentDurationSamples {
  readonly #samples: number[]
  #median = 0
  #secondLongest = 0

  /** @param size - the number of samples kept, which must be odd. At first, all of them are `initialMs`. */
  constructor(size: number, initialMs = 0) {
    this.#samples = new Array<number>(size).fill(initialMs)
    this.#median = initialMs
    this.#secondLongest = initialMs
  }

  add(ms: number): void {
    const samples = this.#samples
    samples.shift()
    samples.push(ms)
    const sorted = samples.toSorted((a, b) => a - b)
    this.#median = sorted[Math.floor(samples.length / 2)] ?? 0
    this.#secondLongest = sorted.at(-2) ?? 0
  }

  get median(): number {
    return this.#median
  }

  get secondLongest(): number {
    return this.#secondLongest
  }

  get newest(): number {
    return this.#samples.at(-1) ?? 0
  }
}
