/**
 * Implements `client.lock`. A lock is a key with an expiry. Its value, the *id*, is JSON with the holder's name
 * and a random number, which is new for each attempt to take it.
 *
 * Renewals and the release compare that id, and not the version. After a renewal with an indefinite outcome,
 * the holder does not know the key's version, but it still knows the id. So a renewal is also safe to apply twice.
 */
import { randomUUID } from 'node:crypto'
import { ERRORS, type ErrorCode, StoreError } from '../protocol/errors.ts'
import type { Key } from '../protocol/ids.ts'
import type { EventLoop, TimerHandle } from '../protocol/timers.ts'
import { awaitUnlessAborted, onAbort } from './abort.ts'
import { abortedStoreCallError, throwIfAborted } from './abortable-calls.ts'
import { type Bytes, badArgumentError, parseKeyArgument, parseTimeoutOption } from './arguments.ts'
import { COMMON_CALL_OPTION_FIELDS, checkOptionFields } from './option-fields.ts'
import type { CallOptions, TransactionCompare, WriteOutcome } from './options.ts'
import type { OptionsSchema } from './options-schema.ts'
import type { StoredValue } from './stored-value.ts'
import type { Watch } from './watch.ts'

/** The options of `client.lock` and `client.tryLock`. */
export interface LockOptions {
  /**
   * Tells others who holds the lock, in up to 256 characters. They read it as `(await client.get(key))?.json().name`,
   * and the timeout of a waiter quotes it. Default: no name.
   */
  readonly name?: string | undefined
  /**
   * The key's time to live, from 100 ms to a day. Others wait this long for a holder that has died. A living
   * holder renews it, and keeps its lock through an outage of up to half this time. Default: 15,000.
   */
  readonly expiresInMs?: number
  /**
   * Gives up waiting after this many milliseconds. Default: `lock` waits without a limit, also in an outage,
   * and `tryLock` has the client's timeout.
   */
  readonly timeoutMs?: number
  /** Ends the wait. It has no effect on a lock that the call has returned. */
  readonly signal?: AbortSignal | undefined
}

/** The calls of the client that a lock is built on. @internal */
export interface LockStore {
  get(key: Bytes, options: CallOptions): Promise<StoredValue | null>
  compareAndSet(
    key: Bytes,
    expected: string | null,
    next: string | null,
    options?: CallOptions & { readonly expiresInMs?: number },
  ): Promise<WriteOutcome>
  watch(prefix: Bytes, options: { readonly signal: AbortSignal }): Watch
}

/** What the waiter for a lock, and later its holder, works with. */
interface LockContext {
  readonly store: LockStore
  readonly loop: EventLoop
  /** Names the call in errors. */
  readonly name: string
  readonly key: Buffer
  readonly holderName: string | undefined
  readonly expiresInMs: number
  /** Aborts when the client closes, and its earlier writes have ended. */
  readonly releasing: AbortSignal
}

const LOCK_OPTION_FIELDS: OptionsSchema<LockOptions> = {
  ...COMMON_CALL_OPTION_FIELDS,
  expiresInMs: ['number'],
  name: ['string'],
}
/** Every renewal, and every transaction with the lock's condition, sends the name. */
const HOLDER_NAME_LENGTH_MAX = 256
const EXPIRES_IN_MS_DEFAULT = 15_000
const EXPIRES_IN_MS_MIN = 100
const EXPIRES_IN_MS_MAX = 24 * 3_600_000
/** A holder renews after this share of the time to live. */
const RENEWAL_SHARE = 1 / 6
/** A holder gives up after this share. The rest is for it to stop its work, and for the clocks' errors. */
const HOLD_SHARE = 2 / 3
/** A holder reads its clocks at least this often, because timers stand still in a suspended machine. */
const CLOCK_CHECK_MS = 250
const RETRY_PAUSE_MS = 100
const BACKOFF_FIRST_MS = 4
const BACKOFF_MAX_MS = 400
/** A waiter tries again after this long without news. Its watch cannot get ready while any chain is down. */
const WATCH_MS_MAX = 5_000
/** The client repeats no request after these errors, but a waiter's next attempt may succeed. */
const OUTLASTED_CODES: ReadonlySet<ErrorCode> = new Set(['POSITION_LOST', 'SESSION_EXPIRED', 'DISK_FULL'])

