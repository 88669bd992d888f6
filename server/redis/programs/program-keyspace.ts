import type {
  AbsentKeyLookup,
  ProgramPageOptions,
  ProgramStoreView,
} from '../../../chain/extensions/programs/programs.ts'
import type { ItemReadMode } from '../../../chain/store/clean-store.ts'
import type { Principal } from '../../../protocol/access.ts'
import {
  type CollectionRoot,
  collectionPartKeyPrefix,
  decodeCollectionRoot,
  encodeCollectionRoot,
  isCollectionRoot,
  isReservedKey,
} from '../../../protocol/collections.ts'
import { type Expiry, isExpired, type Mutation, type VersionedValue } from '../../../protocol/commands.ts'
import { asMillis, type Key, type Millis, type Version } from '../../../protocol/ids.ts'
import type { KeyEvent } from '../../../protocol/key-events.ts'
import { MILLIS_MAX, MULTI_GET_BYTES_MAX, SCRIPT_WORK_UNITS } from '../../../protocol/limits.ts'
import { callMarkingErrorsFatal } from '../../data/clients/fatal-errors.ts'
import type { UndeclaredKeyPolicy } from '../access/script-key-guard.ts'
import { BatchAbortedError, ERR_WRONG_TYPE, ReplyError } from '../resp/reply-error.ts'
import { type ChangedKey, PendingKeyChanges } from './key-changes.ts'
import { mixBits } from './mix-bits.ts'
import type { SharedProgramServices } from './program-services.ts'
import { BYTES_PER_UNIT, tooMuchLua, tooMuchWork, WorkMeter } from './work-meter.ts'

const NO_EXPIRY = asMillis(0)
export const EXPIRY_NEVER = { type: 'set', atWallMs: NO_EXPIRY } as const satisfies Expiry
export const EXPIRY_UNCHANGED: Expiry = { type: 'keep' }

/** Returns the absolute expiry time for a write that happens at `wallMs`. */
export const absoluteExpiryTime = (expiry: Exclude<Expiry, { type: 'keep' }>, wallMs: number): Millis =>
  expiry.type === 'set' ? expiry.atWallMs : asMillis(Math.min(Math.ceil(wallMs + expiry.ms), MILLIS_MAX))

/** The units of work for accessing a key (`work-meter.ts`). */
const COST_OF_KEY = 2
/**
 * The units of work for accessing one part of a collection, such as a hash field. It costs more than a plain
 * key, because the part's longer key has to be built.
 */
const COST_OF_PART = 3
/** The units of work for changing one item. They include logging, sending and applying the change. */
const COST_OF_CHANGE = 3
/** The units of work for each item that a range scan visits. */
const COST_PER_SCANNED_ITEM = 1.2
/** The units of work for each page of a range scan, in addition to those for its items. */
const COST_OF_PAGE = 8
/** A calculation that examines each byte of a value counts one unit of work for this many bytes. */
const EXAMINED_BYTES_PER_UNIT = 256
/** The units of work for publishing a pub/sub message, which is sent to all servers and subscribers. */
const COST_OF_MESSAGE = 12
/** The units of work for a key that a listing skips. */
const COST_PER_SKIPPED_KEY = 1 / 8

/** 2^32 divided by the golden ratio. Multiplying by it spreads consecutive numbers over all 32 bits. */
const GOLDEN_RATIO_32 = 0x9e3779b1

/** Parts of a collection that stay decoded in memory, so that a program writes each only once. */
interface PartBuffer {
  /** Writes the changed parts. */
  flush(): void
}

type Item = VersionedValue & { readonly key: Key }

/**
 * The keys as one program (an atomic batch of commands) sees them: the replica's state, plus the changes that
 * the program has made so far. A collection is stored as a root under its own key, and parts under reserved
 * keys (`protocol/collections.ts`). Every access counts toward the program's work limit.
 */
