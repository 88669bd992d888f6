import { sameBytes } from '../../../chain/commands/evaluate.ts'
import { slotOfStoredKey } from '../../../chain/extensions/slots/slot-records.ts'
import type { CleanStore } from '../../../chain/store/clean-store.ts'
import { MemoryStore } from '../../../chain/store/memory-store.ts'
import type { VersionedValue } from '../../../protocol/commands.ts'
import { type Entry, entryVersion, openedSession } from '../../../protocol/entry.ts'
import { asKey, asSeq, type Key, type LogPosition, type Seq } from '../../../protocol/ids.ts'
import { rangesContainSlot, type SlotRange } from '../../../protocol/slots.ts'
import { assertInvariant } from '../rules/violation.ts'

const ALL_KEYS = { prefix: asKey(''), after: null, limit: Number.MAX_SAFE_INTEGER }

/**
 * The single true log of a chain: every entry that any replica has ever committed, and the resulting
 * state. It only grows, unless a run allows a loss of committed entries (`forgetAbove`, `returnTo`).
 */
export class CommittedLog {
  readonly chain: string
  /** `#entries[i]` has seq i + 1. */
  #entries: Entry[] = []
  /** The seq of each committed write, by client session and request number. */
  #requests = new Map<number, Map<number, Seq>>()
  #store = new MemoryStore()
  /** The entries as they were before each loss. */
  readonly #logsBeforeLoss: Entry[][] = []

  constructor(chain: string) {
    this.chain = chain
  }

