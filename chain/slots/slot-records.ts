/**
 * The records in which a chain remembers slots that come and go. They are data of the chain under reserved
 * keys, so that every member, disk, joiner and restart has them without further ado.
 */
import { asReserved, isReserved, partIn, partsIn, TOMBSTONES } from '../../protocol/collections.ts'
import type { FeedMove } from '../../protocol/commands.ts'
import type { Entry } from '../../protocol/entry.ts'
import type { ChainId, Epoch, Key, Position, Seq } from '../../protocol/ids.ts'
import { type SlotRange, slotOf } from '../../protocol/slots.ts'

/** Names the slots that the chain has given up, until the map gives them to another chain. */
export const GIVEN_KEY = asReserved('sg')
/** Holds the `SlotState` of the chain. */
export const STATE_KEY = asReserved('ss')

/** An entry with this record counts as a write of every key in its slots. */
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
   * The last move that has ended, and after which no key of another chain's slots is left here. Below 0: keys
   * that were copied have to be deleted.
   */
  readonly swept: number
  /** The distance between seqs and versions (see `Entry`) since this record. */
  readonly shift: number
  readonly copy: SlotCopy | null
}

/** How much of the slots that this chain is to take over has been copied. */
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
   * The epoch in which the source had given up the slots, after which nothing more can come. Null: there may
   * be more.
   */
  readonly wholeIn: Epoch | null
  /** The source's versions in these slots go up to here. */
  readonly version: Seq
}

const NO_STATE: SlotState = { swept: 0, shift: 0, copy: null }

/** Every character of a key, and so of a record, is one byte. */
export const recordToBytes = (record: GivenUp | SlotState): Uint8Array =>
  Uint8Array.from(JSON.stringify(record), (character) => character.charCodeAt(0))

/** During a move, every request and every iteration looks at a record. The bytes of a value never change. */
const decoded = new WeakMap<Uint8Array, GivenUp | SlotState>()

/** Only the chain itself writes these records, so their content is known to be right. */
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
 * Returns where the changes of some slots go on after this entry, or went on before it; null: nothing moves.
 */
export function feedMoveAt({ writes, copied }: Entry): FeedMove | null {
  const last = writes.at(-1)
  if (last?.value == null) return null
  if (copied === undefined)
    return last.key === GIVEN_KEY ? { chain: recordOf<GivenUp>(last.value).to, upTo: null } : null
  const copy = last.key === STATE_KEY ? recordOf<SlotState>(last.value).copy : null
  return copy?.wholeIn == null ? null : { chain: copy.from, upTo: copy.version }
}

/** Returns the slot of any key that a store holds; null: it belongs to the chain itself, and never moves. */
export function slotOfStored(key: Key): number | null {
  if (!isReserved(key)) return slotOf(key)
  const part = partIn(key.startsWith(TOMBSTONES) ? partsIn(key) : key)
  return part === null ? null : slotOf(part.key)
}
