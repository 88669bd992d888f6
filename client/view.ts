/** Implements `client.view`: the keys with one prefix, whose values are objects of one type. */

import { isDeepStrictEqual } from 'node:util'
import { StoreError } from '../protocol/errors.ts'
import { isBytes } from '../protocol/is-bytes.ts'
import { badArgumentError, type ExpiryOptions } from './arguments.ts'
import { putMany } from './bulk-writes.ts'
import type { ClientEngine } from './engine.ts'
import { stringifyWithoutLoss, whyNumberWouldChange } from './lossless-json.ts'
import { Mirror, type MirrorOptions } from './mirror.ts'
import type { OperationSubmitter } from './operation-submitter.ts'
import { checkOptionFields, SCAN_OPTION_FIELDS } from './option-fields.ts'
import type {
  CallOptions,
  DeleteOptions,
  GetOptions,
  PutOptions,
  RangeOptions,
  ScanOptions,
  UpdateOptions,
  WatchOptions,
  WriteOutcome,
} from './options.ts'
import type { OptionsSchema } from './options-schema.ts'
import { type ReplaceOptions, type ReplaceResult, replaceRows } from './replace.ts'
import type { StoredValue } from './stored-value.ts'
import type { Updater } from './update.ts'
import {
  asBuffer,
  checkNotCollection,
  decodeValueOrThrow,
  messageOfThrownValue,
  parseJsonBytes,
} from './value-formats.ts'
import type { Change, Watch } from './watch.ts'
import type { BulkStore, Rows } from './write-batches.ts'

/**
 * Converts values to bytes and back. Both functions are synchronous, and may throw to refuse a value. The
 * module `msgpackr` is such a codec, and so is its class `Packr`.
 */
export interface Codec<Value> {
  /** Returns the bytes to store. A string stands for its UTF-8 bytes. */
  encode(value: Value): string | Uint8Array
  /** Returns the value that these bytes stand for. */
  decode(bytes: Buffer): Value
}

/** The options of `client.view`. */
export interface ViewOptions<Value> {
  /** How values are stored. Default: `'json'`. */
  readonly codec?: 'json' | Codec<Value>
}

/** A decoded value, with its key and version. */
export interface Entry<Value> {
  /** The key without the view's prefix. */
  readonly key: string
  /** The decoded value. The caller may modify it. */
  readonly value: Value
  /** The version to give as `ifVersion`. An uncommitted value has the version 0, which never matches. */
  readonly version: number
  /** When the key expires; null: never. */
  readonly expiresAt: Date | null
  /** False if an eventual or bounded read has returned a write that is not committed yet. */
  readonly committed: boolean
}

/** One write of a view's key, as its watch delivers it. The fields are those of a `Change`. */
export type ViewChange<Value> = Pick<Change, 'key' | 'chain' | 'seq' | 'epoch' | 'snapshot' | 'expiresAt'> &
  ({ readonly deleted: false; readonly value: Value } | { readonly deleted: true; readonly value: null })

/** The calls of the client that a view is built on. */
interface Store extends BulkStore {
  get(key: string, options?: GetOptions): Promise<StoredValue | null>
  getMany(keys: readonly string[], options?: GetOptions): Promise<(StoredValue | null)[]>
  put(key: string, value: Uint8Array, options?: PutOptions): Promise<WriteOutcome>
  delete(key: string, options?: DeleteOptions): Promise<WriteOutcome>
  update(
    key: string,
    updater: Updater<StoredValue, Uint8Array>,
    options?: UpdateOptions,
  ): Promise<StoredValue | null>
}

type StartWatch = <Item>(
  prefix: string,
  options: WatchOptions,
  toItem: (change: Change) => Item,
) => Watch<Item>

interface ViewEnvironment {
  readonly store: Store
  readonly startWatch: StartWatch
  readonly engine: ClientEngine
  readonly submitter: OperationSubmitter
}

const JSON_CODEC: Codec<unknown> = { encode: stringifyWithoutLoss, decode: parseJsonBytes }
const VIEW_OPTION_FIELDS: OptionsSchema<ViewOptions<unknown>> = { codec: ['string', 'object'] }

