/**
 * Tests the distributions of keys. In YCSB's generator the skew is called `constant`, and is 0.99 by default.
 * Zeta is the sum of the weights 1 / rank^skew of all items. Items count from 0, and ranks from 1.
 */
import { describe, expect, test } from 'vitest'
import {
  createScrambledZipfianPicker,
  SCRAMBLED_ZIPFIAN_ITEM_COUNT,
  SCRAMBLED_ZIPFIAN_ZETA,
} from '../../../../workbench/compare/workload/record-index-picker.ts'
import {
  drawZipfRank,
  ZipfianGenerator,
  zipfianZetaSum,
} from '../../../../workbench/compare/workload/zipfian.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'

const DRAWS = 200_000

/** Returns the share of the draws that each of the items 0 to `count - 1` gets. Any other draw fails. */
function shares(count: number, next: () => number): number[] {
  const found = new Array<number>(count).fill(0)
  for (let i = 0; i < DRAWS; i++) {
    const item = next()
    found[item] = (found[item] ?? expect.fail(`item ${item} is out of range`)) + 1 / DRAWS
  }
  return found
}

describe('zeta', () => {
  test('small sums are exact', () => {
    expect(zipfianZetaSum(1, 0.99)).toBe(1)
    expect(zipfianZetaSum(2, 0.99)).toBeCloseTo(1 + 0.5 ** 0.99, 14)
    expect(zipfianZetaSum(3, 2)).toBeCloseTo(1 + 1 / 4 + 1 / 9, 14)
  })

  test('the approximation of a large sum agrees with adding all its terms', () => {
    let sum = 0
    for (let i = 1; i <= 2_000_000; i++) sum += 1 / i ** 0.99
    expect(zipfianZetaSum(2_000_000, 0.99)).toBeCloseTo(sum, 8)
    // A third argument leaves out that many of the first terms.
    expect(zipfianZetaSum(300_000, 0.99) + zipfianZetaSum(2_000_000, 0.99, 300_000)).toBeCloseTo(sum, 8)
  })

  test('matches YCSB’s value for ten billion items', () => {
    // YCSB's value is a sum of ten billion rounded terms, so it is only approximately equal.
    expect(zipfianZetaSum(SCRAMBLED_ZIPFIAN_ITEM_COUNT, 0.99)).toBeCloseTo(SCRAMBLED_ZIPFIAN_ZETA, 6)
  })
})

describe('an exact Zipf distribution', () => {
  test.each([0, 0.5, 0.9999, 1, 1.2, 2.7, 4])(
    'with a skew of %d gives rank i the weight 1 / i^skew',
    (skew) => {
      const count = 20
      const rng = new Rng(5)
      const found = shares(count, () => drawZipfRank(rng, { count, skew }) - 1)
      for (const [i, share] of found.entries())
        expect(share, `rank ${i + 1}`).toBeCloseTo((i + 1) ** -skew / zipfianZetaSum(count, skew), 2)
    },
  )

  test('with a single item always draws rank 1', () => {
    const rng = new Rng(5)
    const ranks = Array.from({ length: DRAWS }, () => drawZipfRank(rng, { count: 1, skew: 1 }))
    expect(new Set(ranks)).toEqual(new Set([1]))
  })
})

describe('YCSB’s approximate generator', () => {
  test('frequencies follow 1 / rank^0.99', () => {
    const rng = new Rng(7)
    const zipfian = new ZipfianGenerator(1000)
    const found = shares(1000, () => zipfian.next(rng))
    const zetaSum = zipfianZetaSum(1000, 0.99)
    // The first two frequencies are exact, apart from sampling noise. The generator approximates the rest,
    // and is known to be off by a few percent.
    expect(found[0]).toBeCloseTo(1 / zetaSum, 2)
    expect(found[1]).toBeCloseTo(0.5 ** 0.99 / zetaSum, 2)
    const topTenShare = found.slice(0, 10).reduce((sum, share) => sum + share, 0)
    const topHundredShare = found.slice(0, 100).reduce((sum, share) => sum + share, 0)
    expect(topTenShare).toBeCloseTo(zipfianZetaSum(10, 0.99) / zetaSum, 1)
    expect(topHundredShare).toBeCloseTo(zipfianZetaSum(100, 0.99) / zetaSum, 1)
    // Single items are approximated more roughly than their sums.
    for (let i = 2; i < 20; i++) {
      const exactShare = (i + 1) ** -0.99 / zetaSum
      expect(found[i], `item ${i}`).toBeGreaterThan(0.6 * exactShare)
      expect(found[i], `item ${i}`).toBeLessThan(1.5 * exactShare)
    }
  })

  test.each([1, 2, 3, 10])('draws each of %i items, and no other', (count) => {
    const rng = new Rng(count)
    const zipfian = new ZipfianGenerator(count)
    expect(Math.min(...shares(count, () => zipfian.next(rng)))).toBeGreaterThan(0)
  })

  test('a generator that has grown draws like one that was created at that size', () => {
    const [grown, created] = [new ZipfianGenerator(10), new ZipfianGenerator(5000)]
    for (const count of [11, 500, 4999, 5000]) grown.grow(count)
    expect(grown.zeta).toBeCloseTo(created.zeta, 10)
    const [grownRng, createdRng] = [new Rng(3), new Rng(3)]
    for (let i = 0; i < 100; i++) expect(grown.next(grownRng)).toBe(created.next(createdRng))
  })

  test('refuses zero items, and a skew of 1', () => {
    expect(() => new ZipfianGenerator(0)).toThrow('at least 1')
    expect(() => new ZipfianGenerator(10, { constant: 1 })).toThrow('not 1')
  })
})

describe('scrambled zipfian', () => {
  test('the hash decides which records are popular, with the frequencies of ten billion items', () => {
    const rng = new Rng(11)
    const draw = createScrambledZipfianPicker(1000)
    const found = shares(1000, () => draw(rng))
    // Item 0 gets 1 / zeta of all draws, and item 1 about half as many. Their records are chosen by the FNV
    // hashes of 0 and 1, which are the long numbers below. The other items are spread over all records.
    const recordOfItem0 = Number(6284781860667377211n % 1000n)
    const recordOfItem1 = Number(8517097267634966620n % 1000n)
    expect(found.indexOf(Math.max(...found))).toBe(recordOfItem0)
    expect(found[recordOfItem0]).toBeCloseTo(1 / SCRAMBLED_ZIPFIAN_ZETA, 2)
    expect(found[recordOfItem1]).toBeCloseTo(0.5 ** 0.99 / SCRAMBLED_ZIPFIAN_ZETA, 2)
    expect(Math.min(...found)).toBeGreaterThan(0)
  })

  test('a skew of 0.5 spreads the draws almost evenly', () => {
    const rng = new Rng(2)
    const draw = createScrambledZipfianPicker(100, 0.5)
    const found = shares(100, () => draw(rng))
    // An even share would be 0.01.
    expect(Math.max(...found)).toBeLessThan(0.02)
  })
})
