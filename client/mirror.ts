/** Implements `view.mirror`: all keys of a view in the application's own memory. */
import { EventEmitter } from 'node:events'
import { decodeCollectionRoot } from '../protocol/collections.ts'
import type { VersionedValue } from '../protocol/commands.ts'
import { StoreError } from '../protocol/errors.ts'
import { asKey, type Key } from '../protocol/ids.ts'
import { KEY_BYTES_MAX } from '../protocol/limits.ts'
import { unsupportedFeatureMessage } from '../protocol/replication.ts'
import { badArgumentError, parseKeyArgument, parsePrefixArgument } from './arguments.ts'
import { type CacheStats, describeCacheRefusal } from './cache-stats.ts'
import type { MirrorItem } from './core/mirrors/items.ts'
import type { ClientMirror } from './core/state.ts'
import { runTracedOperation } from './diagnostics.ts'
import type { ClientEngine } from './engine.ts'
import type { OperationSubmitter } from './operation-submitter.ts'
import { COMMON_CALL_OPTION_FIELDS, checkOptionFields } from './option-fields.ts'
import type { CallOptions } from './options.ts'
import type { OptionsSchema } from './options-schema.ts'

/** The options of `view.mirror`. `timeoutMs` and `signal` apply only until the copy is complete. */
export interface MirrorOptions extends CallOptions {
  /**
   * The limit on the size of the stored keys and values, with 256 bytes added for each key. Decoded values
   * need memory besides. Default: 64 MiB.
   */
  readonly bytesMax?: number
}

/** A committed change, as a mirror tells its listeners. */
export interface MirrorChange<Value> {
  /** The key without the view's prefix. */
  readonly key: string
  /** The new value. It is null if the key was deleted or has expired, and if there is an `error`. */
  readonly value: Value | null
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
   * The mirror has ended, and all its methods throw this error from now on. After `close`, that is `CLOSED`.
   */
  close: [error: StoreError]
}

interface MirrorEnvironment<Value> {
  readonly engine: ClientEngine
  readonly submitter: OperationSubmitter
  /** Decodes a value as the view does. */
  decode(wholeKey: string, type: string | null, bytes: Uint8Array): Value
}

const MIRROR_OPTION_FIELDS: OptionsSchema<MirrorOptions> = {
  ...COMMON_CALL_OPTION_FIELDS,
  bytesMax: ['number'],
}
const BYTES_MAX = 64 * 1024 * 1024
const NO_OPTIONS = {}
const ASCII = /^[\0-\x7f]+$/

/**
 * All keys of a view in this process's memory. Reads are linearizable, like those of the client: a mirror
 * never shows a value that a write has replaced before the read began. `view.mirror` tells what that costs.
 *
 * Values are decoded once and frozen, so all callers share them. Typed arrays, `Map`s, `Set`s and `Date`s
 * cannot be frozen; do not modify them.
 *
 * A mirror survives outages by itself. It ends only with `close`, or with one of these errors:
 * - `TOO_LARGE`: its keys no longer fit into `bytesMax`.
 * - `FORBIDDEN`: its user has lost the grant.
 * - `DAMAGED`, `OTHER_CLUSTER`: as for any read.
 *
 * While the servers refuse the client's password, `get` and `entries` throw `UNAUTHENTICATED`. The mirror
 * catches up when the password is valid again.
 */
export class Mirror<Value> extends EventEmitter<MirrorEvents<Value>> {
  readonly #prefix: string
  readonly #environment: MirrorEnvironment<Value>
  readonly #engine: ClientEngine
  readonly #state: ClientMirror
  #hits = 0
  #misses = 0
  #listed: { items: readonly MirrorItem[]; entries: readonly (readonly [string, Value])[] } | null = null

