/** Checks after all faults that every acknowledged write is there, and that none was applied twice. */
import type { Client } from '../../client/index.ts'
import type { CityRecord } from './cities.ts'
import type { DemoWorkload } from './workload.ts'

export interface DemoVerdict {
  /** Number of acknowledged writes, including the cities and the increments. */
  readonly writes: number
  /** Number of acknowledged writes that are missing. */
  readonly lost: number
  /** Number of increments that were applied a second time. */
  readonly duplicated: number
  /** Number of reads that were answered during the workload. */
  readonly reads: number
  /** Number of those reads that a mirror has answered by itself. */
  readonly readsFromMemory: number
  /** Number of reads that returned a wrong or stale value. */
  readonly wrongReads: number
  /** Number of increments without an answer. They may or may not have been applied. */
  readonly unknownIncrements: number
}

const KEYS_PER_READ = 500
const READ_TIMEOUT_MS = 30_000

export async function verifyDemoData(
  client: Client,
  cities: readonly CityRecord[],
  workload: DemoWorkload,
): Promise<DemoVerdict> {
  let lost = 0
  const written = [...cities, ...Array.from(workload.acknowledgedPuts, ([key, value]) => ({ key, value }))]
  for (let from = 0; from < written.length; from += KEYS_PER_READ) {
    const batch = written.slice(from, from + KEYS_PER_READ)
    const keys = batch.map(({ key }) => key)
    const found = await client.getMany(keys, { timeoutMs: READ_TIMEOUT_MS })
    lost += batch.filter(({ value }, i) => found[i]?.text() !== value).length
  }

  const totals = { writes: written.length, duplicated: 0, unknownIncrements: 0 }
  for (const [key, { acknowledged, unknown }] of workload.counters) {
    const found = Number((await client.get(key, { timeoutMs: READ_TIMEOUT_MS }))?.text() ?? 0)
    lost += Math.max(0, acknowledged - found)
    totals.duplicated += Math.max(0, found - acknowledged - unknown)
    totals.writes += acknowledged
    totals.unknownIncrements += unknown
  }
  const { reads, readsFromMemory, wrongReads } = workload
  return { lost, reads, readsFromMemory, wrongReads, ...totals }
}
