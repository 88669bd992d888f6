/** The demo's clients. They read and write all the time, and remember every acknowledged write. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, type Mirror, StoreError } from '../../client/index.ts'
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

/** A worker starts at most one request in each interval, so that the load leaves CPU time to spare. */
const INTERVAL_MS = { read: 16, write: 32, 'change-permission': 100 } as const

/**
 * Each user has one key with this prefix. Its value counts how often the user's permission has changed, so a
 * stale value is too low. An odd count means that the permission is revoked.
 */
const PERMISSION_PREFIX = 'demo/permission/'
const USER_COUNT = 20

export class DemoWorkload {
  /** Acknowledged values by key. Each of these keys is written only once. */
  readonly acknowledgedPuts = new Map<string, string>()
  readonly counters = new Map<string, Counter>()
  /** Number of answered reads, of cities and of permissions. */
  reads = 0
  /** Number of reads that returned a wrong or stale value. */
  wrongReads = 0
  #stopped = false
  readonly #workers: Promise<void>[] = []
  #impact = noImpact()
  #writeCount = 0
  #permissionChangeCount = 0
  readonly #mirrors: Mirror<number>[] = []

  readonly #clients: readonly Client[]
  readonly #cities: readonly CityRecord[]

  constructor(clients: readonly Client[], cities: readonly CityRecord[]) {
    this.#clients = clients
    this.#cities = cities
  }

  /** Starts readers and writers. They are separate, so that reads go on while writes have to wait. */
  async start(pairsPerClient: number): Promise<void> {
    for (const [clientIndex, client] of this.#clients.entries()) {
      const permissions = await client.view<number>(PERMISSION_PREFIX).mirror()
      this.#mirrors.push(permissions)
      for (let pairIndex = 0; pairIndex < pairsPerClient; pairIndex++)
        this.#workers.push(
          this.#runWorker(() => this.#read(client, permissions), 'read'),
          this.#runWorker(() => this.#write(client, `${clientIndex}-${pairIndex}`), 'write'),
        )
      if (clientIndex === 0)
        this.#workers.push(this.#runWorker(() => this.#changePermission(client), 'change-permission'))
    }
  }

  /** Number of reads that a mirror has answered without asking a server. */
  get readsFromMemory(): number {
    return this.#mirrors.reduce((sum, { stats }) => sum + stats.hits, 0)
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

  async #runWorker(sendRequest: () => Promise<void>, kind: keyof typeof INTERVAL_MS): Promise<void> {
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

  /** Checks a user's permission in the mirror, and reads a city unless the permission is revoked. */
  async #read(client: Client, permissions: Mirror<number>): Promise<void> {
    const user = `${Math.floor(Math.random() * USER_COUNT)}`
    const acknowledged = this.counters.get(PERMISSION_PREFIX + user)?.acknowledged ?? 0
    const changeCount = (await permissions.get(user)) ?? 0
    this.reads++
    if (changeCount < acknowledged) this.wrongReads++
    if (changeCount % 2 === 0) await this.#readCity(client)
  }

  async #readCity(client: Client): Promise<void> {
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
      this.acknowledgedPuts.set(key, value)
      return
    }
    await this.#increment(client, `demo/counter/${workerName}`)
  }

  /** Revokes a user's permission, and gives it back at the next call. Then it goes on to the next user. */
  #changePermission(client: Client): Promise<void> {
    const user = Math.floor(this.#permissionChangeCount++ / 2) % USER_COUNT
    return this.#increment(client, PERMISSION_PREFIX + user)
  }

  async #increment(client: Client, key: string): Promise<void> {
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