/** Takes the locks of one client. @internal */
export class LockTaker {
  readonly #store: LockStore
  readonly #loop: EventLoop
  readonly #closing = new AbortController()
  readonly #releasing = new AbortController()
  /** The waiters for each key, as the functions that wake them. Only the first one sends requests. */
  readonly #queues = new Map<Key, Set<() => void>>()

  constructor(store: LockStore, loop: EventLoop) {
    this.#store = store
    this.#loop = loop
  }

  /** Ends all waits for a lock, and refuses new ones. The locks that are held go on. */
  endWaits(): void {
    this.#closing.abort()
  }

  /** Ends all waits, and submits the release of every lock before it returns. */
  close(): void {
    this.endWaits()
    this.#releasing.abort()
  }

  take(key: Bytes, options: LockOptions): Promise<Lock> {
    return this.#withWaiter('lock', key, options, (waiter, parsedKey, cleanups) => {
      const { timeoutMs } = options
      if (timeoutMs !== undefined) {
        const timer = this.#loop.timers.after(timeoutMs, () => waiter.timeOut(timeoutMs))
        cleanups.push(() => timer.cancel())
      }
      return waiter.run(new Promise((wake) => cleanups.push(this.#enqueue(parsedKey, wake))))
    })
  }

  tryToTake(key: Bytes, options: LockOptions): Promise<Lock | null> {
    return this.#withWaiter('tryLock', key, options, (waiter) => waiter.runOnce(options.timeoutMs))
  }

  /** Checks the arguments of a call, and gives `run` a waiter that ends with the call's signal or the client. */
  async #withWaiter<Result>(
    call: string,
    key: Bytes,
    options: LockOptions,
    run: (waiter: LockWaiter, key: Key, cleanups: (() => void)[]) => Promise<Result>,
  ): Promise<Result> {
    checkOptionFields(call, options, LOCK_OPTION_FIELDS)
    const parsedKey = parseKeyArgument(key)
    const keyBytes = Buffer.from(parsedKey, 'latin1')
    const name = `${call} ${JSON.stringify(keyBytes.toString())}`
    const { expiresInMs = EXPIRES_IN_MS_DEFAULT, timeoutMs, signal, name: holderName } = options
    if (holderName !== undefined && holderName.length > HOLDER_NAME_LENGTH_MAX)
      throw badArgumentError(`${name}: the name has more than ${HOLDER_NAME_LENGTH_MAX} characters`)
    if (!Number.isInteger(expiresInMs) || expiresInMs < EXPIRES_IN_MS_MIN || expiresInMs > EXPIRES_IN_MS_MAX)
      throw badArgumentError(
        `${name}: expiresInMs ${expiresInMs}: use a whole number from ${EXPIRES_IN_MS_MIN} to ${EXPIRES_IN_MS_MAX}`,
      )
    if (timeoutMs !== undefined) parseTimeoutOption(timeoutMs)
    throwIfAborted(name, signal)
    const closing = this.#closing.signal
    const closedError = () => new StoreError('CLOSED', `${name}: the client was closed`)
    if (closing.aborted) throw closedError()

    const waiter = new LockWaiter({
      store: this.#store,
      loop: this.#loop,
      name,
      key: keyBytes,
      holderName,
      expiresInMs,
      releasing: this.#releasing.signal,
    })
    const cleanups = [
      onAbort(signal, (aborted) => waiter.end(abortedStoreCallError(name, aborted))),
      onAbort(closing, () => waiter.end(closedError())),
    ]
    try {
      return await run(waiter, parsedKey, cleanups)
    } finally {
      for (const cleanup of cleanups) cleanup()
    }
  }

