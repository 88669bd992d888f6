import { describe, expect, test } from 'vitest'
import type { WorkloadSpec } from '../../../../workbench/compare/load/load-spec.ts'
import type { LoadOperation } from '../../../../workbench/compare/load/target.ts'
import { ycsbKeyName } from '../../../../workbench/compare/workload/fnv-hash.ts'
import { WorkloadOperationGenerator } from '../../../../workbench/compare/workload/operation-generator.ts'
import {
  YCSB_WORKLOADS,
  type YcsbWorkloadLetter,
  ycsbWorkload,
} from '../../../../workbench/compare/workload/workloads.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'

const DRAWS = 20_000
const RECORD_COUNT = 100

/** Returns YCSB's read-only workload C, with some fields changed. */
const spec = (change: Partial<WorkloadSpec>): WorkloadSpec => ({
  ...ycsbWorkload('C', { recordCount: RECORD_COUNT, valueBytes: 10 }),
  ...change,
})

/** Draws `count` operations, and tells the generator at once that each insert has succeeded. */
function draw(workload: WorkloadSpec, { count = DRAWS, seed = 5 } = {}): LoadOperation[] {
  const generator = new WorkloadOperationGenerator(workload, new Rng(seed))
  return Array.from({ length: count }, () => {
    const operation = generator.next()
    if (operation.type === 'insert') generator.inserted()
    return operation
  })
}

describe('the operations of a workload', () => {
  test.each(Object.keys(YCSB_WORKLOADS) as YcsbWorkloadLetter[])(
    'YCSB workload %s has its shares',
    (letter) => {
      const operations = draw(ycsbWorkload(letter, { recordCount: 1000, valueBytes: 10 }))
      for (const [type, share] of Object.entries(YCSB_WORKLOADS[letter].shares)) {
        const count = operations.filter((operation) => operation.type === type).length
        expect(count / DRAWS, type).toBeCloseTo(share, 2)
      }
    },
  )

  test('a record is one value of 1,000 random bytes by default', () => {
    const [first] = draw(ycsbWorkload('A', { recordCount: 10 })).filter(({ type }) => type === 'update')
    if (first?.type !== 'update') throw new Error('no update')
    expect(first.value.length).toBe(1000)
    // 1,000 random bytes take nearly all of the 256 possible values.
    expect(new Set(first.value).size).toBeGreaterThan(200)
  })

  test('the same seed draws the same operations, and another seed draws different ones', () => {
    const workload = ycsbWorkload('E', { recordCount: 1000, valueBytes: 1 })
    const drawWithSeed = (seed: number) => draw(workload, { count: 100, seed })
    expect(drawWithSeed(1)).toEqual(drawWithSeed(1))
    expect(drawWithSeed(1)).not.toEqual(drawWithSeed(2))
  })

  test('in workload E, scan lengths range from 1 to 100, with their mean in the middle', () => {
    const scans = draw(ycsbWorkload('E', { recordCount: 100, valueBytes: 1 })).flatMap((operation) =>
      operation.type === 'scan' ? [operation.limit] : [],
    )
    expect(Math.min(...scans)).toBe(1)
    expect(Math.max(...scans)).toBe(100)
    const meanLength = scans.reduce((sum, limit) => sum + limit, 0) / scans.length
    expect(Math.abs(meanLength - (1 + 100) / 2)).toBeLessThan(1.5)
  })

  test('in workload D, inserts add consecutive records, and most reads go to those new records', () => {
    const operations = draw(ycsbWorkload('D', { recordCount: 1000, valueBytes: 1 }))
    const inserts = operations.filter(({ type }) => type === 'insert').map(({ key }) => key)
    expect(inserts.slice(0, 3)).toEqual([ycsbKeyName(1000), ycsbKeyName(1001), ycsbKeyName(1002)])
    expect(new Set(inserts).size).toBe(inserts.length)
    const newKeys = new Set(inserts)
    const lastReads = operations.slice(-1000).filter(({ type }) => type === 'read')
    // At the end, half of the records are new, so uniform reads would give 0.5.
    expect(lastReads.filter(({ key }) => newKeys.has(key)).length / lastReads.length).toBeGreaterThan(0.8)
  })

  test('a zipfian scan starts only at records that exist, while inserts add more', () => {
    const count = 5000
    const workload = spec({ shares: { scan: 0.5, insert: 0.5 }, scanLengthMax: 5 })
    const operations = draw(workload, { count, seed: 1 })
    const existingKeys = new Set(Array.from({ length: RECORD_COUNT }, (_, i) => ycsbKeyName(i)))
    let scanCount = 0
    for (const { type, key } of operations) {
      if (type === 'insert') existingKeys.add(key)
      else {
        scanCount++
        expect(existingKeys.has(key), key).toBe(true)
      }
    }
    expect(scanCount).toBe(count / 2)
  })

  test('writes can have another skew than reads', () => {
    const operations = draw(
      spec({
        shares: { read: 0.5, update: 0.5 },
        keys: { type: 'skewed', skew: 4 },
        writtenKeys: { type: 'skewed', skew: 0 },
      }),
    )
    const keyCountOf = (wanted: string) =>
      new Set(operations.filter(({ type }) => type === wanted).map(({ key }) => key)).size
    // A skew of 4 puts nearly all reads on a few of the 100 records. A skew of 0 is uniform.
    expect(keyCountOf('read')).toBeLessThan(30)
    expect(keyCountOf('update')).toBe(RECORD_COUNT)
  })

  test('uniform draws find every record', () => {
    const drawnKeys = new Set(draw(spec({ keys: { type: 'uniform' } })).map(({ key }) => key))
    expect(drawnKeys.size).toBe(RECORD_COUNT)
  })

  test('a repeated read of a record reuses its operation object', () => {
    const reads = draw(spec({ recordCount: 1 }), { count: 2 })
    expect(reads[0]).toBe(reads[1])
  })

  test('shares that do not add up to 1 are refused', () => {
    expect(() => draw(spec({ shares: { read: 0.5 } }))).toThrow('add up to 0.5')
  })
})

test('every hundred operations have the shares of the workload, at other positions each time', () => {
  const generator = new WorkloadOperationGenerator(ycsbWorkload('B', { recordCount: 10 }), new Rng(1))
  const drawUpdatePositions = () =>
    Array.from({ length: 100 }, (_, i) => (generator.next().type === 'update' ? [i] : [])).flat()
  const positionsByBlock = Array.from({ length: 20 }, drawUpdatePositions)
  for (const positions of positionsByBlock) expect(positions, 'workload B has 5 % updates').toHaveLength(5)
  expect(new Set(positionsByBlock.map(String)).size, 'no two blocks are equal').toBe(positionsByBlock.length)
})
