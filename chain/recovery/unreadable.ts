/**
 * Messages and entries that this replica cannot read. They must not be sent again for ever without a way out.
 */
import { NO_SEQ, type ServerId } from '../../protocol/ids.ts'
import type { Outbox, Unreadable } from '../events.ts'
import type { Replica } from '../state.ts'

/**
 * Notes something unreadable. It may arrive whole the next time, so the first failure only breaks the link.
 * After the second one, this replica says nothing more to that neighbour until the configuration changes: an
 * operator decides which of the two goes.
 */
export function noteUnreadable(
  replica: Replica,
  server: ServerId,
  unreadable: Unreadable,
  out: Outbox,
): void {
  const { unreadable: before } = replica
  const times = before?.server === server && before.seq === unreadable.seq ? before.times + 1 : 1
  replica.unreadable = { ...unreadable, server, times, atMs: replica.nowMs }
  if (times === 2) out.note(`${unreadableText(replica)}: has no link to it until the configuration changes`)
}

/** Forgets a single failure that has not come again. */
export function forgetUnreadable(replica: Replica): void {
  const { unreadable, nowMs, limits } = replica
  if (unreadable?.times === 1 && unreadable.server !== null && nowMs - unreadable.atMs >= limits.stallMs)
    replica.unreadable = null
}

export const hasGivenUp = ({ unreadable }: Replica, server: ServerId): boolean =>
  unreadable !== null && unreadable.server === server && unreadable.times > 1

/** Whether its own log holds an unreadable entry, so that it is no whole copy. */
export const isDamaged = ({ unreadable }: Replica): boolean =>
  unreadable !== null && unreadable.server === null

/** Describes what the replica cannot read; null: it can read everything. */
export function unreadableText({ unreadable }: Pick<Replica, 'unreadable'>): string | null {
  if (unreadable === null) return null
  const what = unreadable.seq === NO_SEQ ? 'a message' : `entry ${unreadable.seq}`
  return `cannot read ${what} of ${unreadable.server ?? 'its own log'}: ${unreadable.reason}`
}
