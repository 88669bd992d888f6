/** Checks after all faults that every acknowledged write is there, and none twice. */
import type { Client } from '../../client/index.ts'
import type { CityRecord } from './cities.ts'
import type { DemoWorkload } from './workload.ts'

export interface DemoVerdict {
  /** Number of acknowledged writes, with the cities and the increments. */
  readonly writes: number
  readonly lost: number
  readonly duplicated: number
  readonly reads: number
  readonly wrongReads: number
  /** Number of increments without an answer. They may or may not have been applied. */
  readonly unknown: number
}

const PAGE_KEYS = 500

export async function verifyDemoData(
  client: Client,
  cities: readonly CityRecord[],
  load: DemoWorkload,
): Promise<DemoVerdict> {
  let lost = 0
  const written = [...cities, ...Array.from(load.acknowledged, ([key, value]) => ({ key, value }))]
  for (let from = 0; from < written.length; from += PAGE_KEYS) {
    const page = written.slice(from, from + PAGE_KEYS)
    const keys = page.map(({ key }) => key)
    const found = await client.getMany(keys, { timeoutMs: 30_000 })
    lost += page.filter(({ value }, i) => found[i]?.text() !== value).length
  }
  const counted = { writes: written.length, duplicated: 0, unknown: 0 }
  for (const [key, { acknowledged, unknown }] of load.counters) {
    const found = Number((await client.get(key, { timeoutMs: 30_000 }))?.text() ?? 0)
    lost += Math.max(0, acknowledged - found)
    counted.duplicated += Math.max(0, found - acknowledged - unknown)
    counted.writes += acknowledged
    counted.unknown += unknown
  }
  return { lost, reads: load.reads, wrongReads: load.wrongReads, ...counted }
}
