/**
 * Implements `view.mirror`: all keys of a view in the application's own memory. The core stores each key
 * under its *name*: the key without the prefix, as one character per byte. The application sees UTF-8 text.
 * A `wholeKey` includes the prefix. A *delegation* is the time for which the mirror may answer by itself.
 */
import { isUtf8 } from 'node:buffer'
import { EventEmitter } from 'node:events'
import { decodeCollectionRoot } from '../protocol/collections.ts'
import type { VersionedValue } from '../protocol/commands.ts'
import { ERRORS, StoreError } from '../protocol/errors.ts'
import { asKey, type Key, NEVER_EXPIRES } from '../protocol/ids.ts'
import { KEY_BYTES_MAX } from '../protocol/limits.ts'
import { unsupportedFeatureMessage } from '../protocol/replication.ts'
import { badArgumentError, parseKeyArgument, parsePrefixArgument } from './arguments.ts'
import { type CacheStats, describeCacheRefusal } from './cache-stats.ts'
import type { MirrorItem } from './core/mirrors/items.ts'
import type { ClientMirror } from './core/state.ts'
import { runTracedOperation } from './diagnostics.ts'
import type { ClientEngine } from './engine.ts'
import { countOpenMirror, type MirrorStatus, MirrorStatusTracker } from './mirror-status.ts'
import type { OperationSubmitter } from './operation-submitter.ts'
import { COMMON_CALL_OPTION_FIELDS, checkOptionFields } from './option-fields.ts'
import type { CallOptions } from './options.ts'
import type { OptionsSchema } from './options-schema.ts'
import { requireValues } from './results.ts'

/** The options of `view.mirror`. `timeoutMs` and `signal` apply only until the copy is complete. */
export interface MirrorOptions extends CallOptions {
  /**
   * The limit on the memory of the copy, which is estimated with all values decoded. The mirror warns at 80 %
   * of it, and drops its copy beyond it. Default: 128 MiB.
   */
  readonly bytesMax?: number
}

/** The options of a mirror's `sync`, `get` and `entries`. */
export interface MirrorReadOptions extends CallOptions {
  /**
   * Accepts an old answer in place of none. If the mirror is cut off, or the call times out, the call uses a
   * copy that was current at most this many milliseconds ago. In a known outage, the call does not wait: if
   * the copy is older, it throws at once. A refusal, such as `FORBIDDEN` or `UNAUTHENTICATED`, is always
   * thrown. From an old copy, `get` and `entries` drop the keys that have expired by this machine's clock.
   * Default: no old answer is accepted.
   */
  readonly ageMsMax?: number | undefined
}

/** A value of a mirror. All callers share it, so it is read-only at every depth. */
export type MirrorValue<Value> = Value extends
  | string
  | number
  | ArrayBufferView
  | Date
  | ((...args: never[]) => unknown)
  ? Value
  : Value extends ReadonlyMap<infer Name, infer Member>
    ? ReadonlyMap<Name, MirrorValue<Member>>
    : Value extends ReadonlySet<infer Member>
      ? ReadonlySet<MirrorValue<Member>>
      : Value extends readonly (infer Member)[]
        ? Member[] extends Value
          ? readonly MirrorValue<Member>[]
          : { readonly [Index in keyof Value]: MirrorValue<Value[Index]> }
        : Value extends object
          ? { readonly [Field in keyof Value]: MirrorValue<Value[Field]> }
          : Value

/** A committed change, as a mirror tells its listeners. */
export interface MirrorChange<Value> {
  /** The key without the view's prefix. */
  readonly key: string
  /** The new value. It is null if the key was deleted or has expired, and if there is an `error`. */
  readonly value: MirrorValue<Value> | null
  /** Whether the key was deleted or has expired. */
  readonly deleted: boolean
  /** The error that a `get` of the key now throws, `UNDECODABLE` or `WRONG_TYPE`. Otherwise null. */
  readonly error: StoreError | null
}