  private constructor(prefix: string, bytesMax: number, environment: MirrorEnvironment<Value>) {
    super()
    this.#prefix = prefix
    this.#environment = environment
    this.#engine = environment.engine
    const handle = { prefix: parsePrefixArgument(prefix), bytesMax }
    // Listeners are called later, so that one that throws or uses the client cannot interrupt the engine.
    const { loop } = environment.engine
    this.#state = environment.engine.openMirror(handle, {
      onChange: (key, item) => {
        if (this.listenerCount('change') > 0) loop.nextIteration(() => this.#emitChange(key, item))
      },
      onEnd: (error) => {
        this.#listed = null
        loop.nextIteration(() => this.emit('close', error))
      },
    })
  }

  /** Applications do not call this. They call `view.mirror`. @internal */
  static async open<Value>(
    prefix: string,
    options: MirrorOptions,
    environment: MirrorEnvironment<Value>,
  ): Promise<Mirror<Value>> {
    checkOptionFields('mirror', options, MIRROR_OPTION_FIELDS)
    const { bytesMax = BYTES_MAX, ...call } = options
    if (!(bytesMax > 0)) throw badArgumentError(`mirror: bytesMax ${bytesMax}: use a positive number`)
    if (!environment.engine.hasDelegations)
      throw badArgumentError(`mirror: ${unsupportedFeatureMessage('delegations')}`)
    const mirror = new Mirror(prefix, bytesMax, environment)
    try {
      await mirror.#list(call)
    } catch (error) {
      mirror.close()
      throw error
    }
    return mirror
  }

  /**
   * Reads one value, linearizably. Returns null if the key is absent.
   *
   * The answer comes from memory, also for an absent key. It comes from the chain while the key is being
   * written, when it is about to expire, and while the mirror has no lease, as during a failover.
   *
   * @throws {StoreError} as `view.get` does.
   *
   * @example
   * if ((await flags.get('new-checkout'))?.isOn) showNewCheckout()
   */
  async get(key: string, options: CallOptions = NO_OPTIONS): Promise<Value | null> {
    const name = this.#nameOf(key)
    if (options !== NO_OPTIONS) checkOptionFields('get', options, COMMON_CALL_OPTION_FIELDS)
    const item = options.signal?.aborted ? undefined : this.#state.find(name, this.#engine.nowMs())
    if (item === undefined) return this.#getAtChain(key, name, options)
    this.#hits++
    return item === null ? null : this.#valueOf(item)
  }

  async #getAtChain(key: string, name: string, options: CallOptions): Promise<Value | null> {
    this.#throwIfEnded()
    this.#misses++
    const wholeKey = asKey(this.#state.handle.prefix + name)
    const result = await runTracedOperation('get', this.#prefix + key, () =>
      this.#environment.submitter.readMirror(this.#state.handle, { type: 'get', keys: [wholeKey] }, options),
    )
    const found = result.type === 'values' ? (result.values[0] ?? null) : null
    return found === null ? null : this.#decode(wholeKey, found)
  }

  /**
   * Reads all keys and values, linearizably, in the byte order of the keys. The keys of one chain are one
   * snapshot. While some key is being written, that takes one or two round trips to the chain.
   *
   * @throws {StoreError} as `view.scan` does.
   *
   * @example
   * const all = Object.fromEntries(await flags.entries())
   */
  async entries(
    options: CallOptions = NO_OPTIONS,
  ): Promise<readonly (readonly [key: string, value: Value])[]> {
    checkOptionFields('entries', options, COMMON_CALL_OPTION_FIELDS)
    const items = await this.#list(options)
    if (this.#listed?.items === items) return this.#listed.entries
    const pairs = items.map((item) => Object.freeze([this.#textOf(item.key), this.#valueOf(item)] as const))
    this.#listed = { items, entries: Object.freeze(pairs) }
    return this.#listed.entries
  }

  async #list(options: CallOptions): Promise<readonly MirrorItem[]> {
    this.#throwIfEnded()
    const scan = { type: 'scan', prefix: this.#state.handle.prefix, after: null, limit: Infinity } as const
    const result = await this.#environment.submitter
      .readMirror(this.#state.handle, scan, options)
      .catch((error) => {
        throw this.#state.error ?? error
      })
    return result.type === 'mirrored' ? result.items : []
  }

  /**
   * Returns the last known value at once, or null. It also answers during an outage, so it **may be stale**.
   * A key whose expiry time has passed by this machine's clock counts as absent.
   *
   * @throws {StoreError} `UNDECODABLE`, `WRONG_TYPE`, or the error with which the mirror has ended.
   *
   * @example
   * const flag = await flags.get('new-checkout').catch(() => flags.peek('new-checkout'))
   */
  peek(key: string): Value | null {
    const item = this.#state.items.byName.get(this.#nameOf(key))
    this.#throwIfEnded()
    if (item === undefined) return null
    const hasExpired = item.expiresAtWallMs !== 0 && item.expiresAtWallMs <= this.#engine.loop.wallMs()
    return hasExpired ? null : this.#valueOf(item)
  }

  /** Tells how many calls of `get` were answered from memory, and why none is, if a server has said so. */
  get stats(): CacheStats {
    const refusal = this.#engine.isLockedOut ? 'locked-out' : this.#state.refusal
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

  #throwIfEnded(): void {
    if (this.#state.error !== null) throw this.#state.error
  }

  /** Returns the bytes of a key without the prefix. */
  #nameOf(key: string): string {
    if (typeof key !== 'string') throw badArgumentError(`a key must be a string, not ${typeof key}`)
    const { length } = this.#state.handle.prefix
    if (length + key.length <= KEY_BYTES_MAX && ASCII.test(key)) return key
    return parseKeyArgument(this.#prefix + key).slice(length)
  }

  #textOf(key: Key): string {
    return Buffer.from(this.#state.items.nameOf(key), 'latin1').toString()
  }

  #valueOf(item: MirrorItem): Value {
    item.decoded ??= this.#decode(item.key, item)
    return item.decoded as Value
  }

  #decode(key: Key, { value }: VersionedValue): Value {
    const type = decodeCollectionRoot(value)?.type ?? null
    // The codec gets a copy, because its result may be a view of the bytes, which the caller could modify.
    return freezeDeeply(
      this.#environment.decode(this.#prefix + this.#textOf(key), type, new Uint8Array(value)),
    )
  }

  #emitChange(wholeKey: Key, item: MirrorItem | null): void {
    if (this.#state.error !== null) return
    const change = {
      key: this.#textOf(wholeKey),
      value: null as Value | null,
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

/** Freezes a value and all objects in it. It uses no recursion, because JSON may be nested very deeply. */
function freezeDeeply<Value>(value: Value): Value {
  const left: unknown[] = [value]
  while (left.length > 0) {
    const next = left.pop()
    if (typeof next !== 'object' || next === null || Object.isFrozen(next) || ArrayBuffer.isView(next))
      continue
    for (const inner of Object.values(Object.freeze(next))) left.push(inner)
  }
  return value
}