  /** Calls `wake` when the waiter is the first in its queue. Returns the function that leaves the queue. */
  #enqueue(key: Key, wake: () => void): () => void {
    const queue = this.#queues.get(key) ?? new Set()
    this.#queues.set(key, queue.add(wake))
    if (queue.size === 1) wake()
    return () => {
      queue.delete(wake)
      const [first] = queue
      if (first === undefined) this.#queues.delete(key)
      else first()
    }
  }
}

/** One call of `client.lock` or `client.tryLock`, until it has the lock or gives up. */
class LockWaiter {
  readonly #context: LockContext
  readonly #ended = new AbortController()
  /** The ids of attempts whose outcome is unknown. */
  readonly #idsInDoubt = new Set<string>()
  #obstacle = 'it is held, or no server has answered'

  constructor(context: LockContext) {
    this.#context = context
  }

  /** Makes `run` fail. The outcome is indefinite if the key may still hold one of this waiter's ids. */
  end({ code, message, cause }: StoreError): void {
    const outcome = this.#idsInDoubt.size > 0 ? 'indefinite' : 'definite'
    this.#ended.abort(new StoreError(code, message, { cause, outcome }))
  }

  timeOut(timeoutMs: number): void {
    const message = `${this.#context.name}: not taken in ${timeoutMs} ms, because ${this.#obstacle}`
    this.end(new StoreError('TIMEOUT', message))
  }

  /** @param isFirst - resolves when no earlier call of this client waits for the key. */
  async run(isFirst: Promise<void>): Promise<Lock> {
    const { signal } = this.#ended
    await awaitUnlessAborted(isFirst, signal)
    for (let round = 0; ; round++) {
      try {
        const lock = await this.#tryToTake()
        if (lock !== null) return lock
        await this.#untilDeleted()
        // A random pause spreads a crowd of waiters. Every second attempt has none, or it would always lose
        // to a client that takes the lock again and again.
        if (round % 2 === 1)
          await this.#pause(Math.min(BACKOFF_MAX_MS, BACKOFF_FIRST_MS * 2 ** round) * Math.random())
      } catch (error) {
        signal.throwIfAborted()
        if (!isTemporary(error)) throw error
        this.#obstacle = `a request has failed: ${error.message}`
        await this.#pause(RETRY_PAUSE_MS)
      }
    }
  }

  /** Makes one attempt. Returns null if the lock is held. */
  async runOnce(timeoutMs: number | undefined): Promise<Lock | null> {
    try {
      return await this.#tryToTake(timeoutMs === undefined ? {} : { timeoutMs })
    } catch (error) {
      this.#ended.signal.throwIfAborted()
      if (!isTemporary(error)) throw error
      const { code, message, outcome } = error
      throw new StoreError(code, `${this.#context.name}: ${message}`, { cause: error, outcome })
    }
  }

  /** Returns null if somebody else has the lock. */
  async #tryToTake(options: CallOptions = {}): Promise<Lock | null> {
    const context = this.#context
    const { store, name, key, expiresInMs } = context
    const { signal } = this.#ended
    signal.throwIfAborted()
    // The id is JSON, so that it does not break a view whose prefix covers the key.
    const id = JSON.stringify({ name: context.holderName, id: randomUUID() })
    const sinceSentMs = startStopwatch(context.loop)
    const put = store.compareAndSet(key, null, id, { ...options, expiresInMs, signal })
    this.#idsInDoubt.add(id)
    // Delete inside the abort, because a client that is closing waits for no later release.
    const stopListening = onAbort(signal, () => void deleteIfOwn(context, id))
    const outcome = await put.finally(stopListening).catch((error: StoreError) => {
      if (error.outcome === 'definite') this.#idsInDoubt.delete(id)
      else if (!signal.aborted) void deleteIfOwn(context, id)
      throw error
    })
    this.#idsInDoubt.delete(id)
    if (outcome.applied) {
      if (!signal.aborted && sinceSentMs() < expiresInMs * HOLD_SHARE)
        return new Lock(context, { id, token: outcome.version, sinceSentMs })
      void deleteIfOwn(context, id)
      throw new StoreError('TIMEOUT', 'the answer took more than two thirds of expiresInMs')
    }
    const { current } = outcome
    if (current === null) return null
    if (current.type !== 'string' || current.expiresAt === null)
      throw new StoreError(
        'WRONG_TYPE',
        `${name}: the key is no lock: it holds a collection, or has no expiry`,
      )
    // An earlier attempt may have arrived after its deletion, or that deletion may have failed.
    if (this.#idsInDoubt.has(current.text())) void deleteIfOwn(context, current.text())
    this.#obstacle = `it is held${describeHolder(current)}`
    return null
  }

