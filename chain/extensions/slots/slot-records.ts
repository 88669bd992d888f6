/**
 * The records in which a chain stores the state of its slot moves. They are ordinary data under reserved
 * keys, so they are replicated, persisted and recovered like any other key.
 */
import {
  decodeCollectionPartKey,
  isReservedKey,
  partPrefixOfTombstoneOrTrim,
  SLOT_RECORD_KEYS,
  TOMBSTONE_KEY_PREFIX,
  TRIM_RECORD_KEY_PREFIX,
} from '../../../protocol/collections.ts'
import type { ChangefeedSlotMove } from '../../../protocol/commands.ts'
import type { Entry } from '../../../protocol/entry.ts'
import type { ChainId, Epoch, Key, LogPosition, Version } from '../../../protocol/ids.ts'
import { type SlotRange, slotOfKey } from '../../../protocol/slots.ts'

/** The reserved key of the `SlotHandover` record. */
export const SLOT_HANDOVER_KEY = SLOT_RECORD_KEYS[0]
/** The reserved key under which a chain stores its progress in slot moves (`StoredSlotMoveState`). */
export const SLOT_MOVE_STATE_KEY = SLOT_RECORD_KEYS[1]

/**
 * The record with which a chain stops writing slots that move to another chain. Its entry is treated like a
 * write of every key in those slots.
 */
export interface SlotHandover {
  /**
   * The number of the slot move that this record belongs to. The record is ignored once a configuration says
   * that this move has ended.
   */
  readonly move: number
  readonly to: ChainId
  readonly slots: readonly SlotRange[]
  /** The position of the log entry that has written this record. */
  readonly at: LogPosition
}

export interface StoredSlotMoveState {
  /**
   * The number of the last slot move after which all keys of other chains have been deleted from the store.
   * It is negative if a copy to this chain must begin again, and the keys copied so far must be deleted.
   */
  readonly swept: number
  /** The number that is added to the seq of each later entry to get its version (`versions/versions.ts`). */
  readonly shift: number
  readonly copy: SlotCopyProgress | null
}

/** How far this chain has come in copying the slots that it takes over from another chain (the source). */
export interface SlotCopyProgress {
  readonly move: number
  readonly from: ChainId
  readonly slots: readonly SlotRange[]
  /**
   * A position in the source's log. The keys copied so far (those up to `after`) include all writes up to
   * this position.
   */
  readonly upTo: LogPosition
  /** The last key that the source has scanned for this copy, or null before the first page. */
  readonly after: Key | null
  /** Whether the source has scanned all its keys, so that only their later changes remain to be copied. */
  readonly hasAll: boolean
  /** How many keys have been copied, not counting reserved keys such as the fields of a hash. */
  readonly keys: number
  /** How many rows have been copied, including the reserved keys. */
  readonly rows: number
  /** Whether `rows` was once compared with the source's own count. All later changes come from its log. */
  readonly isChecked: boolean
  /** The size of the copied keys and values. */
  readonly bytes: number
  /**
   * Null until the copy is complete. Then it is the epoch in which the source sent its last page, after it
   * had handed the slots over.
   */
  readonly wholeIn: Epoch | null
  /** An upper bound on the versions that the moving keys have at the source. */
  readonly version: Version
}

const NO_STATE: StoredSlotMoveState = { swept: 0, shift: 0, copy: null }

/** Encodes a record as JSON, with one byte for each character, as in keys. */
export const encodeSlotRecord = (record: SlotHandover | StoredSlotMoveState): Uint8Array =>
  Uint8Array.from(JSON.stringify(record), (character) => character.charCodeAt(0))

/**
 * Caches decoded records, because during a slot move every request reads one, and so does every event loop
 * iteration. The cache cannot become stale, because the bytes of a stored value never change.
 */
const decoded = new WeakMap<Uint8Array, SlotHandover | StoredSlotMoveState>()

/** Decodes a record without validation, because only the chain itself writes these records. */
export function decodeSlotRecord<Content extends SlotHandover | StoredSlotMoveState>(
  value: Uint8Array,
): Content {
  if (!decoded.has(value)) {
    let text = ''
    for (const byte of value) text += String.fromCharCode(byte)
    decoded.set(value, JSON.parse(text))
  }
  return decoded.get(value) as Content
}

/** Reads what is stored under `SLOT_MOVE_STATE_KEY`. */
export const decodeStoredSlotMoveState = (
  record: { readonly value: Uint8Array } | null,
): StoredSlotMoveState => (record === null ? NO_STATE : decodeSlotRecord<StoredSlotMoveState>(record.value))

/**
 * If this entry hands slots over to another chain, or finishes copying slots from another chain, returns that
 * other chain. The changefeed tells its clients about it. For any other entry, returns null.
 */
export function slotMoveInEntry({ writes, copied }: Entry): ChangefeedSlotMove | null {
  // The record of a slot move is the last write of its entry.
  const last = writes.at(-1)
  if (last?.value == null) return null
  if (copied === undefined) {
    if (last.key !== SLOT_HANDOVER_KEY) return null
    return { chain: decodeSlotRecord<SlotHandover>(last.value).to, upTo: null }
  }
  if (last.key !== SLOT_MOVE_STATE_KEY) return null
  const { copy } = decodeSlotRecord<StoredSlotMoveState>(last.value)
  return copy?.wholeIn == null ? null : { chain: copy.from, upTo: copy.version }
}

/** Returns the slot of any stored key, or null for a record of the chain itself, which never moves. */
export function slotOfStoredKey(key: Key): number | null {
  if (!isReservedKey(key)) return slotOfKey(key)
  const part = decodeCollectionPartKey(
    key.startsWith(TOMBSTONE_KEY_PREFIX) || key.startsWith(TRIM_RECORD_KEY_PREFIX)
      ? partPrefixOfTombstoneOrTrim(key)
      : key,
  )
  return part === null ? null : slotOfKey(part.key)
}
