/**
 * Membership changes (CRAQ §5.3). When a member fails, joins or leaves, the manager writes a new
 * configuration with the next epoch. The configuration gives each replica its role and its neighbours.
 */
import { type ChainConfig, findMember, servingMembers } from '../protocol/chain-config.ts'
import { asMillis, type Incarnation, NO_EPOCH, NO_SEQ, type ServerId } from '../protocol/ids.ts'
import { commitAtTail } from './commit.ts'
import type { ReplicaOutbox } from './events.ts'
import type { PreviousConfigAndRole } from './hooks.ts'
import { reconnectUpstream } from './link-upstream.ts'
import { hasBecomeLone } from './lone-member.ts'
import { cancelQueriesOfOldEpoch, failAllWaitingReads } from './read-path.ts'
import { hasCorruptLog } from './recovery/decode-failures.ts'
import { becomeEmpty } from './recovery/restore.ts'
import { logEmptyEntry, logFirstEntryOfRestorer, serveOrStandBy } from './recovery/second-member.ts'
import { neighbourSilenceMs } from './round-trip.ts'
import {
  downstreamServer,
  isHead,
  isJoiner,
  isTail,
  ownMemberRecord,
  type Replica,
  upstreamServer,
} from './state.ts'
import { failWritesAwaitingCommit } from './write-path.ts'

/** Adopts a configuration of this chain, unless the replica already has that epoch or a newer one. */
export function onConfig(replica: Replica, config: ChainConfig, out: ReplicaOutbox): void {
  if (config.chain !== replica.chain) return
  if (replica.config !== null && config.epoch <= replica.config.epoch) return // outdated or already known
  const { hooks } = replica
  const previous: PreviousConfigAndRole = { config: replica.config, wasHead: isHead(replica) }
  replica.config = config
  replica.reportState = 'member'
  replica.joinRefusal = null
  replica.suspects = null
  if (!hasCorruptLog(replica)) replica.decodeFailure = null // a new neighbour may send a readable copy
  replica.isOvertaken = hooks.isOvertaken(replica, previous)

  takeRole(replica, previous, out)
  cancelQueriesOfOldEpoch(replica)
  updateLinks(replica, out)
  out.note(
    `epoch ${config.epoch}: ${chainConfigSummary(config)}; this replica is ${describeChainRole(replica)}`,
  )
  hooks.onRoleTaken(replica, out)
  // Before it answers anything, a new tail commits every entry that the old tail may have committed.
  // Mutant: new-tail-shows-first
  commitAtTail(replica, out)
  hooks.onConfig(replica, previous, out)
}

/** Starts or stops serving, according to the new configuration. */
function takeRole(replica: Replica, previous: PreviousConfigAndRole, out: ReplicaOutbox): void {
  const member = ownMemberRecord(replica)
  const { serving: wasServing, standsBy } = replica
  // A replica that stands by (waits for a second member) has all entries, so it counts as serving here.
  // `serveOrStandBy` decides again at the end whether it must still stand by.
  replica.serving ||= standsBy
  replica.standsBy = false
  // Only the epoch just before counts. If this replica has missed an epoch, another replica may have been the
  // head in that epoch.
  const wasHeadOfLastEpoch =
    replica.serving && previous.wasHead && previous.config?.epoch === (replica.config?.epoch ?? 0) - 1
  if (member === null) {
    leaveChain(replica, isJoiner(replica) ? 'joins again' : 'is no longer a member of the chain', out)
  } else if (replica.isOvertaken) {
    if (replica.serving) leaveChain(replica, 'was overtaken as the head', out)
    // Report `failed`, so that the manager removes this replica. Skip the report if the replica is already
    // leaving. The manager would then remove the replica immediately, while clients may still answer reads
    // from the keys that the replica has let them cache.
    if (!member.leaving) replica.reportState = 'failed'
  } else if (member.serving && !replica.serving) {
    beginServing(replica, out)
  } else if (!member.serving && replica.serving) {
    reportServingAgain(replica, previous.config, out)
  }
  if (previous.wasHead && !isHead(replica) && replica.serving) {
    failWritesAwaitingCommit(replica, 'is no longer the head', out)
    replica.upstreamDurable = replica.log.commit.seq // committed entries are durable at every member
  }
  if (!replica.serving) return
  if (hasBecomeLone(replica, previous.config)) becomeLoneMember(replica, out)
  else if (!wasHeadOfLastEpoch) logFirstEntryOfRestorer(replica, out)
  serveOrStandBy(replica)
  if (wasServing && replica.standsBy) stopServing(replica, 'waits for a second member', out)
}

