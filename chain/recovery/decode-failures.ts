/** Handles messages and entries that this replica cannot decode, so that they are not resent forever. */
import { NO_SEQ, type ServerId } from '../../protocol/ids.ts'
import type { DecodeFailure, ReplicaOutbox } from '../events.ts'
import type { Replica } from '../state.ts'

/**
 * Records a decoding failure. The first failure only breaks the link, because the data may arrive intact next
 * time. After the second one, this replica does not link to that neighbour until the configuration changes.
 * An operator then decides which of the two servers to remove.
 */
export function recordDecodeFailure(
  replica: Replica,
  server: ServerId,
  unreadable: DecodeFailure,
  out: ReplicaOutbox,
): void {
  const { unreadable: before } = replica
  const times = before?.server === server && before.seq === unreadable.seq ? before.times + 1 : 1
  replica.unreadable = { ...unreadable, server, times, atMs: replica.nowMs }
  if (times === 2)
    out.note(`${describeDecodeFailure(replica)}: has no link to it until the configuration changes`)
}

/** Forgets a decoding failure if it has happened only once, and not again within `stallMs`. */
export function expireDecodeFailure(replica: Replica): void {
  const { unreadable, nowMs, limits } = replica
  if (unreadable?.times === 1 && unreadable.server !== null && nowMs - unreadable.atMs >= limits.stallMs)
    replica.unreadable = null
}

export const hasRepeatedDecodeFailure = ({ unreadable }: Replica, server: ServerId): boolean =>
  unreadable !== null && unreadable.server === server && unreadable.times > 1

/** Whether the replica's own log has an unreadable entry, so that its data is incomplete. */
export const hasCorruptLog = ({ unreadable }: Replica): boolean =>
  unreadable !== null && unreadable.server === null

/** Describes what the replica cannot decode, or returns null if there is no such problem. */
export function describeDecodeFailure({ unreadable }: Pick<Replica, 'unreadable'>): string | null {
  if (unreadable === null) return null
  const what = unreadable.seq === NO_SEQ ? 'a message' : `entry ${unreadable.seq}`
  return `cannot read ${what} of ${unreadable.server ?? 'its own log'}: ${unreadable.reason}`
}
