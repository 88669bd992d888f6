/** Implements `client.watch`: a stream of the committed changes of keys. */

import { isCollectionRoot } from '../protocol/collections.ts'
import { StoreError } from '../protocol/errors.ts'
import { asMillis, type Millis } from '../protocol/ids.ts'
import { onAbort } from './abort.ts'
import { abortedStoreCallError } from './abortable-calls.ts'
import type { ChainFeedStartPosition, ChangeFeedItem, ChangeFeedReadFunctions } from './chain-feed.ts'
import { ChangeFeed, isRefusedLogin, type LateStarts } from './change-feed.ts'
import { expiryDate, type ValueType } from './stored-value.ts'
import {
  asBuffer,
  checkNotCollection,
  decodeValueOrThrow,
  installJsonInspector,
  parseJsonBytes,
  toUtf8OrBase64Field,
} from './value-formats.ts'

const WAIT_MS_MIN = 2_000
const WAIT_MS_PER_WATCH = 20
const WAIT_MS_MAX = 30_000

/**
 * Returns how long a replica may hold a watch's request while its chain has no changes (long polling). If
 * there is still no reply one second later, the replica counts as dead. A client with hundreds of watches
 * waits longer, because each request costs the replica about as much as a write.
 * @internal
 */
export const watchWaitMs = (watchCount: number): Millis =>
  asMillis(Math.min(Math.max(WAIT_MS_MIN, watchCount * WAIT_MS_PER_WATCH), WAIT_MS_MAX))

const EMPTY_BYTES = new Uint8Array()
const toBytes = (byteString: string): Uint8Array => Buffer.from(byteString, 'latin1')
const toText = (byteString: string): string => Buffer.from(byteString, 'latin1').toString('utf8')

/** One write of one key, or of one field of a hash, as a watch delivers it. */
export class Change {
  /** The name of the chain that stores the key. */
  readonly chain: string
  /**
   * The number of the write's log entry in its chain. All writes of a transaction share it. It is also
   * the key's `version` after the write.
   */
  readonly seq: number
  /**
   * The chain's epoch (configuration number) at this write, or 0 for an item of the initial snapshot. After
   * an operator has reset the chain, two different writes may have the same seq. Their epochs then differ.
   */
  readonly epoch: number
  /** The key read as UTF-8. */
  readonly key: string
  /**
   * The field of a hash, or the member of a set or sorted set, that has changed. It is '' if an item of a
   * list has changed, and null if the key itself has changed.
   */
  readonly field: string | null
  /** The type of the key; null: it was deleted, or has expired. */
  readonly type: ValueType | null
  /**
   * The new value of the key or of the hash field, or the new score of a sorted set's member. Null if it was
   * deleted or has expired.
   *
   * For a collection, a change with an empty value and a null `field` means that its time to live has
   * changed.
   */
  readonly value: Uint8Array | null
  /** True if this is part of the initial snapshot (`snapshot: true`), rather than a new change. */
  readonly snapshot: boolean
  readonly #keyByteString: string
  readonly #fieldByteString: string | null
  readonly #expiresAtWallMs: number

  /** @internal */
  constructor({ chain, change, snapshot }: ChangeFeedItem) {
    const { key, field, value } = change
    this.chain = chain
    this.seq = change.seq
    this.epoch = change.epoch
    this.key = toText(key)
    this.field = field === null ? null : toText(field)
    this.type = change.type
    this.value = field === null && value !== null && isCollectionRoot(value) ? EMPTY_BYTES : value
    this.snapshot = snapshot
    this.#keyByteString = key
    this.#fieldByteString = field
    this.#expiresAtWallMs = change.expiresAtWallMs
  }

  /** Whether the key, or the field, was deleted. */
  get deleted(): boolean {
    return this.value === null
  }