/** The events of a mirror, and the arguments of their listeners. */
export interface MirrorEvents<Value> {
  /**
   * A key has changed. The changes of one chain come in order. If the mirror had to read its keys again, as
   * after a slot move or a long outage, it tells only the differences.
   */
  change: [change: MirrorChange<Value>]
  /**
   * The mirror has a copy again, after a time without one. No `change` tells what has happened meanwhile, so
   * rebuild all derived data from `keys` and `peek`. The event comes before any `sync` resolves.
   */
  reset: []
  /** The state, its reason or `isNearLimit` has changed. */
  status: [status: MirrorStatus]
  /**
   * The mirror has ended, and all its methods throw this error from now on. After `close`, that is `CLOSED`.
   */
  close: [error: StoreError]
}

type MirrorEntries<Value> = readonly (readonly [key: string, value: MirrorValue<Value>])[]

interface MirrorEnvironment<Value> {
  readonly engine: ClientEngine
  readonly submitter: OperationSubmitter
  /** Decodes a value as the view does. `type` is that of a collection, or null for a plain value. */
  decode(wholeKey: string, type: string | null, bytes: Uint8Array): Value
}

const MIRROR_OPTION_FIELDS: OptionsSchema<MirrorOptions> = {
  ...COMMON_CALL_OPTION_FIELDS,
  bytesMax: ['number'],
}
const READ_OPTION_FIELDS: OptionsSchema<MirrorReadOptions> = {
  ...COMMON_CALL_OPTION_FIELDS,
  ageMsMax: ['number'],
}
const DEFAULT_BYTES_MAX = 128 * 1024 * 1024
/** If more keys than this have changed, `entries` builds a new result instead of patching its last one. */
const PATCHED_ENTRIES_MAX = 1_024
const NO_OPTIONS = {}
const NOT_LOADED = { code: 'TIMEOUT', message: 'the first copy is not complete yet' } as const
const ASCII = /^[\0-\x7f]+$/

/**
 * All keys of a view in this process's memory. Reads are linearizable, like those of the client: a mirror
 * never shows a value that a write has replaced before the read began. `view.mirror` tells what that costs.
 *
 * Values are decoded once and frozen, so all callers share them. Typed arrays, `Map`s, `Set`s and `Date`s
 * cannot be frozen; do not modify them.
 *
 * A mirror survives outages by itself. It ends only with `close`, or with `OTHER_CLUSTER`. After one of these
 * errors it drops its copy, and tries to get a new one, with pauses that grow to 30 seconds:
 * - `TOO_LARGE`: its keys do not fit into `bytesMax`.
 * - `FORBIDDEN`: its user has lost the grant.
 * - `DAMAGED`: no replica has a good copy of some key.
 *
 * Without a copy, `get` reads at the chain, and `sync`, `peek`, `keys` and `entries` throw that error.
 *
 * While the servers refuse the client's password, `sync`, `get` and `entries` throw `UNAUTHENTICATED`. The
 * mirror catches up when the password is valid again.
 */
