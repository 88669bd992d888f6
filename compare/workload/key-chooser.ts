import type { KeyChooser } from '../load/task.ts'
import { fnvHash64, type Hash64, remainder } from './fnv-hash.ts'
import { type Rng, ZIPFIAN_CONSTANT, Zipfian } from './zipfian.ts'

/** Draws the number of a record that is there. `recordCount`: how many are there now. */
export type DrawKey = (rng: Rng, recordCount: number) => number

const below = (rng: Rng, count: number) => Math.floor(rng.fraction() * count)

/**
 * The draw of a workload. Numbers are those of insertion: 0 is the first record.
 *
 * @param options.recordCount - at the beginning.
 * @param options.insertsExpected - zipfian draws go over the records that will be there, and again where one
 * is not there yet, so that inserts do not change which keys are popular (as YCSB does).
 */
export function drawKeys(
  chooser: KeyChooser,
  options: { recordCount: number; insertsExpected: number },
): DrawKey {
  const { recordCount, insertsExpected } = options
  if (recordCount < 1) throw new RangeError('a workload needs at least one record')
  switch (chooser.type) {
    case 'uniform':
      return below
    case 'zipfian': {
      // YCSB's bounds are inclusive: there is one more than there are records.
      const draw = scrambledZipfian(recordCount + insertsExpected + 1, chooser.constant)
      return (rng, count) => {
        let key = draw(rng)
        while (key >= count) key = draw(rng)
        return key
      }
    }
    case 'latest': {
      const zipfian = new Zipfian(recordCount, { constant: chooser.constant })
      return (rng, count) => {
        zipfian.grow(count)
        return count - 1 - zipfian.next(rng)
      }
    }
    case 'hot': {
      const keys = Math.min(chooser.keys, recordCount)
      if (keys < 1) throw new RangeError('hot keys: at least one is needed')
      return (rng) => below(rng, keys)
    }
  }
}

/**
 * YCSB draws from so many items, whatever the number of records, so that the hash of a draw tells the record:
 * popular records lie scattered.
 */
export const SCRAMBLED_ITEMS = 10_000_000_000
/** Sum for that many items and the usual constant, as YCSB has it. */
export const SCRAMBLED_ZETA = 26.46902820178302

/** YCSB's scrambled zipfian: popular items are spread over all records by a hash. */
export function scrambledZipfian(recordCount: number, constant = ZIPFIAN_CONSTANT): (rng: Rng) => number {
  // From 0 to the item count inclusive, as YCSB says it: one more than the constant was computed for.
  const known = constant === ZIPFIAN_CONSTANT ? { zeta: SCRAMBLED_ZETA } : {}
  const zipfian = new Zipfian(SCRAMBLED_ITEMS + 1, { constant, ...known })
  const hash: Hash64 = { high: 0, low: 0 }
  return (rng) => {
    fnvHash64(zipfian.next(rng), hash)
    return remainder(hash, recordCount)
  }
}
