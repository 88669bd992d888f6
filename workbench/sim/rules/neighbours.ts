import type { Replica } from '../../../chain/state.ts'
import type { ServerIncarnation } from '../../../protocol/chain-config.ts'
import { predecessorOf, successorOf } from '../../../protocol/chain-config.ts'
import { assertInvariant } from './violation.ts'

type FindReplica = (server: string) => Replica | null

/** Checks the invariants between neighbouring replicas, after either has changed (Chain Replication §3). */
export function checkNeighbourInvariants(replica: Replica, find: FindReplica): void {
  const { config, self } = replica
  if (config === null || !replica.alive) return
  const predecessor = findLiveReplica(predecessorOf(config, self), find)
  if (predecessor !== null) checkPair(predecessor, replica)
  const successor = findLiveReplica(successorOf(config, self), find)
  if (successor !== null) checkPair(replica, successor)
}

function findLiveReplica(member: ServerIncarnation | null, find: FindReplica): Replica | null {
  const replica = member === null ? null : find(member.server)
  return replica?.alive === true && replica.incarnation === member?.incarnation ? replica : null
}

function checkPair(predecessor: Replica, successor: Replica): void {
  if (predecessor.config === null || predecessor.config.epoch !== successor.config?.epoch) return
  if (predecessorOf(predecessor.config, successor.self)?.server !== predecessor.self) return
  if (predecessor.serving && successor.serving) {
    const last = successor.log.lastPosition
    assertInvariant(
      'UpdatePropagation',
      last.seq < predecessor.log.base.seq || predecessor.log.has(last),
      `${successor.chain}: ${successor.self}`,
      () =>
        `holds ${last.epoch}/${last.seq}, which its predecessor ${predecessor.self} does not (${predecessor.log.last})`,
    )
  }
  checkInprocessRequests(predecessor, successor)
}

/**
 * Checks the Inprocess Requests Invariant of chain replication. The successor holds at least the
 * entries that its predecessor counts as received, and at most those that it has sent.
 */
function checkInprocessRequests(predecessor: Replica, successor: Replica): void {
  const { downstream } = predecessor
  if (downstream === null || !successor.upstream?.linked || !agreeOnLink(predecessor, successor)) return
  assertInvariant(
    'InprocessRequests',
    downstream.received <= successor.log.last &&
      successor.log.last <= downstream.sent &&
      downstream.sent <= predecessor.log.last,
    `${predecessor.chain}: ${predecessor.self} to ${successor.self}`,
    () =>
      `received ${downstream.received} <= held ${successor.log.last} <= sent ${downstream.sent} <= predecessor's last ${predecessor.log.last} does not hold`,
  )
}

/** Whether both ends of a link name each other's current incarnation and the same attempt to link. */
export function agreeOnLink(predecessor: Replica, successor: Replica): boolean {
  const { downstream } = predecessor
  const { upstream } = successor
  if (downstream === null || upstream === null) return false
  return (
    downstream.server === successor.self &&
    upstream.server === predecessor.self &&
    downstream.incarnation === successor.incarnation &&
    upstream.incarnation === predecessor.incarnation &&
    downstream.attempt === upstream.attempt
  )
}
