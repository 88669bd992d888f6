/**
 * Divides the room for client sessions among their owners. Sessions and their results cost memory at every
 * replica, so there is a bound. Without shares, one user could take all of it, and no new client of anybody
 * else could write.
 */

import { OPERATORS } from '../../protocol/access.ts'
import type { RequestIdentity } from '../../protocol/client-messages.ts'
import type { Failure, WriteCommand, WriteResult } from '../../protocol/commands.ts'
import { resultBytes } from '../../protocol/entry.ts'
import { failure } from '../commands/refusals.ts'
import type { ChainLimits } from '../limits.ts'
import type { Replica } from '../state.ts'
import type { CleanStore, SessionResults } from '../store/clean-store.ts'
import { dirtySessionsOf } from './session-state.ts'

/**
 * A user may take this fraction of what the others have left, so there is always something left for one more
 * user.
 */
const USERS_SHARE = 10

/** @param own - what this owner has. @param all - what everybody has. @param max - what there is. */
export function shareOf(owner: string, own: number, all: number, max: number): number {
  const left = Math.max(0, max - (all - own))
  return owner === OPERATORS ? left : Math.ceil(left / USERS_SHARE)
}

/**
 * Returns how long a session of this owner may be idle. The time is short for an owner who has more than half
 * of his share: restarted programs leave sessions behind, and he would otherwise wait an hour for new ones. A
 * request that is repeated after that time hears that its session has expired; it never happens twice.
 */
export function sessionIdleMsOf(owner: string, store: CleanStore, limits: ChainLimits): number {
  const [own, all] = [store.sessionUse(owner), store.sessionUse()]
  const isCrowded =
    own.count * 2 > shareOf(owner, own.count, all.count, limits.sessionsMax) ||
    own.bytes * 2 > shareOf(owner, own.bytes, all.bytes, limits.resultBytesMax)
  return isCrowded ? limits.sessionIdleMs / CROWDED : limits.sessionIdleMs
}

const CROWDED = 60

/** Refuses to open a session for an owner who has used up his share. */
export function refuseSession(replica: Replica, command: WriteCommand, owner: string): Failure | null {
  if (command.type !== 'open-session') return null
  const { chain, store, limits } = replica
  const dirty = dirtySessionsOf(replica)
  const own = store.sessionUse(owner).count + dirty.openingCountOf(owner)
  const all = store.sessionCount + dirty.openingCount
  if (own < shareOf(owner, own, all, limits.sessionsMax)) return null
  return failure(
    'OVERLOADED',
    `${chain}: you have ${own} client sessions open, and there is no room for one more; idle ones expire`,
  )
}

/**
 * Every replica keeps these results, and a snapshot carries those of one session in one page. The lowest
 * request that its client has no answer to is never refused: all others may have been answered, and only its
 * own answer, or its own entry, lets them be forgotten.
 */
export function refuseFullSession(
  replica: Replica,
  { session, requestNumber, answeredBelow }: RequestIdentity,
  clean: SessionResults | null,
): Failure | null {
  const { limits, chain } = replica
  const dirty = dirtySessionsOf(replica).resultsOf(session)
  const count = (clean?.count ?? 0) + dirty.count
  const bytes = (clean?.bytes ?? 0) + dirty.bytes
  const isFull = count >= limits.sessionResultsMax || bytes >= limits.sessionResultBytesMax
  if (!isFull || requestNumber === answeredBelow) return null
  return failure(
    'OVERLOADED',
    `${chain}: ${count} results with ${bytes} bytes of values are kept for client session ${session}, which has not said that they arrived`,
  )
}

/**
 * Bounds the results that are kept for all sessions of one owner. There is one exception: a request that lets
 * all earlier results of its session be forgotten is taken if its own result is no larger than they are.
 * Otherwise a client that is refused could never say that it has its results.
 */
export function refuseResult(
  { store, limits, chain }: Replica,
  owner: string,
  { session, requestNumber, answeredBelow }: RequestIdentity,
  result: WriteResult,
): Failure | null {
  const own = store.sessionUse(owner).bytes
  if (own < shareOf(owner, own, store.sessionUse().bytes, limits.resultBytesMax)) return null
  const held = store.results(session)?.bytes ?? 0
  if (requestNumber === answeredBelow && resultBytes(result) <= held) return null
  return failure(
    'OVERLOADED',
    `${chain}: the results that are kept for your client sessions take ${own} bytes, and there is no room for more; those of idle ones expire`,
  )
}
