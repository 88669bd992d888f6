import type { Failure } from '../../../protocol/commands.ts'
import { NO_STAMP } from '../../../protocol/ids.ts'
import { newFailure } from '../../commands/validation.ts'
import { isLeaseValid, type Replica } from '../../state.ts'
import { type LocatedPosition, stampAt, versionAtSeq, versionOfLastEntry } from '../versions/versions.ts'
import type { WaitingChangefeedRequest } from './waiting-requests.ts'

/** Whether the log has an entry at `seq`, but not the one that the client has seen. */
export const hasOtherStamp = (replica: Replica, { stamp, seq }: LocatedPosition): boolean =>
  stamp !== NO_STAMP && (stampAt(replica, seq) ?? stamp) !== stamp

/**
 * Whether the client's position belongs to another log, because the chain was restored or reset since. A
 * client sees only committed entries, and every serving member has all of those. So there are two signs of
 * another log:
 * - The position was beyond this replica's last entry when the request arrived. This counts only with a
 *   lease, because a replica without one may have been removed from the chain and may just be behind. An idle
 *   server has no lease, so the request waits for one. The sign still counts if the log grows past the
 *   position meanwhile.
 * - The committed entry at that seq has another stamp.
 */
export const isOfOtherLog = (replica: Replica, { seen, isBeyondLog }: WaitingChangefeedRequest): boolean => {
  const { log } = replica
  if (isBeyondLog && isLeaseValid(replica)) return true
  return seen.some((position) => position.seq <= log.commit.seq && hasOtherStamp(replica, position))
}

/**
 * Whether the log has grown past a client's position that was beyond it. The watch must then end even if no
 * lease comes in time, because a repeated request would find its position in the log and silently skip
 * changes. There is no such risk if the entry there has another stamp, as at a removed head that still
 * takes writes.
 */
export const hasLogPassedPosition = (
  replica: Replica,
  { seen, isBeyondLog }: WaitingChangefeedRequest,
): boolean =>
  isBeyondLog &&
  seen.every((position) => position.seq <= replica.log.last && !hasOtherStamp(replica, position))

/**
 * Returns the failure for a watch that cannot continue: `POSITION_LOST` if the log no longer reaches back to
 * its position, and otherwise `LOG_SET_BACK`.
 */
export const cannotResumeFailure = (replica: Replica, { version, seq }: LocatedPosition): Failure => {
  const { self, chain, log } = replica
  const isDiscarded = !log.reaches(seq)
  const why = isDiscarded
    ? `${self} keeps the changes of ${chain} from version ${versionAtSeq(replica, log.start.seq) + 1} on, and no longer from ${version + 1} on`
    : `the log of ${chain} was rolled back since version ${version}, by a restore or a reset, and ends with ${versionOfLastEntry(replica)} now`
  return newFailure(
    isDiscarded ? 'POSITION_LOST' : 'LOG_SET_BACK',
    `watch: ${why}; discard your copy, and watch again with snapshot: true`,
  )
}
