import { isReservedKey } from '../../../protocol/collections.ts'
import type { ReplicaOutbox } from '../../events.ts'
import { isServingHead, type Replica } from '../../state.ts'
import { appendAtHead, newestVersionOfKey } from '../../write-path.ts'
import { isDrainingWrites } from '../leaving/leaving.ts'
import { ownedKeyFilter } from '../slots/slot-owner.ts'
import { decodeStoredSlotMoveState, SLOT_MOVE_STATE_KEY } from '../slots/slot-records.ts'
import { appendSlotMoveState } from '../slots/slot-target.ts'
import { shiftAbove, versionOfLastEntry } from './versions.ts'

/**
 * Raises the head's versions above the floor of its configuration, if they are below it. So a version that a
 * lost write had is never given to another value (docs/internals/failover.md#versions-after-a-loss).
 *
 * @throws {DamagedRowError} the row that holds the shift is damaged.
 */
// Mutant: versions-below-floor
export function raiseVersionsToFloor(replica: Replica, out: ReplicaOutbox): void {
  const { config } = replica
  if (config?.versionFloor === undefined || !isServingHead(replica)) return
  const floor = config.versionFloor
  if (versionOfLastEntry(replica) >= floor || isDrainingWrites(replica)) return
  const state = decodeStoredSlotMoveState(newestVersionOfKey(replica, SLOT_MOVE_STATE_KEY))
  // A watch that has seen lost writes has a position among the versions that we skip. It resumes after the
  // last entry below them. That entry must be of our epoch, so that the watch is refused for its other stamp.
  appendAtHead(replica, { origin: null, writes: [], sessions: null }, out)
  appendSlotMoveState(replica, { ...state, shift: shiftAbove(replica, floor) }, [], out)
  out.note(`gives new writes versions above ${floor}`)
}

/**
 * Raises the versions at the server that a chain was reset to, and writes its dirty values again, so that
 * they get new versions, too. Their old ones may have named other values:
 * 1. The head n1 logs a write with version 8, and is cut off.
 * 2. The next head gives version 8 to another value, which a client reads.
 * 3. The chain is reset to n1, which commits its entry. The client's `ifVersion: 8` would match.
 * Dropping the dirty entries would lose more writes, because most of them were acknowledged.
 *
 * @throws {DamagedRowError} the row that holds the shift is damaged.
 */
export function raiseVersionsAfterReset(replica: Replica, out: ReplicaOutbox): void {
  const { config, log } = replica
  if (!config?.wentOnAlone?.isReset || log.commit.epoch >= config.wentOnAlone.epoch) return
  raiseVersionsToFloor(replica, out)
  const { versionFloor = Number.POSITIVE_INFINITY } = config
  if (!isServingHead(replica) || isDrainingWrites(replica) || versionOfLastEntry(replica) < versionFloor)
    return
  // Go by the versions, because a power cut may have interrupted an earlier call.
  const writes = [...log.dirtyKeys()]
    .flatMap((key) => log.newestDirtyVersion(key) ?? [])
    .flatMap(({ version, write }) => (version < versionFloor ? write : []))
  // The copy of another chain's key must keep its version, or the store would ignore the newer copies.
  const isOwn = ownedKeyFilter(replica)
  // Mutant: reset-keeps-dirty-versions
  for (const write of writes)
    if (write.value !== null && !isReservedKey(write.key) && isOwn?.(write.key) !== false)
      appendAtHead(replica, { origin: null, writes: [write], sessions: null }, out)
}
