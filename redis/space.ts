import type { ProgramState } from '../chain/programs/programs.ts'
import type { Principal } from '../protocol/access.ts'
import { isReserved, isRoot, partsOf, type Root, rootOf, rootToBytes } from '../protocol/collections.ts'
import type { Expiry, Mutation, Versioned } from '../protocol/commands.ts'
import { asKey, asMillis, type Key, type Millis, type Seq } from '../protocol/ids.ts'
import { MILLIS_MAX, READ_BYTES_MAX } from '../protocol/limits.ts'
import { inStore } from './faults.ts'
import { TimeBudget } from './lua/time-budget.ts'
import { mixed } from './numbers.ts'
import { PieceClock, USED_MS_MAX } from './piece-clock.ts'
import type { ProgramHost } from './program-host.ts'
import { ProgramStopped, ReplyError, TOO_MUCH, WRONG_TYPE } from './reply-error.ts'
import type { Reach } from './script-keys.ts'

const ZERO = asMillis(0)
export const NEVER = { type: 'set', atWallMs: ZERO } as const satisfies Expiry
export const KEEP: Expiry = { type: 'keep' }

/** Returns the absolute expiry time for a write that happens at `wallMs`. */
export const momentOf = (expiry: Exclude<Expiry, { type: 'keep' }>, wallMs: number): Millis =>
  expiry.type === 'set' ? expiry.atWallMs : asMillis(Math.min(Math.ceil(wallMs + expiry.ms), MILLIS_MAX))

/** Parts that are read at a time. */
const PARTS_PER_PAGE = 256
/**
 * The maximum number of members of a copied collection. Each member is a separate item, and all must fit into
 * one log entry.
 */
const COPIED_MAX = 10_000

/**
 * The maximum cost of one program. The unit is about a microsecond of CPU time, during which all other
 * clients wait. A limit per command would not be enough, because a program can have thousands of commands.
 */
const COST_MAX = 128_000
const COST_OF_KEY = 2
/**
 * The cost of accessing a part of a collection. It is higher because the part's longer key has to be built.
 */
const COST_OF_PART = 3
/** The cost of a change, which must also be logged, sent and applied. */
const COST_OF_CHANGE = 3
/** The cost of each item that a range scan visits. */
const COST_OF_WALKED = 1.2
/** The fixed cost of each page of a range scan. */
const COST_OF_PAGE = 8
/** The number of bytes that a byte-by-byte calculation handles for one unit of cost. */
const CALCULATED_PER_UNIT = 256
/** The number of bytes of keys and values that are copied for one unit of cost. */
const BYTES_PER_UNIT = 1024
/** The cost of publishing a message, which is sent to all servers and subscribers. */
const COST_OF_MESSAGE = 12
const COST_OF_SCRIPT_MS = 1000
/** A range scan also examines all items that the program has changed. This many of them cost one unit. */
const CHANGED_PER_UNIT = 32
/**
 * The counted cost is only an estimate, so a program that runs at only one replica is also timed. But one
 * garbage collection pause must not abort an ordinary request. So a program up to this cost gets a longer
 * time limit. That limit still aborts it if the store is slow because it waits for its disk.
 */
const SMALL_COST_MAX = COST_MAX / 8
const SMALL_MS_MAX = 300
/** A read that can pause does so after this much CPU time. */
const PAUSE_MS = 70
/** The clock is read at each page of a range scan, and after this many units of other work. */
const COST_BETWEEN_LOOKS = 2000

type Item = Versioned & { readonly key: Key }

/** The keys as a program sees them: the state that it runs on, with the changes that it has made so far. */
export class Space {
  #state: ProgramState
  readonly #seed: number
  readonly #host: ProgramHost | null
  /**
   * The Redis user who sent the program. Null if it did not come through a Redis listener; it then cannot
   * publish.
   */
  readonly user: Principal | null
  /** The pub/sub messages to send once the program has committed. */
  readonly messages: Uint8Array[] = []
  /**
   * The keys that commands have read, for a client with client-side caching. Null if reads are not tracked.
   */
  read: Set<Key> | null = null
  /** Lets scripts use keys beyond their KEYS. Null if they may not. */
  reach: Reach | null = null
  /** Whether the program is a read that pauses when its time is up (long-reads.ts). */
  mayPause = false
  /** True once a read that can pause has used up its time. */
  mustPause = false
  #messageBytes = 0
  /** The new value of each changed item, or null if it was deleted. */
  readonly #changed = new Map<Key, Versioned | null>()
  /**
   * The undo log of the current command: the previous entry of `#changed` for each change, or undefined if
   * there was none.
   */
  #before: { readonly key: Key; readonly item: Versioned | null | undefined }[] = []
  #scriptTime: TimeBudget | null = null
  #draws = 0
  #cost = 0
  #looksAtCost = COST_BETWEEN_LOOKS
  #clock: PieceClock | null = null

