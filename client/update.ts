/** Implements `client.update`: the loop of a read, a function of the application, and a conditional write. */
import { StoreError } from '../protocol/errors.ts'
import { asMillis, asVersion, type Key, NEVER_EXPIRES } from '../protocol/ids.ts'
import type { TimerHandle, Timers } from '../protocol/timers.ts'
import { awaitUnlessAborted } from './abort.ts'
import { abortedStoreCallError, throwIfAborted } from './abortable-calls.ts'
import {
  type Bytes,
  badArgumentError,
  type ExpiryOptions,
  parseExpiryOptions,
  parseKeyArgument,
  parseValueArgument,
} from './arguments.ts'
import { asStepOfWrite } from './operation-submitter.ts'
import type { CallOptions, UpdateOptions, WriteOutcome } from './options.ts'
import { sleep } from './sleep.ts'
import { StoredValue } from './stored-value.ts'

/**
 * Computes a key's next value from its current one, which is null if the key is absent. It returns null to
 * delete the key, and `undefined` to leave the key as it is.
 */
export type Updater<Current, Next = Current> = (
  current: Current | null,
) => Next | null | undefined | PromiseLike<Next | null | undefined>

/** The calls of the client that an update consists of. */
interface Store {
  get(key: Bytes, options: CallOptions): Promise<StoredValue | null>
  compareAndSet(
    key: Bytes,
    expected: number | null,
    next: Bytes | null,
    options: CallOptions & ExpiryOptions,
  ): Promise<WriteOutcome>
}

const BACKOFF_FIRST_MS = 4
const BACKOFF_MAX_MS = 200

/** Runs the updates of one client. */
export class UpdateRunner {
  readonly #store: Store
  readonly #timers: Timers
  /**
   * A promise for each key, which resolves when the key's queued updates have ended. They run one after the
   * other. Otherwise n concurrent updates of this client would conflict, and need n² attempts.
   */
  readonly #queues = new Map<Key, Promise<unknown>>()

  constructor(store: Store, timers: Timers) {
    this.#store = store
    this.#timers = timers
  }

