import type { KeyChooser } from '../load/task.ts'
import { fnvHash64, type Hash64, remainder } from './fnv-hash.ts'
import { type Rng, ZIPFIAN_CONSTANT, Zipfian } from './zipfian.ts'

/** Draws the number of an existing record. `recordCount` is the current number of records. */
export type DrawKey = (rng: Rng, recordCount: number) => number

const below = (rng: Rng, count: number) => Math.floor(rng.fraction() * count)

/**
 * Returns the function that draws the records of a workload. Records are numbered from 0 in insertion order.
 *
 * @param options.recordCount - the initial number of records.
 * @param options.insertsExpected - zipfian draws include these future records, and draw again if a record
 * does not exist yet. So inserts do not change which keys are popular (as in YCSB).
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
      // YCSB's bounds are inclusive, so it draws from one more item than there are records.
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
 * YCSB always draws from this many items, and hashes the item to get the record. This scatters the popular
 * records.
 */
export const SCRAMBLED_ITEMS = 10_000_000_000
/**
 * The sum of 1 / i^0.99 for i from 1 to `SCRAMBLED_ITEMS`, which normalizes the zipfian probabilities. The
 * value is copied from YCSB.
 */
export const SCRAMBLED_ZETA = 26.46902820178302

/** YCSB's scrambled zipfian: popular items are spread over all records by a hash. */
export function scrambledZipfian(recordCount: number, constant = ZIPFIAN_CONSTANT): (rng: Rng) => number {
  // YCSB's upper bound is inclusive, so it draws from `SCRAMBLED_ITEMS + 1` items, although its precomputed
  // sum (zeta) is for one item fewer. We do the same.
  const known = constant === ZIPFIAN_CONSTANT ? { zeta: SCRAMBLED_ZETA } : {}
  const zipfian = new Zipfian(SCRAMBLED_ITEMS + 1, { constant, ...known })
  const hash: Hash64 = { high: 0, low: 0 }
  return (rng) => {
    fnvHash64(zipfian.next(rng), hash)
    return remainder(hash, recordCount)
  }
}