export class Mirror<Value> extends EventEmitter<MirrorEvents<Value>> {
  readonly #prefix: string
  readonly #environment: MirrorEnvironment<Value>
  readonly #engine: ClientEngine
  readonly #state: ClientMirror
  #hits = 0
  #misses = 0
  readonly #tracker: MirrorStatusTracker
  /** The last result of `keys`, and the names from which it was made. */
  #lastKeys: { readonly names: readonly string[]; readonly texts: readonly string[] } | null = null
  /** The last result of `entries`, its names, and the names that have changed since. */
  #lastEntries: {
    readonly entries: MirrorEntries<Value>
    readonly names: readonly string[]
    readonly changed: Set<string>
  } | null = null
  /** The functions that emit the queued events, in order. */
  readonly #queuedEmits: (() => void)[] = []
  #isEmitting = false
  /** Whether the listeners know the present copy, so that `change` events keep them up to date. */
  #areListenersInStep = false
  /** Whether a `sync` has ever succeeded. That decides how keys expire in an outage (see `peek`). */
  #hasSynced = false
  /** The calls with `ageMsMax` that wait for a chain. Each function rejects its call in an outage. */
  readonly #outageWaiters = new Set<() => void>()

  private constructor(prefix: string, bytesMax: number, environment: MirrorEnvironment<Value>) {
    super()
    this.#prefix = prefix
    this.#environment = environment
    this.#engine = environment.engine
    const handle = { prefix: parsePrefixArgument(prefix), bytesMax }
    const { loop } = environment.engine
    this.#state = environment.engine.openMirror(handle, {
      onChange: (wholeKey, item) => {
        const changed = this.#lastEntries?.changed.add(this.#state.items.nameOf(wholeKey))
        if (changed !== undefined && changed.size > PATCHED_ENTRIES_MAX) this.#lastEntries = null
        if (this.#areListenersInStep) this.#enqueue(() => this.#emitChange(wholeKey, item))
      },
      onAdvance: () => this.#onAdvance(),
      onEnd: (error) => {
        countOpenMirror(prefix, -1)
        this.#onAdvance()
        loop.nextIteration(() => this.emit('close', error))
      },
    })
    this.#tracker = new MirrorStatusTracker(this.#state, loop)
    countOpenMirror(prefix, 1)
  }

  /** Applications do not call this. They call `view.mirror`. @internal */
  static async open<Value>(
    prefix: string,
    options: MirrorOptions,
    environment: MirrorEnvironment<Value>,
  ): Promise<Mirror<Value>> {
    checkOptionFields('mirror', options, MIRROR_OPTION_FIELDS)
    const { bytesMax = DEFAULT_BYTES_MAX, ...callOptions } = options
    if (!(bytesMax > 0)) throw badArgumentError(`mirror: bytesMax ${bytesMax}: use a positive number`)
    const { engine } = environment
    if (engine.startFailure === null && !engine.hasDelegations) throw noMirrorsError()
    const mirror = new Mirror(prefix, bytesMax, environment)
    try {
      await (engine.startFailure === null
        ? mirror.#catchUp(callOptions)
        : mirror.#catchUpAtStart(callOptions))
    } catch (error) {
      if (!mirror.#mayOpenWithoutCopy(error)) {
        mirror.close()
        throw error
      }
      mirror.#explainMissingCopy(error)
    }
    return mirror
  }

  /** Waits for the client's first search for its cluster, and for the copy if that search has succeeded. */
  async #catchUpAtStart(options: CallOptions): Promise<void> {
    const engine = this.#engine
    const left = await this.#environment.submitter.untilStarted(
      'mirror',
      options,
      () => engine.hasFailedToStart,
    )
    const failure = engine.startFailure
    if (failure !== null)
      throw new StoreError(failure.code, `mirror: ${failure.message}`, { outcome: 'definite' })
    if (!engine.hasDelegations) throw noMirrorsError()
    await this.#catchUp(left)
  }

  /**
   * Data that is too large or damaged must not stop an application from starting. If the application has not
   * waited for the servers, nothing that they do may stop it.
   */
  #mayOpenWithoutCopy(error: unknown): error is StoreError {
    const { type, error: cause } = this.#state.condition
    if (cause?.code === 'TOO_LARGE' || cause?.code === 'DAMAGED') return true
    const isCallersFault =
      !(error instanceof StoreError) || error.code === 'ABORTED' || error.code === 'BAD_ARGUMENT'
    return this.#engine.isStartedLate && type !== 'closed' && !isCallersFault
  }

  #explainMissingCopy(error: StoreError): void {
    this.#tracker.openingError = error
    this.#onAdvance()
  }

  /** Keeps the reason up to date while the mirror waits for its first copy. */
  #followStart(known: StoreError): void {
    const { lockout, startFailure, hasDelegations, loop } = this.#engine
    if (startFailure === null && !hasDelegations)
      loop.nextIteration(() => this.#engine.closeMirror(this.#state.handle, noMirrorsError()))
    const { code, message } = lockout ?? startFailure ?? NOT_LOADED
    if (code !== known.code)
      this.#tracker.openingError = new StoreError(code, `mirror: ${message}`, { outcome: 'definite' })
  }

  /**
   * Waits until the copy has every write that was acknowledged before this call, and the listeners have run.
   * Until your next `await`, `peek` and `keys` are then linearizable, and show one snapshot of each chain. It
   * does not wait for a promise that a listener returns.
   *
   * It normally sends no message. It takes one or two round trips if the mirror has no delegation, or a key
   * is being written, is a collection, or may have expired.
   *
   * @throws {StoreError} as `view.scan` does, or the reason why the mirror has no copy.
   *
   * @example
   * await flags.sync()
   * const enabled = flags.keys().filter((key) => flags.peek(key)?.isOn)
   */
  async sync(options: MirrorReadOptions = NO_OPTIONS): Promise<void> {
    if (options !== NO_OPTIONS) checkReadOptions('sync', options)
    if (!this.#trySyncLocally(options)) await this.#syncAtChains(options)
    this.#hasSynced = true
    this.#prepareToRead()
  }

  /** Syncs without a message if it can, and counts a hit or a miss. @returns false after a miss. */
  #trySyncLocally({ signal }: CallOptions): boolean {
    const isHit = !signal?.aborted && this.#state.trySync(this.#engine.nowMs())
    if (isHit) this.#hits++
    else this.#misses++
    return isHit
  }

  #syncAtChains(options: MirrorReadOptions): Promise<'current' | 'old'> {
    return this.#readOrFallBack<'current' | 'old'>(options, {
      atChain: () => this.#catchUp(options).then(() => 'current'),
      fromCopy: () => 'old',
      mayChainAnswer: () => false,
    })
  }

  /** Waits until the copy is current. */
  async #catchUp(options: CallOptions): Promise<void> {
    const { handle } = this.#state
    const scan = { type: 'scan', prefix: handle.prefix, after: null, limit: Infinity } as const
    try {
      this.#throwIfNoCopy()
      await this.#environment.submitter.readMirror(handle, scan, options)
    } catch (error) {
      const { hasCopy, condition } = this.#state
      await this.#nextIteration()
      throw hasCopy ? error : (condition.error ?? error)
    }
  }

  /**
   * Reads at the chain. With `ageMsMax`, an outage ends the wait, and a recent enough copy answers.
   *
   * @param read.mayChainAnswer - whether the chain is worth asking if the mirror is cut off and too old.
   */
  async #readOrFallBack<Result>(
    { ageMsMax, signal }: MirrorReadOptions,
    read: { atChain(): Promise<Result>; fromCopy(): Result; mayChainAnswer(): boolean },
  ): Promise<Result> {
    if (ageMsMax === undefined || signal?.aborted) return read.atChain()
    const findOutage = () => {
      const { type, error } = this.#state.condition
      return type === 'cut-off' && (this.#mayShowOldCopy(ageMsMax) || !read.mayChainAnswer()) ? error : null
    }
    try {
      return await this.#readUntilOutage(read.atChain, findOutage)
    } catch (error) {
      if (isOutage(error) && this.#mayShowOldCopy(ageMsMax)) return read.fromCopy()
      await this.#nextIteration()
      throw error
    }
  }

  /** Begins a read unless an outage is known, and rejects as soon as one is. */
  #readUntilOutage<Result>(
    read: () => Promise<Result>,
    findOutage: () => StoreError | null,
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      const rejectInOutage = () => {
        const outage = findOutage()
        if (outage !== null) reject(outage)
        return outage !== null
      }
      if (rejectInOutage()) return
      this.#outageWaiters.add(rejectInOutage)
      void read()
        .then(resolve, reject)
        .finally(() => this.#outageWaiters.delete(rejectInOutage))
    })
  }

  #mayShowOldCopy(ageMsMax: number): boolean {
    return this.#state.hasCopy && this.#engine.lockout === null && this.#tracker.ageMs <= ageMsMax
  }

  /** Delays a failure. Otherwise a caller's retry loop would block the event loop, and so the recovery. */
  #nextIteration(): Promise<void> {
    return new Promise((resolve) => this.#engine.loop.nextIteration(resolve))
  }

  /**
   * Reads one value, linearizably. Returns null if the key is absent.
   *
   * The answer comes from memory, also for an absent key. It comes from the chain while the key is being
   * written, when it is about to expire, and while the mirror has no delegation or no copy.
   *
   * @throws {StoreError} as `view.get` does.
   *
   * @example
   * if ((await flags.get('new-checkout'))?.isOn) showNewCheckout()
   */
  async get(key: string, options: MirrorReadOptions = NO_OPTIONS): Promise<MirrorValue<Value> | null> {
    const name = this.#nameOf(key)
    if (options !== NO_OPTIONS) checkReadOptions('get', options)
    const item = options.signal?.aborted ? undefined : this.#state.find(name, this.#engine.nowMs())
    if (item === undefined) return this.#getAfterMiss(key, name, options)
    this.#hits++
    return item === null ? null : this.#valueOf(item)
  }

  #getAfterMiss(key: string, name: string, options: MirrorReadOptions): Promise<MirrorValue<Value> | null> {
    const { condition, handle } = this.#state
    if (condition.type === 'closed') throw condition.error
    this.#misses++
    const wholeKey = asKey(handle.prefix + name)
    return this.#readOrFallBack(options, {
      atChain: () => this.#getAtChain(key, wholeKey, options),
      fromCopy: () => (this.#hasExpired(name) ? null : this.#valueByName(name)),
      mayChainAnswer: () => !this.#engine.areReadsFailing(wholeKey),
    })
  }

  async #getAtChain(key: string, wholeKey: Key, options: CallOptions): Promise<MirrorValue<Value> | null> {
    const result = await runTracedOperation('get', this.#prefix + key, () =>
      this.#environment.submitter.readMirror(this.#state.handle, { type: 'get', keys: [wholeKey] }, options),
    )
    const [found = null] = requireValues(result, 1).values
    return found === null ? null : this.#decode(wholeKey, found)
  }

  /**
   * Reads all keys and values, linearizably, in the byte order of the keys. The keys of one chain are one
   * snapshot. While some key is being written, that takes one or two round trips to the chain.
   *
   * @throws {StoreError} as `sync` does, and as `peek` does for any key, because a key that is left out
   * would seem absent. To skip a bad value, use `sync`, `keys` and `peek` instead.
   *
   * @example
   * const all = Object.fromEntries(await flags.entries())
   */
  async entries(
    options: MirrorReadOptions = NO_OPTIONS,
  ): Promise<readonly (readonly [key: string, value: MirrorValue<Value>])[]> {
    checkReadOptions('entries', options)
    const copy = this.#trySyncLocally(options) ? 'current' : await this.#syncAtChains(options)
    this.#prepareToRead()
    const { names, expiring } = this.#state.items
    if (copy === 'old' && expiring.size > 0)
      return Object.freeze(names.filter((name) => !this.#hasExpired(name)).map((name) => this.#entryOf(name)))
    const old = this.#lastEntries
    if (old?.changed.size === 0) return old.entries
    const reusable = old?.names === names ? old : null
    const entries = names.map((name, index) => {
      const unchanged = reusable?.changed.has(name) === false ? reusable.entries[index] : undefined
      return unchanged ?? this.#entryOf(name)
    })
    this.#lastEntries = { entries: Object.freeze(entries), names, changed: new Set() }
    return entries
  }

  /**
   * Returns the copy's value at once, or null if the key is absent. It is current right after `sync`. At
   * other times it **may be stale**.
   *
   * The chain decides when a key expires. This machine's clock does so only in an outage, and only if the
   * application has never used `sync`.
   *
   * @throws {StoreError} `UNDECODABLE`, `WRONG_TYPE`, or the reason why the mirror has no copy.
   *
   * @example
   * await flags.sync({ ageMsMax: 60_000 })
   * if (flags.peek('new-checkout')?.isOn) showNewCheckout()
   */
  peek(key: string): MirrorValue<Value> | null {
    const name = this.#nameOf(key)
    this.#prepareToRead()
    return this.#expiresByOwnClock && this.#hasExpired(name) ? null : this.#valueByName(name)
  }

  /**
   * Returns the copy's keys at once, in byte order. They are as current as `peek` is, and include the keys
   * whose values cannot be decoded.
   *
   * A key that is not UTF-8 is listed with an escape for each byte above 127: U+FFFD, and U+DC00 plus the
   * byte. The mirror's `peek` and `get` accept that form, but the view and the client do not.
   *
   * @throws {StoreError} the reason why the mirror has no copy.
   */
  keys(): readonly string[] {
    this.#prepareToRead()
    const { names, texts } = this.#listKeys()
    return this.#expiresByOwnClock ? names.filter((name) => !this.#hasExpired(name)).map(nameToText) : texts
  }

  #listKeys(): { readonly names: readonly string[]; readonly texts: readonly string[] } {
    const { names } = this.#state.items
    if (this.#lastKeys?.names !== names)
      this.#lastKeys = { names, texts: Object.freeze(names.map(nameToText)) }
    return this.#lastKeys
  }

  get #expiresByOwnClock(): boolean {
    return !this.#hasSynced && this.#state.condition.type === 'cut-off'
  }

  #hasExpired(name: string): boolean {
    const expiresAtWallMs = this.#state.items.byName.get(name)?.expiresAtWallMs ?? NEVER_EXPIRES
    return expiresAtWallMs !== NEVER_EXPIRES && expiresAtWallMs <= this.#engine.loop.wallMs()
  }

  /** The mirror's status at this moment. The event `status` reports the changes. */
  get status(): MirrorStatus {
    return this.#tracker.status
  }

  /** Tells how many calls of `sync`, `get` and `entries` sent no message, and why caching is refused. */
  get stats(): CacheStats {
    const refusal = this.#engine.lockout !== null ? 'locked-out' : this.#state.refusal
    return { hits: this.#hits, misses: this.#misses, refusal: describeCacheRefusal(refusal) }
  }

  /** Ends the mirror, so that no write waits for it any more. Closing the client does that, too. */
  close(): void {
    this.#engine.closeMirror(this.#state.handle)
  }

  /** Closes the mirror at the end of the block of an `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.close()
  }

  #throwIfNoCopy(): void {
    const { condition } = this.#state
    if (condition.type === 'no-copy' || condition.type === 'closed') throw condition.error
  }

  /** Emits the queued events, so that no caller sees a change before the listeners. Throws without a copy. */
  #prepareToRead(): void {
    if (this.#queuedEmits.length > 0) this.#emitEvents()
    if (!this.#state.hasCopy) throw this.#state.condition.error ?? this.#tracker.openingError
  }

  /** Returns the name of a key that the application has given. */
  #nameOf(key: string): string {
    if (typeof key !== 'string') throw badArgumentError(`a key must be a string, not ${typeof key}`)
    const { length } = this.#state.handle.prefix
    if (length + key.length <= KEY_BYTES_MAX && ASCII.test(key)) return key
    const name = unescapeName(key)
    const wholeKey =
      name === null ? this.#prefix + key : Buffer.from(this.#state.handle.prefix + name, 'latin1')
    return parseKeyArgument(wholeKey).slice(length)
  }

  #textOf(wholeKey: Key): string {
    return nameToText(this.#state.items.nameOf(wholeKey))
  }

  #entryOf(name: string): MirrorEntries<Value>[number] {
    return Object.freeze([nameToText(name), this.#valueByName(name) as MirrorValue<Value>] as const)
  }

  #valueByName(name: string): MirrorValue<Value> | null {
    const item = this.#state.items.byName.get(name)
    return item === undefined ? null : this.#valueOf(item)
  }

  #valueOf(item: MirrorItem): MirrorValue<Value> {
    item.decoded ??= this.#decode(item.key, item)
    return item.decoded as MirrorValue<Value>
  }

  #decode(wholeKey: Key, { value }: VersionedValue): MirrorValue<Value> {
    const type = decodeCollectionRoot(value)?.type ?? null
    // The codec gets a copy, because its result may be a view of the bytes, which the caller could modify.
    return freezeDeeply(
      this.#environment.decode(this.#prefix + this.#textOf(wholeKey), type, new Uint8Array(value)),
    )
  }

  #onAdvance(): void {
    const { openingError } = this.#tracker
    if (openingError !== null && this.#state.condition.type === 'opening') this.#followStart(openingError)
    const status = this.#tracker.update()
    if (status === null) return
    if (!this.#state.hasCopy) {
      this.#areListenersInStep = false
      this.#lastKeys = null
      this.#lastEntries = null
    } else if (!this.#areListenersInStep) this.#enqueue(() => this.#emitReset())
    this.#enqueue(() => this.emit('status', status))
    for (const notify of this.#outageWaiters) notify()
  }

  /**
   * Lets the listeners run as soon as the engine has returned. So they cannot interrupt it, and never see a
   * part of a transaction in the copy.
   */
  #enqueue(emit: () => void): void {
    if (this.#queuedEmits.push(emit) === 1) queueMicrotask(() => this.#emitEvents())
  }

  #emitEvents(): void {
    if (this.#isEmitting) return // a listener is reading the mirror
    this.#isEmitting = true
    for (const emit of this.#queuedEmits) this.#runIsolated(emit)
    this.#queuedEmits.length = 0
    this.#isEmitting = false
  }

  /** Calls every listener, even if one throws, because `sync` promises that all have run. @internal */
  override emit(event: unknown, ...args: unknown[]): boolean {
    const listeners = (this as EventEmitter).rawListeners(event as string)
    for (const listener of listeners) this.#runIsolated(() => listener.apply(this, args))
    return listeners.length > 0
  }

  /** Runs the application's code. An error becomes an uncaught exception, as with any other emitter. */
  #runIsolated(run: () => void): void {
    try {
      run()
    } catch (error) {
      queueMicrotask(() => {
        throw error
      })
    }
  }

  #emitReset(): void {
    if (this.#areListenersInStep || !this.#state.hasCopy) return
    this.#areListenersInStep = true
    this.emit('reset')
  }

  #emitChange(wholeKey: Key, item: MirrorItem | null): void {
    if (!this.#areListenersInStep || this.listenerCount('change') === 0) return
    const change = {
      key: this.#textOf(wholeKey),
      value: null as MirrorValue<Value> | null,
      deleted: item === null,
      error: null as StoreError | null,
    }
    try {
      if (item !== null) change.value = this.#valueOf(item)
    } catch (error) {
      if (!(error instanceof StoreError)) throw error
      change.error = error
    }
    this.emit('change', change)
  }
}

const noMirrorsError = () => badArgumentError(`mirror: ${unsupportedFeatureMessage('delegations')}`)

function checkReadOptions(call: string, options: MirrorReadOptions): void {
  checkOptionFields(call, options, READ_OPTION_FIELDS)
  const { ageMsMax = 0 } = options
  if (!(ageMsMax >= 0)) throw badArgumentError(`${call}: ageMsMax ${ageMsMax}: use 0 or a positive number`)
}

/** Whether an error says that the chain could not answer, and not that it has refused the caller. */
const isOutage = (error: unknown): boolean =>
  error instanceof StoreError && ERRORS[error.code].retry !== 'never'

/**
 * Returns the key that the application sees. In a name that is not UTF-8, each byte above 127 becomes U+FFFD
 * and the lone surrogate U+DC00 + byte. No UTF-8 decodes to that, so each name has a text of its own.
 */
function nameToText(name: string): string {
  if (ASCII.test(name)) return name
  const bytes = Buffer.from(name, 'latin1')
  if (isUtf8(bytes)) return bytes.toString()
  return name.replace(/[\x80-\xff]/g, (byte) => String.fromCharCode(0xfffd, 0xdc00 + byte.charCodeAt(0)))
}

/** Returns the name that `nameToText` has escaped in this text, or null if it is an ordinary text. */
function unescapeName(text: string): string | null {
  const name = text.replace(/\ufffd[\udc80-\udcff]/g, (pair) =>
    String.fromCharCode(pair.charCodeAt(1) - 0xdc00),
  )
  return name !== text && nameToText(name) === text ? name : null
}

/** Freezes a value and all objects in it. It uses no recursion, because JSON may be nested very deeply. */
function freezeDeeply<Value>(value: Value): MirrorValue<Value> {
  const stack: unknown[] = [value]
  while (stack.length > 0) {
    const next = stack.pop()
    if (typeof next !== 'object' || next === null || Object.isFrozen(next) || ArrayBuffer.isView(next))
      continue
    for (const inner of Object.values(Object.freeze(next))) stack.push(inner)
  }
  return value as MirrorValue<Value>
}
