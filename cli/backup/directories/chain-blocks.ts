/** Encodes one copy of a chain as the blocks of a backup. */

import { isReservedKey, TOMBSTONE_KEY_PREFIX } from '../../../protocol/collections.ts'
import { rangesContainSlot, type SlotRange, slotOfKey } from '../../../protocol/slots.ts'
import {
  BACKUP_FORMAT_VERSION,
  type BackupChainHeader,
  countItemsAndKeysInBlock,
  type ItemBlock,
  ItemBlockBuilder,
  payloadOfBlock,
} from '../../../server/data/backup/format.ts'
import { itemsToBackUp } from '../../../server/data/backup/items-to-back-up.ts'
import type { UncountedSnapshot } from '../../../storage/durable-store.ts'
import { decodeLegacyPartKey } from '../legacy-layout.ts'
import type { ChainCopy } from './server-copies.ts'

export interface ChainBlocks {
  readonly header: BackupChainHeader
  blocks(): Iterable<ItemBlock>
}

/** Up to this directory format, collections have the layout of legacy-layout.ts. */
const LAST_LEGACY_FORMAT = 2

/**
 * Reads the whole copy once, because the header has the number of keys.
 * @throws if a row is damaged or missing.
 */
export function toChainBlocks(
  { chain, server, snapshot }: ChainCopy,
  { clusterId, slots }: { readonly clusterId: string; readonly slots: readonly SlotRange[] },
): ChainBlocks {
  const isLegacy = server.format <= LAST_LEGACY_FORMAT
  const blocks = () => (isLegacy ? legacyItemsToBackUp : itemsToBackUp)(snapshot, slots)
  const keys = blocks().reduce(
    (sum, { bytes }) => sum + countItemsAndKeysInBlock(payloadOfBlock(bytes)).keys,
    0,
  )
  const header = { chain, clusterId, server: server.id, ...snapshot.applied, keys, slots }
  return { header: isLegacy ? header : { ...header, format: BACKUP_FORMAT_VERSION }, blocks }
}

/** Yields the store's own items, as the backups of those releases had them. `restore` converts them. */
function* legacyItemsToBackUp(
  snapshot: UncountedSnapshot,
  slots: readonly SlotRange[],
): Generator<ItemBlock, void> {
  const block = new ItemBlockBuilder()
  for (const run of snapshot.runs())
    for (const item of run) {
      const owner = isReservedKey(item.key) ? decodeLegacyPartKey(item.key)?.key : item.key
      const isWanted =
        owner === undefined
          ? item.key.startsWith(TOMBSTONE_KEY_PREFIX)
          : rangesContainSlot(slots, slotOfKey(owner))
      if (isWanted) block.addItem(item)
      if (block.isFull) yield block.take()
    }
  yield block.take()
}
