/**
 * Divides the room for client sessions among their owners. Sessions and their results cost memory at every
 * replica, so there is a bound. Without shares, one user could take all of it, and no new client of anybody
 * else could write.
 */
import { OPERATORS } from '../../protocol/access.ts'
import type { ChainLimits } from '../limits.ts'
import type { CleanStore } from '../store/clean-store.ts'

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
