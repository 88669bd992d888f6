/**
 * An ioredis client that works on the keys of the native clients. Its operations are checked together with
 * theirs.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from 'ioredis'
import type { LocalCluster } from '../../launcher/local-cluster.ts'
import type { PinnedReaderOptions } from './pinned-reader.ts'

const PATIENCE_MS = 3000
const AFTER_FAILURE_MS = 250

export class RecordingRedisClient {
  readonly #name: string
  readonly #options: PinnedReaderOptions
  readonly #redis: Cluster
  readonly #ended: Promise<void>
  #stopped = false

  /** Starts a Redis client, which begins to work immediately. */
  static start(cluster: LocalCluster, name: string, options: PinnedReaderOptions): RecordingRedisClient {
    const listeners = cluster.servers.map((server) => ({
      host: cluster.host(server.name),
      port: cluster.redisPort(server.name),
    }))
    // The client follows redirects. It must not retry an unanswered write, which could take effect twice.
    const redis = new Cluster(listeners, {
      scaleReads: 'all',
      slotsRefreshInterval: 1000,
      enableOfflineQueue: false,
      retryDelayOnFailover: 0,
      retryDelayOnClusterDown: 0,
      redisOptions: { autoResendUnfulfilledCommands: false },
    })
    return new RecordingRedisClient(redis, name, options)
  }

  private constructor(redis: Cluster, name: string, options: PinnedReaderOptions) {
    this.#name = name
    this.#options = options
    this.#redis = redis
    this.#redis.on('error', () => {}) // ignored, because the affected operations fail too
    this.#ended = this.#work()
  }

  async stop(): Promise<void> {
    this.#stopped = true
    await this.#ended
    this.#redis.disconnect()
  }

  async #work(): Promise<void> {
    const { rng, pauseMsMax } = this.#options
    for (let count = 0; !this.#stopped; count++) {
      const isDone = this.#redis.status === 'ready' && (await this.#operate(`${this.#name}.${count};`))
      await sleep(isDone ? rng.fraction() * pauseMsMax : AFTER_FAILURE_MS)
    }
  }

  /** @returns whether the operation was answered. */
  async #operate(value: string): Promise<boolean> {
    const { history, groups, rng } = this.#options
    const group = groups.of(rng.pick(groups.chains))
    const key = rng.pick(group.registers)
    const f = rng.pick(['get', 'get', 'put', 'append'] as const)
    group.operations++
    const op = history.invoke(this.#name, f === 'get' ? { f, key } : { f, key, value })
    try {
      if (f === 'get') {
        const found = await inTime(this.#redis.getBuffer(key))
        history.ok(op, { found: found === null ? null : { value: found.toString('latin1') } })
      } else {
        await inTime<unknown>(f === 'put' ? this.#redis.set(key, value) : this.#redis.append(key, value))
        history.ok(op, {})
      }
      return true
    } catch (error) {
      if (f !== 'get') group.unknown++
      history[f === 'get' ? 'fail' : 'info'](op, (error as Error).message)
      return false
    }
  }
}

const inTime = <Answer>(answer: Promise<Answer>): Promise<Answer> =>
  new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error('NO_REPLY')), PATIENCE_MS)
    answer.then(resolve, reject).finally(() => clearTimeout(timer))
  })
