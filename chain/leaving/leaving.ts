/**
 * How a live member leaves its chain, and how a head leaves its place to become the tail (ARCHITECTURE §4).
 *
 * A head can only become the tail while it has no dirty entry. It holds writes back for that, but not for
 * ever, because the chain must go on without coordinators. So it may be *overtaken*:
 * 1. n1 -> n2 is to turn. n1 reports that all its entries have committed, and the manager hangs.
 * 2. n1 takes writes again, and gives one of them seq 8.
 * 3. The manager writes n2 -> n1, and n2 gives seq 8 to another write.
 * n1 cannot tell which of its dirty entries have committed, so it neither serves nor links. It leaves and
 * joins again, as if it had failed.
 */
import { type Replica, yields } from '../state.ts'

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
