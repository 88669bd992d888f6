import type { ProgramStoreView } from '../../chain/programs/programs.ts'
import type { Principal } from '../../protocol/access.ts'
import {
  type CollectionRoot,
  collectionPartKeyPrefix,
  decodeCollectionRoot,
  encodeCollectionRoot,
  isCollectionRoot,
  isReservedKey,
} from '../../protocol/collections.ts'
import type { Expiry, Mutation, VersionedValue } from '../../protocol/commands.ts'
import { asMillis, type Key, type Millis, type Seq } from '../../protocol/ids.ts'
import { MILLIS_MAX, MULTI_GET_BYTES_MAX } from '../../protocol/limits.ts'
import type { UndeclaredKeyPolicy } from '../access/script-keys.ts'
import { callMarkingErrorsFatal } from '../listener/fatal-errors.ts'
import { ScriptCpuTimeBudget } from '../lua/time-budget.ts'
import { mixBits } from '../resp/numbers.ts'
import { BatchAbortedError, ERR_REQUEST_TOO_COSTLY, ERR_WRONG_TYPE, ReplyError } from '../resp/reply-error.ts'
import { PendingKeyChanges } from './key-changes.ts'
import type { SharedProgramServices } from './program-host.ts'
import { TIME_SLICE_CPU_MS_MAX, TimeSliceClock } from './time-slice-clock.ts'

const ZERO = asMillis(0)
export const EXPIRY_NEVER = { type: 'set', atWallMs: ZERO } as const satisfies Expiry
export const EXPIRY_UNCHANGED: Expiry = { type: 'keep' }

/** Returns the absolute expiry time for a write that happens at `wallMs`. */
export const absoluteExpiryTime = (expiry: Exclude<Expiry, { type: 'keep' }>, wallMs: number): Millis =>
  expiry.type === 'set' ? expiry.atWallMs : asMillis(Math.min(Math.ceil(wallMs + expiry.ms), MILLIS_MAX))

/**
 * The limit on the work of one batch of commands (a program). One unit is about a microsecond of CPU time,
 * during which all other clients wait. A limit per command would not be enough, because a batch can have
 * thousands of commands.
 */
const COST_MAX = 128_000
const COST_OF_KEY = 2
/**
 * The units of work for accessing one item of a collection, such as a hash field. It costs more than a plain
 * key, because the item's longer key has to be built.
 */
const COST_OF_PART = 3
/** The units of work for changing one item. They include logging, sending and applying the change. */
const COST_OF_CHANGE = 3
/** The units of work for each item that a range scan visits. */
const COST_OF_WALKED = 1.2
/** The units of work for each page of a range scan, in addition to those for its items. */
const COST_OF_PAGE = 8
/** A calculation that examines each byte of a value counts one unit of work for this many bytes. */
const CALCULATED_PER_UNIT = 256
/** Copying this many bytes of keys and values counts as one unit of work. */
const BYTES_PER_UNIT = 1024
/** The units of work for publishing a pub/sub message, which is sent to all servers and subscribers. */
const COST_OF_MESSAGE = 12
const COST_OF_SCRIPT_MS = 1000
/**
 * A batch of commands with at most this many units of work gets the longer time limit `SMALL_MS_MAX`.
 *
 * The counted work is only an estimate, so a batch that runs at only one replica also has a time limit. For a
 * small batch that limit must be long, so that one garbage collection pause does not abort an ordinary
 * request. The limit still aborts a batch that is slow because the store waits for its disk.
 */
const SMALL_COST_MAX = COST_MAX / 8
const SMALL_MS_MAX = 300
/** A long read of a collection pauses after this much CPU time, and is resumed later (long-reads.ts). */
const PAUSE_MS = 70
/** The time limit is checked at each page of a range scan, and after this many units of other work. */
const COST_BETWEEN_LOOKS = 2000

/** Parts of a collection that stay decoded in memory, so that a batch of commands writes each only once. */
interface PartBuffer {
  /** Writes the changed parts. */
  flush(): void
}

type Item = VersionedValue & { readonly key: Key }

/**
 * The keys as one batch of Redis commands (a program) sees them: the replica's state, plus the changes that
 * the batch has made so far.
 */
