/** The demo's clients. They read and write without a pause, and remember every acknowledged write. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, StoreError } from '../../client/index.ts'
import type { CityRecord } from './cities.ts'

/** The operation counts and the longest delays that the demo's clients measured in one period. */
export interface Stretch {
  reads: number
  writes: number
  errors: number
  /** Longest time without a completed read. The next field is the same for writes. */
  readStallMs: number
  writeStallMs: number
  /** Time of the slowest operation. */
  slowestReadMs: number
  slowestWriteMs: number
}

/** A named part of the demo, and what the clients measured in it. */
export interface Period {
  readonly what: string
  readonly tookMs: number
  readonly cost: Stretch
}

/**
 * Counts the increments that were sent to one counter key. Its final value must be at least `acknowledged`,
 * and at most `acknowledged + unknown`, where `unknown` counts increments with an unknown outcome.
 */
interface Counter {
  acknowledged: number
  unknown: number
}

/**
 * The demo's workers come in pairs of a reader and a writer. Each pair starts one operation per this
 * interval.
 */
const PAIR_INTERVAL_MS = 8

export class Load {
  /** Acknowledged values by key. Each of these keys is written only once. */
  readonly acknowledged = new Map<string, string>()
  readonly counters = new Map<string, Counter>()
  wrongReads = 0
  /**
   * Whether workers start operations at fixed intervals. If false, each starts its next operation as soon as
   * the last one has succeeded.
   */
  isPaced = true
  #readShare = 0.95
  #stopped = false
  #workers: Promise<void>[] = []
  #stretch = newStretch()
  #lastReadAt = performance.now()
  #lastWriteAt = performance.now()
  #written = 0

  readonly #clients: readonly Client[]
  readonly #cities: readonly CityRecord[]

  constructor(clients: readonly Client[], cities: readonly CityRecord[]) {
    this.#clients = clients
    this.#cities = cities
  }

  /**
   * Sets the fraction of operations that are reads, to 0.95 or 0.5. Readers and writers are separate workers,
   * so that the demo can show that reads continue while writes are blocked. Each worker starts operations at
   * fixed intervals, and does not catch up after a delay.
   */
  set readShare(share: number) {
    this.#readShare = share
  }

  start(pairsPerClient: number): void {
    this.#workers = this.#clients.flatMap((client, c) =>
      Array.from({ length: pairsPerClient }, (_, w) => [
        this.#work(() => this.#read(client), 'read'),
        this.#work(() => this.#write(client, `${c}-${w}`), 'write'),
      ]).flat(),
    )
  }

  async stop(): Promise<void> {
    this.#stopped = true
    await Promise.all(this.#workers)
  }

  /** Ends the present period and begins a new one. */
  cut(): Stretch {
    const now = performance.now()
    const ended = this.#stretch
    ended.readStallMs = Math.max(ended.readStallMs, now - this.#lastReadAt)
    ended.writeStallMs = Math.max(ended.writeStallMs, now - this.#lastWriteAt)
    this.#stretch = newStretch()
    this.#lastReadAt = now
    this.#lastWriteAt = now
    return ended
  }

  /** Measures a period that lasts until `during` has ended. */
  async measure(what: string, during: () => Promise<void>): Promise<Period> {
    const begunMs = performance.now()
    this.cut()
    await during()
    return { what, tookMs: performance.now() - begunMs, cost: this.cut() }
  }

  async #work(act: () => Promise<void>, kind: 'read' | 'write'): Promise<void> {
    for (let at = performance.now(); !this.#stopped; ) {
      const started = performance.now()
      try {
        await act()
        this.#completed(kind === 'read', started)
        if (!this.isPaced && this.#cities.length > 0) continue
      } catch (error) {
        if (!(error instanceof StoreError)) throw error
        this.#stretch.errors++
      }
      at = Math.max(
        at + PAIR_INTERVAL_MS / (kind === 'read' ? this.#readShare : 1 - this.#readShare),
        performance.now(),
      )
      await sleep(at - performance.now())
    }
  }

  #completed(isRead: boolean, started: number): void {
    const now = performance.now()
    const stretch = this.#stretch
    if (isRead) {
      stretch.reads++
      stretch.readStallMs = Math.max(stretch.readStallMs, now - this.#lastReadAt)
      stretch.slowestReadMs = Math.max(stretch.slowestReadMs, now - started)
      this.#lastReadAt = now
    } else {
      stretch.writes++
      stretch.writeStallMs = Math.max(stretch.writeStallMs, now - this.#lastWriteAt)
      stretch.slowestWriteMs = Math.max(stretch.slowestWriteMs, now - started)
      this.#lastWriteAt = now
    }
  }

  async #read(client: Client): Promise<void> {
    const city = this.#cities[Math.floor(Math.random() * this.#cities.length)]
    if (city === undefined) return
    const found = await client.get(city.key)
    if (found?.text() !== city.value) this.wrongReads++
  }

  /** Writes a new key, to detect lost writes, or increments a counter, to detect duplicated writes. */
  async #write(client: Client, name: string): Promise<void> {
    const n = ++this.#written
    if (n % 2 === 0) {
      const key = `demo/write/${n}`
      const value = `written by worker ${name}`
      await client.put(key, value)
      this.acknowledged.set(key, value)
      return
    }
    const key = `demo/counter/${name}`
    const counter = this.counters.get(key) ?? { acknowledged: 0, unknown: 0 }
    this.counters.set(key, counter)
    try {
      await client.increment(key)
      counter.acknowledged++
    } catch (error) {
      if (error instanceof StoreError && error.outcome === 'indefinite') counter.unknown++
      throw error
    }
  }
}

const newStretch = (): Stretch => ({
  reads: 0,
  writes: 0,
  errors: 0,
  readStallMs: 0,
  writeStallMs: 0,
  slowestReadMs: 0,
  slowestWriteMs: 0,
})
