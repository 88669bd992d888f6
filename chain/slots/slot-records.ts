/**
 * The records in which a chain stores the state of its slot moves. They are ordinary data under reserved
 * keys, so they are replicated, persisted and recovered like any other key.
 */
import { asReserved, isReserved, partIn, partsIn, TOMBSTONES } from '../../protocol/collections.ts'
import type { FeedMove } from '../../protocol/commands.ts'
import type { Entry } from '../../protocol/entry.ts'
import type { ChainId, Epoch, Key, Position, Seq } from '../../protocol/ids.ts'
import { type SlotRange, slotOf } from '../../protocol/slots.ts'

/**
 * The key of the record of slots that the chain has given up, until a configuration gives them to another
 * chain.
 */
export const GIVEN_KEY = asReserved('sg')
/** Holds the `SlotState` of the chain. */
export const STATE_KEY = asReserved('ss')

/** The record with which a chain gives up slots. Its entry counts as a write of every key in those slots. */
export interface GivenUp {
  /** The number of the move. The record counts only until a configuration says that this move has ended. */
  readonly move: number
  readonly to: ChainId
  readonly slots: readonly SlotRange[]
  /** The position of the entry. */
  readonly at: Position
}

export interface SlotState {
  /**
   * The number of the last move after which all keys of other chains have been deleted. It is negative if the
   * keys of an aborted copy must be deleted.
   */
  readonly swept: number
  /** The version minus the seq of every entry from this record on (see `Entry`). */
  readonly shift: number
  readonly copy: SlotCopy | null
}

/** The progress of copying slots from the source chain. */
export interface SlotCopy {
  readonly move: number
  readonly from: ChainId
  readonly slots: readonly SlotRange[]
  /** Everything up to this position in the source's log was copied, for the keys up to `after`. */
  readonly upTo: Position
  readonly after: Key | null
  readonly hasAll: boolean
  /** Number of the copied keys that clients will see. */
  readonly keys: number
  /**
   * The source's epoch when it sent the last page, after giving up the slots. Null while more pages may
   * follow.
   */
  readonly wholeIn: Epoch | null
  /** An upper bound for the source's versions in these slots. */
  readonly version: Seq
}

const NO_STATE: SlotState = { swept: 0, shift: 0, copy: null }

/** Encodes a record as JSON, with one byte for each character, as in keys. */
export const recordToBytes = (record: GivenUp | SlotState): Uint8Array =>
  Uint8Array.from(JSON.stringify(record), (character) => character.charCodeAt(0))

/**
 * Caches decoded records, because during a move every request and iteration reads one. The bytes of a value
 * never change.
 */
const decoded = new WeakMap<Uint8Array, GivenUp | SlotState>()

/** Decodes a record without validation, because only the chain itself writes these records. */
export function recordOf<Content extends GivenUp | SlotState>(value: Uint8Array): Content {
  if (!decoded.has(value)) {
    let text = ''
    for (const byte of value) text += String.fromCharCode(byte)
    decoded.set(value, JSON.parse(text))
  }
  return decoded.get(value) as Content
}

/** Reads what is stored under `STATE_KEY`. */
export const slotStateOf = (record: { readonly value: Uint8Array } | null): SlotState =>
  record === null ? NO_STATE : recordOf<SlotState>(record.value)

/**
 * If this entry moves slots to or from another chain, returns the link to that chain's changefeed. Otherwise
 * returns null.
 */
export function feedMoveAt({ writes, copied }: Entry): FeedMove | null {
  const last = writes.at(-1)
  if (last?.value == null) return null
  if (copied === undefined)
    return last.key === GIVEN_KEY ? { chain: recordOf<GivenUp>(last.value).to, upTo: null } : null
  const copy = last.key === STATE_KEY ? recordOf<SlotState>(last.value).copy : null
  return copy?.wholeIn == null ? null : { chain: copy.from, upTo: copy.version }
}

/** Returns the slot of any stored key, or null for a record of the chain itself, which never moves. */
export function slotOfStored(key: Key): number | null {
  if (!isReserved(key)) return slotOf(key)
  const part = partIn(key.startsWith(TOMBSTONES) ? partsIn(key) : key)
  return part === null ? null : slotOf(part.key)
}