export class ProgramKeyspace {
  #state: ProgramStoreView
  readonly #seed: number
  readonly #host: SharedProgramServices | null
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
  read: Set<Key> | null = null
  /**
   * The rules for the keys that a Lua script may use besides those that it declares in KEYS. Null if it may
   * use no others.
   */
  reach: UndeclaredKeyPolicy | null = null
  /** True if this is a long read that pauses when its time is up, instead of failing (long-reads.ts). */
  mayPause = false
  /** True once a read that can pause has used up its time. */
  mustPause = false
  #messageBytes = 0
  readonly #changes = new PendingKeyChanges()
  #buffers: Map<Key, { readonly root: Uint8Array; readonly buffer: PartBuffer }> | null = null
  #scriptTime: ScriptCpuTimeBudget | null = null
  #draws = 0
  #cost = 0
  #looksAtCost = COST_BETWEEN_LOOKS
  #clock: TimeSliceClock | null = null

  /** `seed` varies the results of `random`. Only a batch of read-only commands may have a seed. */
  constructor(
    state: ProgramStoreView,
    seed = 0,
    user: Principal | null = null,
    host: SharedProgramServices | null = null,
  ) {
    this.#host = host
    this.#state = state
    this.#seed = seed
    this.user = user
  }

  /**
   * The server that runs this batch of commands (the program). @throws if this `ProgramKeyspace` only wraps
   * values that were already read, and so has no server.
   */
  get host(): SharedProgramServices {
    if (this.#host === null) throw new Error('only a program can walk collections and run scripts')
    return this.#host
  }

  /**
   * The remaining time for the Lua scripts in this batch of commands. The time that they use also counts
   * toward the batch's work limit.
   */
  get scriptTime(): ScriptCpuTimeBudget {
    if (this.#scriptTime !== null) return this.#scriptTime
    const costBefore = this.#cost
    let usedMs = 0
    // The measured time of a script includes the Redis commands that it calls, and their work is already
    // counted. So add only the amount by which the time exceeds the counted work.
    this.#scriptTime = new ScriptCpuTimeBudget(this.host.ports.scriptTimer, (ms) => {
      usedMs += ms
      this.#count(Math.max(0, costBefore + usedMs * COST_OF_SCRIPT_MS - this.#cost))
      this.#usedMs() // only starts the clock; `ScriptCpuTimeBudget` stops a script that just calculates
    })
    return this.#scriptTime
  }

  /** The version that every key written by this batch of commands will get. */
  get seq(): Seq {
    return this.#state.seq
  }

  /** The clock that decides what has expired. */
  get wallMs(): Millis {
    return this.#state.wallMs
  }

