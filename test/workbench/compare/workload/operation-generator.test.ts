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
const spec = (change: Partial<WorkloadSpec>): WorkloadSpec => ({
  ...ycsbWorkload('C', { recordCount: 100, valueBytes: 10 }),
  ...change,
})

function draw(workload: WorkloadSpec, count = DRAWS, seed = 5): LoadOperation[] {
  const generator = new WorkloadOperationGenerator(workload, new Rng(seed))
  return Array.from({ length: count }, () => {
    const operation = generator.next()
    if (operation.type === 'insert') generator.inserted()
    return operation
  })
}

describe('the operations of a workload', () => {
  test('each YCSB workload has its shares', () => {
    for (const letter of Object.keys(YCSB_WORKLOADS) as YcsbWorkloadLetter[]) {
      const operations = draw(ycsbWorkload(letter, { recordCount: 1000, valueBytes: 10 }))
      for (const [type, share] of Object.entries(YCSB_WORKLOADS[letter].shares))
        expect(
          operations.filter((operation) => operation.type === type).length / DRAWS,
          `${letter} ${type}`,
        ).toBeCloseTo(share, 1.5)
    }
  })

  test('a record is one value of 1,000 bytes by default, incompressible', () => {
    const [first] = draw(ycsbWorkload('A', { recordCount: 10 })).filter(({ type }) => type === 'update')
    if (first?.type !== 'update') throw new Error('no update')
    expect(first.value.length).toBe(1000)
    expect(new Set(first.value).size).toBeGreaterThan(200)
  })

  test('the same seed draws the same operations, and another seed draws different ones', () => {
    const workload = ycsbWorkload('E', { recordCount: 1000, valueBytes: 1 })
    expect(draw(workload, 100, 1)).toEqual(draw(workload, 100, 1))
    expect(draw(workload, 100, 1)).not.toEqual(draw(workload, 100, 2))
  })

  test('scan lengths are uniform from 1 to 100', () => {
    const scans = draw(ycsbWorkload('E', { recordCount: 100, valueBytes: 1 })).flatMap((operation) =>
      operation.type === 'scan' ? [operation.limit] : [],
    )
    expect(Math.min(...scans)).toBe(1)
    expect(Math.max(...scans)).toBe(100)
    expect(scans.reduce((sum, limit) => sum + limit, 0) / scans.length).toBeCloseTo(50.5, -0.5)
  })

  test('inserts are new records, one after another; the newest are read most', () => {
    const operations = draw(ycsbWorkload('D', { recordCount: 1000, valueBytes: 1 }))
    const inserts = operations.filter(({ type }) => type === 'insert').map(({ key }) => key)
    expect(inserts.slice(0, 3)).toEqual([ycsbKeyName(1000), ycsbKeyName(1001), ycsbKeyName(1002)])
    expect(new Set(inserts).size).toBe(inserts.length)
    const newest = new Set(inserts)
    const late = operations.slice(-1000).filter(({ type }) => type === 'read')
    expect(late.filter(({ key }) => newest.has(key)).length / late.length).toBeGreaterThan(0.5)
  })

  test('a zipfian draw finds only records that are there', () => {
    const generator = new WorkloadOperationGenerator(
      spec({ shares: { scan: 0.5, insert: 0.5 }, scanLengthMax: 5 }),
      new Rng(1),
    )
    const existingKeys = new Set(Array.from({ length: 100 }, (_, i) => ycsbKeyName(i)))
    for (let i = 0; i < 5000; i++) {
      const operation = generator.next()
      if (operation.type === 'insert') {
        existingKeys.add(operation.key)
        generator.inserted()
      } else expect(existingKeys.has(operation.key)).toBe(true)
    }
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
    expect(keyCountOf('read')).toBeLessThan(30)
    expect(keyCountOf('update')).toBe(100)
  })

  test('uniform draws find every record', () => {
    expect(new Set(draw(spec({ keys: { type: 'uniform' } })).map(({ key }) => key)).size).toBe(100)
  })

  test('a repeated read of a record reuses its operation object', () => {
    const reads = draw(spec({ recordCount: 1 }), 2)
    expect(reads[0]).toBe(reads[1])
  })

  test('shares that do not add up are refused', () => {
    expect(() => draw(spec({ shares: { read: 0.5 } }))).toThrow('add up to 0.5')
  })
})

test('every hundred operations have the shares of the workload, at other positions each time', () => {
  const generator = new WorkloadOperationGenerator(ycsbWorkload('B', { recordCount: 10 }), new Rng(1))
  // Each block lists the positions of its updates. Workload B has 5 % updates.
  const blocks = Array.from({ length: 20 }, () =>
    Array.from({ length: 100 }, (_, i) => (generator.next().type === 'update' ? [i] : [])).flat(),
  )
  expect(new Set(blocks.map(({ length }) => length))).toEqual(new Set([5]))
  expect(new Set(blocks.map(String)).size).toBe(20)
})