export class ProgramKeyspace {
  #view: ProgramStoreView
  readonly #seed: number
  readonly #programServices: SharedProgramServices | null
  /**
   * The Redis user who sent the commands. Null if they did not come through a Redis listener; they then
   * cannot publish pub/sub messages.
   */
  readonly user: Principal | null
  /**
   * The pub/sub messages that the commands have published. They are sent only after the commands' changes
   * have committed.
   */
  readonly messages: Uint8Array[] = []
  /**
   * The keys that commands have read, for a client with client-side caching. Null if reads are not tracked.
   */
  trackedKeys: Set<Key> | null = null
  /**
   * The rules for the keys that a Lua script may use besides those that it declares in KEYS. Null if it may
   * use no others.
   */
  undeclaredKeyPolicy: UndeclaredKeyPolicy | null = null
  /** The keyspace events of the commands that have ended. */
  readonly events: KeyEvent[] = []
  /** The keys that the running command has changed, in the order of the changes. */
  changedByCommand: ChangedKey[] = []
  #messageBytes = 0
  readonly #changes = new PendingKeyChanges()
  #buffers: Map<Key, { readonly root: Uint8Array; readonly buffer: PartBuffer }> | null = null
  readonly #meter: WorkMeter
  #luaMeter: WorkMeter | null = null
  /** The number of calls of `random`. */
  #draws = 0

  /** `seed` varies the results of `random`. Only a read-only program may have a seed. */
  constructor(
    view: ProgramStoreView,
    seed = 0,
    user: Principal | null = null,
    programServices: SharedProgramServices | null = null,
  ) {
    this.#programServices = programServices
    this.#view = view
    this.#seed = seed
    this.user = user
    this.#meter = new WorkMeter(programServices, tooMuchWork, !view.isRepeated)
  }

