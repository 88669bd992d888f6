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
  decodeFailure: DecodeFailure,
  out: ReplicaOutbox,
): void {
  const { decodeFailure: before } = replica
  const times = before?.server === server && before.seq === decodeFailure.seq ? before.times + 1 : 1
  replica.decodeFailure = { ...decodeFailure, server, times, atMs: replica.nowMs }
  if (times === 2)
    out.note(`${describeDecodeFailure(replica)}: has no link to it until the configuration changes`)
}

/** Forgets a decoding failure if it has happened only once, and not again within `stallMs`. */
export function expireDecodeFailure(replica: Replica): void {
  const { decodeFailure, nowMs, limits } = replica
  if (
    decodeFailure?.times === 1 &&
    decodeFailure.server !== null &&
    nowMs - decodeFailure.atMs >= limits.stallMs
  )
    replica.decodeFailure = null
}

export const hasRepeatedDecodeFailure = ({ decodeFailure }: Replica, server: ServerId): boolean =>
  decodeFailure !== null && decodeFailure.server === server && decodeFailure.times > 1

/** Whether the replica's own log has an unreadable entry, so that its data is incomplete. */
export const hasCorruptLog = ({ decodeFailure }: Replica): boolean =>
  decodeFailure !== null && decodeFailure.server === null

/** Describes what the replica cannot decode, or returns null if there is no such problem. */
export function describeDecodeFailure({ decodeFailure }: Pick<Replica, 'decodeFailure'>): string | null {
  if (decodeFailure === null) return null
  const what = decodeFailure.seq === NO_SEQ ? 'a message' : `entry ${decodeFailure.seq}`
  return `cannot read ${what} of ${decodeFailure.server ?? 'its own log'}: ${decodeFailure.reason}`
}
