/**
 * Adopts a configuration (ARCHITECTURE §4), which says what this replica is and which neighbours it links to.
 */

import { type ChainConfig, memberOf, servingMembers } from '../protocol/chain-config.ts'
import { type Incarnation, NO_EPOCH, NO_SEQ } from '../protocol/ids.ts'
import type { ReplicaStatus } from '../protocol/status.ts'
import { newBackground } from './background/background-state.ts'
import { abandonChanges } from './changefeed/changes.ts'
import { recallAll } from './client-caches/delegations.ts'
import { recommit } from './commit.ts'
import type { ClientRequest, DeferredEvent, Outbox } from './events.ts'
import { relinkUpstream } from './link-upstream.ts'
import { releaseParked, takeEarly } from './parking/parked.ts'
import { abandonReads, forgetQuestion } from './read-path.ts'
import { onRead } from './read-request.ts'
import { isDamaged, unreadText } from './recovery/unreadable.ts'
import { foreignKeys } from './slots/slot-target.ts'
import {
  isHead,
  isJoiner,
  isLeaseValid,
  isTail,
  type Replica,
  selfMember,
  sourceOf,
  targetOf,
  yields,
} from './state.ts'
import { abandonWrites, onWrite } from './write-path.ts'

export function onConfig(replica: Replica, config: ChainConfig, out: Outbox): void {
  if (config.chain !== replica.chain) return
  if (replica.config !== null && config.epoch <= replica.config.epoch) return // it is no newer than ours
  const wasHead = isHead(replica)
  const isAhead = replica.isOvertaken || (yields(replica) && replica.log.dirtyCount > 0)
  if (yields(replica)) replica.leavingSince = null // a leave that follows gets its own full time
  const before = replica.config
  replica.config = config
  replica.reportState = 'member'
  replica.suspects = null
  if (!isDamaged(replica)) replica.unread = null // other neighbours may bring a readable copy
  const member = selfMember(replica)
  replica.isOvertaken = isAhead && member !== null && !isHead(replica)
  if (member === null) {
    leaveChain(replica, isJoiner(replica) ? 'joins anew' : 'is no longer a member of the chain', out)
  } else if (replica.isOvertaken) {
    if (replica.serving) leaveChain(replica, 'was overtaken as the head', out)
    // A leaving member does not report `failed`: that would also say that its delegations have ended.
    if (!member.leaving) replica.reportState = 'failed'
  } else if (member.serving && !replica.serving) {
    beginServing(replica, out)
  } else if (!member.serving && replica.serving) {
    awaitMark(replica, before, out)
  }
  if (wasHead && !isHead(replica) && replica.serving) {
    abandonWrites(replica, 'is no longer the head', out)
    replica.upstreamDurable = replica.log.commit.seq // every member has what has committed
  }
  // A replica that becomes the head gives every client session its full time again.
  if (!wasHead) replica.sessionHeard.clear()
  forgetQuestion(replica)
  replica.slots.question = null
  replica.verdicts.askAnew()
  replica.background = newBackground() // other keys may be its own now
  const early = takeEarly(replica)
  releaseParked(replica, out)
  placeLinks(replica, out)
  out.note(`epoch ${config.epoch}: ${describe(config)}; this replica is ${roleOf(replica)}`)
  // Before it answers anything, a new tail commits all that the dead one can have committed.
  recommit(replica, out)
  replica.leavingSince = member?.leaving ? (replica.leavingSince ?? replica.nowMs) : null
  if (yields(replica)) replica.leavingSince = replica.nowMs
  if (member?.leaving) {
    abandonReads(replica, 'is leaving the chain', out)
    recallAll(replica, out)
  }
  takeUp(replica, early, out)
}

/** Handles parked requests as if they arrived now. */
export function takeUp(replica: Replica, requests: readonly ClientRequest[], out: Outbox): void {
  for (const asked of requests)
    if (out.defer !== undefined) out.defer(eventOf(asked))
    else if ('options' in asked) onRead(replica, asked, out)
    else onWrite(replica, asked, out)
}

/** A parked read may be a cleared one. It begins again, so only the request itself is kept. */
const eventOf = (asked: ClientRequest): DeferredEvent =>
  'options' in asked
    ? { type: 'read', request: asked.request, command: asked.command, options: asked.options }
    : { ...asked, type: 'write' }

/**
 * Begins to serve from its own disk: as a member of the first configuration, as the last serving member that
 * has returned, or because an operator has chosen it. Nobody else can have committed anything that it lacks.
 */
function beginServing(replica: Replica, out: Outbox): void {
  const { config } = replica
  if (config === null) return
  const sole = servingMembers(config).length === 1
  // It is one of the first members and has seen no configuration yet, so nothing was committed without it.
  const first = replica.log.last === 0 && replica.store.meta.memberEpoch === NO_EPOCH
  if ((!sole && !first) || replica.incoming !== null) {
    replica.reportState = 'failed'
    out.note(`is named a serving member of epoch ${config.epoch}, but was not handed off to: does not serve`)
    return
  }
  replica.unread = null // an operator has chosen it as it is
  replica.serving = true
  out.persist({ type: 'member', epoch: config.epoch })
  replica.store.setMeta({ memberEpoch: config.epoch })
}

/**
 * Waits to be marked as serving. The replica was handed off to, but it reported that in another epoch, which
 * is void now (trap 14), so it reports again. If its predecessor has returned from its disk meanwhile, it may
 * have lost what it held: then the replica must be handed off to anew.
 */