  /** `seed` varies the results of `random`. Only a read-only program may have a seed. */
  constructor(state: ProgramState, seed = 0, user: Principal | null = null, host: ProgramHost | null = null) {
    this.#host = host
    this.#state = state
    this.#seed = seed
    this.user = user
  }

  /**
   * The server that runs this batch of commands (the program). @throws if this `Space` only wraps values that
   * were already read, and so has no server.
   */
  get host(): ProgramHost {
    if (this.#host === null) throw new Error('only a program can walk collections and run scripts')
    return this.#host
  }

  /** The time that the program's scripts have left. What they use is part of its cost, too. */
  get scriptTime(): TimeBudget {
    if (this.#scriptTime !== null) return this.#scriptTime
    const costBefore = this.#cost
    let usedMs = 0
    // Script time includes the scripts' commands, whose cost has already been counted.
    this.#scriptTime = new TimeBudget(this.host.ports.scriptTimer, (ms) => {
      usedMs += ms
      this.#count(Math.max(0, costBefore + usedMs * COST_OF_SCRIPT_MS - this.#cost))
      this.#usedMs() // starts the clock, but a script that only calculates is stopped with its own error
    })
    return this.#scriptTime
  }

  /** The version of everything that the program writes. */
  get seq(): Seq {
    return this.#state.seq
  }

  /** The clock that decides what has expired. */
  get wallMs(): Millis {
    return this.#state.wallMs
  }

