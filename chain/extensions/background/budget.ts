import type { ChainLimits } from '../../limits.ts'

/**
 * In the budget of a background step, deleting a key counts as one item. A key that is only read counts as
 * this fraction of an item.
 */
const ITEMS_PER_SKIPPED_KEY = 1 / 4

/**
 * The work that one background step may still do, in items and in bytes. Clients wait while a step runs, so
 * the step ends as soon as either amount is used up.
 */
export class BackgroundStepBudget {
  #items: number
  #bytes: number

  constructor(limits: Pick<ChainLimits, 'backgroundItemsMax' | 'backgroundBytesMax'>) {
    this.#items = limits.backgroundItemsMax
    this.#bytes = limits.backgroundBytesMax
  }

  get isSpent(): boolean {
    return this.#items <= 0 || this.#bytes <= 0
  }

  /** The limits for a scan that may use the rest of the budget. */
  get scanBounds(): { readonly limit: number; readonly bytesMax: number } {
    return { limit: Math.ceil(this.#items), bytesMax: this.#bytes }
  }

  /** Charges for work of this size. By default, it counts as one item, like the deletion of one key. */
  spend(bytes: number, items = 1): void {
    this.#items -= items
    this.#bytes -= bytes
  }

  /** Charges for a key that was read but not changed. */
  skip(bytes: number): void {
    this.spend(bytes, ITEMS_PER_SKIPPED_KEY)
  }
}