  /** Waits until the key has been deleted or has expired, or for `WATCH_MS_MAX`. */
  async #untilDeleted(): Promise<void> {
    const { store, loop, key } = this.#context
    const { signal } = this.#ended
    const watch = store.watch(key, { signal })
    const timer = loop.timers.after(WATCH_MS_MAX, () => watch.close())
    const deleted = async () => {
      for await (const change of watch) if (change.deleted && key.equals(change.keyBytes)) return
    }
    const deletion = deleted()
    // The key may have been deleted before the watch began.
    const earlierDeletion = async () => {
      await watch.ready()
      if ((await store.get(key, { signal })) !== null) await deletion
    }
    try {
      await Promise.race([deletion, earlierDeletion()])
    } finally {
      timer.cancel()
      watch.close()
    }
  }

  async #pause(ms: number): Promise<void> {
    let timer: TimerHandle | undefined
    const pause = new Promise<void>((resolve) => {
      timer = this.#context.loop.timers.after(ms, resolve)
    })
    await awaitUnlessAborted(pause, this.#ended.signal).finally(() => timer?.cancel())
  }
}

/**
 * A lock that `client.lock` has taken. It is renewed, and keeps the process alive, until it is released or
 * lost. Leaving the block of an `await using` releases it.
 */
export class Lock {
  /**
   * The fencing token: the version of the put that took the lock. It is greater than the token of every
   * earlier holder of this key, and renewals do not change it. A holder that was paused may act after it has
   * lost the lock, so what the lock guards must refuse a smaller token than it has seen
   * (docs/using/RECIPES.md).
   */
  readonly token: number
  readonly #context: LockContext
  readonly #id: string
  readonly #ended = new AbortController()
  readonly #stopListening: () => void
  /** Returns the time since the last confirmed write of the key was sent. */
  #sinceSentMs: () => number
  #timer: TimerHandle | null = null
  #isRenewing = false
  #renewalError: unknown
  #released: Promise<void> | null = null

  /** Applications do not call this constructor. They call `client.lock`. @internal */
  constructor(context: LockContext, taken: { id: string; token: number; sinceSentMs: () => number }) {
    this.token = taken.token
    this.#context = context
    this.#id = taken.id
    this.#sinceSentMs = taken.sinceSentMs
    this.#stopListening = onAbort(context.releasing, () => void this.release())
    this.#onTimer()
  }

  /**
   * Aborts when the lock is no longer held. Pass it to whatever runs under the lock. Its reason is a
   * `StoreError`:
   * - `LOCK_LOST`: a renewal has found the key gone or replaced, or none was confirmed for two thirds of
   *   `expiresInMs`, counted from its sending. The lock is not renewed again.
   * - `CLOSED`: the lock was released, or the client was closed and its earlier writes have ended.
   */
  get signal(): AbortSignal {
    this.#loseIfOverdue() // no timer has run yet if the process was frozen or busy until now
    return this.#ended.signal
  }