/**
 * The dirty entries of a lone member still commit, because the old tail may have shown them. But they may be
 * on this disk alone, so their clients get no acknowledgement. An empty entry follows them. After a restart,
 * it proves to the manager that the log still has every entry that readers may have seen.
 */
function becomeLoneMember(replica: Replica, out: ReplicaOutbox): void {
  // Mutant: lone-member-acknowledges
  failWritesAwaitingCommit(replica, 'is the only member left, and a write must be on two disks', out)
  logEmptyEntry(replica, out)
}

/**
 * Starts serving with the data on the replica's own disk, without first catching up with a predecessor. This
 * is safe only if no other replica can have committed an entry that this one lacks. That holds for a
 * member of the chain's first configuration, and for a replica that the manager or an operator has chosen to
 * restore the chain.
 */
function beginServing(replica: Replica, out: ReplicaOutbox): void {
  const { config } = replica
  if (config === null) return
  // This process has registered without data, so it was chosen as an empty replica.
  if (replica.incoming?.from === null) becomeEmpty(replica, out)
  const isOnlyServingMember = servingMembers(config).length === 1
  // A member of the chain's first configuration has an empty log and was never a member before. The chain is
  // new, so no entry can have committed without this replica.
  const isNewChain = replica.log.last === 0 && replica.store.meta.memberEpoch === NO_EPOCH
  if ((!isOnlyServingMember && !isNewChain) || replica.incoming !== null) {
    replica.reportState = 'failed'
    out.note(`is named a serving member of epoch ${config.epoch}, but got no handoff: does not serve`)
    return
  }
  replica.decodeFailure = null // an operator has accepted its data as it is
  replica.serving = true
  out.persist({ type: 'member', epoch: config.epoch })
  replica.store.setMeta({ memberEpoch: config.epoch })
}

/**
 * Handles a new member that already serves, although the new configuration does not list it as serving yet.
 * The replica has told the manager that it caught up, but the manager ignores a report from an older epoch
 * (docs/internals/PROTOCOL.md, trap 14). So the replica reports again.
 *
 * If its predecessor has changed or restarted, that predecessor may have lost entries. Then the replica stops
 * serving until it has caught up with the predecessor again.
 */
function reportServingAgain(replica: Replica, previous: ChainConfig | null, out: ReplicaOutbox): void {
  const source = upstreamServer(replica)
  const previousSource = previous !== null && source !== null ? findMember(previous, source.server) : null
  if (previousSource !== null && previousSource.incarnation === source?.incarnation) {
    replica.reportState = 'serving'
    return
  }
  replica.serving = false
  failAllWaitingReads(replica, 'waits for its predecessor to hand off again', out)
}

/** Stops serving or standing by, and forgets `upstreamDurable`. The links to the neighbours are kept. */
function leaveChain(replica: Replica, reason: string, out: ReplicaOutbox): void {
  replica.standsBy = false
  replica.upstreamDurable = NO_SEQ
  stopServing(replica, reason, out)
}

/** Stops serving, and fails all waiting reads and writes. Their error messages include `reason`. */
function stopServing(replica: Replica, reason: string, out: ReplicaOutbox): void {
  replica.serving = false
  replica.hooks.onStopServing(replica, out)
  failWritesAwaitingCommit(replica, reason, out)
  failAllWaitingReads(replica, reason, out)
}

/**
 * Updates the links to the neighbours for a new configuration. A link is kept if the neighbour is the same
 * server with the same incarnation, so it has not restarted. A replica that does not serve yet repeats the
 * handshake in every epoch.
 */
