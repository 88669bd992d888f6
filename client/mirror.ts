/**
 * Implements `view.mirror`: all keys of a view in the application's own memory. The core stores each key
 * under its *name* (`mirror-names.ts`). A `wholeKey` includes the prefix. A *delegation* is the time for which
 * the mirror may answer by itself.
 */
import { EventEmitter } from 'node:events'
import { decodeCollectionRoot } from '../protocol/collections.ts'
import { ERRORS, StoreError } from '../protocol/errors.ts'
import { type Key, NEVER_EXPIRES } from '../protocol/ids.ts'
import { unsupportedFeatureMessage } from '../protocol/replication.ts'
import { takeFirstMatching } from '../protocol/sorted-list.ts'
import { badArgumentError, parsePrefixArgument, parseRangeLimit } from './arguments.ts'
import { type CacheStats, describeCacheRefusal } from './cache-stats.ts'
import { ALL_KEYS, type KeyRange } from './core/key-range.ts'
import { MirrorItem } from './core/mirrors/item.ts'
import type { ClientMirror } from './core/state.ts'
import { runTracedOperation } from './diagnostics.ts'
import type { ClientEngine } from './engine.ts'
import { MirrorLists } from './mirror-lists.ts'
import { MirrorNames, nameToText } from './mirror-names.ts'
import { countOpenMirror, type MirrorStatus, MirrorStatusTracker } from './mirror-status.ts'
import type { OperationSubmitter } from './operation-submitter.ts'
import { COMMON_CALL_OPTION_FIELDS, checkOptionFields } from './option-fields.ts'
import type { CallOptions, RangeOptions } from './options.ts'
import type { OptionsSchema } from './options-schema.ts'
import { requireValues } from './results.ts'

/**
 * The options of `view.mirror`. `timeoutMs` and `signal` apply only until the copy is complete. Without
 * `timeoutMs`, the call times out only if the copy has not grown within the client's timeout.
 */
export interface MirrorOptions extends CallOptions {
  /**
   * The limit on the memory of the copy, which is an estimate that allows for decoding all values. The mirror warns at 80 %
   * of it, and drops its copy beyond it. Default: 128 MiB.
   */
  readonly bytesMax?: number
}

/** The options of a mirror's `sync`, `get`, `entries` and `atOrBefore`. */
export interface MirrorReadOptions extends CallOptions {
  /**
   * Accepts an old answer in place of none. If the mirror is cut off, or the call times out, the call uses a
   * copy that was current at most this many milliseconds ago. In a known outage, the call does not wait: if
   * the copy is older, it throws at once. A refusal, such as `FORBIDDEN` or `UNAUTHENTICATED`, is always
   * thrown. From an old copy, all calls but `sync` drop the keys that have expired by this machine's clock.
   * Default: no old answer is accepted.
   */
  readonly ageMsMax?: number | undefined
}

/** A range of a mirror's keys. The bounds omit the view's prefix. */
export interface MirrorRange extends RangeOptions<string> {
  /** Returns the same range from its last key down, so `limit` keeps the greatest keys. Default: false. */
  readonly reverse?: boolean | undefined
}

/** A key of a mirror, without the view's prefix, and its value. */
export type MirrorEntry<Value> = readonly [key: string, value: MirrorValue<Value>]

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

/** A `MirrorRange` that has been checked, with names for its bounds. */
interface Selection {
  readonly range: KeyRange
  readonly limit: number
  readonly isReversed: boolean
}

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
const RANGE_FIELDS: OptionsSchema<MirrorRange> = {
  prefix: ['string'],
  start: ['string'],
  after: ['string'],
  end: ['string'],
  limit: ['number'],
  reverse: ['boolean'],
}
const ENTRIES_OPTION_FIELDS = { ...RANGE_FIELDS, ...READ_OPTION_FIELDS }
const DEFAULT_BYTES_MAX = 128 * 1024 * 1024
const NO_OPTIONS = {}
const EVERYTHING: Selection = { range: ALL_KEYS, limit: Number.POSITIVE_INFINITY, isReversed: false }
const NOT_LOADED = { code: 'TIMEOUT', message: 'the first copy is not complete yet' } as const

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
 * Without a copy, `get` reads at the chain, and all other reads throw that error.
 *
 * While the servers refuse the client's password, `sync`, `get`, `entries` and `atOrBefore` throw
 * `UNAUTHENTICATED`. The mirror catches up when the password is valid again.
 */
