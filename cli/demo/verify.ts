/** Checks after all faults that every acknowledged write is there, and that none was applied twice. */
import type { Client } from '../../client/index.ts'
import type { CityRecord } from './cities.ts'
import type { DemoWorkload } from './workload.ts'

export interface DemoVerdict {
  /** Number of acknowledged writes, including the cities and the increments. */
  readonly writes: number
  readonly lost: number
  readonly duplicated: number
  readonly reads: number
  /** Number of those reads that a mirror has answered by itself. */
  readonly readsFromMemory: number
  readonly wrongReads: number
  /** Number of increments without an answer. They may or may not have been applied. */
  readonly unknown: number
}

const PAGE_KEYS = 500
const READ_TIMEOUT_MS = 30_000

export async function verifyDemoData(
  client: Client,
  cities: readonly CityRecord[],
  workload: DemoWorkload,
): Promise<DemoVerdict> {
  let lost = 0
  const written = [...cities, ...Array.from(workload.acknowledged, ([key, value]) => ({ key, value }))]
  for (let from = 0; from < written.length; from += PAGE_KEYS) {
    const page = written.slice(from, from + PAGE_KEYS)
    const keys = page.map(({ key }) => key)
    const found = await client.getMany(keys, { timeoutMs: READ_TIMEOUT_MS })
    lost += page.filter(({ value }, i) => found[i]?.text() !== value).length
  }

  const totals = { writes: written.length, duplicated: 0, unknown: 0 }
  for (const [key, { acknowledged, unknown }] of workload.counters) {
    const found = Number((await client.get(key, { timeoutMs: READ_TIMEOUT_MS }))?.text() ?? 0)
    lost += Math.max(0, acknowledged - found)
    totals.duplicated += Math.max(0, found - acknowledged - unknown)
    totals.writes += acknowledged
    totals.unknown += unknown
  }
  const { reads, readsFromMemory, wrongReads } = workload
  return { lost, reads, readsFromMemory, wrongReads, ...totals }
}