function updateLinks(replica: Replica, out: ReplicaOutbox): void {
  const source = upstreamServer(replica)
  const { upstream, downstream } = replica
  const isSameUpstream =
    upstream !== null && source?.server === upstream.server && source.incarnation === upstream.incarnation
  if (!isSameUpstream || !(replica.serving || replica.standsBy) || !upstream.linked)
    reconnectUpstream(replica, out)
  const target = downstreamServer(replica)
  if (
    downstream !== null &&
    (target?.server !== downstream.server || target.incarnation !== downstream.incarnation)
  ) {
    replica.downstream = null
  }
}

/**
 * Marks a neighbour as suspect if nothing has arrived from it for `stallMs`. This finds a link of this chain
 * that is stuck although both servers answer probes (docs/internals/PROTOCOL.md, trap 15). The manager
 * acts on the suspicion only if no health report explains the stall.
 */
export function suspectSilentNeighbours(replica: Replica, out: ReplicaOutbox): void {
  const { upstream, downstream, limits } = replica
  const isSilent = (link: { readonly server: ServerId; readonly heardAt: number }) =>
    neighbourSilenceMs(replica, link, out) >= limits.stallMs
  const expectsSuccessor = (replica.serving || replica.standsBy) && downstreamServer(replica) !== null
  if (downstream !== null && expectsSuccessor && isSilent(downstream)) replica.suspects = downstream.server
  else if (upstream !== null && isSilent(upstream)) replica.suspects = upstream.server
  else replica.suspects = null
}

/**
 * Stops serving at once. The coordinator session has expired, so the chain may already have a new
 * configuration without this replica (docs/internals/failover.md).
 */
export function onCoordinatorSessionLost(replica: Replica, out: ReplicaOutbox): void {
  if (replica.serving) replica.servedAs = replica.incarnation
  replica.alive = false
  replica.leaseUntil = asMillis(0)
  // Mutant: session-outlives-its-server
  leaveChainAndDropLinks(replica, 'lost its coordinator session', out)
}

/**
 * Leaves the chain after a disk failure, because a replica must not acknowledge entries that it cannot store.
 */
export function onStorageFailed(replica: Replica, reason: string, out: ReplicaOutbox): void {
  replica.storageFailed = true
  replica.alive = false
  leaveChainAndDropLinks(replica, `has a failing disk: ${reason}`, out)
}

function leaveChainAndDropLinks(replica: Replica, reason: string, out: ReplicaOutbox): void {
  leaveChain(replica, reason, out)
  replica.upstream = null
  replica.downstream = null
  out.note(`${reason}: serves nothing until it is admitted again`)
}

/**
 * Begins a new incarnation: the server has a new coordinator session. The replica leaves the chain and must
 * join again, even if the change was too fast for the other members to notice
 * (docs/internals/PROTOCOL.md, trap 9).
 */
export function beginOwnIncarnation(replica: Replica, incarnation: Incarnation, out: ReplicaOutbox): void {
  if (replica.storageFailed || incarnation <= replica.incarnation) return
  if (replica.alive) onCoordinatorSessionLost(replica, out)
  replica.incarnation = incarnation
  replica.alive = true
  replica.lastReport = null
  replica.reportState = 'member'
}

export function describeChainRole(replica: Replica): string {
  if (isJoiner(replica)) return 'joining'
  if (ownMemberRecord(replica) === null) return 'none'
  if (replica.standsBy) return 'member, waiting until two serve'
  if (!replica.serving) return isTail(replica) ? 'tail, not serving yet' : 'member, not serving yet'
  if (isHead(replica)) return isTail(replica) ? 'head and tail' : 'head'
  return isTail(replica) ? 'tail' : 'middle'
}

/** Describes a configuration for the log. `*` marks a member that does not serve, and `-` one that leaves. */
export function chainConfigSummary(config: ChainConfig): string {
  if (config.removed) return 'removed'
  const members = config.members
    .map((member) => `${member.server}${member.serving ? '' : '*'}${member.leaving ? '-' : ''}`)
    .join(' -> ')
  return config.joining === null ? members : `${members} (joining: ${config.joining.server})`
}