export class Mirror<Value> extends EventEmitter<MirrorEvents<Value>> {
  readonly #prefix: string
  readonly #environment: MirrorEnvironment<Value>
  readonly #engine: ClientEngine
  readonly #state: ClientMirror
  #hits = 0
  #misses = 0
  readonly #tracker: MirrorStatusTracker
  readonly #names: MirrorNames
  readonly #lists = new MirrorLists((name) => this.#entryOf(name))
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
    this.#names = new MirrorNames(prefix)
    this.#environment = environment
    this.#engine = environment.engine
    const handle = { prefix: parsePrefixArgument(prefix), bytesMax }
    const { loop } = environment.engine
    this.#state = environment.engine.openMirror(handle, {
      onChange: (wholeKey, item) => {
        this.#lists.onChange(this.#state.items.nameOf(wholeKey))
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
        ? mirror.#loadFirstCopy(callOptions)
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
    await this.#loadFirstCopy(left, options.timeoutMs === undefined)
  }

  /** Waits for the first copy. A large one may take longer than the default timeout, which is meant for one request. */
  async #loadFirstCopy(options: CallOptions, mayGoOn = options.timeoutMs === undefined): Promise<void> {
    for (let bytesBefore = 0; ; bytesBefore = this.#state.neededBytes) {
      try {
        return await this.#catchUp(options)
      } catch (error) {
        const hasTimedOut = error instanceof StoreError && error.code === 'TIMEOUT'
        if (!(mayGoOn && hasTimedOut && this.#state.neededBytes > bytesBefore)) throw error
      }
    }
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
   * Until your next `await`, the synchronous reads are then linearizable, and show one snapshot of each
   * chain: `peek`, `peekAtOrBefore`, `peekEntries` and `keys`. It does not wait for a promise that a
   * listener returns.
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
    const name = this.#names.ofKey(key)
    if (options !== NO_OPTIONS) checkReadOptions('get', options)
    const item = options.signal?.aborted ? undefined : this.#state.find(name, this.#engine.nowMs())
    if (item === undefined) return this.#getAfterMiss(key, name, options)
    this.#hits++
    return item === null ? null : this.#valueOf(name, item)
  }

  #getAfterMiss(key: string, name: string, options: MirrorReadOptions): Promise<MirrorValue<Value> | null> {
    const { condition, items } = this.#state
    if (condition.type === 'closed') throw condition.error
    this.#misses++
    return this.#readOrFallBack(options, {
      atChain: () => this.#getAtChain(key, name, options),
      fromCopy: () => (this.#hasExpired(name) ? null : this.#valueByName(name)),
      mayChainAnswer: () => !this.#engine.areReadsFailing(items.keyOf(name)),
    })
  }

  async #getAtChain(key: string, name: string, options: CallOptions): Promise<MirrorValue<Value> | null> {
    const { handle, items } = this.#state
    const result = await runTracedOperation('get', this.#prefix + key, () =>
      this.#environment.submitter.readMirror(handle, { type: 'get', keys: [items.keyOf(name)] }, options),
    )
    const [found = null] = requireValues(result, 1).values
    // The copy answers if the key has become clean meanwhile.
    if (found instanceof MirrorItem) return this.#valueOf(name, found)
    // The codec gets a copy, because its result may be a view of the bytes, which other callers share.
    return found === null ? null : this.#decode(name, new Uint8Array(found.value))
  }

  /**
   * Reads all keys and values, or those of a range, linearizably, in the byte order of the keys. The keys of
   * one chain are one snapshot. While some key is being written, that takes one or two round trips to the chain.
   *
   * @throws {StoreError} as `sync` does, and as `peek` does for any key of the result, because a key that is
   * left out would seem absent. To skip a bad value, use `sync`, `keys` and `peek` instead.
   *
   * @example
   * const all = Object.fromEntries(await flags.entries())
   *
   * @example
   * const lastOfMarch = await days.entries({ start: '2027-03', end: '2027-04', reverse: true, limit: 3 })
   */
  async entries(
    options: MirrorRange & MirrorReadOptions = NO_OPTIONS,
  ): Promise<readonly MirrorEntry<Value>[]> {
    checkReadOptions('entries', options, ENTRIES_OPTION_FIELDS)
    const selection = this.#parseRange(options)
    const copy = this.#trySyncLocally(options) ? 'current' : await this.#syncAtChains(options)
    return this.#listEntries(selection, copy === 'old')
  }

  /**
   * Reads the entry with the greatest key that is not greater than `key`, in byte order. Returns null if there
   * is none. It is linearizable as `entries` is, and takes O(log n) steps.
   *
   * To look up ranges of numbers, store each under its first number, padded with zeros so that the keys sort.
   *
   * @throws {StoreError} as `entries` does.
   *
   * @example
   * const [, range] = (await ranges.atOrBefore(String(address).padStart(10, '0'))) ?? []
   * const country = range !== undefined && address <= range.to ? range.country : null
   */
  async atOrBefore(key: string, options: MirrorReadOptions = NO_OPTIONS): Promise<MirrorEntry<Value> | null> {
    const name = this.#names.ofBound(key)
    if (options !== NO_OPTIONS) checkReadOptions('atOrBefore', options)
    const copy = this.#trySyncLocally(options) ? 'current' : await this.#syncAtChains(options)
    return this.#entryAtOrBefore(name, copy === 'old')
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
    const name = this.#names.ofKey(key)
    this.#prepareToRead()
    return this.#expiresByOwnClock && this.#hasExpired(name) ? null : this.#valueByName(name)
  }

  /** Returns at once what `atOrBefore` finds in the copy. It is as current as `peek` is, and throws as it does. */
  peekAtOrBefore(key: string): MirrorEntry<Value> | null {
    return this.#entryAtOrBefore(this.#names.ofBound(key), this.#expiresByOwnClock)
  }

  /** Returns at once what `entries` finds in the copy. It is as current as `peek` is, and throws as it does. */
  peekEntries(range: MirrorRange = NO_OPTIONS): readonly MirrorEntry<Value>[] {
    checkOptionFields('peekEntries', range, RANGE_FIELDS)
    return this.#listEntries(this.#parseRange(range), this.#expiresByOwnClock)
  }

  /**
   * Returns the copy's keys at once, all or those of a range, in byte order. They are as current as `peek` is,
   * and include the keys whose values cannot be decoded.
   *
   * A key that is not UTF-8 is listed with an escape for each byte above 127: U+FFFD, and U+DC00 plus the
   * byte. The mirror's methods accept that form, but the view and the client do not.
   *
   * @throws {StoreError} the reason why the mirror has no copy.
   */
  keys(range: MirrorRange = NO_OPTIONS): readonly string[] {
    if (range !== NO_OPTIONS) checkOptionFields('keys', range, RANGE_FIELDS)
    const selection = this.#parseRange(range)
    this.#prepareToRead()
    const names = this.#selectNames(selection, this.#expiresByOwnClock)
    return names === 'all' ? this.#lists.keys(this.#state.items) : Object.freeze(names.map(nameToText))
  }

  #parseRange(range: MirrorRange): Selection {
    const { prefix, start, after, end, limit, reverse = false } = range
    if ((prefix ?? start ?? after ?? end ?? limit) === undefined && !reverse) return EVERYTHING
    return { range: this.#names.ofRange(range), limit: parseRangeLimit(limit), isReversed: reverse }
  }

  /** @param dropsExpired - whether keys expire by this machine's clock. */
  #selectNames(selection: Selection, dropsExpired: boolean): string[] | 'all' {
    const { items } = this.#state
    const mayDrop = dropsExpired && items.expiring.size > 0
    if (selection === EVERYTHING && !mayDrop) return 'all'
    const { range, limit, isReversed } = selection
    return takeFirstMatching(
      items.namesIn(range, isReversed),
      limit,
      (name) => !(mayDrop && this.#hasExpired(name)),
    )
  }

  #listEntries(selection: Selection, dropsExpired: boolean): readonly MirrorEntry<Value>[] {
    this.#prepareToRead()
    const names = this.#selectNames(selection, dropsExpired)
    if (names === 'all') return this.#lists.entries(this.#state.items)
    return Object.freeze(names.map((name) => this.#entryOf(name)))
  }

  #entryAtOrBefore(name: string, dropsExpired: boolean): MirrorEntry<Value> | null {
    this.#prepareToRead()
    const { items } = this.#state
    const found = items.atOrBefore(name)
    if (found === undefined) return null
    if (!dropsExpired || !this.#hasExpired(found.name))
      return [nameToText(found.name), this.#valueOf(found.name, found.item)]
    const before = items.namesIn({ start: '', end: found.name }, true)
    const [unexpired] = takeFirstMatching(before, 1, (other) => !this.#hasExpired(other))
    return unexpired === undefined ? null : this.#entryOf(unexpired)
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

  /** Tells how many calls of `sync`, `get`, `entries` and `atOrBefore` sent no message, and why caching is refused. */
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

  #entryOf(name: string): MirrorEntry<Value> {
    return Object.freeze([nameToText(name), this.#valueByName(name) as MirrorValue<Value>] as const)
  }

  #valueByName(name: string): MirrorValue<Value> | null {
    const item = this.#state.items.byName.get(name)
    return item === undefined ? null : this.#valueOf(name, item)
  }

  #valueOf(name: string, item: MirrorItem): MirrorValue<Value> {
    if (!item.isDecoded) item.keepDecoded(this.#decode(name, item.value))
    return item.decoded as MirrorValue<Value>
  }

  #decode(name: string, bytes: Uint8Array): MirrorValue<Value> {
    const type = decodeCollectionRoot(bytes)?.type ?? null
    return freezeDeeply(this.#environment.decode(this.#prefix + nameToText(name), type, bytes))
  }

  #onAdvance(): void {
    const { openingError } = this.#tracker
    if (openingError !== null && this.#state.condition.type === 'opening') this.#followStart(openingError)
    const status = this.#tracker.update()
    if (status === null) return
    if (!this.#state.hasCopy) this.#areListenersInStep = false
    else if (!this.#areListenersInStep) this.#enqueue(() => this.#emitReset())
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
    const name = this.#state.items.nameOf(wholeKey)
    const change = {
      key: nameToText(name),
      value: null as MirrorValue<Value> | null,
      deleted: item === null,
      error: null as StoreError | null,
    }
    try {
      if (item !== null) change.value = this.#valueOf(name, item)
    } catch (error) {
      if (!(error instanceof StoreError)) throw error
      change.error = error
    }
    this.emit('change', change)
  }
}

const noMirrorsError = () => badArgumentError(`mirror: ${unsupportedFeatureMessage('delegations')}`)

function checkReadOptions(call: string, options: MirrorReadOptions, fields = READ_OPTION_FIELDS): void {
  checkOptionFields(call, options, fields)
  const { ageMsMax = 0 } = options
  if (!(ageMsMax >= 0)) throw badArgumentError(`${call}: ageMsMax ${ageMsMax}: use 0 or a positive number`)
}

/** Whether an error says that the chain could not answer, and not that it has refused the caller. */
const isOutage = (error: unknown): boolean =>
  error instanceof StoreError && ERRORS[error.code].retry !== 'never'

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
