/**
 * How a live member leaves its chain, and how a head steps down to become the tail (ARCHITECTURE §4).
 *
 * A head can only become the tail while it has no dirty entry. It holds writes back for that, but not for
 * ever, because the chain must go on without coordinators. So it may be *overtaken*:
 * 1. n1 -> n2 is to rotate. n1 reports that all its entries have committed, and the manager hangs.
 * 2. n1 takes writes again, and gives one of them seq 8.
 * 3. The manager writes n2 -> n1, and n2 gives seq 8 to another write.
 * n1 cannot tell which of its dirty entries have committed, so it neither serves nor links. It leaves and
 * joins again, as if it had failed.
 */

import type { Millis } from '../../protocol/ids.ts'
import { recallAll } from '../client-caches/delegations.ts'
import { failure } from '../commands/refusals.ts'
import type { ClientWrite, Outbox } from '../events.ts'
import type { Previous } from '../hooks.ts'
import { giveUpParked, park, parkEarly, takeEarly, takeUp } from '../parking/parked.ts'
import { abandonReads } from '../read-path.ts'
import { isHead, type Replica, selfMember } from '../state.ts'

declare module '../state.ts' {
  interface Extensions {
    /** Since when it has been leaving the chain, or its position as the head; null: it is not. */
    leavingSince: Millis | null
  }
}

/** Whether this replica is a head whose successor may become the head, or has done so unnoticed. */
export const yields = (replica: Replica): boolean => replica.config?.yielding === true && isHead(replica)

/**
 * Whether this replica, which is leaving, still ends what it has begun. A head takes no new writes meanwhile,
 * so that every client learns the outcome of its write. That has a limit, because a write cannot end while
 * another member is dead or the link to it broken.
 */
export const endsItsWork = ({ leavingSince, nowMs, limits }: Replica): boolean =>
  leavingSince !== null && nowMs - leavingSince < limits.retryMs * 4

/**
 * Reports that this head has yielded, or that this leaving replica no longer answers reads. A client with a
 * delegation answers reads on behalf of the replica, so `left` waits until all delegations have ended.
 */
export function reportLeft(replica: Replica): void {
  const { leavingSince, delegations, waiters, log } = replica
  if (leavingSince === null) return
  if (yields(replica)) {
    if (replica.serving)
      replica.reportState = endsItsWork(replica) && log.dirtyCount === 0 ? 'yielded' : 'member'
  } else if (delegations.count === 0 && (waiters.size === 0 || !endsItsWork(replica)))
    replica.reportState = 'left'
}

/** A new write must not overtake those that a yielding head has held back and takes up at its next tick. */
export const holdsWritesBack = (replica: Replica): boolean =>
  endsItsWork(replica) || (replica.parked.length > 0 && yields(replica))

/** A head that yields keeps the whole request, because it may remain the head. */
export function holdBack(replica: Replica, write: ClientWrite): void {
  const message = `${replica.self} takes no more writes of ${replica.chain}; ask the next head`
  if (yields(replica)) parkEarly(replica, write, failure('NOT_HEAD', message))
  else park(replica, write.request, failure('NOT_HEAD', message))
}

/** Ends the wait of parked requests. A head that has yielded in vain carries out the writes that it held. */
export function tendParked(replica: Replica, out: Outbox): void {
  if (yields(replica) && !endsItsWork(replica)) takeUp(replica, takeEarly(replica), out)
  giveUpParked(replica, out)
}

const hasYielded = ({ config, wasHead }: Previous): boolean => wasHead && config?.yielding === true

/** Whether the new configuration finds this replica overtaken. */
export function isOvertaken(replica: Replica, previous: Previous): boolean {
  // Rule: overtaken-head-serves
  const isAhead = replica.isOvertaken || (hasYielded(previous) && replica.log.dirtyCount > 0)
  return isAhead && selfMember(replica) !== null && !isHead(replica)
}

/** Begins to leave or to yield if the new configuration says so. */
export function beginLeaving(replica: Replica, previous: Previous, out: Outbox): void {
  const isLeaving = selfMember(replica)?.leaving === true
  if (hasYielded(previous)) replica.leavingSince = null // a leave that follows gets its own full time
  replica.leavingSince = isLeaving ? (replica.leavingSince ?? replica.nowMs) : null
  if (yields(replica)) replica.leavingSince = replica.nowMs
  if (!isLeaving) return
  abandonReads(replica, 'is leaving the chain', out)
  recallAll(replica, out)
}
