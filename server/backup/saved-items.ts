/**
 * Reads what a backup holds of a chain. A collection is saved as its members, and not as its parts. So a
 * backup does not depend on how collections are stored, and holds nothing that waits for its deletion.
 */
import type { StoredItem } from '../../chain/store/clean-store.ts'
import {
  AREA_END,
  isReserved,
  MEMBERS,
  POSITION_BYTES,
  partsOf,
  type Root,
  rootOf,
} from '../../protocol/collections.ts'
import { asKey, type Key } from '../../protocol/ids.ts'
import { rangesHave, type SlotRange, slotOf } from '../../protocol/slots.ts'
import type { StoreSnapshot } from '../storage/durable-store.ts'
import { ITEMS_BYTES, savedCollection, savedMember } from './format.ts'

type Member = readonly [name: string, value: Uint8Array]

/**
 * Yields the items of the backup in key order. It yields null for a key that it leaves out, so that the
 * caller can pause among many such keys.
 *
 * @param slots - the chain's own. A move may have copied keys of other slots here, or left them behind.
 */
export function* savedItems(
  snapshot: StoreSnapshot,
  slots: readonly SlotRange[],
): Generator<StoredItem | null, void> {
  for (const item of itemsOfClients(snapshot)) {
    const root = rootOf(item.value)
    if (!rangesHave(slots, slotOf(item.key))) yield null
    else if (root === null) yield item
    else {
      yield savedCollection(item, root)
      for (const [name, value] of membersOf(snapshot, item.key, root)) yield savedMember(name, value)
    }
  }
}

function* itemsOfClients(snapshot: StoreSnapshot): Generator<StoredItem, void> {
  for (const item of itemsIn(snapshot, asKey(''), null)) {
    if (isReserved(item.key)) return yield* itemsIn(snapshot, asKey(''), AREA_END)
    yield item
  }
}

function* itemsIn(snapshot: StoreSnapshot, prefix: Key, from: Key | null): Generator<StoredItem, void> {
  for (let after = from; ; ) {
    const page = snapshot.page(after, ITEMS_BYTES, prefix)
    const last = page.at(-1)
    if (last === undefined) return
    after = last.key
    yield* page
  }
}

function* membersOf(snapshot: StoreSnapshot, key: Key, root: Root): Generator<Member, void> {
  const prefix = asKey(partsOf(key, root.born) + MEMBERS[root.type])
  for (const { key: part, value } of itemsIn(snapshot, prefix, null))
    yield [root.type === 'list' ? '' : part.slice(prefix.length + POSITION_BYTES), value]
}
