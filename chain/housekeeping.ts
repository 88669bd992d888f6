/** Everything that time alone causes: retries, heartbeats, suspicion, expiry, lapsed sessions. */
import { asMillis, type SessionId } from '../protocol/ids.ts'
import { giveUpChanges } from './changes.ts'
import { takeUp } from './configuration.ts'
import type { Outbox } from './events.ts'
import { deadKeys } from './graves.ts'
import { endsItsWork } from './leaving.ts'
import { advance, relinkUpstream, requestLink } from './link-upstream.ts'
import { giveUpParked, takeEarly } from './parked.ts'
import { repeatQuestion } from './read-path.ts'
import { sessionIdleMsOf } from './session-places.ts'
import { ownKeys } from './slot-owner.ts'
import { sendSlotsQuery } from './slot-reads.ts'
import { sweepSlots } from './slot-target.ts'
import { isHead, type Replica, targetOf, yields } from './state.ts'
import { forgetUnread } from './unread.ts'
import { giveUpBehindReads } from './weak-reads.ts'
import { appendAtHead, newestOf } from './write-path.ts'

export function onTick(replica: Replica, out: Outbox): void {
  if (replica.delegations.count > 0) {
    replica.delegations.expire(replica.nowMs)
    advance(replica, out)
  }
  repairUpstream(replica, out)
  repeatQuestion(replica)
  giveUpBehindReads(replica, out)
  giveUpChanges(replica, out)
  forgetUnread(replica)
  suspectNeighbours(replica)
  tendParked(replica, out)
  sendSlotsQuery(replica, out)
  sweepSlots(replica, out)
  if (isHead(replica) && replica.serving) lapse(replica, out)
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
  replica.delegations.count === 0 &&
  replica.upstream?.linked !== false &&
  replica.slots.sweep === null &&
  !replica.config?.joining &&
  !replica.config?.moving

/** Whether this replica may have to delete a key before even the rarest tick comes. */
export const expiresSoon = (replica: Replica): boolean =>
  isHead(replica) && replica.store.expired(asMillis(replica.wallMs + replica.limits.stallMs), 1).length > 0

/** Writes entries for keys and sessions whose time is over. */
export function lapse(replica: Replica, out: Outbox): void {
  if (endsItsWork(replica)) return
  expireKeys(replica, out)
  deleteDeadParts(replica, out)
  lapseSessions(replica, out)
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

/** Expiry is a delete issued by the head, so that replicas never disagree about it (ARCHITECTURE §3.2). */
function expireKeys(replica: Replica, out: Outbox): void {
  if (replica.log.dirtyCount >= replica.limits.dirtyEntriesMax) return
  const candidates = replica.store.expired(replica.wallMs, EXPIRED_PER_TICK)
  const isOwn = ownKeys(replica)
  const lapsed = candidates.filter((key) => {
    if (isOwn?.(key) === false) return false
    const newest = newestOf(replica, key) // a dirty version may have replaced, deleted or prolonged it
    return newest !== null && newest.expiresAtWallMs > 0 && newest.expiresAtWallMs <= replica.wallMs
  })
  for (let i = 0; i < lapsed.length; i += EXPIRED_PER_ENTRY) {
    const keys = lapsed.slice(i, i + EXPIRED_PER_ENTRY)
    const writes = keys.map((key) => ({ key, value: null, expiresAtWallMs: replica.wallMs }))
    appendAtHead(replica, { origin: null, writes, sessions: null }, out)
  }
}

/** Deletes parts of collections that have ended. */
function deleteDeadParts(replica: Replica, out: Outbox): void {
  const { log, limits, store } = replica
  if (!store.hasParts || log.dirtyCount >= limits.dirtyEntriesMax) return
  const isOwn = ownKeys(replica)
  const keys = deadKeys(store, (key) => log.isDirty(key) || isOwn?.(key) === false)
  for (let i = 0; i < keys.length; i += DEAD_PER_ENTRY) {
    const writes = keys
      .slice(i, i + DEAD_PER_ENTRY)
      .map((key) => ({ key, value: null, expiresAtWallMs: asMillis(0) }))
    appendAtHead(replica, { origin: null, writes, sessions: null }, out)
  }
}

const DEAD_PER_ENTRY = 1024
const EXPIRED_PER_ENTRY = 256
/** A key must not outlive its time for long, even if somebody has written very many that expire before it. */
const EXPIRED_PER_TICK = 32 * EXPIRED_PER_ENTRY

/**
 * Ends client sessions by an entry, as it is done for keys. A new head gives every session its full time
 * again. The id of an ended session never comes back, so no request is taken a second time.
 */
function lapseSessions(replica: Replica, out: Outbox): void {
  const { limits, nowMs, sessionHeard } = replica
  if (nowMs - replica.sessionsScannedAt < limits.sessionIdleMs / 60) return
  replica.sessionsScannedAt = nowMs
  for (let after = 0 as SessionId; ; ) {
    const page = replica.store.sessionsAfter(after, 1000)
    const last = page.at(-1)
    if (last === undefined) return
    after = last.session
    const lapses: SessionId[] = []
    for (const { session, owner } of page) {
      const heard = sessionHeard.get(session)
      if (heard === undefined) sessionHeard.set(session, nowMs)
      else if (nowMs - heard >= sessionIdleMsOf(owner, replica.store, limits)) lapses.push(session)
    }
    for (const session of lapses) sessionHeard.delete(session)
    if (lapses.length > 0) appendAtHead(replica, { origin: null, writes: [], sessions: { lapses } }, out)
  }
}