function awaitMark(replica: Replica, before: ChainConfig | null, out: Outbox): void {
  const source = sourceOf(replica)
  const known = before !== null && source !== null ? memberOf(before, source.server) : null
  if (known !== null && known.incarnation === source?.incarnation) {
    replica.reportState = 'serving'
    return
  }
  replica.serving = false
  const reason = 'waits for its predecessor to hand off again'
  abandonReads(replica, reason, out)
  abandonChanges(replica, reason, out)
}

function leaveChain(replica: Replica, reason: string, out: Outbox): void {
  replica.serving = false
  replica.upstreamDurable = NO_SEQ
  recallAll(replica, out)
  abandonWrites(replica, reason, out)
  abandonReads(replica, reason, out)
  abandonChanges(replica, reason, out)
  releaseParked(replica, out)
}

/**
 * Keeps links that join the same two lives. A replica that does not serve yet shakes hands anew in every
 * epoch.
 */
function placeLinks(replica: Replica, out: Outbox): void {
  const source = sourceOf(replica)
  const { upstream, downstream } = replica
  const same =
    upstream !== null && source?.server === upstream.server && source.incarnation === upstream.incarnation
  if (!same || !replica.serving || !upstream.linked) relinkUpstream(replica, out)
  const target = targetOf(replica)
  if (
    downstream !== null &&
    (target?.server !== downstream.server || target.incarnation !== downstream.incarnation)
  ) {
    replica.downstream = null
  }
}

/**
 * Stops at once: the coordinators have ended this incarnation, and another head may be writing (ARCHITECTURE
 * §4).
 */
export function onSessionLost(replica: Replica, out: Outbox): void {
  replica.alive = false
  replica.leaseUntil = 0 as typeof replica.leaseUntil
  retire(replica, 'lost its coordinator session', out)
}

/** Leaves the chain: nothing may be acknowledged that the disk did not take. */
export function onStorageFailed(replica: Replica, reason: string, out: Outbox): void {
  replica.storageFailed = true
  replica.alive = false
  retire(replica, `has a failing disk: ${reason}`, out)
}

function retire(replica: Replica, reason: string, out: Outbox): void {
  leaveChain(replica, reason, out)
  replica.upstream = null
  replica.downstream = null
  out.note(`${reason}: serves nothing until it is admitted again`)
}

/** Begins another incarnation: the replica leaves and joins again, even if nobody has noticed (trap 9). */
export function onIncarnation(replica: Replica, incarnation: Incarnation, out: Outbox): void {
  if (replica.storageFailed || incarnation <= replica.incarnation) return
  if (replica.alive) onSessionLost(replica, out)
  replica.incarnation = incarnation
  replica.alive = true
  replica.lastReport = null
  replica.reportState = 'member'
}

export function roleOf(replica: Replica): string {
  if (isJoiner(replica)) return 'joining'
  if (selfMember(replica) === null) return 'none'
  if (!replica.serving) return isTail(replica) ? 'tail, not serving yet' : 'member, not serving yet'
  if (isHead(replica)) return isTail(replica) ? 'head and tail' : 'head'
  return isTail(replica) ? 'tail' : 'middle'
}

export function describe(config: ChainConfig): string {
  if (config.removed) return 'removed'
  const members = config.members
    .map((m) => `${m.server}${m.serving ? '' : '*'}${m.leaving ? '-' : ''}`)
    .join(' -> ')
  return config.joining === null ? members : `${members} (joining: ${config.joining.server})`
}

/** Describes one replica for status pages. */
export function replicaStatus(replica: Replica): ReplicaStatus {
  const { log, config, downstream, upstream } = replica
  const foreign = foreignKeys(replica)
  return {
    chain: replica.chain,
    role: roleOf(replica),
    epoch: config?.epoch ?? 0,
    members: config?.members ?? [],
    joining: config?.joining ?? null,
    serving: replica.serving,
    leaving: config !== null && memberOf(config, replica.self)?.leaving === true,
    last: log.last,
    durable: replica.incoming === null ? replica.walDurable : 0,
    upstreamDurable: replica.upstreamDurable,
    commit: log.commit.seq,
    dirty: log.dirtyCount,
    keys: replica.store.keyCount - foreign.copied,
    /** Whether it also holds keys of slots that belong to other chains, because of a move. */
    holdsForeign: foreign.any,
    sessions: replica.store.sessionCount,
    isLeaseValid: isLeaseValid(replica),
    leaseMs: Math.max(0, Math.round(replica.leaseUntil - replica.nowMs)),
    successor:
      downstream === null
        ? null
        : {
            server: downstream.server,
            lag: log.last - downstream.received,
            hopMs: Math.round(downstream.hopMs * 10) / 10,
          },
    predecessor: upstream === null ? null : { server: upstream.server, linked: upstream.linked },
    receivingSnapshot: replica.incoming !== null,
    delegations: replica.delegations.count,
    delegationWaitMs: Math.round(replica.delegations.waitedMs),
    waitingReads:
      replica.waitingReads.length + (replica.question?.reads.length ?? 0) + replica.verdicts.count,
    suspects: replica.suspects,
    /** The entry that it cannot read, its sender, and the reason. */
    unread: replica.unread === null ? null : { seq: replica.unread.seq, text: unreadText(replica) ?? '' },
    counters: { ...replica.counters },
  }
}
