/**
 * Membership changes (CRAQ §5.3). The manager writes a new configuration with the next epoch when a member
 * fails, joins or leaves. It tells each replica its role, and which neighbours it links to.
 */
import { type ChainConfig, memberOf, servingMembers } from '../protocol/chain-config.ts'
import { asMillis, type Incarnation, NO_EPOCH, NO_SEQ } from '../protocol/ids.ts'
import { recommit } from './commit.ts'
import type { Outbox } from './events.ts'
import type { Previous } from './hooks.ts'
import { relinkUpstream } from './link-upstream.ts'
import { abandonReads, forgetQuery } from './read-path.ts'
import { isDamaged } from './recovery/unreadable.ts'
import { isHead, isJoiner, isTail, type Replica, selfMember, sourceOf, targetOf } from './state.ts'
import { abandonWrites } from './write-path.ts'

export function onConfig(replica: Replica, config: ChainConfig, out: Outbox): void {
  if (config.chain !== replica.chain) return
  if (replica.config !== null && config.epoch <= replica.config.epoch) return // it is no newer than ours
  const { hooks } = replica
  const previous: Previous = { config: replica.config, wasHead: isHead(replica) }
  replica.config = config
  replica.reportState = 'member'
  replica.suspects = null
  if (!isDamaged(replica)) replica.unreadable = null // other neighbours may bring a readable copy
  replica.isOvertaken = hooks.isOvertaken(replica, previous)

  takeRole(replica, previous, out)
  forgetQuery(replica)
  hooks.onConfig(replica, previous, out)
  updateLinks(replica, out)
  out.note(`epoch ${config.epoch}: ${describe(config)}; this replica is ${roleOf(replica)}`)
  // Before it answers anything, a new tail commits all that the dead one can have committed.
  // Rule: new-tail-shows-first
  recommit(replica, out)
  hooks.afterConfig(replica, previous, out)
}

/** Begins or ends to serve, as the new configuration says. */
function takeRole(replica: Replica, previous: Previous, out: Outbox): void {
  const member = selfMember(replica)
  if (member === null) {
    leaveChain(replica, isJoiner(replica) ? 'joins anew' : 'is no longer a member of the chain', out)
  } else if (replica.isOvertaken) {
    if (replica.serving) leaveChain(replica, 'was overtaken as the head', out)
    // A leaving member does not report `failed`: that would also say that no client caches its keys.
    if (!member.leaving) replica.reportState = 'failed'
  } else if (member.serving && !replica.serving) {
    beginServing(replica, out)
  } else if (!member.serving && replica.serving) {
    awaitMark(replica, previous.config, out)
  }
  if (previous.wasHead && !isHead(replica) && replica.serving) {
    abandonWrites(replica, 'is no longer the head', out)
    replica.upstreamDurable = replica.log.commit.seq // every member has what has committed
  }
}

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
  replica.unreadable = null // an operator has chosen it as it is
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
  abandonReads(replica, 'waits for its predecessor to hand off again', out)
}

function leaveChain(replica: Replica, reason: string, out: Outbox): void {
  replica.serving = false
  replica.upstreamDurable = NO_SEQ
  replica.hooks.beforeLeave(replica, out)
  abandonWrites(replica, reason, out)
  abandonReads(replica, reason, out)
  replica.hooks.afterLeave(replica, out)
}

/**
 * Keeps links that join the same two incarnations. A replica that does not serve yet shakes hands anew in every
 * epoch.
 */
function updateLinks(replica: Replica, out: Outbox): void {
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

/** Reports a link that has stalled although both ends may be well (traps 15, 16). The manager decides. */
export function suspectNeighbours(replica: Replica): void {
  const { upstream, downstream, limits, nowMs } = replica
  const above = upstream !== null && nowMs - upstream.heardAt >= limits.stallMs ? upstream.server : null
  const expected = replica.serving ? targetOf(replica) : null
  const below =
    downstream !== null && expected !== null && nowMs - downstream.heardAt >= limits.stallMs
      ? downstream.server
      : null
  replica.suspects = below ?? above
}

/**
 * Stops at once: the coordinators have ended this incarnation, and another head may be writing (ARCHITECTURE
 * §4).
 */
export function onSessionLost(replica: Replica, out: Outbox): void {
  replica.alive = false
  replica.leaseUntil = asMillis(0)
  // Rule: session-outlives-its-server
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