/**
 * The keys that begin with one prefix, with values of one type. Its methods take and return keys without the
 * prefix, and objects instead of bytes. They have the options, guarantees and errors of the client's methods.
 *
 * Every read decodes anew, also from the cache, so the caller may modify the object that it gets. Nothing
 * checks that a stored value has the type `Value`, unless the codec's `decode` does.
 *
 * These errors name the whole key:
 * - `UNDECODABLE`: the codec cannot decode a stored value.
 * - `WRONG_TYPE`: a key with the prefix holds a collection, such as a hash.
 * - `BAD_ARGUMENT`: the codec cannot encode a value, or the value is null or `undefined`. Nothing was sent.
 *   JSON refuses what it would lose, such as a `Set`, a `Map` or `Infinity`, and names the field.
 */
export class View<Value> {
  /** The text with which all keys of this view begin. */
  readonly prefix: string
  readonly #store: Store
  readonly #environment: ViewEnvironment
  readonly #codec: Codec<Value>

  /** Applications do not call this constructor. They call `client.view`. @internal */
  constructor(prefix: string, options: ViewOptions<Value>, environment: ViewEnvironment) {
    if (typeof prefix !== 'string')
      throw badArgumentError(`view: the prefix must be a string, not ${typeof prefix}`)
    checkOptionFields('view', options, VIEW_OPTION_FIELDS)
    this.prefix = prefix
    this.#store = environment.store
    this.#environment = environment
    this.#codec = toCodec(options.codec ?? 'json')
  }

  /** Reads one value. Returns null if the key is absent. */
  async get(key: string, options?: GetOptions): Promise<Value | null> {
    return (await this.getEntry(key, options))?.value ?? null
  }

  /**
   * Reads one value with its version and expiry. Returns null if the key is absent.
   *
   * @example
   * const entry = await users.getEntry('42')
   * if (entry !== null) await users.delete('42', { ifVersion: entry.version })
   */
  async getEntry(key: string, options?: GetOptions): Promise<Entry<Value> | null> {
    const stored = await this.#store.get(this.#wholeKey(key), options)
    return stored && this.#entryOf(key, stored)
  }

