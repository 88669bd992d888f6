/** How a live member leaves its chain (ARCHITECTURE §4). */
import type { Replica } from './state.ts'

/**
 * Whether this replica, which is leaving, still ends what it has begun. A head takes no new writes meanwhile,
 * so that every client learns the outcome of its write. That has a limit, because a write cannot end while
 * another member is dead or the link to it broken.
 */
export const endsItsWork = ({ leavingSince, nowMs, limits }: Replica): boolean =>
  leavingSince !== null && nowMs - leavingSince < limits.retryMs * 4

/**
 * Reports that this replica no longer answers reads, if it is leaving. Clients that answer some by
 * themselves do so on its behalf, and must stop before.
 */
export function reportLeft(replica: Replica): void {
  const { leavingSince, delegations, waiters } = replica
  if (leavingSince === null || delegations.count > 0) return
  if (waiters.size === 0 || !endsItsWork(replica)) replica.reportState = 'left'
}
