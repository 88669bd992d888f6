/** A Redis client that works on the keys of the native clients. Its operations are checked with theirs. */
import { setTimeout as sleep } from 'node:timers/promises'
import { isRead } from './fault-impact.ts'
import type { PinnedReaderOptions } from './pinned-reader.ts'
import type { RedisConnection } from './redis-connections.ts'
import { drawRedisOperation, type RedisOperation } from './redis-operations.ts'

const AFTER_FAILURE_MS = 250

export class RecordingRedisClient {
  readonly #name: string
  readonly #redis: RedisConnection
  readonly #options: PinnedReaderOptions
  #ended: Promise<void> = Promise.resolve()
  #stopped = false

  constructor(name: string, redis: RedisConnection, options: PinnedReaderOptions) {
    this.#name = name
    this.#redis = redis
    this.#options = options
  }

  start(): void {
    this.#ended = this.#work()
  }

  /** Begins no further random operation, and waits for the last one. */
  async stop(): Promise<void> {
    this.#stopped = true
    await this.#ended
  }

  /** Repeats a read until it is answered. @throws AbortError */
  async readUntilAnswered(read: RedisOperation, signal: AbortSignal): Promise<void> {
    while (!this.#redis.isReady || !(await this.#run(read, `${this.#name} again`)))
      await sleep(AFTER_FAILURE_MS, undefined, { signal })
  }

  async #work(): Promise<void> {
    const { groups, rng, pauseMsMax } = this.#options
    for (let count = 0; !this.#stopped; count++) {
      let isDone = false
      if (this.#redis.isReady) {
        const group = groups.of(rng.pick(groups.chains))
        const operation = drawRedisOperation(rng, group, `${this.#name}.${count};`)
        group.operations++
        isDone = await this.#run(operation, this.#name)
        if (!isDone && !isRead(operation)) group.unknown++
      }
      await sleep(isDone ? rng.fraction() * pauseMsMax : AFTER_FAILURE_MS)
    }
  }

  /** @returns whether the operation was answered. */
  async #run(operation: RedisOperation, process: string): Promise<boolean> {
    const { history } = this.#options
    const op = history.invoke(process, operation.input)
    try {
      history.ok(op, operation.output(await this.#redis.call(...operation.words)))
      return true
    } catch (error) {
      const { message } = error as Error
      history[isRead(operation) || DEFINITE_ERROR.test(message) ? 'fail' : 'info'](op, message)
      return false
    }
  }
}

/** The errors for which docs/REDIS.md promises that nothing has happened. */
const DEFINITE_ERROR = /^(TRYAGAIN|OOM) /
