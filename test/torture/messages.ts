/**
 * Publishes numbered messages one after the other, and has a subscriber at each node. Each message names the
 * last acknowledged one before it. A connection that was subscribed by then must already have that one.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import type { Address } from '../../protocol/transport.ts'
import type { RedisConnection, SentinelLogin } from './redis-connections.ts'

const CHANNEL = 'torture'
const PAUSE_MS = 50
const PING_MS = 1000
/** It is longer than any fault, so that a subscriber stays at a node that is cut off or paused. */
const SILENCE_MS = 25_000

export class PublishedMessages {
  readonly problems: string[] = []
  readonly counts = { acknowledged: 0, checked: 0, connections: 0 }
  readonly #publisher: RedisConnection
  readonly #stopping = new AbortController()
  #nextNumber = 1

  constructor(publisher: RedisConnection, login: SentinelLogin) {
    this.#publisher = publisher
    void this.#publish()
    for (const address of login.sentinels) void this.#subscribe(address, login)
  }

  async stop(): Promise<void> {
    if (this.#stopping.signal.aborted) return
    this.#stopping.abort()
    await this.#publisher.close()
  }

  async #publish(): Promise<void> {
    for (let acknowledged = 0; !this.#stopping.signal.aborted; await sleep(PAUSE_MS)) {
      if (!this.#publisher.isReady) continue
      const number = this.#nextNumber++
      try {
        await this.#publisher.call('PUBLISH', CHANNEL, `${number} ${acknowledged}`)
        acknowledged = number
        this.counts.acknowledged++
      } catch {
        // This message may arrive or not.
      }
    }
  }

  /** Makes a new connection whenever the last one has ended. */
  async #subscribe(address: Address, { username, password, ca }: SentinelLogin): Promise<void> {
    const { signal } = this.#stopping
    const options = { ...address, username, password, tls: { ca }, socketTimeout: SILENCE_MS }
    for (; !signal.aborted; await sleep(PING_MS)) {
      const redis = new Redis({ ...options, retryStrategy: null }).on('error', () => {})
      try {
        await redis.subscribe(CHANNEL)
        this.#check(redis, address.host)
        for (; !signal.aborted; await sleep(PING_MS)) await redis.ping()
      } catch {
        // The connection has ended, so it may miss messages.
      }
      redis.disconnect()
    }
  }

  #check(redis: Redis, host: string): void {
    const [first, received] = [this.#nextNumber, new Set<number>()]
    this.counts.connections++
    redis.on('message', (_, message) => {
      const [number = 0, before = 0] = message.split(' ').map(Number)
      if (received.has(number)) this.problems.push(`${host} has delivered message ${number} twice`)
      received.add(number)
      if (before < first) return
      this.counts.checked++
      if (!received.has(before))
        this.problems.push(`${host} has delivered message ${number} without ${before}`)
    })
  }
}
