import type { Replica } from '../../../chain/state.ts'
import type { ServerIncarnation } from '../../../protocol/chain-config.ts'
import { predecessorOf, successorOf } from '../../../protocol/chain-config.ts'
import { assertInvariant } from './violation.ts'

type FindReplica = (server: string) => Replica | null

/** Checks the invariants between neighbouring replicas, after either has changed (Chain Replication §3). */
export function checkAdjacentReplicaInvariants(replica: Replica, find: FindReplica): void {
  const { config, self } = replica
  if (config === null || !replica.alive) return
  const above = incarnationOf(predecessorOf(config, self), find)
  if (above !== null) checkPair(above, replica)
  const below = incarnationOf(successorOf(config, self), find)
  if (below !== null) checkPair(replica, below)
}

function incarnationOf(member: ServerIncarnation | null, find: FindReplica): Replica | null {
  const replica = member === null ? null : find(member.server)
  return replica?.alive === true && replica.incarnation === member?.incarnation ? replica : null
}

function checkPair(above: Replica, below: Replica): void {
  if (above.config === null || above.config.epoch !== below.config?.epoch) return
  if (predecessorOf(above.config, below.self)?.server !== above.self) return
  if (above.serving && below.serving) {
    const last = below.log.lastPosition
    assertInvariant(
      'UpdatePropagation',
      last.seq < above.log.base.seq || above.log.has(last),
      `${below.chain}: ${below.self}`,
      () =>
        `holds ${last.epoch}/${last.seq}, which its predecessor ${above.self} does not (${above.log.last})`,
    )
  }
  checkInprocess(above, below)
}

/**
 * Checks the Inprocess Requests Invariant of chain replication. The successor (`below`) holds at least the
 * entries that its predecessor (`above`) counts as received, and at most those that it has sent.
 */
function checkInprocess(above: Replica, below: Replica): void {
  const down = above.downstream
  const up = below.upstream
  if (down === null || up === null || !up.linked) return
  const sameLink =
    down.server === below.self &&
    up.server === above.self &&
    down.incarnation === below.incarnation &&
    up.incarnation === above.incarnation &&
    down.attempt === up.attempt
  if (!sameLink) return
  assertInvariant(
    'InprocessRequests',
    down.received <= below.log.last && below.log.last <= down.sent && down.sent <= above.log.last,
    `${above.chain}: ${above.self} to ${below.self}`,
    () =>
      `received ${down.received} <= held ${below.log.last} <= sent ${down.sent} <= held above ${above.log.last} does not hold`,
  )
}