  /**
   * Returns a random number from 0 to 1. Without a seed, it depends only on the replica's state. That matters
   * under quorum replication, where every replica runs the command and must get the same number.
   */
  random(): number {
    const draw = Math.imul(++this.#draws, 0x9e3779b1)
    return mixBits(this.#seed ^ this.#state.seq ^ Math.floor(this.wallMs) ^ draw) / 2 ** 32
  }

  /** The work so far, in the unit of `COST_MAX`. */
  get cost(): number {
    return this.#cost
  }

  /**
   * Resumes a paused long read with a fresh time limit. `later` belongs to the request that was sent again to
   * continue the read. From now on, the replica's state is read from there.
   */
  resumeOn(later: ProgramKeyspace): void {
    this.#state = later.#state
    this.#clock = null
    this.mustPause = false
  }

  /**
   * Returns the CPU time that the commands have used so far. It returns 0 if other replicas run the same
   * commands, because all of them must get the same result, and their times would differ.
   */
  #usedMs(): number {
    if (this.#state.isRepeated || this.#host === null) return 0
    this.#clock ??= new TimeSliceClock(this.#host.ports)
    return this.#clock.usedMs()
  }

  /**
   * Checks the time limit, and asks a long read to pause if its time is up.
   * @throws {BatchAbortedError} the batch of commands has taken too long.
   */
  lookAtTime(): void {
    this.#looksAtCost = this.#cost + COST_BETWEEN_LOOKS
    const usedMs = this.#usedMs()
    if (this.mayPause && !this.mustPause) this.mustPause = usedMs > PAUSE_MS
    else if (usedMs > this.#msMax) throw new BatchAbortedError(ERR_REQUEST_TOO_COSTLY)
  }

  /**
   * The CPU time that this batch of commands may use. Part of its time slice is reserved for encoding its
   * changes and appending them to the log. We estimate that part as equal to the time spent on making the
   * changes. So a large write may use about two thirds of the time slice.
   */
  get #msMax(): number {
    if (this.#cost <= SMALL_COST_MAX) return SMALL_MS_MAX
    return TIME_SLICE_CPU_MS_MAX / (1 + (this.#changes.size * COST_OF_CHANGE) / this.#cost)
  }

  /**
   * Counts `cost` units of work, each about a microsecond.
   * @throws {BatchAbortedError} the batch of commands has exceeded its work limit, `COST_MAX`.
   */
  spend(cost: number): void {
    this.#count(cost)
    if (this.#cost > this.#looksAtCost) this.lookAtTime()
  }

  #count(cost: number): void {
    this.#cost += cost
    if (this.#cost > COST_MAX) throw new BatchAbortedError(ERR_REQUEST_TOO_COSTLY)
  }

  /**
   * Counts the work of copying `bytes` bytes.
   * @throws {BatchAbortedError} the batch of commands has exceeded its work limit.
   */
  spendBytes(bytes: number): void {
    this.spend(Math.floor(bytes / BYTES_PER_UNIT))
  }

  /**
   * Counts the work of a calculation that examines each of `bytes` bytes, toward the request's work limit.
   */
  spendOnEachByte(bytes: number): void {
    this.spend(bytes / CALCULATED_PER_UNIT)
  }

  /** Counts the work of handling one item of the given size, toward the request's work limit. */
  spendOnItem(bytes: number, cost = 1): void {
    this.spend(cost + Math.floor(bytes / BYTES_PER_UNIT))
  }

  /**
   * Queues a pub/sub message, which is sent after the commit.
   * @throws {BatchAbortedError} the batch of commands publishes too much.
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
  }

  /** Rolls back the changes of a command that has failed. */
  undo(): void {
    this.#changes.undo()
  }

  #change(key: Key, now: VersionedValue | null): void {
    this.#spendOnChange(key, now?.value)
    this.#changes.write(key, now)
  }

  #spendOnChange(key: Key, value?: Uint8Array | null): void {
    this.spendOnItem(key.length + (value?.length ?? 0), COST_OF_CHANGE)
  }

  /** Reads a plain value. @throws {ReplyError} the key holds a collection. */
  get(key: Key): VersionedValue | null {
    return requireStringValue(this.item(key))
  }

  /**
   * Reads the stored item at a key without checking its type. It may be a string, the header (root) of a
   * collection, or a part of a collection, such as a hash field.
   */
  item(key: Key): VersionedValue | null {
    const changed = this.#changes.item(key)
    const item = changed === undefined ? this.#stored(key) : changed
    this.spendOnItem(key.length + (item?.value.length ?? 0), isReservedKey(key) ? COST_OF_PART : COST_OF_KEY)
    return item
  }

  /**
   * Returns the stored version of a key, if it has one. This does not count toward the request's work limit.
   */
  versionOf(key: Key): Seq | undefined {
    return this.#stored(key)?.version
  }

  #stored(key: Key): VersionedValue | null {
    return callMarkingErrorsFatal(() => this.#state.newest(key))
  }

  /**
   * Sets a string value.
   * @throws {ReplyError} the value begins with the bytes that mark a collection's header (its root).
   */
  put(key: Key, value: Uint8Array, expiry: Expiry): void {
    refuseRoot(value)
    const before = this.item(key)
    const expiresAtWallMs =
      expiry.type === 'keep' ? (before?.expiresAtWallMs ?? ZERO) : absoluteExpiryTime(expiry, this.wallMs)
    this.#replace(key, before, { value, expiresAtWallMs })
  }

  /** Sets when a key expires, whatever it holds. */
  expire(key: Key, expiry: Exclude<Expiry, { type: 'keep' }>): void {
    const before = this.item(key)
    const expiresAtWallMs = absoluteExpiryTime(expiry, this.wallMs)
    if (before !== null) this.#replace(key, before, { value: before.value, expiresAtWallMs })
  }

  delete(key: Key): void {
    this.#replace(key, this.item(key), null)
  }

  #replace(key: Key, before: VersionedValue | null, now: Omit<VersionedValue, 'version'> | null): void {
    const isPast = now !== null && now.expiresAtWallMs !== 0 && now.expiresAtWallMs <= this.wallMs
    const next =
      now === null || isPast
        ? null
        : { value: now.value, version: this.#state.seq, expiresAtWallMs: now.expiresAtWallMs }
    const root = before === null ? null : decodeCollectionRoot(before.value)
    if (
      root?.born === this.#state.seq &&
      (next === null || decodeCollectionRoot(next.value)?.born !== root.born)
    )
      this.forgetParts(collectionPartKeyPrefix(key, root.born))
    this.#change(key, next)
  }

  /**
   * Discards the buffered changes to the members (parts) of a deleted collection. They are not needed,
   * because the head deletes the stored members later.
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
   * @param buffer - holds changed parts that belong to this root. Later commands of the batch get it from
   * `bufferAt`, and it is flushed at the end if this is still the root. `undo` cannot restore a buffer, so a
   * command must not fail once it has changed or set one.
   */
  putRoot(key: Key, root: CollectionRoot, buffer?: PartBuffer): void {
    const expiresAtWallMs = this.item(key)?.expiresAtWallMs ?? ZERO
    const value = encodeCollectionRoot(root)
    this.#change(key, { value, version: this.#state.seq, expiresAtWallMs })
    if (buffer === undefined) return
    this.#buffers ??= new Map()
    this.#buffers.set(key, { root: value, buffer })
  }

  /** Returns the buffer that was given with the current root of a key, if any. */
  bufferAt(key: Key): PartBuffer | undefined {
    const kept = this.#buffers?.get(key)
    return kept !== undefined && kept.root === this.#changes.item(key)?.value ? kept.buffer : undefined
  }

  /** Stores a part of a collection. If the part is a member, watchers are shown the change. */
  putItem(key: Key, value: Uint8Array): void {
    this.#change(key, { value, version: this.#state.seq, expiresAtWallMs: ZERO })
  }

  deleteItem(key: Key): void {
    this.#change(key, null)
  }

  /**
   * Stores a part, or deletes it if `value` is null, and shows watchers nothing. It is for a member that only
   * moves into or out of a part of its own.
   */
  moveItem(key: Key, value: Uint8Array | null): void {
    this.#spendOnChange(key, value)
    const item = value === null ? null : { value, version: this.#state.seq, expiresAtWallMs: ZERO }
    this.#changes.writeSilently(key, item)
  }

  /**
   * Shows watchers the change of a member that has no part of its own. Nothing is stored. The collection's
   * root must be written too.
   *
   * @param key - the key that the member would have as a part.
   * @param value - its new value, or null if it was removed.
   * @param existed - whether the collection had the member before this change.
   */
  note(key: Key, value: Uint8Array | null, existed: boolean): void {
    this.#spendOnChange(key, value)
    this.#changes.note(key, value, existed)
  }

  /** Corrects the note of a new member: watchers still know a trimmed member under the same key. */
  markKnown(key: Key): void {
    this.#changes.markKnown(key)
  }

  /**
   * Reads a page of items, in byte order, that begin with `prefix` and are greater than `after`. Only an
   * empty page means that there are no more, because the store also returns short pages if the values are
   * large.
   */
  itemsFrom(prefix: Key, after: Key | null, limit: number): readonly Item[] {
    for (let from = after; ; ) {
      this.lookAtTime()
      const page = { prefix, after: from, limit }
      const stored = callMarkingErrorsFatal(() => this.#state.newestFrom(page))
      this.spend(COST_OF_PAGE + COST_OF_WALKED * stored.length)
      for (const { key, value } of stored) this.spendBytes(key.length + value.length)
      if (this.#changes.size === 0) return stored
      const last = stored.at(-1)?.key ?? null
      const items = stored.filter(({ key }) => this.#changes.item(key) === undefined)
      const itemsMax = items.length + limit
      // Merge in the items that this batch of commands has changed. Leave out those after `last`, the end of
      // this page, because they belong to a later page.
      for (const key of this.#changes.keysFrom(prefix, from)) {
        if (items.length === itemsMax || (last !== null && key > last)) break
        const now = this.#changes.item(key)
        this.spend(COST_OF_WALKED)
        if (now != null) items.push({ key, ...now })
      }
      if (items.length > 0 || last === null)
        return items.sort((a, b) => (a.key < b.key ? -1 : 1)).slice(0, limit)
      from = last
    }
  }

  /** The keys that commands have changed, even if a later command reverted the change. */
  get changed(): Key[] {
    return [...this.#changes.keys].filter((key) => !isReservedKey(key))
  }

  /** The writes that are needed, one for each key. A key that was created and deleted again is left out. */
  get mutations(): Mutation[] {
    for (const key of this.#buffers?.keys() ?? []) this.bufferAt(key)?.flush()
    return this.#changes.mutations((key) => this.#stored(key) !== null)
  }
}

/**
 * Refuses a string value that begins with the bytes that mark a collection's header (its root). Otherwise a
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
