import { asKey, type Key } from '../../../protocol/ids.ts'
import { type CleanStore, DamagedRowError } from '../clean-store.ts'
import type { ByteTable } from './byte-table.ts'

type FilledStore = Pick<CleanStore, 'readRun' | 'rowCount' | 'storedBytes'>

/** An item takes up to this many times as much room in a store's file as in its table. */
const FILE_BYTES_PER_TABLE_BYTE = 2

/**
 * Whether the items that a table lacks are likely to fit. Otherwise reads decide what the table holds. The
 * size of the file counts even if the table keeps no values, because a fill reads them all.
 */
export function isFillWorthwhile(table: ByteTable, { rowCount, storedBytes = 0 }: FilledStore): boolean {
  const missingShare = rowCount === 0 ? 0 : 1 - table.count / rowCount
  return missingShare * storedBytes <= FILE_BYTES_PER_TABLE_BYTE * Math.max(0, table.memory.roomBytes)
}

/**
 * One pass over a store that makes its table complete. Each step reads a run and adds it at once, so no write
 * comes between the two. Writes between the steps reach the table by themselves.
 */
export class TableFill {
  readonly #table: ByteTable
  readonly #store: FilledStore
  readonly #lossCount: number
  #after: Key | null = null

  constructor(table: ByteTable, store: FilledStore) {
    this.#table = table
    this.#store = store
    this.#lossCount = table.lossCount
  }

  /** @returns whether another step must follow. If not, the table is complete, or this fill has failed. */
  step(bounds: { readonly limit: number; readonly bytesMax: number }): boolean {
    const table = this.#table
    try {
      const run = this.#store.readRun({ prefix: asKey(''), after: this.#after, ...bounds })
      table.addRun(run)
      // Mutant: fill-ignores-losses
      if (table.lossCount !== this.#lossCount) return false
      // A misplaced page can put rows out of order. The fill would then never end.
      if (this.#after !== null && run.countUpTo(this.#after) > 0) return false
      this.#after = run.lastKey
      if (run.count > 0) return true
    } catch (error) {
      if (error instanceof DamagedRowError) return false // the store has reported it
      throw error
    }
    // A damaged file may skip rows without an error, so the end alone does not prove that all were seen.
    // Mutant: fill-trusts-short-scan
    table.isComplete = table.count === this.#store.rowCount
    return false
  }
}