  /** The key as raw bytes, for keys that are not valid UTF-8. */
  get keyBytes(): Uint8Array {
    return toBytes(this.#keyByteString)
  }

  /** The field's name as raw bytes. */
  get fieldBytes(): Uint8Array | null {
    return this.#fieldByteString === null ? null : toBytes(this.#fieldByteString)
  }

  /** The value read as UTF-8, or an empty string after a delete. */
  text(): string {
    return asBuffer(this.value ?? EMPTY_BYTES).toString()
  }

  /**
   * Parses the value as JSON. Returns null after a delete.
   *
   * @throws {StoreError} `UNDECODABLE`: the value is not JSON. `WRONG_TYPE`: the change is one of a whole
   * collection, and not of a field.
   */
  json<Value = unknown>(): Value | null {
    const { key, field, type, value } = this
    if (value === null) return null
    if (field === null) checkNotCollection(key, type)
    return decodeValueOrThrow(key, () => parseJsonBytes(value))
  }

  /** Returns the text of the value, as `text` does. */
  toString(): string {
    return this.text()
  }

  /** Describes the change for `JSON.stringify`, in the way of `StoredValue.toJSON`. */
  toJSON(): object {
    const { key, field, type, value, chain, seq, epoch, expiresAt, snapshot } = this
    return {
      key,
      ...(type !== null && type !== 'string' && { type }),
      ...(field !== null && { field }),
      ...(value === null ? { deleted: true } : toUtf8OrBase64Field(value)),
      chain,
      seq,
      epoch,
      ...(expiresAt !== null && { expiresAt }),
      ...(snapshot && { snapshot }),
    }
  }

  /** When the head of the chain will delete the key; null: never. */
  get expiresAt(): Date | null {
    return this.value === null ? null : expiryDate(this.#expiresAtWallMs)
  }
}

installJsonInspector(Change.prototype)

/**
 * The result of `watch`: an async iterable without an end. Leaving a `for await` loop closes it, and so does
 * leaving the block of an `await using`.
 */
export class Watch<Item = Change> implements AsyncIterableIterator<Item, void, void> {
  readonly #feed: ChangeFeed
  readonly #toItem: (change: Change) => Item
  readonly #onClose: () => void
  readonly #removeAbortListener: () => void
  #abortError: Error | null = null

  /** Applications do not call this constructor. They call `client.watch`. @internal */
  constructor(
    starts: readonly ChainFeedStartPosition[] | LateStarts,
    source: ChangeFeedReadFunctions,
    options: {
      /** Converts each change to what the watch yields. Default: the change itself. */
      readonly toItem?: (change: Change) => Item
      readonly signal?: AbortSignal | undefined
      readonly onClose?: () => void
    } = {},
  ) {
    const { toItem = (change) => change as Item, signal, onClose = () => {} } = options
    this.#feed = new ChangeFeed(starts, source)
    this.#toItem = toItem
    this.#onClose = onClose
    this.#removeAbortListener = onAbort(signal, (aborted) => {
      this.#abortError = abortedStoreCallError('watch', aborted)
      this.close()
    })
  }

  /**
   * Resolves once the watch has a position in every chain: every later write will be delivered. It does not
   * wait for the snapshot; `caughtUp` does.
   *
   * @example
   * const watch = client.watch('user:')
   * await watch.ready()
   */
  async ready(): Promise<void> {
    await this.#feed.ready()
    if (this.#abortError !== null) throw this.#abortError
  }

  /**
   * Resolves once the loop over this watch has handled the snapshot, and every write that was acknowledged
   * before this call. That loop must be running meanwhile. A copy that it feeds is then complete, but is
   * stale again with the next write; `view.mirror` never is.
   *
   * @throws {StoreError} the error that ends the watch, or `CLOSED`.
   *
   * @example
   * const watch = client.watch('user:', { snapshot: true })
   * const indexing = (async () => { for await (const change of watch) index(change) })()
   * await watch.caughtUp()
   */
  async caughtUp(): Promise<void> {
    if (await this.#feed.caughtUp()) return
    throw this.#abortError ?? new StoreError('CLOSED', 'watch: it was closed before it had caught up')
  }

  /**
   * The position that this watch has reached in each chain. Pass it as `fromSeq` to resume in a later watch.
   * Save all of its fields: those with an underscore let that watch notice that a chain has lost writes.
   *
   * A change counts as handled only when the next one is requested. So the later watch may deliver the last
   * change again, together with the rest of its transaction. Use `chain` and `seq` to drop duplicates. A
   * chain whose initial snapshot is unfinished has no position.
   */
  get positions(): Readonly<Record<string, number>> {
    return this.#feed.positions
  }

  /**
   * Waits for the next change. A `for await` loop calls it. Every error but `UNAUTHENTICATED` ends the watch.
   *
   * @throws {StoreError} as `client.watch` describes.
   */
  async next(): Promise<IteratorResult<Item, void>> {
    try {
      const item = await this.#feed.next()
      if (this.#abortError !== null) throw this.#abortError
      if (item === null) return { value: undefined, done: true }
      return { value: this.#toItem(new Change(item)), done: false }
    } catch (error) {
      if (!isRefusedLogin(error)) this.close()
      throw error
    }
  }

  /**
   * Returns all available changes as one page, and waits if there are none. The changes of one log entry are
   * never split over two pages. `positions` already counts the returned changes as handled. An empty page
   * means that the watch was closed.
   *
   * @throws as `next` does.
   *
   * @example
   * for (let page = await watch.nextPage(); page.length > 0; page = await watch.nextPage())
   *   await index(page, watch.positions)
   */
  async nextPage(): Promise<Item[]> {
    try {
      const page: Item[] = []
      for (let item = await this.#feed.next(); item !== null; item = this.#feed.take())
        page.push(this.#toItem(new Change(item)))
      if (this.#abortError !== null) throw this.#abortError
      this.#feed.markHandled()
      return page
    } catch (error) {
      if (!isRefusedLogin(error)) this.close()
      throw error
    }
  }

  /** Ends the watch. A pending `next` resolves as done. */
  close(): void {
    this.#feed.close()
    this.#removeAbortListener()
    this.#onClose()
  }

  /** Ends the watch at the end of the block of an `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.close()
  }

  /** Ends the watch. A `for await` loop calls it when it is left. */
  async return(): Promise<IteratorResult<Item, void>> {
    this.close()
    return { value: undefined, done: true }
  }

  [Symbol.asyncIterator](): this {
    return this
  }
}
