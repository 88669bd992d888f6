import type { KeyDistributionSpec } from '../load/load-spec.ts'
import { fnvHash64, type Hash64, hashModulo } from './fnv-hash.ts'
import { drawZipfRank, type UniformRng, ZIPFIAN_CONSTANT, ZipfianGenerator } from './zipfian.ts'

/** Draws the index of an existing record. `recordCount` is the current number of records. */
export type RecordIndexPicker = (rng: UniformRng, recordCount: number) => number

const pickUniformly = (rng: UniformRng, count: number) => Math.floor(rng.fraction() * count)

/**
 * Returns a function that picks a random record for each operation of a workload. A record's index is its
 * position in the order of insertion, from 0.
 *
 * @param options.recordCount - the initial number of records.
 * @param options.insertsExpected - the number of records that will be inserted later. A zipfian choice
 * includes them from the start, and is repeated if its record does not exist yet. So inserts do not change
 * which keys are popular (as in YCSB).
 */
export function createRecordIndexPicker(
  distribution: KeyDistributionSpec,
  options: { recordCount: number; insertsExpected: number },
): RecordIndexPicker {
  const { recordCount, insertsExpected } = options
  if (recordCount < 1) throw new RangeError('a workload needs at least one record')
  switch (distribution.type) {
    case 'uniform':
      return pickUniformly
    case 'zipfian': {
      // Add 1 to match YCSB, whose upper bound is inclusive.
      const draw = createScrambledZipfianPicker(recordCount + insertsExpected + 1, distribution.constant)
      return (rng, count) => {
        let record = draw(rng)
        while (record >= count) record = draw(rng)
        return record
      }
    }
    case 'latest': {
      const zipfian = new ZipfianGenerator(recordCount, { constant: distribution.constant })
      return (rng, count) => {
        zipfian.grow(count)
        return count - 1 - zipfian.next(rng)
      }
    }
    case 'skewed':
      return (rng, count) => drawZipfRank(rng, { count, skew: distribution.skew }) - 1
  }
}

/**
 * YCSB's zipfian generator always picks one of this many items, and hashes it to choose a record. The hash
 * spreads the popular records over all keys.
 */
export const SCRAMBLED_ZIPFIAN_ITEM_COUNT = 10_000_000_000
/**
 * The sum of 1 / i^0.99 for i from 1 to `SCRAMBLED_ZIPFIAN_ITEM_COUNT`, which normalizes the zipfian
 * probabilities. The value is copied from YCSB.
 */
export const SCRAMBLED_ZIPFIAN_ZETA = 26.46902820178302

/** YCSB's scrambled zipfian: popular items are spread over all records by a hash. */
export function createScrambledZipfianPicker(
  recordCount: number,
  constant = ZIPFIAN_CONSTANT,
): (rng: UniformRng) => number {
  // YCSB's upper bound is inclusive, so it picks from `SCRAMBLED_ZIPFIAN_ITEM_COUNT + 1` items. Yet it
  // normalizes with a precomputed sum (zeta) for only `SCRAMBLED_ZIPFIAN_ITEM_COUNT` items. We copy this
  // mismatch.
  const precomputed = constant === ZIPFIAN_CONSTANT ? { zeta: SCRAMBLED_ZIPFIAN_ZETA } : {}
  const zipfian = new ZipfianGenerator(SCRAMBLED_ZIPFIAN_ITEM_COUNT + 1, { constant, ...precomputed })
  const hash: Hash64 = { high: 0, low: 0 }
  return (rng) => {
    fnvHash64(zipfian.next(rng), hash)
    return hashModulo(hash, recordCount)
  }
}
