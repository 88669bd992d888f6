/**
 * Cursors of SCAN. They are integers of 53 bits, because some clients keep them as doubles. From high to low:
 *
 * - a hash of the next key, the *anchor*, by which every server that has the keys can find the position;
 * - a hash of the user and of the scanned slots. So a made-up number is nearly always refused, and so is the
 *   cursor of another shard: a client that takes each page from another shard would never finish;
 * - the number of the scan, by which a server remembers how far it was.
 */
import type { Rng } from '../client/core/events.ts'
import type { Key } from '../protocol/ids.ts'
import { rangesText, type SlotRange } from '../protocol/slots.ts'
import { sha1 } from './sha1.ts'

/** The position of a scan. It names no chain, so it stays valid when slots move. */
export interface ScanPosition {
  /** The slots that the port showed when the scan began. */
  readonly slots: readonly SlotRange[]
  /** The last key that was shown; null: none yet. */
  readonly after: Key | null
}

/** Number of scans of each user that are remembered. */
const SCANS = 2 ** 11
const SCOPES = 2 ** 9
const ANCHORS = 2 ** 33

const hashOf = (text: string, bound: number): number =>
  Number.parseInt(sha1(Buffer.from(text, 'latin1')).slice(0, 12), 16) % bound

export class Cursors {
  readonly #owner: string
  readonly #rng: Rng
  readonly #scans = new Map<number, { readonly cursor: string; readonly position: ScanPosition }>()

  /** Makes the cursors of the user with this name. */
  constructor(owner: string, rng: Rng) {
    this.#rng = rng
    this.#owner = owner
  }

  /**
   * Makes the cursor for the next page.
   * @param before - the cursor that the client sent.
   * @param next - the key that follows `position`.
   */
  add(before: string, position: ScanPosition, next: Key): string {
    const scan = before === '0' ? 1 + Math.floor(this.#rng.next() * (SCANS - 1)) : Number(before) % SCANS
    const cursor = String((anchorOf(next) * SCOPES + this.#scopeOf(position.slots)) * SCANS + scan)
    this.#scans.set(scan, { cursor, position })
    return cursor
  }

  /** Whether a cursor may belong to a scan of these slots by this user. */
  isOf(cursor: string, slots: readonly SlotRange[]): boolean {
    const number = Number(cursor)
    return number <= Number.MAX_SAFE_INTEGER && Math.floor(number / SCANS) % SCOPES === this.#scopeOf(slots)
  }

  /** Where this server was in the scan at its last answer; `isExact`: no other server has answered since. */
  lastOf(cursor: string): { readonly position: ScanPosition; readonly isExact: boolean } | null {
    const last = this.#scans.get(Number(cursor) % SCANS)
    return last === undefined ? null : { position: last.position, isExact: last.cursor === cursor }
  }

  #scopeOf(slots: readonly SlotRange[]): number {
    return hashOf(`${this.#owner}/${rangesText(slots)}`, SCOPES)
  }
}

export const anchorOf = (next: Key): number => hashOf(next, ANCHORS)

export const anchorIn = (cursor: string): number => Math.floor(Number(cursor) / SCANS / SCOPES)
