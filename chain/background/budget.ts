import type { ChainLimits } from '../limits.ts'

/** Looking at a key costs about this share of what it costs to delete it. */
const SKIP_ITEMS = 1 / 4

/**
 * The work that is left to one step in the background, in items and in bytes. Clients wait while a step runs,
 * so it ends with the item that uses up either of the two.
 */
export class Budget {
  #items: number
  #bytes: number

  constructor(limits: Pick<ChainLimits, 'backgroundItemsMax' | 'backgroundBytesMax'>) {
    this.#items = limits.backgroundItemsMax
    this.#bytes = limits.backgroundBytesMax
  }

  get isSpent(): boolean {
    return this.#items <= 0 || this.#bytes <= 0
  }

  /** The bounds of a scan that uses up the rest. */
  get scanBounds(): { readonly limit: number; readonly bytesMax: number } {
    return { limit: Math.ceil(this.#items), bytesMax: this.#bytes }
  }

  spend(bytes: number, items = 1): void {
    this.#items -= items
    this.#bytes -= bytes
  }

  /** Counts a key that was only looked at. */
  skip(bytes: number): void {
    this.spend(bytes, SKIP_ITEMS)
  }
}
