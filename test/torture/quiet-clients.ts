/**
 * A fleet of clients that stay connected, but make a request only at the end of a round. They all dial at
 * once after a fault, so the cluster has to recover beside their handshakes and logins.
 */
import { Redis } from 'ioredis'
import { connect } from '../../client/connect.ts'
import type { Machines } from './machine.ts'
import type { SentinelLogin } from './redis-connections.ts'

const NATIVE_COUNT = 200
const REDIS_COUNT = 100
const WAIT_TIMEOUT_MS = 5000

interface QuietClient {
  request(): Promise<unknown>
  close(): unknown
}

export class QuietClients {
  readonly #cluster: Machines
  readonly #clients: QuietClient[] = []

  constructor(cluster: Machines) {
    this.#cluster = cluster
  }

  get count(): number {
    return this.#clients.length
  }

  /** Connects all clients. Each Redis client knows one node, and no client is ever opened again. */
  async open({ sentinels, username, password, ca }: SentinelLogin): Promise<void> {
    for (let i = 0; i < NATIVE_COUNT; i++) await this.#addNative(`quiet:${i}`)
    for (let i = 0; i < REDIS_COUNT; i++) {
      const times = { socketTimeout: WAIT_TIMEOUT_MS, commandTimeout: WAIT_TIMEOUT_MS }
      const redis = new Redis({
        ...sentinels[i % sentinels.length],
        username,
        password,
        tls: { ca },
        ...times,
      })
      redis.on('error', () => {}) // ignored, because `untilAllAnswered` finds a client that stays disconnected
      this.#clients.push({ request: () => redis.ping(), close: () => redis.disconnect() })
    }
  }

  async #addNative(key: string): Promise<void> {
    const client = await this.#cluster.repeat(() => connect(this.#cluster.connectOptions))
    this.#clients.push({
      request: () => client.get(key, { timeoutMs: WAIT_TIMEOUT_MS }),
      close: () => client.close(),
    })
  }

  /** @throws if a client gets no answer within the cluster's time for a recovery. */
  async untilAllAnswered(): Promise<void> {
    let unanswered = this.#clients
    await this.#cluster.repeat(async () => {
      const results = await Promise.allSettled(unanswered.map(({ request }) => request()))
      unanswered = unanswered.filter((_, i) => results[i]?.status === 'rejected')
      const failure = results.find((result) => result.status === 'rejected')
      if (failure) throw new Error(`${unanswered.length} quiet clients get no answer: ${failure.reason}`)
    })
  }

  async close(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map((client) => client.close()))
  }
}