  /** Reads several values, in the order of `keys`. An absent key gives null. */
  async getMany(keys: readonly string[], options?: GetOptions): Promise<(Value | null)[]> {
    if (!Array.isArray(keys)) throw badArgumentError('getMany: the keys must be an array')
    const wholeKeys = keys.map((key) => this.#wholeKey(key))
    const found = await this.#store.getMany(wholeKeys, options)
    return found.map((stored, i) => stored && this.#decode(wholeKeys[i] ?? '', stored.type, stored.value))
  }

  /**
   * Stores a value, if the condition in `options` holds.
   *
   * @example
   * const { applied } = await users.put('42', { name: 'Ada' }, { ifAbsent: true })
   */
  async put(key: string, value: Value, options?: PutOptions): Promise<WriteOutcome<Entry<Value>>> {
    const wholeKey = this.#wholeKey(key)
    return this.#outcomeOf(key, await this.#store.put(wholeKey, this.#encode(wholeKey, value), options))
  }

  /** Stores any number of values, as `client.putMany` does. Returns their number. */
  putMany(rows: Rows<string, Value>, options: CallOptions & ExpiryOptions = {}): Promise<number> {
    return putMany(this.#store, rows, options, (key, value) => this.#encodeRow(key, value))
  }

  /**
   * Makes this view equal to `rows`. It writes what is new or different, and deletes the other keys with the
   * prefix. It reads all rows into memory first, and changes nothing if one is invalid.
   *
   * A difference of up to 16,384 keys and 8 MiB in one chain is one transaction, so a mirror shows no mixture
   * after `sync`. A larger one is written in batches, with the deletions last, and may be repeated after a
   * failure. Keys that are created meanwhile stay. Two replacements at once can leave a mixture: take a lock,
   * and give its condition as `compare`.
   *
   * @throws {StoreError} `CONFLICT`: a key has changed since it was compared, or a condition does not hold.
   * `TOO_LARGE`: it would delete more keys than `deleteMax`. `TOO_LARGE`, `CROSS_CHAIN`: `atomic` cannot be
   * met. `BAD_ARGUMENT`: the prefix is empty, or two rows have the same key. If the outcome is definite,
   * nothing was changed.
   *
   * @example
   * await using lock = await client.lock('lock:{price}')
   * const rows = new Map([['007', { cents: 250 }]])
   * const { atomic } = await client.view('{price}:').replace(rows, { compare: [lock.condition] })
   */
  replace(rows: Rows<string, Value>, options: ReplaceOptions = {}): Promise<ReplaceResult> {
    const { prefix } = this
    return replaceRows(this.#store, { prefix, rows }, options, (key, value) => this.#encodeRow(key, value))
  }

  /** Deletes a key. With `ifVersion`, deletes it only if it has that version. */
  async delete(key: string, options?: DeleteOptions): Promise<WriteOutcome<Entry<Value>>> {
    return this.#outcomeOf(key, await this.#store.delete(this.#wholeKey(key), options))
  }

  /**
   * Replaces a value by a function of it, as `client.update` does. The function may modify its argument and
   * return it.
   *
   * @returns the key's value after the update, or null if the key is then absent.
   * @throws {StoreError} `BAD_ARGUMENT`: the function has modified its argument, but returned nothing. Or the
   * stored JSON has a number that JavaScript cannot hold, such as a 64-bit id, and the write would round it.
   *
   * @example
   * await users.update('42', (user) => user && { ...user, visits: user.visits + 1 })
   */
  async update(key: string, updater: Updater<Value>, options?: UpdateOptions): Promise<Value | null> {
    const wholeKey = this.#wholeKey(key)
    const name = `update ${JSON.stringify(wholeKey)}`
    if (typeof updater !== 'function')
      throw badArgumentError(`${name}: give a function that returns the next value`)
    const decode = (stored: StoredValue | null) =>
      stored && this.#decode(wholeKey, stored.type, Buffer.from(stored.value))
    let result: Value | null = null
    const updateBytes = async (stored: StoredValue | null) => {
      const current = decode(stored)
      const next = await updater(current)
      // Decode again, because the updater may have modified `current`.
      if (next === undefined && !isDeepStrictEqual(current, decode(stored)))
        throw badArgumentError(`${name}: the function has modified the value, but not returned it`)
      result = next === undefined ? current : next
      if (next === undefined) return undefined
      if (next === null) return null
      const bytes = this.#encode(wholeKey, next)
      const isJson = this.#codec === JSON_CODEC
      const change = isJson && stored !== null ? whyNumberWouldChange(stored.text(), bytes.toString()) : null
      if (change !== null) throw badArgumentError(`${name}: ${change}`)
      return bytes
    }
    await this.#store.update(wholeKey, updateBytes, options)
    return result
  }

  /**
   * Yields the entries in the byte order of their keys. `prefix`, `start`, `after` and `end` omit the view's prefix.
   *
   * @example
   * for await (const { key, value } of users.scan()) console.log(key, value.name)
   */
  async *scan(options: ScanOptions & RangeOptions<string> = {}): AsyncGenerator<Entry<Value>, void, void> {
    checkOptionFields('scan', options, SCAN_OPTION_FIELDS)
    const range = {
      prefix: this.#wholeKey(options.prefix ?? ''),
      ...(options.start !== undefined && { start: this.#wholeKey(options.start) }),
      ...(options.after !== undefined && { after: this.#wholeKey(options.after) }),
      ...(options.end !== undefined && { end: this.#wholeKey(options.end) }),
    }
    for await (const item of this.#store.scan({ ...options, ...range }))
      yield this.#entryOf(item.key.slice(this.prefix.length), item)
  }

  /**
   * Yields every committed change, as `client.watch` does. A value that cannot be decoded ends the watch with
   * an error.
   *
   * @param prefix - is appended to the view's prefix. Default: all keys of the view.
   *
   * @example
   * for await (const { key, value } of users.watch('', { snapshot: true })) console.log(key, value?.name)
   */
  watch(prefix = '', options: WatchOptions = {}): Watch<ViewChange<Value>> {
    return this.#environment.startWatch(this.#wholeKey(prefix), options, (change): ViewChange<Value> => {
      const { key, type, value, chain, seq, epoch, snapshot, expiresAt } = change
      const common = { key: key.slice(this.prefix.length), chain, seq, epoch, snapshot, expiresAt }
      checkNotCollection(key, type)
      if (value === null) return { ...common, deleted: true, value }
      return { ...common, deleted: false, value: this.#decode(key, type, value) }
    })
  }

  /**
   * Copies all keys of this view into memory, and keeps the copy current. Its reads are linearizable, and
   * nearly all are answered without a message. It resolves when the copy is complete. An open mirror keeps
   * the process alive. If the keys do not fit into `bytesMax`, or one is damaged, the mirror opens without a
   * copy, and its `status` says so. In a client with `waitForServers: false`, it also does so if the servers
   * do not answer or refuse it. It then emits `reset` when it has a copy.
   *
   * A mirror slows writers down. A write of the prefix waits one or two round trips for the farthest mirror
   * that is being read. If a mirror has died or is frozen, such writes wait once, for up to a second. A
   * failover of the head takes up to a second longer. With thousands of mirrors, each write takes
   * seconds, and those two waits up to 3 s. So the user needs the grant `read+cache`, or the right
   * to write.
   *
   * @throws {StoreError} `FORBIDDEN`: the user lacks the grant. `TIMEOUT`: the copy was not complete in time.
   * `BAD_ARGUMENT`: the cluster's replication protocol has no mirrors.
   *
   * @example
   * const flags = await client.view<{ isOn: boolean }>('flag:').mirror()
   * flags.on('change', ({ key, value }) => console.log(key, value?.isOn))
   */
  mirror(options: MirrorOptions = {}): Promise<Mirror<Value>> {
    const { engine, submitter } = this.#environment
    return Mirror.open(this.prefix, options, { engine, submitter, decode: this.#decode.bind(this) })
  }

  #wholeKey(key: string): string {
    if (typeof key === 'string') return this.prefix + key
    throw badArgumentError(
      `view ${JSON.stringify(this.prefix)}: a key or prefix must be a string, not ${typeof key}`,
    )
  }

  #entryOf(key: string, { type, value, version, expiresAt, committed }: StoredValue): Entry<Value> {
    return { key, value: this.#decode(this.prefix + key, type, value), version, expiresAt, committed }
  }

  #outcomeOf(key: string, outcome: WriteOutcome): WriteOutcome<Entry<Value>> {
    if (outcome.applied) return outcome
    return { applied: false, current: outcome.current && this.#entryOf(key, outcome.current) }
  }

  #decode(wholeKey: string, type: string | null, bytes: Uint8Array): Value {
    checkNotCollection(wholeKey, type)
    return decodeValueOrThrow(wholeKey, () => this.#codec.decode(asBuffer(bytes)))
  }

  #encodeRow(key: string, value: Value): [string, Buffer] {
    const wholeKey = this.#wholeKey(key)
    return [wholeKey, this.#encode(wholeKey, value)]
  }

  /** Returns a copy of the codec's bytes, because a codec may use its buffer again before they are sent. */
  #encode(wholeKey: string, value: Value): Buffer {
    try {
      // Null is refused, because `get` and `update` use it for an absent key.
      if (value === undefined || value === null) throw new TypeError(`it is ${value}; delete the key instead`)
      const bytes = this.#codec.encode(value)
      if (typeof bytes === 'string' || isBytes(bytes)) return Buffer.from(bytes)
      throw new TypeError(`the codec has returned ${typeof bytes}, not a string or bytes`)
    } catch (cause) {
      const message = `the value for ${JSON.stringify(wholeKey)} cannot be encoded: ${messageOfThrownValue(cause)}`
      throw new StoreError('BAD_ARGUMENT', message, { cause })
    }
  }
}

function toCodec<Value>(codec: 'json' | Codec<Value>): Codec<Value> {
  if (codec === 'json') return JSON_CODEC as Codec<Value>
  if (typeof codec.encode === 'function' && typeof codec.decode === 'function') return codec
  throw badArgumentError(
    "view: the codec must be 'json', or an object with encode and decode; for MessagePack, `import * as msgpackr from 'msgpackr'` and give that",
  )
}
