/**
 * Divides the memory for client sessions among users. Sessions and their results use memory at every replica,
 * so there is a limit. Without quotas, one user could use all of it, and no new client of another user could
 * write.
 */

import { NON_USER_SESSION_OWNER } from '../../../protocol/access.ts'
import type { ExactlyOnceWriteId } from '../../../protocol/client-messages.ts'
import type { Failure, WriteCommand, WriteResult } from '../../../protocol/commands.ts'
import { bytesOfWriteResult } from '../../../protocol/entry.ts'
import { newFailure } from '../../commands/validation.ts'
import type { ChainLimits } from '../../limits.ts'
import type { Replica } from '../../state.ts'
import type { CleanStore, SessionWriteResults } from '../../store/clean-store.ts'
import { dirtySessionIndex } from './session-state.ts'

/**
 * A user's quota is one tenth of the capacity that the other users leave free. So some capacity always
 * remains for a new user.
 */
const USER_QUOTA_DIVISOR = 10
/**
 * The idle timeout is divided by this for an owner that has used more than half of its quota. By default, an
 * hour becomes a minute.
 */
const SHORT_TIMEOUT_DIVISOR = 60

/**
 * Returns an owner's quota, in sessions or in bytes. Sessions of no user may take all that is left.
 *
 * @param own - the owner's usage.
 * @param all - the usage of all owners.
 * @param max - the limit for all owners together.
 */
export function sessionOwnerQuota(owner: string, own: number, all: number, max: number): number {
  const left = Math.max(0, max - (all - own))
  return owner === NON_USER_SESSION_OWNER ? left : Math.ceil(left / USER_QUOTA_DIVISOR)
}

/**
 * Returns how long a user's client sessions may be idle before they expire. The time is much shorter if the
 * user has used more than half of the quota. The reason is that an application leaves its old sessions behind
 * at each restart. With a full quota, it would have to wait an hour before it could open a new one.
 *
 * Early expiry is safe: a retry in an expired session fails, and is never executed twice.
 */
export function sessionIdleTimeoutMs(owner: string, store: CleanStore, limits: ChainLimits): number {
  const [own, all] = [store.sessionUse(owner), store.sessionUse()]
  const isOverHalfOfQuota =
    own.count * 2 > sessionOwnerQuota(owner, own.count, all.count, limits.sessionsMax) ||
    own.bytes * 2 > sessionOwnerQuota(owner, own.bytes, all.bytes, limits.resultBytesMax)
  return isOverHalfOfQuota ? limits.sessionIdleMs / SHORT_TIMEOUT_DIVISOR : limits.sessionIdleMs
}

/** Refuses to open a session if the owner's quota is used up. */
export function validateSessionQuota(replica: Replica, command: WriteCommand, owner: string): Failure | null {
  if (command.type !== 'open-session') return null
  const { chain, store, limits } = replica
  const dirty = dirtySessionIndex(replica)
  const own = store.sessionUse(owner).count + dirty.openingCountOf(owner)
  const all = store.sessionCount + dirty.openingCount
  if (own < sessionOwnerQuota(owner, own, all, limits.sessionsMax)) return null
  return newFailure(
    'OVERLOADED',
    `${chain}: you have ${own} client sessions open, and there is no room for one more; idle ones expire`,
  )
}

/**
 * Refuses a write if its client session already stores too many results, because every replica must keep them
 * in memory.
 *
 * The client's oldest unanswered request is never refused. A client confirms results in order, and only
 * confirmed results are dropped. So the session cannot shrink until that request is answered.
 *
 * @param clean - the session's committed results, or null if the entry that opens it is still dirty.
 */
export function validateSessionNotFull(
  replica: Replica,
  { session, requestNumber, answeredBelow }: ExactlyOnceWriteId,
  clean: SessionWriteResults | null,
): Failure | null {
  const { limits, chain } = replica
  const dirty = dirtySessionIndex(replica).resultsOf(session)
  const count = (clean?.count ?? 0) + dirty.count
  const bytes = (clean?.bytes ?? 0) + dirty.bytes
  const isFull = count >= limits.sessionResultsMax || bytes >= limits.sessionResultBytesMax
  if (!isFull || requestNumber === answeredBelow) return null
  return newFailure(
    'OVERLOADED',
    `${chain}: ${count} results with ${bytes} bytes of values are kept for client session ${session}, which has not acknowledged them`,
  )
}

/**
 * Refuses a write if the results stored for all sessions of its user have reached the user's quota.
 *
 * There is one exception, because a client can free stored results only by confirming them in a later write.
 * A write is accepted if it confirms all earlier results of its session, and its own result is no larger than
 * the results that it frees.
 */
export function validateStoredResultQuota(
  { store, limits, chain }: Replica,
  owner: string,
  { session, requestNumber, answeredBelow }: ExactlyOnceWriteId,
  result: WriteResult,
): Failure | null {
  const own = store.sessionUse(owner).bytes
  if (own < sessionOwnerQuota(owner, own, store.sessionUse().bytes, limits.resultBytesMax)) return null
  const freedBytes = store.results(session)?.bytes ?? 0
  if (requestNumber === answeredBelow && bytesOfWriteResult(result) <= freedBytes) return null
  return newFailure(
    'OVERLOADED',
    `${chain}: the results that are kept for your client sessions take ${own} bytes, and there is no room for more; those of idle ones expire`,
  )
}
