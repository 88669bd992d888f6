/**
 * Cursors of SCAN. They are 53-bit integers, because some clients store them as doubles. From high bits to
 * low, a cursor contains:
 *
 * - a hash of the next key, the *resume key*. With it, any server that has the keys can find the position;
 * - a hash of the user and of the scanned slots, the *scope*. With it, a server nearly always refuses an
 *   invented cursor, or the cursor of another shard. Otherwise a client that asks a different shard for each
 *   page would never finish;
 * - the number of the scan, under which a server remembers the scan's last position.
 */
import type { ClientRng } from '../../../client/core/events.ts'
import type { Key } from '../../../protocol/ids.ts'
import { formatSlotRanges, type SlotRange } from '../../../protocol/slots.ts'
import { sha1 } from '../programs/sha1.ts'

/** The position of a scan. It names no chain, so it stays valid when slots move. */
export interface ScanPosition {
  /**
   * The hash slots that the scan covers: those whose keys the client's connection could see when the scan
   * began.
   */
  readonly slots: readonly SlotRange[]
  /** The last key that was returned, or null at the start. */
  readonly after: Key | null
}

/** The number of scans that are remembered for each user. */
const SCANS_PER_USER_MAX = 2 ** 11
/** The two hashes have 9 and 33 bits. With the 11 bits of the scan's number, a cursor has 53. */
const SCOPE_HASH_RANGE = 2 ** 9
const RESUME_KEY_HASH_RANGE = 2 ** 33

/** Returns an integer from 0 to `range - 1`, taken from the first 48 bits of the text's SHA-1. */
const hashOf = (text: string, range: number): number =>
  Number.parseInt(sha1(Buffer.from(text, 'latin1')).slice(0, 12), 16) % range

/** Creates the cursors of one user, and remembers the last position of each of that user's scans. */
export class ScanCursorTable {
  readonly #userName: string
  readonly #rng: ClientRng
  readonly #scans = new Map<number, { readonly cursor: string; readonly position: ScanPosition }>()

  constructor(userName: string, rng: ClientRng) {
    this.#rng = rng
    this.#userName = userName
  }

  /**
   * Creates the cursor for the next page.
   * @param previousCursor - the cursor that the client sent. `0` begins a scan, which gets a random number.
   * @param resumeKey - the key that follows `position`.
   */
  add(previousCursor: string, position: ScanPosition, resumeKey: Key): string {
    const scanNumber =
      previousCursor === '0'
        ? 1 + Math.floor(this.#rng.next() * (SCANS_PER_USER_MAX - 1))
        : Number(previousCursor) % SCANS_PER_USER_MAX
    const cursor = String(
      (hashScanResumeKey(resumeKey) * SCOPE_HASH_RANGE + this.#hashScope(position.slots)) *
        SCANS_PER_USER_MAX +
        scanNumber,
    )
    this.#scans.set(scanNumber, { cursor, position })
    return cursor
  }

  /** Whether a cursor may belong to a scan of these slots by this user. */
  belongsToSlots(cursor: string, slots: readonly SlotRange[]): boolean {
    const number = Number(cursor)
    return (
      number <= Number.MAX_SAFE_INTEGER &&
      Math.floor(number / SCANS_PER_USER_MAX) % SCOPE_HASH_RANGE === this.#hashScope(slots)
    )
  }

  /**
   * Returns the position that a SCAN had when this server last answered it, or null if the scan is not
   * remembered. `isExact` is true if `cursor` is the very cursor that this server returned then.
   */
  lastPosition(cursor: string): { readonly position: ScanPosition; readonly isExact: boolean } | null {
    const last = this.#scans.get(Number(cursor) % SCANS_PER_USER_MAX)
    return last === undefined ? null : { position: last.position, isExact: last.cursor === cursor }
  }

  #hashScope(slots: readonly SlotRange[]): number {
    return hashOf(`${this.#userName}/${formatSlotRanges(slots)}`, SCOPE_HASH_RANGE)
  }
}

export const hashScanResumeKey = (resumeKey: Key): number => hashOf(resumeKey, RESUME_KEY_HASH_RANGE)

export const resumeKeyHashInCursor = (cursor: string): number =>
  Math.floor(Number(cursor) / SCANS_PER_USER_MAX / SCOPE_HASH_RANGE)
