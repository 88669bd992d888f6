/** Everything that time alone causes: retries, heartbeats, suspicion, and the start of background work. */
import { asMillis } from '../protocol/ids.ts'
import { allowBackgroundWork, hasBackgroundWork } from './background/background.ts'
import { giveUpChanges } from './changefeed/changes.ts'
import { takeUp } from './configuration.ts'
import type { Outbox } from './events.ts'
import { forgetUnwantedReads } from './expiry/expiry-reads.ts'
import { endsItsWork } from './leaving/leaving.ts'
import { advance, relinkUpstream, requestLink } from './link-upstream.ts'
import { giveUpParked, takeEarly } from './parking/parked.ts'
import { repeatQuestion } from './read-path.ts'
import { forgetUnread } from './recovery/unreadable.ts'
import { sendSlotsQuery } from './slots/slot-reads.ts'
import { sweepSlots } from './slots/slot-target.ts'
import { isHead, type Replica, targetOf, yields } from './state.ts'
import { giveUpBehindReads } from './weak-reads/weak-reads.ts'

export function onTick(replica: Replica, out: Outbox): void {
  if (replica.delegations.count > 0) {
    replica.delegations.expire(replica.nowMs)
    advance(replica, out)
  }
  repairUpstream(replica, out)
  repeatQuestion(replica)
  forgetUnwantedReads(replica, out)
  giveUpBehindReads(replica, out)
  giveUpChanges(replica, out)
  forgetUnread(replica)
  suspectNeighbours(replica)
  tendParked(replica, out)
  sendSlotsQuery(replica, out)
  sweepSlots(replica, out)
  allowBackgroundWork(replica)
}

/** Ends the wait of parked requests. A head that has yielded in vain carries out the writes that it held. */
export function tendParked(replica: Replica, out: Outbox): void {
  if (yields(replica) && !endsItsWork(replica)) takeUp(replica, takeEarly(replica), out)
  giveUpParked(replica, out)
}

/** Whether nothing here waits for a retry or a timeout. Ticks may be rare then, unless a key expires. */
export const waitsForNothing = (replica: Replica): boolean =>
  replica.log.dirtyCount === 0 &&
  replica.question === null &&
  replica.behindReads.length + replica.waitingChanges.length + replica.parked.length === 0 &&
  replica.verdicts.count === 0 &&
  !hasBackgroundWork(replica) &&
  replica.delegations.count === 0 &&
  replica.upstream?.linked !== false &&
  replica.slots.sweep === null &&
  !replica.config?.joining &&
  !replica.config?.moving

/** Whether this replica may have to delete a key before even the rarest tick comes. */
export function expiresSoon(replica: Replica): boolean {
  const { store, wallMs, limits, background } = replica
  if (!isHead(replica)) return false
  return store.expired(asMillis(wallMs + limits.stallMs), 1, background.expiryFrom).length > 0
}

export function repairUpstream(replica: Replica, out: Outbox): void {
  const { upstream, incoming, limits, nowMs } = replica
  if (upstream === null) return
  if (!upstream.linked) {
    if (nowMs - upstream.requestedAt >= limits.retryMs) requestLink(replica, out)
    return
  }
  const silent = nowMs - upstream.heardAt >= limits.retryMs * 4
  const stuck =
    incoming !== null && incoming.upTo === null && nowMs - incoming.progressAt >= limits.retryMs * 8
  if (stuck) incoming.progressAt = nowMs
  if (silent || stuck) relinkUpstream(replica, out)
}

/** Reports a link that has stalled although both ends may be well (traps 15, 16). The manager decides. */
function suspectNeighbours(replica: Replica): void {
  const { upstream, downstream, limits, nowMs } = replica
  const above = upstream !== null && nowMs - upstream.heardAt >= limits.stallMs ? upstream.server : null
  const expected = replica.serving ? targetOf(replica) : null
  const below =
    downstream !== null && expected !== null && nowMs - downstream.heardAt >= limits.stallMs
      ? downstream.server
      : null
  replica.suspects = below ?? above
}