  /** Resolves when the updates that have been called so far have ended. */
  untilEnded(): Promise<unknown> {
    return Promise.all(this.#queues.values())
  }

  run(
    key: Bytes,
    updater: Updater<StoredValue, Bytes | StoredValue>,
    { timeoutMs, signal, ...given }: UpdateOptions & { readonly timeoutMs: number },
  ): Promise<StoredValue | null> {
    const parsedKey = parseKeyArgument(key)
    const keyBytes = Buffer.from(parsedKey, 'latin1')
    const name = `update ${JSON.stringify(keyBytes.toString())}`
    if (typeof updater !== 'function')
      throw badArgumentError(`${name}: give a function that returns the next value`)
    const { keepExpiry = given.expiresInMs === undefined && given.expiresAt === undefined } = given
    const expiry = { ...given, keepExpiry }
    parseExpiryOptions(expiry) // refuses invalid options before the updater runs
    const deadline = new Deadline({ name, timers: this.#timers, timeoutMs, signal })
    const earlier = this.#queues.get(parsedKey)
    const update = async () => {
      if (earlier !== undefined) await deadline.wait(earlier, 'earlier updates of the key have not ended')
      return this.#loop({ name, key: keyBytes, updater, expiry, deadline })
    }
    const result = update()
    const queue = Promise.allSettled([earlier, result]).then(() => {
      if (this.#queues.get(parsedKey) === queue) this.#queues.delete(parsedKey)
    })
    this.#queues.set(parsedKey, queue)
    return result
  }

  /**
   * Reads, calls the updater and writes, until a write has no conflict. An error of the write ends the loop:
   * the write may have happened, so another attempt could apply the updater twice.
   */
  async #loop(update: {
    readonly name: string
    readonly key: Uint8Array
    readonly updater: Updater<StoredValue, Bytes | StoredValue>
    readonly expiry: ExpiryOptions
    readonly deadline: Deadline
  }): Promise<StoredValue | null> {
    const { name, key, updater, expiry, deadline } = update
    let current = await this.#store.get(key, deadline.nextCallOptions('the key was not read'))
    for (let conflicts = 0; ; conflicts++) {
      const timeoutReason =
        conflicts === 0 ? 'its function has not returned' : `it lost to ${conflicts} other writes`
      throwIfAborted(name, deadline.signal)
      const before = current && Buffer.from(current.value) // the updater may change the bytes in place
      const next = await deadline.wait(Promise.resolve(updater(current)), timeoutReason)
      const isUnchanged = next === current && (current === null || before?.equals(current.value))
      if (next === undefined || isUnchanged) return current

      const value = next === null ? null : parseValueArgument(next instanceof StoredValue ? next.value : next)
      const options = { ...deadline.nextCallOptions(timeoutReason), ...(value !== null && expiry) }
      const outcome = await this.#store.compareAndSet(key, current?.version ?? null, value, options)
      if (outcome.applied)
        return value === null ? null : toWrittenValue(value, outcome.version, expiry, current)

      // A failed compare-and-set returns the newest value. Every second retry uses it at once, because a
      // retry after a pause and a read would almost always lose to a client that writes the key constantly.
      current = outcome.current
      const isCollection = current !== null && current.type !== 'string' // the next `get` throws WRONG_TYPE
      if (conflicts % 2 === 0 && !isCollection) continue
      // Only every second conflict pauses, so the limit doubles from one pause to the next.
      const pauseMs = Math.min(BACKOFF_MAX_MS, BACKOFF_FIRST_MS * 2 ** (conflicts / 2)) * Math.random()
      await deadline.wait(sleep(this.#timers, pauseMs), timeoutReason)
      current = await this.#store.get(key, deadline.nextCallOptions(timeoutReason))
    }
  }
}

/** Describes the value that an update has stored. The head's reply has only its version. */
function toWrittenValue(value: Uint8Array, version: number, options: ExpiryOptions, old: StoredValue | null) {
  const atWallMs = expiryAfterWrite(options, old)
  return new StoredValue({ value, version: asVersion(version), expiresAtWallMs: asMillis(atWallMs) }, true)
}

/** Returns when the written value expires, or `NEVER_EXPIRES`. For `expiresInMs`, this is an estimate. */
function expiryAfterWrite(options: ExpiryOptions, old: StoredValue | null): number {
  const expiry = parseExpiryOptions(options)
  if (expiry.type === 'keep') return old?.expiresAt?.getTime() ?? NEVER_EXPIRES
  return expiry.type === 'set' ? expiry.atWallMs : Date.now() + expiry.ms
}

/** The one timeout and the signal that all steps of an update share. */
class Deadline {
  readonly signal: AbortSignal | undefined
  readonly #name: string
  readonly #timers: Timers
  readonly #timeoutMs: number
  readonly #atMs: number

  constructor(options: { name: string; timers: Timers; timeoutMs: number; signal: AbortSignal | undefined }) {
    this.signal = options.signal
    this.#name = options.name
    this.#timers = options.timers
    this.#timeoutMs = options.timeoutMs
    this.#atMs = options.timers.nowMs() + options.timeoutMs
  }

  /** Returns the options for the next read or write. If no time is left, it throws with `timeoutReason`. */
  nextCallOptions(timeoutReason: string): CallOptions {
    const timeoutMs = Math.floor(this.#atMs - this.#timers.nowMs())
    if (timeoutMs <= 0) throw this.#timeout(timeoutReason)
    return asStepOfWrite({ timeoutMs, signal: this.signal })
  }

  /** Waits for something that writes nothing, so a timeout or an abort is definite. */
  async wait<Result>(work: Promise<Result>, timeoutReason: string): Promise<Result> {
    let timer: TimerHandle | undefined
    const timeout = new Promise<never>((_, reject) => {
      timer = this.#timers.after(Math.max(0, this.#atMs - this.#timers.nowMs()), () =>
        reject(this.#timeout(timeoutReason)),
      )
    })
    try {
      return await awaitUnlessAborted(Promise.race([work, timeout]), this.signal, (signal) =>
        abortedStoreCallError(this.#name, signal),
      )
    } finally {
      timer?.cancel()
    }
  }

  #timeout(timeoutReason: string): StoreError {
    const message = `${this.#name}: no success in ${this.#timeoutMs} ms, because ${timeoutReason}; nothing was written`
    return new StoreError('TIMEOUT', message, { outcome: 'definite' })
  }
}
