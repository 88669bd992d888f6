/**
 * A Redis client that sets keys with a time to live, and reads each of them once, before or after its end.
 * The checker has no model of expiry, so this client checks the answers itself. All machines share one clock.
 * The values are large, so that the servers' logs and bounded buffers fill within minutes.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'
import type { RedisConnection } from './redis-connections.ts'

const VALUE_BYTES = 32 * 1024
const PAUSE_MS = 100
const LIFE_MS = [200, 20_000] as const
/** A server reads its clock once for a whole batch of requests, so its time may be this much older. */
const MARGIN_MS = 100

export class ExpiringKeys {
  readonly problems: string[] = []
  /** Numbers of the reads that had to find their key, and of those that must not find it. */
  readonly checked = { present: 0, absent: 0 }
  readonly #redis: RedisConnection
  readonly #rng: Rng
  readonly #stopping = new AbortController()

  constructor(redis: RedisConnection, rng: Rng) {
    this.#redis = redis
    this.#rng = rng
    void this.#work()
  }

  async stop(): Promise<void> {
    if (this.#stopping.signal.aborted) return
    this.#stopping.abort()
    await this.#redis.close()
  }

  async #work(): Promise<void> {
    for (let count = 0; !this.#stopping.signal.aborted; count++) {
      // A request that fails says nothing about expiry.
      if (this.#redis.isReady) this.#follow(`expiring:${count}`).catch(() => {})
      await sleep(PAUSE_MS)
    }
  }

  async #follow(key: string): Promise<void> {
    const lifeMs = Math.round(this.#rng.scale(...LIFE_MS))
    const value = key.padEnd(VALUE_BYTES, '.')
    const earliestEndMs = Date.now() + lifeMs - MARGIN_MS
    await this.#redis.call('SET', key, value, 'PX', String(lifeMs))
    const latestEndMs = Date.now() + lifeMs + MARGIN_MS
    await sleep(2 * lifeMs * this.#rng.fraction())
    const askedMs = Date.now()
    const found = await this.#redis.call('GET', key)
    if (found !== null && found !== value) this.problems.push(`${key} has a wrong value`)
    if (Date.now() < earliestEndMs) {
      this.checked.present++
      if (found === null) this.problems.push(`${key} is gone ${earliestEndMs - Date.now()} ms too early`)
    } else if (askedMs > latestEndMs) {
      this.checked.absent++
      if (found !== null) this.problems.push(`${key} is still there ${askedMs - latestEndMs} ms too late`)
    }
  }
}