  /**
   * A condition for `transaction`, so that a write happens only under this lock. It holds until somebody else
   * can take the lock: until the key expires or is deleted. So it is safe even if this process is paused. The
   * lock's key must be in the same chain as the written keys: give them a common `{tag}`.
   *
   * @example
   * await using lock = await client.lock('lock:{report}')
   * const write = [{ key: '{report}:latest', value: 'done' }]
   * const { applied } = await client.transaction({ compare: [lock.condition], write })
   */
  get condition(): TransactionCompare {
    return { key: Buffer.from(this.#context.key), ifValue: this.#id }
  }

  /**
   * Aborts `signal`, and deletes the key if it is still this lock's. It may be called again, and never fails:
   * if no server answers within the client's `timeoutMs`, the key is left to expire.
   */
  release(): Promise<void> {
    this.#end(new StoreError('CLOSED', `${this.#context.name}: the lock was released`))
    this.#released ??= deleteIfOwn(this.#context, this.#id)
    return this.#released
  }

  /** Releases the lock at the end of the block of an `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.release()
  }

  #onTimer(): void {
    if (this.signal.aborted) return
    const { loop, expiresInMs } = this.#context
    const ageMs = this.#sinceSentMs()
    const untilRenewalMs = expiresInMs * RENEWAL_SHARE - ageMs
    const untilNextMs =
      untilRenewalMs > 0 ? untilRenewalMs : Math.min(RETRY_PAUSE_MS, expiresInMs * RENEWAL_SHARE)
    const waitMs = Math.min(untilNextMs, expiresInMs * HOLD_SHARE - ageMs, CLOCK_CHECK_MS)
    this.#timer = loop.timers.after(Math.max(1, Math.ceil(waitMs)), () => this.#onTimer())
    if (untilRenewalMs <= 0 && !this.#isRenewing) void this.#renew()
  }

  async #renew(): Promise<void> {
    const { store, loop, key, expiresInMs } = this.#context
    const sinceSentMs = startStopwatch(loop)
    this.#isRenewing = true
    try {
      const options = { expiresInMs, signal: this.#ended.signal }
      const { applied } = await store.compareAndSet(key, this.#id, this.#id, options)
      this.#loseIfOverdue()
      if (!applied) return this.#lose('its key has expired, or was deleted or replaced')
      this.#sinceSentMs = sinceSentMs
      this.#renewalError = undefined
    } catch (error) {
      this.#renewalError = error // the timer tries again
    } finally {
      this.#isRenewing = false
    }
  }

  #loseIfOverdue(): void {
    const holdMs = this.#context.expiresInMs * HOLD_SHARE
    if (this.#sinceSentMs() >= holdMs) this.#lose(`no renewal was confirmed for ${Math.round(holdMs)} ms`)
  }

  /** Ends the lock, but leaves its key, so that the holder has the rest of the time to stop its work. */
  #lose(why: string): void {
    const message = `${this.#context.name}: the lock is lost, because ${why}`
    this.#end(new StoreError('LOCK_LOST', message, { cause: this.#renewalError }))
  }

  #end(reason: StoreError): void {
    this.#timer?.cancel()
    this.#stopListening()
    this.#ended.abort(reason)
  }
}

/** Returns ` by "NAME"`, or nothing if the holder has given no name. Any program may have written the value. */
function describeHolder(value: StoredValue): string {
  try {
    const { name } = value.json<{ readonly name?: unknown }>()
    return typeof name === 'string' ? ` by ${JSON.stringify(name.slice(0, HOLDER_NAME_LENGTH_MAX))}` : ''
  } catch {
    return ''
  }
}

/** Deletes the key if it holds this id. A failure is ignored, because the key then expires. */
async function deleteIfOwn({ store, key }: LockContext, id: string): Promise<void> {
  await store.compareAndSet(key, id, null).catch(() => {})
}

/**
 * Returns a function that tells the milliseconds since this call. It uses the clock that has advanced more:
 * the monotonic clock stops while the machine is suspended, and the wall clock may be set back.
 */
function startStopwatch(loop: EventLoop): () => number {
  const [monotonicMs, wallMs] = [loop.timers.nowMs(), loop.wallMs()]
  return () => Math.max(loop.timers.nowMs() - monotonicMs, loop.wallMs() - wallMs)
}

const isTemporary = (error: unknown): error is StoreError =>
  error instanceof StoreError && (ERRORS[error.code].retry !== 'never' || OUTLASTED_CODES.has(error.code))
