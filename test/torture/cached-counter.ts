/**
 * A Redis client with a client-side cache reads a counter that it and another client increment in turn. Such
 * a cache is not linearizable (docs/using/REDIS-GUARANTEES.md), so this class checks what is promised instead:
 * the client reads its own increment at once, and that of the other client after a while.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { CachingRedisConnection, RedisConnection } from './redis-connections.ts'

const KEY = 'cached-counter'
const PAUSE_MS = 100
/** It is far longer than any fault, so a value that is stale for this long has missed its invalidation. */
const STALE_MS_MAX = 60_000

export class CachedCounter {
  readonly problems: string[] = []
  /** Numbers of the increments that the caching client has seen, by who has made them. */
  readonly checked = { own: 0, others: 0 }
  /** Number of the reads that the cache has answered. `stop` sets it, before closing clears the library's count. */
  hitCount = 0
  readonly #caching: CachingRedisConnection
  readonly #other: RedisConnection
  readonly #stopping = new AbortController()

  constructor(caching: CachingRedisConnection, other: RedisConnection) {
    this.#caching = caching
    this.#other = other
    void this.#work()
  }

  async stop(): Promise<void> {
    if (this.#stopping.signal.aborted) return
    this.#stopping.abort()
    this.hitCount = this.#caching.hitCount()
    await Promise.all([this.#caching.close(), this.#other.close()])
  }

  async #work(): Promise<void> {
    for (; !this.#stopping.signal.aborted; await sleep(PAUSE_MS)) {
      if (!this.#other.isReady) continue
      try {
        await this.#checkOwnIncrement()
        await this.#checkOthersIncrement()
      } catch {
        // A request that fails says nothing about the cache.
      }
    }
  }

  async #checkOwnIncrement(): Promise<void> {
    const written = Number(await this.#caching.call('INCR', KEY))
    const found = await this.#read()
    this.checked.own++
    if (found < written) this.problems.push(`a Redis cache has ${found} after its own write of ${written}`)
  }

  async #checkOthersIncrement(): Promise<void> {
    await this.#read()
    const written = Number(await this.#other.call('INCR', KEY))
    const deadlineMs = performance.now() + STALE_MS_MAX
    for (let found = await this.#read(); found < written; found = await this.#read()) {
      if (performance.now() > deadlineMs) {
        this.problems.push(`a Redis cache still has ${found}, a minute after the write of ${written}`)
        return
      }
      await sleep(PAUSE_MS, undefined, { signal: this.#stopping.signal })
    }
    this.checked.others++
  }

  async #read(): Promise<number> {
    return Number(await this.#caching.get(KEY))
  }
}
