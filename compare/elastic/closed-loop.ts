/** Readers and writers that each begin their next operation when the last one has ended. */
import { setTimeout as sleep } from 'node:timers/promises'
import { build } from 'hdr-histogram-js'

export interface Store {
  get(key: string): Promise<unknown>
  put(key: string, value: string): Promise<unknown>
}

interface Figures {
  readonly perSecond: number
  readonly p99Ms: number
  readonly slowestMs: number
}

/** The rates and times that the clients saw while something was done to the cluster. */
export interface Period {
  readonly seconds: number
  readonly reads: Figures
  readonly writes: Figures
  /** Operations that failed, and reads that did not find their key. */
  readonly errors: number
}

export const CLIENTS = 64
export const VALUE = 'v'.repeat(100)
const FILL_OUTSTANDING = 512

export const keyAt = (index: number): string => `key:${index}`

export async function fill(store: Store, keys: number): Promise<void> {
  let next = 0
  const work = async () => {
    while (next < keys) await store.put(keyAt(next++), VALUE)
  }
  await Promise.all(Array.from({ length: FILL_OUTSTANDING }, work))
}

/**
 * Lets half of the clients read random keys, and the others write them, for as long as `fault` takes.
 * Operations that are under way at its end count, too.
 *
 * @param counts - whether the operations on a key enter the rates and times. Errors always count.
 */
export async function during(
  store: Store,
  keys: number,
  fault: () => Promise<unknown>,
  counts: (key: string) => boolean = () => true,
): Promise<Period> {
  const [reads, writes] = [build(), build()]
  let [isOver, errors] = [false, 0]
  const work = async (isReader: boolean) => {
    while (!isOver) {
      const key = keyAt(Math.floor(Math.random() * keys))
      const begunMs = performance.now()
      const answer = await (isReader ? store.get(key) : store.put(key, VALUE)).catch(() => sleep(1, null))
      const times = isReader ? reads : writes
      if (answer === null) errors++
      else if (counts(key)) times.recordValue(Math.ceil((performance.now() - begunMs) * 1000))
    }
  }
  const begunMs = performance.now()
  const workers = Array.from({ length: CLIENTS }, (_, i) => work(i % 2 === 0))
  await fault().finally(() => {
    isOver = true
  })
  await Promise.all(workers)
  const seconds = (performance.now() - begunMs) / 1000
  const figuresOf = (times: typeof reads): Figures => ({
    perSecond: times.totalCount / seconds,
    p99Ms: times.getValueAtPercentile(99) / 1000,
    slowestMs: times.maxValue / 1000,
  })
  return { seconds, reads: figuresOf(reads), writes: figuresOf(writes), errors }
}
