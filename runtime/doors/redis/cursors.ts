/**
 * Cursors of SCAN. They are integers of 53 bits, because some clients keep them as doubles. From high to low:
 *
 * - a hash of the next key, the *anchor*, by which every server of the chain can find the place;
 * - the chain, because a client that takes each page from another shard would never finish;
 * - the user, so that a made-up number is nearly always refused;
 * - the number of the scan, by which a server remembers how far it was. This only saves time.
 */
import type { Rng } from '../../../client/core/events.ts'
import type { ChainId, Key } from '../../../protocol/ids.ts'
import { sha1 } from './sha1.ts'

export interface ScanPlace {
  readonly chain: ChainId
  /** The last key that was shown; null: none yet. */
  readonly after: Key | null
}

/** Number of scans of each user that are remembered. */
const SCANS = 2 ** 11
const OWNERS = 2 ** 6
const CHAINS = 2 ** 3
const ANCHORS = 2 ** 33

const hashOf = (text: string, bound: number): number =>
  Number.parseInt(sha1(Buffer.from(text, 'latin1')).slice(0, 12), 16) % bound

export class Cursors {
  readonly #owner: number
  readonly #rng: Rng
  readonly #scans = new Map<number, { readonly cursor: string; readonly place: ScanPlace }>()

  /** Makes the cursors of the user with this name. */
  constructor(owner: string, rng: Rng) {
    this.#rng = rng
    this.#owner = hashOf(owner, OWNERS)
  }

  /**
   * Makes the cursor for the next page.
   * @param before - the cursor that the client sent.
   * @param next - the key that follows `place`; null if `place` is the beginning of a chain.
   */
  add(before: string, place: ScanPlace, next: Key | null): string {
    const scan = before === '0' ? 1 + Math.floor(this.#rng.next() * (SCANS - 1)) : Number(before) % SCANS
    const anchor = anchorOf(place.chain, next) * CHAINS + numberOf(place.chain)
    const cursor = String((anchor * OWNERS + this.#owner) * SCANS + scan)
    this.#scans.set(scan, { cursor, place })
    return cursor
  }

  isOwn(cursor: string): boolean {
    return (
      Number(cursor) <= Number.MAX_SAFE_INTEGER && Math.floor(Number(cursor) / SCANS) % OWNERS === this.#owner
    )
  }

  /** Where this server was in the scan at its last answer; `isExact`: no other server has answered since. */
  lastOf(cursor: string): { readonly place: ScanPlace; readonly isExact: boolean } | null {
    const last = this.#scans.get(Number(cursor) % SCANS)
    return last === undefined ? null : { place: last.place, isExact: last.cursor === cursor }
  }
}

/** Hashes the next key of a scan. Null stands for the beginning of the chain. */
export const anchorOf = (chain: ChainId, next: Key | null): number =>
  hashOf(`${chain}/${next ?? ''}`, ANCHORS)

export const anchorIn = (cursor: string): number => Math.floor(Number(cursor) / SCANS / OWNERS / CHAINS)

/** Takes the low bits of the chain's number, which seldom collide among the chains of one server. */
const numberOf = (chain: ChainId): number => Number(/\d*$/.exec(chain)?.[0]) % CHAINS

/** Whether a cursor may belong to this chain. */
export const isOfChain = (cursor: string, chain: ChainId): boolean =>
  Math.floor(Number(cursor) / SCANS / OWNERS) % CHAINS === numberOf(chain)