  /**
   * Returns a random number from 0 to 1. Without a seed, it depends only on the state, so that all members of
   * a quorum get the same number.
   */
  random(): number {
    const draw = Math.imul(++this.#draws, 0x9e3779b1)
    return mixed(this.#seed ^ this.#state.seq ^ Math.floor(this.wallMs) ^ draw) / 2 ** 32
  }

  /** The work so far, in the unit of `COST_MAX`. */
  get cost(): number {
    return this.#cost
  }

  /** Resumes a paused read on the state of a later program, with a fresh time budget. */
  resumeOn(later: Space): void {
    this.#state = later.#state
    this.#clock = null
    this.mustPause = false
  }

  /**
   * Returns the CPU time so far. It returns 0 if other replicas also run the program, because then only the
   * deterministic cost may abort it.
   */
  #usedMs(): number {
    if (this.#state.isRepeated || this.#host === null) return 0
    this.#clock ??= new PieceClock(this.#host.ports)
    return this.#clock.usedMs()
  }

  /** @throws {ProgramStopped} the program has taken too long. */
  #lookAtTime(): void {
    this.#looksAtCost = this.#cost + COST_BETWEEN_LOOKS
    const usedMs = this.#usedMs()
    if (this.mayPause && !this.mustPause) this.mustPause = usedMs > PAUSE_MS
    else if (usedMs > this.#msMax) throw new ProgramStopped(TOO_MUCH)
  }

  /**
   * The CPU time that the program may use. Encoding and appending its changes must fit into the same time
   * slice. That is assumed to take as long again as the changes' share of the cost, so a large write gets two
   * thirds of the time.
   */
  get #msMax(): number {
    if (this.#cost <= SMALL_COST_MAX) return SMALL_MS_MAX
    return USED_MS_MAX / (1 + (this.#changed.size * COST_OF_CHANGE) / this.#cost)
  }

  /** Counts work, in the unit of `COST_MAX`. @throws {ProgramStopped} the whole program has done too much. */
  spend(cost: number): void {
    this.#count(cost)
    if (this.#cost > this.#looksAtCost) this.#lookAtTime()
  }

  #count(cost: number): void {
    this.#cost += cost
    if (this.#cost > COST_MAX) throw new ProgramStopped(TOO_MUCH)
  }

  /**
   * Counts the cost of copying `bytes` bytes. @throws {ProgramStopped} the whole program has done too much.
   */
  spendBytes(bytes: number): void {
    this.spend(Math.floor(bytes / BYTES_PER_UNIT))
  }

  /** Counts the cost of a calculation that examines each of `bytes` bytes. */
  spendOnEachByte(bytes: number): void {
    this.spend(bytes / CALCULATED_PER_UNIT)
  }

  /** Counts the cost of one item of the given size. */
  spendOnItem(bytes: number, cost = 1): void {
    this.spend(cost + Math.floor(bytes / BYTES_PER_UNIT))
  }

  /** @throws {ProgramStopped} the program publishes too much. */
  publish(message: Uint8Array): void {
    this.spend(COST_OF_MESSAGE)
    this.#messageBytes += message.length
    if (this.#messageBytes > READ_BYTES_MAX)
      throw new ProgramStopped('ERR this request publishes too much at once; no key was changed')
    this.messages.push(message)
  }

  /** Keeps the changes of a command that has succeeded. */
  keep(): void {
    if (this.#before.length > 0) this.#before = []
  }

  /** Rolls back the changes of a command that has failed. */
  undo(): void {
    for (const { key, item } of this.#before.reverse()) {
      if (item === undefined) this.#changed.delete(key)
      else this.#changed.set(key, item)
    }
    this.#before = []
  }

  #change(key: Key, now: Versioned | null | undefined): void {
    this.spendOnItem(key.length + (now?.value.length ?? 0), COST_OF_CHANGE)
    this.#before.push({ key, item: this.#changed.get(key) })
    if (now === undefined) this.#changed.delete(key)
    else this.#changed.set(key, now)
  }

  /** Reads a plain value. @throws {ReplyError} the key holds a collection. */
  get(key: Key): Versioned | null {
    return plain(this.item(key))
  }

  /** Reads the raw item at a key, which may also be the root or a part of a collection. */
  item(key: Key): Versioned | null {
    const changed = this.#changed.get(key)
    const item = changed === undefined ? this.#stored(key) : changed
    this.spendOnItem(key.length + (item?.value.length ?? 0), isReserved(key) ? COST_OF_PART : COST_OF_KEY)
    return item
  }

  /** Returns the stored version of a key, if it has one. This counts as no work. */
  versionOf(key: Key): Seq | undefined {
    return this.#stored(key)?.version
  }

  #stored(key: Key): Versioned | null {
    return inStore(() => this.#state.newest(key))
  }

  /** Sets a plain value. @throws {ReplyError} the value would look like the root of a collection. */
  put(key: Key, value: Uint8Array, expiry: Expiry): void {
    refuseRoot(value)
    const before = this.item(key)
    const expiresAtWallMs =
      expiry.type === 'keep' ? (before?.expiresAtWallMs ?? ZERO) : momentOf(expiry, this.wallMs)
    this.#replace(key, before, { value, expiresAtWallMs })
  }

  /** Sets when a key expires, whatever it holds. */
  expire(key: Key, expiry: Exclude<Expiry, { type: 'keep' }>): void {
    const before = this.item(key)
    const expiresAtWallMs = momentOf(expiry, this.wallMs)
    if (before !== null) this.#replace(key, before, { value: before.value, expiresAtWallMs })
  }

  /** Copies a key's value and time to live to another key. */
  copy(from: Key, to: Key): void {
    const source = this.item(from)
    if (source === null) return
    const root = rootOf(source.value)
    const { expiresAtWallMs } = source
    if (root === null) return this.put(to, source.value, { type: 'set', atWallMs: expiresAtWallMs })
    if ((root.counts[0] ?? 0) > COPIED_MAX)
      throw new ReplyError(`ERR this key has more than ${COPIED_MAX} members and cannot be copied or renamed`)
    const born = this.#state.seq
    // The old collection at `to` may have been created by this same entry, so its parts have the same prefix
    // as the copy's. Delete them first.
    this.delete(to)
    this.#replace(to, null, { value: rootToBytes({ ...root, born }), expiresAtWallMs })
    const [parts, copies] = [partsOf(from, root.born), partsOf(to, born)]
    for (let last: Key | null = null; ; ) {
      const page = this.itemsFrom(parts, last, PARTS_PER_PAGE)
      for (const { key, value } of page) this.putItem(asKey(copies + key.slice(parts.length)), value)
      last = page.at(-1)?.key ?? null
      if (last === null) return
    }
  }

  delete(key: Key): void {
    this.#replace(key, this.item(key), null)
  }

  #replace(key: Key, before: Versioned | null, now: Omit<Versioned, 'version'> | null): void {
    const isPast = now !== null && now.expiresAtWallMs !== 0 && now.expiresAtWallMs <= this.wallMs
    const next =
      now === null || isPast
        ? null
        : { value: now.value, version: this.#state.seq, expiresAtWallMs: now.expiresAtWallMs }
    const root = before === null ? null : rootOf(before.value)
    if (root?.born === this.#state.seq && (next === null || rootOf(next.value)?.born !== root.born))
      this.forgetParts(partsOf(key, root.born))
    this.#change(key, next)
  }

  /**
   * Discards the pending changes to the parts of a deleted collection. The head deletes its stored parts
   * later.
   */
  forgetParts(prefix: Key): void {
    this.spend(this.#changed.size / CHANGED_PER_UNIT)
    for (const part of [...this.#changed.keys()]) if (part.startsWith(prefix)) this.#change(part, undefined)
  }

  putRoot(key: Key, root: Root): void {
    const expiresAtWallMs = this.item(key)?.expiresAtWallMs ?? ZERO
    this.#change(key, { value: rootToBytes(root), version: this.#state.seq, expiresAtWallMs })
  }

  putItem(key: Key, value: Uint8Array): void {
    this.#change(key, { value, version: this.#state.seq, expiresAtWallMs: ZERO })
  }

  deleteItem(key: Key): void {
    this.#change(key, null)
  }

  /**
   * Reads a page of items, in byte order, that begin with `prefix` and are greater than `after`. Only an
   * empty page means that there are no more, because the store also returns short pages if the values are
   * large.
   */
  itemsFrom(prefix: Key, after: Key | null, limit: number): readonly Item[] {
    for (let from = after; ; ) {
      this.#lookAtTime()
      const changed = [...this.#changed.keys()].filter(
        (key) => key.startsWith(prefix) && (from === null || key > from),
      )
      const page = { prefix, after: from, limit: limit + changed.length }
      const stored = inStore(() => this.#state.newestFrom(page))
      this.spend(COST_OF_PAGE + this.#changed.size / CHANGED_PER_UNIT + COST_OF_WALKED * stored.length)
      for (const { key, value } of stored) this.spendBytes(key.length + value.length)
      if (changed.length === 0) return stored
      const last = stored.at(-1)?.key ?? null
      const items = stored.filter(({ key }) => !this.#changed.has(key))
      for (const key of changed) {
        const now = this.#changed.get(key) ?? null
        // A changed item after the last stored item of this page belongs to a later page.
        if (now !== null && (last === null || key <= last)) items.push({ key, ...now })
      }
      if (items.length > 0 || last === null)
        return items.sort((a, b) => (a.key < b.key ? -1 : 1)).slice(0, limit)
      from = last
    }
  }

  /** The keys that commands have changed, even if a later command reverted the change. */
  get changed(): Key[] {
    return [...this.#changed.keys()].filter((key) => !isReserved(key))
  }

  /** The writes that are needed, one for each key. A key that was created and deleted again is left out. */
  get mutations(): Mutation[] {
    const mutations: Mutation[] = []
    for (const [key, now] of this.#changed) {
      if (now !== null) {
        const expiry = { type: 'set', atWallMs: now.expiresAtWallMs } as const
        mutations.push({ type: 'put', key, value: now.value, expiry })
      } else if (this.#stored(key) !== null) mutations.push({ type: 'delete', key })
    }
    return mutations
  }
}

/** Refuses a string value that looks like the root of a collection, so that clients cannot forge one. */
function refuseRoot(value: Uint8Array): void {
  if (isRoot(value)) throw new ReplyError('ERR the value begins with eight bytes that are reserved')
}

/** Returns a plain value unchanged. @throws {ReplyError} the value is the root of a collection. */
export function plain(found: Versioned | null): Versioned | null {
  if (found !== null && isRoot(found.value)) throw new ReplyError(WRONG_TYPE)
  return found
}
