import { mayGoBackToRelease05 } from '../../../protocol/release-0-5.ts'
import type { ReplicaOutbox } from '../../events.ts'
import { isServingHead, type Replica } from '../../state.ts'
import { appendAtHead, newestVersionOfKey } from '../../write-path.ts'
import { isDrainingWrites } from '../leaving/leaving.ts'
import { decodeStoredSlotMoveState, SLOT_MOVE_STATE_KEY } from './slot-records.ts'
import { appendSlotMoveState } from './slot-target.ts'
import { shiftAbove, versionOfLastEntry } from './version-shift.ts'

/**
 * Raises the head's versions above the floor of its configuration, if they are below it. So a version that a
 * lost write had is never given to another value (docs/internals/failover.md#versions-after-a-loss). That
 * waits for the end of an upgrade, because the HTTP port of 0.5.0 refuses an ETag with so many digits.
 *
 * @throws {DamagedRowError} the row that holds the shift is damaged.
 */
export function raiseVersionsToFloor(replica: Replica, out: ReplicaOutbox): void {
  const { config } = replica
  if (config?.versionFloor === undefined || !isServingHead(replica)) return
  const floor = config.versionFloor
  if (versionOfLastEntry(replica) >= floor || mayGoBackToRelease05(config) || isDrainingWrites(replica))
    return
  const state = decodeStoredSlotMoveState(newestVersionOfKey(replica, SLOT_MOVE_STATE_KEY))
  // A watch that has seen lost writes has a position among the versions that we skip. It resumes after the
  // last entry below them. That entry must be of our epoch, so that the watch is refused for its other stamp.
  appendAtHead(replica, { origin: null, writes: [], sessions: null }, out)
  appendSlotMoveState(replica, { ...state, shift: shiftAbove(replica, floor) }, [], out)
  out.note(`gives new writes versions above ${floor}`)
}