  /**
   * The services of the server that runs this program.
   * @throws if this `ProgramKeyspace` only wraps values that were already read, and so has no server.
   */
  get programServices(): SharedProgramServices {
    if (this.#programServices === null) throw new Error('only a program can walk collections and run scripts')
    return this.#programServices
  }

  /**
   * Raises the work limit of this program to the limit for scripts. The commands that a script calls count
   * toward it.
   *
   * @returns a separate meter for the Lua code itself, with half of that limit.
   */
  beginScript(): WorkMeter {
    if (this.#luaMeter !== null) return this.#luaMeter
    this.#meter.unitsMax = this.programServices.settings().scriptWork ?? SCRIPT_WORK_UNITS
    this.#luaMeter = new WorkMeter(this.programServices, tooMuchLua)
    this.#luaMeter.unitsMax = Math.floor(this.#meter.unitsMax / 2)
    return this.#luaMeter
  }

  /** The replica's record of deleted keys, or null if it keeps none. */
  get absentKeys(): AbsentKeyLookup | null {
    return this.#view.absentKeys?.() ?? null
  }

  /** The version that every key written by this program will get. */
  get version(): Version {
    return this.#view.version
  }

  /** The clock that decides what has expired. */
  get wallMs(): Millis {
    return this.#view.wallMs
  }

  /**
   * Returns a random number from 0 to 1. Without a seed, it depends only on the replica's state. That matters
   * under quorum replication, where every replica runs the command and must get the same number.
   */
  random(): number {
    const draw = Math.imul(++this.#draws, GOLDEN_RATIO_32)
    return mixBits(this.#seed ^ this.#view.version ^ Math.floor(this.wallMs) ^ draw) / 2 ** 32
  }

  /** The units of work so far. */
  get cost(): number {
    return this.#meter.units + (this.#luaMeter?.units ?? 0)
  }

  /** Reports the work that the server has not been told of. Call it when the program ends or pauses. */
  reportWork(): void {
    this.#meter.reportWork()
    this.#luaMeter?.reportWork()
  }

  /** Lets a paused read go on with another view of the store. */
  resumeOn({ newest, newestFrom }: Pick<ProgramStoreView, 'newest' | 'newestFrom'>): void {
    this.#view = { version: this.version, wallMs: this.wallMs, newest, newestFrom }
  }

  /**
   * Counts `cost` units of work, each about a microsecond.
   * @throws {BatchAbortedError} the program has exceeded its work limit.
   */
  spend(cost: number): void {
    this.#meter.spend(cost)
  }

  /**
   * Counts the work of copying `bytes` bytes.
   * @throws {BatchAbortedError} the program has exceeded its work limit.
   */
  spendBytes(bytes: number): void {
    this.spend(Math.floor(bytes / BYTES_PER_UNIT))
  }

  /** Counts the work of a calculation that examines each of `bytes` bytes. */
  spendOnEachByte(bytes: number): void {
    this.spend(bytes / EXAMINED_BYTES_PER_UNIT)
  }

  /** Counts the work of handling one item: `cost` units, plus those for copying its `bytes`. */
  spendOnItem(bytes: number, cost = 1): void {
    this.spend(cost + Math.floor(bytes / BYTES_PER_UNIT))
  }

  /**
   * Queues a pub/sub message, which is sent after the commit.
   * @throws {BatchAbortedError} the program publishes too much.
   */
  publish(message: Uint8Array): void {
    this.spend(COST_OF_MESSAGE)
    this.#messageBytes += message.length
    if (this.#messageBytes > MULTI_GET_BYTES_MAX)
      throw new BatchAbortedError('ERR this request publishes too much at once; no key was changed')
    this.messages.push(message)
  }

  /** Keeps the changes of a command that has succeeded. */
  keep(): void {
    this.#changes.keep()
    if (this.changedByCommand.length > 0) this.changedByCommand = []
  }

  /** Rolls back the changes of a command that has failed. */
  undo(): void {
    this.#changes.undo()
    this.changedByCommand = []
  }

  /** Changes a key that clients see. */
  #changeKey(key: Key, before: VersionedValue | null, newItem: VersionedValue | null): void {
    this.#change(key, newItem)
    const last = this.changedByCommand.at(-1)
    if (last?.key === key) last.exists = newItem !== null
    else this.changedByCommand.push({ key, existed: before !== null, exists: newItem !== null })
  }

  #change(key: Key, newItem: VersionedValue | null): void {
    this.#spendOnChange(key, newItem?.value)
    this.#changes.write(key, newItem)
  }

  #spendOnChange(key: Key, value?: Uint8Array | null): void {
    this.spendOnItem(key.length + (value?.length ?? 0), COST_OF_CHANGE)
  }

  /**
   * Reads a string value.
   * @throws {ReplyError} the key holds a collection.
   */
  get(key: Key): VersionedValue | null {
    return requireStringValue(this.item(key))
  }

  /**
   * Reads the stored item at a key without checking its type. It may be a string, the root of a
   * collection, or a part of a collection, such as a hash field. A read `without-value` costs the same for
   * every item.
   */
  item(key: Key, mode?: ItemReadMode): VersionedValue | null {
    const changed = this.#changes.item(key)
    const item = changed === undefined ? this.#stored(key, mode) : changed
    const valueBytes = item === null || mode === 'without-value' ? 0 : item.value.length
    this.spendOnItem(key.length + valueBytes, isReservedKey(key) ? COST_OF_PART : COST_OF_KEY)
    return item
  }

  has(key: Key): boolean {
    return this.item(key, 'without-value') !== null
  }

  #stored(key: Key, mode?: ItemReadMode): VersionedValue | null {
    return callMarkingErrorsFatal(() => this.#view.newest(key, mode))
  }

  /**
   * Sets a string value.
   * @throws {ReplyError} the value begins with the bytes that mark a collection's root.
   */
  put(key: Key, value: Uint8Array, expiry: Expiry): void {
    refuseRoot(value)
    const before = this.item(key, 'without-value')
    const expiresAtWallMs =
      expiry.type === 'keep'
        ? (before?.expiresAtWallMs ?? NO_EXPIRY)
        : absoluteExpiryTime(expiry, this.wallMs)
    this.#replace(key, before, { value, expiresAtWallMs })
  }

  /** Sets when a key expires, whatever it holds. A time that has passed deletes the key. */
  expire(key: Key, expiry: Exclude<Expiry, { type: 'keep' }>): void {
    const before = this.item(key)
    const expiresAtWallMs = absoluteExpiryTime(expiry, this.wallMs)
    if (before !== null) this.#replace(key, before, { value: before.value, expiresAtWallMs })
  }

  delete(key: Key): void {
    const before = this.item(key, 'without-value')
    if (before !== null) this.#replace(key, before, null)
  }

  /** Replaces the item of a key that clients see. The key is deleted if `newItem` is null or has expired. */
  #replace(key: Key, before: VersionedValue | null, newItem: Omit<VersionedValue, 'version'> | null): void {
    const isAlreadyExpired =
      newItem !== null && newItem.expiresAtWallMs !== NO_EXPIRY && newItem.expiresAtWallMs <= this.wallMs
    const next =
      newItem === null || isAlreadyExpired
        ? null
        : { value: newItem.value, version: this.#view.version, expiresAtWallMs: newItem.expiresAtWallMs }
    const root = before === null ? null : decodeCollectionRoot(before.value)
    // If this program has created the collection and now replaces it, its parts need never be stored.
    if (
      root?.born === this.#view.version &&
      (next === null || decodeCollectionRoot(next.value)?.born !== root.born)
    )
      this.forgetParts(collectionPartKeyPrefix(key, root.born))
    this.#changeKey(key, before, next)
  }

  /**
   * Discards the pending changes to the parts of a deleted collection. They are not needed,
   * because the head deletes the stored parts later.
   */
  forgetParts(prefix: Key): void {
    for (const part of [...this.#changes.keysFrom(prefix, null)]) {
      this.#spendOnChange(part)
      this.#changes.forget(part)
    }
  }

  /**
   * Writes the root of a collection.
   *
   * @param buffer - holds changed parts that belong to this root. Later commands of the program get it from
   * `bufferAt`, and it is flushed at the end if this is still the root. `undo` cannot restore a buffer, so a
   * command must not fail once it has changed or set one.
   */
  putRoot(key: Key, root: CollectionRoot, buffer?: PartBuffer): void {
    const before = this.item(key)
    const expiresAtWallMs = before?.expiresAtWallMs ?? NO_EXPIRY
    const value = encodeCollectionRoot(root)
    this.#changeKey(key, before, { value, version: this.#view.version, expiresAtWallMs })
    if (buffer === undefined) return
    this.#buffers ??= new Map()
    this.#buffers.set(key, { root: value, buffer })
  }

  /** Returns the buffer that was given with the current root of a key, if any. */
  bufferAt(key: Key): PartBuffer | undefined {
    const kept = this.#buffers?.get(key)
    return kept !== undefined && kept.root === this.#changes.item(key)?.value ? kept.buffer : undefined
  }

  /** Stores a part of a collection. If it holds a member, the watchers of the change feed see the change. */
  putPart(key: Key, value: Uint8Array): void {
    this.#change(key, { value, version: this.#view.version, expiresAtWallMs: NO_EXPIRY })
  }

  deletePart(key: Key): void {
    this.#change(key, null)
  }

  /**
   * Stores a part, and shows watchers nothing. Use it when only the place where a member is stored changes.
   */
  putPartSilently(key: Key, value: Uint8Array): void {
    this.#spendOnChange(key, value)
    const item = { value, version: this.#view.version, expiresAtWallMs: NO_EXPIRY }
    this.#changes.writeSilently(key, item)
  }

  /** Deletes a part, and shows watchers nothing. */
  deletePartSilently(key: Key): void {
    this.#spendOnChange(key, null)
    this.#changes.writeSilently(key, null)
  }

  /**
   * Shows watchers the change of a member that has no part of its own. Nothing is stored. The collection's
   * root must be written too.
   *
   * @param key - the key that the member would have as a part.
   * @param value - its new value, or null if it was removed.
   * @param existed - whether the collection had the member before this change.
   */
  showChange(key: Key, value: Uint8Array | null, existed: boolean): void {
    this.#spendOnChange(key, value)
    this.#changes.showChange(key, value, existed)
  }

  /** Records that watchers already know the key of a new member, because a trimmed member had that key. */
  markKnown(key: Key): void {
    this.#changes.markKnown(key)
  }

  /**
   * Reads a page of items, in byte order, that begin with `prefix` and are greater than `after`. Only an
   * empty page means that there are no more, because the store also returns short pages if the values are
   * large.
   */
  itemsFrom(prefix: Key, after: Key | null, limit: number): readonly Item[] {
    for (let from = after; ;) {
      const page = { prefix, after: from, limit }
      const stored = callMarkingErrorsFatal(() => this.#view.newestFrom(page))
      this.spend(COST_OF_PAGE + COST_PER_SCANNED_ITEM * stored.length)
      for (const { key, value } of stored) this.spendBytes(key.length + value.length)
      if (this.#changes.size === 0) return stored
      const last = stored.at(-1)?.key ?? null
      const items = stored.filter(({ key }) => this.#changes.item(key) === undefined)
      const itemsMax = items.length + limit
      // Merge in the items that this program has changed. Leave out those after `last`, the end of
      // this page, because they belong to a later page.
      for (const key of this.#changes.keysFrom(prefix, from)) {
        if (items.length === itemsMax || (last !== null && key > last)) break
        const newItem = this.#changes.item(key)
        this.spend(COST_PER_SCANNED_ITEM)
        if (newItem != null) items.push({ key, ...newItem })
      }
      if (items.length > 0 || last === null)
        return items.sort((a, b) => (a.key < b.key ? -1 : 1)).slice(0, limit)
      from = last
    }
  }

  /**
   * Reads a page of the keys that clients see, in byte order. `last` is the key after which the next page
   * begins, or null if this is the last one.
   *
   * @throws {ReplyError} this replica cannot list keys.
   */
  keysFrom(page: ProgramPageOptions): { readonly keys: Key[]; readonly last: Key | null } {
    const view = this.#view
    const stored = callMarkingErrorsFatal(() => view.keysFrom?.(page))
    if (stored === undefined) throw new ReplyError('ERR a write cannot list keys with this --replication')
    this.spend(COST_OF_PAGE + COST_PER_SKIPPED_KEY * stored.skippedCount)
    const keys: Key[] = []
    for (const item of stored.items) {
      const { key } = item
      this.spendOnItem(key.length, COST_PER_SCANNED_ITEM)
      if (this.#changes.item(key) !== undefined) continue
      // A lookup lets the replica decide whether a key whose expiry time has passed is deleted.
      if (!isExpired(item, this.wallMs) || this.has(key)) keys.push(key)
    }
    const last = stored.items.at(-1)?.key ?? null
    for (const key of this.#changes.keysFrom(page.prefix, page.after)) {
      if (last !== null && key > last) break
      this.spend(COST_PER_SKIPPED_KEY)
      if (!isReservedKey(key) && this.#changes.item(key)) keys.push(key)
    }
    return { keys: keys.sort(), last }
  }

  /** The keys that commands have changed, even if a later command reverted the change. */
  get changed(): Key[] {
    return [...this.#changes.keys].filter((key) => !isReservedKey(key))
  }

  /** Ends the program: flushes the buffered parts, and returns the writes and hints of its entry. */
  flushToMutations(): Mutation[] {
    for (const key of this.#buffers?.keys() ?? []) this.bufferAt(key)?.flush()
    return this.#changes.mutations((key) => this.#stored(key, 'without-value') !== null)
  }
}

/**
 * Refuses a string value that begins with the bytes that mark a collection's root. Otherwise a
 * client could forge a collection.
 */
function refuseRoot(value: Uint8Array): void {
  if (isCollectionRoot(value)) throw new ReplyError('ERR the value begins with eight bytes that are reserved')
}

/**
 * Returns `found` unchanged if it is a string value or null.
 * @throws {ReplyError} the key holds a collection, such as a hash.
 */
export function requireStringValue(found: VersionedValue | null): VersionedValue | null {
  if (found !== null && isCollectionRoot(found.value)) throw new ReplyError(ERR_WRONG_TYPE)
  return found
}
