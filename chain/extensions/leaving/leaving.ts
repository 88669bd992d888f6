/**
 * How a live member leaves its chain, and how a head *yields*, which means that it steps down to become the
 * tail (docs/internals/failover.md).
 *
 * A head can become the tail only while it has no dirty entry. So it holds writes back, but not forever,
 * because the chain must keep working without coordinators. It may therefore be *overtaken*:
 * 1. The chain n1 -> n2 is to rotate. n1 reports that all its entries have committed, and the manager hangs.
 * 2. n1 accepts writes again, and gives one of them seq 8.
 * 3. The manager writes n2 -> n1, and n2 gives seq 8 to another write. n1 cannot tell which of its dirty
 *    entries have committed, so it neither serves nor links to other members. It leaves and joins again,
 *    as if it had failed.
 */

import type { ReplicaReport } from '../../../protocol/cluster.ts'
import type { Failure } from '../../../protocol/commands.ts'
import type { Millis } from '../../../protocol/ids.ts'
import { newFailure } from '../../commands/validation.ts'
import type { ClientWrite, ReplicaOutbox } from '../../events.ts'
import type { PreviousConfigAndRole } from '../../hooks.ts'
import { failAllWaitingReads } from '../../read-path.ts'
import { timeoutWithRoundTripMs } from '../../round-trip.ts'
import { isHead, ownMemberRecord, type Replica } from '../../state.ts'
import { recallAllCacheDelegations } from '../client-caches/delegations.ts'
import { holdWrite } from '../waiting-writes/hold-and-release.ts'

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    /**
     * Null unless this replica is leaving the chain or yielding as the head. The timeout of draining counts
     * from this time, so it is moved forward while clients still cache keys.
     */
    leavingSince: Millis | null
  }
}

/** The timeout of draining, as a multiple of `retryMs`. */
const DRAIN_TIMEOUT_RETRIES = 4

/**
 * Whether this replica is a head that is yielding. Its successor may already have become the head, and this
 * replica may not know that yet.
 */
export const isYieldingHead = (replica: Replica): boolean =>
  replica.config?.yielding === true && isHead(replica)

/**
 * Whether this leaving replica is still draining its pending writes. A head accepts no new writes meanwhile,
 * so that every client learns the outcome of its write. Draining has a timeout, because a write cannot commit
 * while another member or a link is down.
 *
 * Draining begins only when no client caches keys. Otherwise all writes would wait for a dead client.
 */
export const isDrainingWrites = (replica: Replica): boolean =>
  replica.leavingSince !== null &&
  replica.delegations.count === 0 &&
  replica.nowMs - replica.leavingSince <
    timeoutWithRoundTripMs(replica, replica.limits.retryMs * DRAIN_TIMEOUT_RETRIES)

/**
 * Restarts the timeout of draining while clients cache keys, because draining begins only after that. Called
 * at each tick.
 */
export function postponeDrainingWhileDelegating(replica: Replica): void {
  if (replica.leavingSince !== null && replica.delegations.count > 0) replica.leavingSince = replica.nowMs
}

/**
 * Updates the `reportState` of a replica that yields or leaves. A head that yields reports `yielded` once it
 * has no dirty entry. A leaving replica reports `left` only when no client may cache its keys any more,
 * because such a client answers reads on the replica's behalf.
 *
 * @returns the report with the new state.
 */
export function recordLeavingProgress(replica: Replica, report: ReplicaReport): ReplicaReport {
  const { leavingSince, delegations, writesAwaitingCommit, log } = replica
  if (leavingSince === null) return report
  if (isYieldingHead(replica)) {
    if (replica.serving)
      replica.reportState = isDrainingWrites(replica) && log.dirtyCount === 0 ? 'yielded' : 'member'
  } else if (delegations.count === 0) {
    const awaitsCommits = writesAwaitingCommit.length > 0 && isDrainingWrites(replica)
    if (!awaitsCommits) replica.reportState = 'left'
  }
  return { ...report, state: replica.reportState }
}

/**
 * Holds a write while this head drains its writes, in order to leave or to yield. If a yielding head has
 * stopped draining but earlier writes are still held, the new write also waits, to keep their order.
 *
 * @returns whether the write was held, or refused because too many are held.
 */
export function holdWriteWhileLeaving(replica: Replica, write: ClientWrite, out: ReplicaOutbox): boolean {
  if (replica.leavingSince === null) return false
  const isYielding = isYieldingHead(replica)
  const hasHeldWrites = isYielding && replica.waitingWrites.heldCount('yielding-head') > 0
  if (!isDrainingWrites(replica) && !hasHeldWrites) return false
  holdWrite(replica, write, isYielding ? 'yielding-head' : 'leaving-head', out)
  return true
}

export const askNextHeadFailure = ({ self, chain }: Replica): Failure =>
  newFailure('NOT_HEAD', `${self} takes no more writes of ${chain}; ask the next head`)

/** Whether this replica was a yielding head in the previous configuration. */
const wasYieldingHead = ({ config, wasHead }: PreviousConfigAndRole): boolean =>
  wasHead && config?.yielding === true

/**
 * Whether this member has been *overtaken*: it was replaced as a yielding head while it had dirty entries. It
 * stays overtaken for as long as it is a member other than the head.
 */
export function isOvertakenHead(replica: Replica, previous: PreviousConfigAndRole): boolean {
  // Mutant: overtaken-head-serves
  const isAhead = replica.isOvertaken || (wasYieldingHead(previous) && replica.log.dirtyCount > 0)
  return isAhead && ownMemberRecord(replica) !== null && !isHead(replica)
}

/**
 * Begins to leave the chain, or to yield as the head, if the new configuration says so, and otherwise stops
 * doing so. Both recall all delegations. A leaving member also fails its waiting reads.
 */
export function beginLeavingOrYieldingIfOrdered(
  replica: Replica,
  previous: PreviousConfigAndRole,
  out: ReplicaOutbox,
): void {
  const isLeaving = ownMemberRecord(replica)?.leaving === true
  const isYielding = isYieldingHead(replica)
  // A leave keeps its timeout across epochs. Each yield gets a new one, and so does a leave after a yield.
  const needsNewTimeout = replica.leavingSince === null || isYielding || wasYieldingHead(previous)
  if (!isLeaving && !isYielding) replica.leavingSince = null
  else if (needsNewTimeout) replica.leavingSince = replica.nowMs
  if (isLeaving) failAllWaitingReads(replica, 'is leaving the chain', out)
  if (replica.leavingSince !== null) recallAllCacheDelegations(replica, out)
}