  get last(): Seq {
    return asSeq(this.#entries.length)
  }

  at(seq: number): Entry | null {
    return this.#entries[seq - 1] ?? null
  }

  /** Returns the committed entry of a client's request, or null. */
  entryOfRequest(session: number, requestNumber: number): Entry | null {
    const seq = this.#requests.get(session)?.get(requestNumber)
    return seq === undefined ? null : this.at(seq)
  }

  entryThatOpened(session: number): Entry | null {
    return this.#entries.find((entry) => openedSession(entry) === session) ?? null
  }

  /** The committed state of a key. */
  get(key: Key): VersionedValue | null {
    return this.#store.get(key)
  }

  /** The highest version that was ever committed, even if its entry was lost. */
  get highestVersion(): number {
    const lastEntries = [this.#entries, ...this.#logsBeforeLoss].flatMap((one) => one.at(-1) ?? [])
    return Math.max(0, ...lastEntries.map(entryVersion))
  }

  /** Whether any committed entries were ever lost. */
  get hasLosses(): boolean {
    return this.#logsBeforeLoss.length > 0
  }

  /**
   * Appends the next committed entry. Checks the invariant ExactlyOnce: no client request is committed twice.
   *
   * @param who - the name that a violation blames.
   */
  push(entry: Entry, who: string): void {
    assertInvariant(
      'CleanMeansCommitted',
      entry.seq === this.last + 1,
      who,
      () => `commits ${entry.seq} after ${this.last}`,
    )
    this.#recordRequest(entry, who)
    this.#entries.push(entry)
    this.#store.apply(entry)
  }

  #recordRequest({ origin, seq }: Entry, who: string): void {
    if (origin === null) return
    const { session, requestNumber } = origin
    let requests = this.#requests.get(session)
    if (requests === undefined) {
      requests = new Map()
      this.#requests.set(session, requests)
    }
    const first = requests.get(requestNumber)
    assertInvariant(
      'ExactlyOnce',
      first === undefined,
      who,
      () => `request ${requestNumber} of session ${session} took effect at ${first} and again at ${seq}`,
    )
    requests.set(requestNumber, seq)
  }

  /**
   * Removes the committed entries above `seq`. Such a loss is allowed only after an operator has reset the
   * chain, after a power cut when the durability is not `sync`, or with the disk of a lone member.
   *
   * @returns the removed entries.
   */
  forgetAbove(seq: number): Entry[] {
    const lost = this.#entries.slice(seq)
    if (lost.length > 0) this.#replaceBy(this.#entries.slice(0, seq))
    return lost
  }

  /** Whether this position was committed once, and is no longer part of this log. */
  isLost(position: LogPosition): boolean {
    return (
      !hasPosition(this.#entries, position) && this.#logsBeforeLoss.some((one) => hasPosition(one, position))
    )
  }

  /** Whether an entry with this version was committed once, and is no longer part of this log. */
  hasLostVersion(version: number): boolean {
    return this.#logsBeforeLoss.some((one) =>
      one.some((entry) => entryVersion(entry) === version && this.isLost(entry)),
    )
  }

  /**
   * Makes this log end at this position, which may be one that was lost before.
   *
   * @returns false, and changes nothing, if the position was never committed.
   */
  returnTo(position: LogPosition): boolean {
    const source = [this.#entries, ...this.#logsBeforeLoss].find((one) => hasPosition(one, position))
    if (source === this.#entries) this.forgetAbove(position.seq)
    else if (source !== undefined) this.#replaceBy(source.slice(0, position.seq))
    return source !== undefined
  }

  #replaceBy(kept: readonly Entry[]): void {
    this.#logsBeforeLoss.push(this.#entries)
    this.#entries = []
    this.#requests = new Map()
    this.#store = new MemoryStore()
    for (const entry of kept) this.push(entry, this.chain)
  }

  /** The keys in these slots, with their versions and values, as one text. */
  contentOf(slots: readonly SlotRange[]): string {
    const itemsInSlots = this.#store.scan(ALL_KEYS).filter(({ key }) => {
      const slot = slotOfStoredKey(key)
      return slot !== null && rangesContainSlot(slots, slot)
    })
    const quoted = (bytes: Uint8Array) =>
      JSON.stringify(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''))
    return itemsInSlots
      .map(({ key, value, version }) => `${JSON.stringify(key)} = ${quoted(value)} (version ${version})`)
      .join('\n')
  }

  /** Whether this entry is the committed one at its seq, and not a different one that another head wrote. */
  isSame(entry: Entry): boolean {
    const committed = this.at(entry.seq)
    return (
      committed !== null &&
      (committed === entry || (committed.epoch === entry.epoch && sameWrites(committed, entry)))
    )
  }

  /**
   * Checks that a replica's store of committed values matches this log: keys, versions, values and expiry
   * times. The store must have applied the newest entry. This is slow.
   */
  checkStore(store: CleanStore, who: string): void {
    const describeMismatch = (key: Key) => () =>
      `${this.chain}: its clean ${JSON.stringify(key)} differs at seq ${this.last}`
    const expected = this.#store.scan(ALL_KEYS)
    const clean = store.scan(ALL_KEYS)
    assertInvariant(
      'CleanMeansCommitted',
      clean.length === expected.length && store.sessionCount === this.#store.sessionCount,
      who,
      () =>
        `${this.chain}: ${clean.length} items and ${store.sessionCount} sessions are clean at seq ${this.last}; ` +
        `committed are ${expected.length} and ${this.#store.sessionCount}`,
    )
    for (const { key, version, value, expiresAtWallMs } of expected) {
      const item = store.get(key)
      const same =
        item !== null &&
        item.version === version &&
        item.expiresAtWallMs === expiresAtWallMs &&
        sameBytes(item.value, value)
      assertInvariant('CleanMeansCommitted', same, who, describeMismatch(key))
    }
  }
}

function sameWrites(a: Entry, b: Entry): boolean {
  if (a.writes === b.writes) return true
  if (a.writes.length !== b.writes.length) return false
  return a.writes.every((write, i) => {
    const other = b.writes[i]
    if (other === undefined || other.key !== write.key || other.expiresAtWallMs !== write.expiresAtWallMs)
      return false
    return write.value === null || other.value === null
      ? write.value === other.value
      : sameBytes(write.value, other.value)
  })
}

const hasPosition = (entries: readonly Entry[], { epoch, seq }: LogPosition): boolean =>
  seq === 0 || entries[seq - 1]?.epoch === epoch
