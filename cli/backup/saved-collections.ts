import type { StoredItem } from '../../chain/store/clean-store.ts'
import {
  type CollectionType,
  type Part,
  partIn,
  partsIn,
  RESERVED,
  rootOf,
  TOMBSTONES,
} from '../../protocol/collections.ts'
import type { Key } from '../../protocol/ids.ts'
import { MemberBatch } from '../records/member-batch.ts'
import type { ImportRecord, MembersRecord } from '../records/record.ts'

/** A part that holds a member. */
type MemberPart = Part & { readonly type: CollectionType }
const isMember = (part: Part): part is MemberPart => part.type !== null

const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1')

/**
 * Makes records of the items of one chain. They come in the order of their keys: the tombstones of dead
 * collections before all members, and the members of each collection side by side.
 */
export class SavedCollections {
  /** The beginning of the keys of all parts, for each dead collection. */
  readonly #dead = new Set<Key>()
  /** The collection whose members come. */
  #open: { readonly siblings: Key; readonly batch: MemberBatch } | null = null
  /** Times to live of collections whose keys come before the members. */
  readonly #early: MembersRecord[] = []

  /** Returns the records that are complete with this item. It copies the bytes that it needs. */
  take(item: StoredItem): ImportRecord[] {
    const { key } = item
    const part = partIn(key)
    if (part !== null)
      return isMember(part) && !this.#dead.has(part.siblings) ? this.#takeMember(part, item.value) : []
    if (key.startsWith(TOMBSTONES)) {
      this.#dead.add(partsIn(key))
      return []
    }
    const record = recordOf(item)
    if (record === null) return []
    if (key > RESERVED || 'value' in record) return [...this.#close(), record]
    this.#early.push(record)
    return []
  }

  /** Returns what is left at the end of the chain. */
  end(): ImportRecord[] {
    return [...this.#close(), ...this.#early]
  }

  #takeMember({ key, siblings, type, member }: MemberPart, value: Uint8Array): ImportRecord[] {
    const records = this.#open?.siblings === siblings ? [] : this.#close()
    this.#open ??= { siblings, batch: new MemberBatch({ key: bytesOf(key), type, expiresAt: null }) }
    const full = this.#open.batch.add(bytesOf(member), Buffer.from(value))
    return full === null ? records : [...records, full]
  }

  #close(): ImportRecord[] {
    const rest = this.#open?.batch.end() ?? null
    this.#open = null
    return rest === null ? [] : [rest]
  }
}

/** Returns null for a collection that never expires: its members say everything. */
function recordOf({ key, value, expiresAtWallMs }: StoredItem): ImportRecord | null {
  const root = rootOf(value)
  const expiresAt = expiresAtWallMs > 0 ? expiresAtWallMs : null
  if (root === null) return { key: bytesOf(key), value: Buffer.from(value), expiresAt }
  return expiresAt === null
    ? null
    : { key: bytesOf(key), type: root.type, members: [], more: true, expiresAt }
}
