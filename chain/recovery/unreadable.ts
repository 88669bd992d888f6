/**
 * Messages and entries that this replica cannot read. They must not be sent again for ever without a way out.
 */
import { NO_SEQ, type ServerId } from '../../protocol/ids.ts'
import type { Outbox, Unread } from '../events.ts'
import type { Replica } from '../state.ts'

/**
 * Notes something unreadable. It may arrive whole the next time, so the first failure only breaks the link.
 * After the second one, this replica says nothing more to that neighbour until the configuration changes: an
 * operator decides which of the two goes.
 */
export function noteUnread(replica: Replica, server: ServerId, unread: Unread, out: Outbox): void {
  const { unread: before } = replica
  const times = before?.server === server && before.seq === unread.seq ? before.times + 1 : 1
  replica.unread = { ...unread, server, times, atMs: replica.nowMs }
  if (times === 2) out.note(`${unreadText(replica)}: has no link to it until the configuration changes`)
}

/** Forgets a single failure that has not come again. */
export function forgetUnread(replica: Replica): void {
  const { unread, nowMs, limits } = replica
  if (unread?.times === 1 && unread.server !== null && nowMs - unread.atMs >= limits.stallMs)
    replica.unread = null
}

export const hasGivenUp = ({ unread }: Replica, server: ServerId): boolean =>
  unread !== null && unread.server === server && unread.times > 1

/** Whether its own log holds an unreadable entry, so that it is no whole copy. */
export const isDamaged = ({ unread }: Replica): boolean => unread !== null && unread.server === null

/** Describes what the replica cannot read; null: it can read everything. */
export function unreadText({ unread }: Pick<Replica, 'unread'>): string | null {
  if (unread === null) return null
  const what = unread.seq === NO_SEQ ? 'a message' : `entry ${unread.seq}`
  return `cannot read ${what} of ${unread.server ?? 'its own log'}: ${unread.reason}`
}
