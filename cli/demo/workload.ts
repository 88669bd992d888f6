/** The demo's clients. They read and write all the time, and remember every acknowledged write. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, StoreError } from '../../client/index.ts'
import type { CityRecord } from './cities.ts'

/** The time of the slowest read and of the slowest write in one period, and how many requests failed. */
export interface FaultImpact {
  slowestReadMs: number
  slowestWriteMs: number
  errors: number
}

/**
 * Counts the increments that were sent to one counter key. Its final value must be at least `acknowledged`,
 * and at most `acknowledged + unknown`, where `unknown` counts increments with an unknown outcome.
 */
interface Counter {
  acknowledged: number
  unknown: number
}

/** Each reader and each writer starts one request in this time, so that the load leaves CPU time to spare. */
const INTERVAL_MS = { read: 16, write: 32 } as const

export class DemoWorkload {
  /** Acknowledged values by key. Each of these keys is written only once. */
  readonly acknowledged = new Map<string, string>()
  readonly counters = new Map<string, Counter>()
  reads = 0
  wrongReads = 0
  #stopped = false
  #workers: Promise<void>[] = []
  #impact = noImpact()
  #writeCount = 0

  readonly #clients: readonly Client[]
  readonly #cities: readonly CityRecord[]

  constructor(clients: readonly Client[], cities: readonly CityRecord[]) {
    this.#clients = clients
    this.#cities = cities
  }

  /** Starts readers and writers. They are separate, so that reads go on while writes have to wait. */
  start(pairsPerClient: number): void {
    this.#workers = this.#clients.flatMap((client, clientIndex) =>
      Array.from({ length: pairsPerClient }, (_, pairIndex) => [
        this.#runWorker(() => this.#read(client), 'read'),
        this.#runWorker(() => this.#write(client, `${clientIndex}-${pairIndex}`), 'write'),
      ]).flat(),
    )
  }

  async stop(): Promise<void> {
    this.#stopped = true
    await Promise.all(this.#workers)
  }

  /** Measures the requests that end while `during` runs. */
  async measure<Result>(during: () => Promise<Result>): Promise<{ impact: FaultImpact; result: Result }> {
    this.#impact = noImpact()
    const result = await during()
    return { impact: { ...this.#impact }, result }
  }

  async #runWorker(sendRequest: () => Promise<void>, kind: 'read' | 'write'): Promise<void> {
    const slowest = kind === 'read' ? 'slowestReadMs' : 'slowestWriteMs'
    while (!this.#stopped) {
      const startedMs = performance.now()
      try {
        await sendRequest()
      } catch (error) {
        if (!(error instanceof StoreError)) throw error
        this.#impact.errors++
      }
      const tookMs = performance.now() - startedMs
      this.#impact[slowest] = Math.max(this.#impact[slowest], tookMs)
      await sleep(Math.max(0, INTERVAL_MS[kind] - tookMs))
    }
  }

  async #read(client: Client): Promise<void> {
    const city = this.#cities[Math.floor(Math.random() * this.#cities.length)]
    if (city === undefined) return
    const found = await client.get(city.key)
    this.reads++
    if (found?.text() !== city.value) this.wrongReads++
  }

  /** Writes a new key, to detect lost writes, or increments a counter, to detect duplicated writes. */
  async #write(client: Client, workerName: string): Promise<void> {
    const writeNumber = ++this.#writeCount
    if (writeNumber % 2 === 0) {
      const key = `demo/write/${writeNumber}`
      const value = `written by worker ${workerName}`
      await client.put(key, value)
      this.acknowledged.set(key, value)
      return
    }
    const key = `demo/counter/${workerName}`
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

const noImpact = (): FaultImpact => ({ slowestReadMs: 0, slowestWriteMs: 0, errors: 0 })
