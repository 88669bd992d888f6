/**
 * The successor's end of a link. It receives entries and sends acks (CRAQ §2.3). It also begins the handshake
 * in which a new link finds the position to continue from (CRAQ §5.3). A joiner has the same kind of link to
 * the tail. A lost message appears as a gap in the seqs, and causes a new handshake.
 */

import type { ChainMessage } from '../protocol/chain-messages.ts'
import { asMillis, asSeq, NO_SEQ, type ServerId } from '../protocol/ids.ts'
import { invariant } from '../protocol/invariants.ts'
import { answerQueuedReadBarriers } from './barrier.ts'
import { commitToAck, isFarAheadOfDisk } from './catch-up.ts'
import { advanceCommitPoint, commitAtTail, persistNewEntries } from './commit.ts'
import type { ReplicaOutbox } from './events.ts'
import { needsRebuild } from './recovery/damage.ts'
import { hasCorruptLog, hasRepeatedDecodeFailure } from './recovery/decode-failures.ts'
import {
  adoptScrubProgress,
  awaitsCountsOfMajority,
  mayHoldOnlyGoodCopy,
  offerRightRows,
} from './recovery/differing-keys.ts'
import { outranksMemberThatWentOnAlone, setAsideIfDiverged } from './recovery/diverged.ts'
import { persistRewrite } from './recovery/rewrite.ts'
import { serveOrStandBy } from './recovery/second-member.ts'
import {
  continuesSnapshot,
  expectSnapshotPages,
  flushSnapshotIfComplete,
  rowsToKeep,
  storePagesAtCommitPoint,
} from './recovery/snapshot-incoming.ts'
import {
  NEEDS_SNAPSHOT,
  NEEDS_SNAPSHOT_AFTER_RECOUNT,
  NO_SNAPSHOT,
  type SnapshotPage,
} from './recovery/snapshot-state.ts'
import { neighbourSilenceMs, roundTripToTailMs, timeoutWithRoundTripMs } from './round-trip.ts'
import { isJoiner, isTail, localDurableSeq, ownMemberRecord, type Replica, upstreamServer } from './state.ts'

type LinkAccept = Extract<ChainMessage, { type: 'link-accept' }>
type Append = Extract<ChainMessage, { type: 'append' }>

// Entries and acks.

/**
 * Appends the predecessor's entries as dirty entries, records how far the log is durable upstream, and
 * commits what it then can. If entries are missing or out of order, it begins a new handshake instead.
 */
export function onAppend(replica: Replica, from: ServerId, message: Append, out: ReplicaOutbox): void {
  const { upstream, log } = replica
  if (
    upstream === null ||
    upstream.server !== from ||
    upstream.attempt !== message.attempt ||
    !upstream.linked
  )
    return
  upstream.heardAt = replica.nowMs
  upstream.echo = message.sentAt
  upstream.aboveMs = Math.min(message.aboveMs, replica.limits.stallMs)
  const { entries } = message
  if (entries.length > 0 && !(entries.isInOrder && entries.firstSeq === message.previous.seq + 1)) {
    out.note(`${from} sends entries that do not follow each other: links again`)
    return reconnectUpstream(replica, out)
  }
  // Mutant: gap-ignored
  if (message.previous.seq > log.last) {
    out.note(`lacks entries ${log.last + 1} to ${message.previous.seq}: links again`)
    return reconnectUpstream(replica, out)
  }
  upstream.hasReceivedAppend = true
  // An append without entries is a heartbeat, or only reports that more of the log is durable upstream. Ack
  // the heartbeats. The other kind needs no ack of its own, because it leads to a commit, which is acked
  // anyway.
  if (entries.length === 0 && replica.nowMs - upstream.ackedAt >= replica.limits.heartbeatMs / 2)
    upstream.ackWanted = true
  for (const entry of entries.between(0, log.last)) {
    const held = log.positionAt(entry.seq)
    invariant(
      'UpdatePropagation',
      held === null || held.epoch === entry.epoch,
      () => `${replica.chain}: entry ${entry.seq} of epoch ${held?.epoch} and of ${entry.epoch}`,
    )
  }
  const added = entries.between(log.last, Infinity)
  if (added.length > 0) persistNewEntries(replica, log.pushBatch(added, replica.nowMs), out)
  if (message.upstreamDurable > replica.upstreamDurable) {
    replica.upstreamDurable = asSeq(Math.min(message.upstreamDurable, log.last))
  }
  // A joiner that is behind must also get the entries that have committed since the handshake.
  if ((upstream.isBehind || replica.incoming !== null) && isJoiner(replica)) {
    upstream.isBehind = message.commit > log.last
    if (upstream.isBehind) upstream.target = asSeq(Math.max(upstream.target ?? 0, message.commit))
  }
  // A replica that does not serve yet takes the commit point from the append, because it cannot commit
  // entries itself.
  const takesCommitFromAppend = isJoiner(replica) || (!replica.serving && ownMemberRecord(replica) !== null)
  if (takesCommitFromAppend && message.commit > log.commit.seq)
    advanceCommitPoint(replica, asSeq(Math.min(message.commit, log.last)), out)
  advanceCommitAndRecovery(replica, out)
}

/**
 * Does whatever has become possible after a change of the log, the disk or the link. For an ordinary write,
 * only `commitAtTail` matters: the tail commits. The other steps finish a snapshot, let a new member begin to
 * serve, and answer barriers.
 */
export function advanceCommitAndRecovery(replica: Replica, out: ReplicaOutbox): void {
  endSnapshotIfChecked(replica, out)
  if (hasCaughtUp(replica)) onCaughtUp(replica, out)
  commitAtTail(replica, out)
  if (replica.serving && replica.barriers.size > 0 && isTail(replica)) answerQueuedReadBarriers(replica, out)
}

/**
 * After this many received entries, an ack is sent even if nothing has committed. All chains between two
 * servers share one limit on unacknowledged bytes. Without this ack, one chain could use up the limit and
 * block another chain that its own commit depends on.
 */
const ACK_EVERY_ENTRIES = 256

/** Sends an ack if there is something new to report. Acks are cumulative, so one per iteration is enough. */
export function sendAck(replica: Replica, out: ReplicaOutbox): void {
  const { upstream, config, log, limits } = replica
  if (upstream === null || !upstream.linked || config === null) return
  const commit = commitToAck(replica)
  const hasNewCommit = log.commit.seq > upstream.ackedCommit || commit > upstream.ackedDurableCommit
  const mayConfirm = !isFarAheadOfDisk(replica)
  const isConfirmationDue =
    mayConfirm &&
    (log.last - upstream.ackedReceived >= ACK_EVERY_ENTRIES ||
      log.addedBytes - upstream.ackedBytes >= limits.appendBytesMax)
  if (!hasNewCommit && !isConfirmationDue && !upstream.ackWanted) return
  if (mayConfirm) {
    upstream.ackedReceived = log.last
    upstream.ackedBytes = log.addedBytes
  }
  const ack = replica.hooks.extendAck(replica, {
    type: 'ack',
    epoch: config.epoch,
    attempt: upstream.attempt,
    commit,
    received: upstream.ackedReceived,
    echo: upstream.echo,
    belowMs: Math.floor(roundTripToTailMs(replica)),
    readsPerSecond: 0, // an extension fills this in
  })
  out.send(upstream.server, ack)
  upstream.ackedCommit = log.commit.seq
  upstream.ackedDurableCommit = commit
  upstream.ackWanted = false
  upstream.ackedAt = replica.nowMs
}

// The handshake.

/**
 * Discards the upstream link, and starts a new handshake with the predecessor, or as a joiner with the tail.
 */
export function reconnectUpstream(replica: Replica, out: ReplicaOutbox): void {
  // The request names the last stored page of a snapshot. So no page of the old link may be stored after it.
  replica.incoming?.pages.splice(0)
  const source = upstreamServer(replica)
  if (source === null) {
    replica.upstream = null
    return
  }
  // Mutant: forget-upstream
  replica.upstream = {
    server: source.server,
    incarnation: source.incarnation,
    attempt: ++replica.attempts,
    linked: false,
    requestedAt: replica.nowMs,
    heardAt: replica.upstream?.server === source.server ? replica.upstream.heardAt : replica.nowMs,
    target: null,
    isBehind: true,
    hasReceivedAppend: false,
    echo: asMillis(-1), // no append has arrived, so there is no timestamp to send back
    aboveMs: replica.upstream?.server === source.server ? replica.upstream.aboveMs : 0,
    ackedCommit: NO_SEQ,
    ackedDurableCommit: NO_SEQ,
    ackedReceived: NO_SEQ,
    ackedBytes: replica.log.addedBytes,
    ackWanted: false,
    ackedAt: replica.nowMs,
  }
  requestUpstreamLink(replica, out)
}

/**
 * Sends the `link-request` of the current handshake.
 *
 * @param last - the newest entry that the predecessor may have, too.
 */
export function requestUpstreamLink(
  replica: Replica,
  out: ReplicaOutbox,
  last = replica.log.lastPosition,
): void {
  const { upstream, config, log } = replica
  if (upstream === null || config === null || hasRepeatedDecodeFailure(replica, upstream.server)) return
  upstream.requestedAt = replica.nowMs
  const keptRows = replica.serving ? null : rowsToKeep(replica)
  out.send(upstream.server, {
    type: 'link-request',
    epoch: config.epoch,
    incarnation: replica.incarnation,
    attempt: upstream.attempt,
    last,
    commit: log.commit,
    transfer: wantedTransfer(replica),
    ...(keptRows !== null && { keptRows }),
  })
}

/** Returns the `transfer` of a link request, which says whether this replica needs a snapshot. */
function wantedTransfer(replica: Replica): number {
  const { upstream, incoming } = replica
  if (incoming?.state === 'miscounted' && incoming.from === upstream?.server)
    return NEEDS_SNAPSHOT_AFTER_RECOUNT
  const lacksRows = incoming?.state === 'copying' || incoming?.state === 'miscounted'
  const needsSnapshot =
    lacksRows || hasCorruptLog(replica) || needsRebuild(replica) || outranksMemberThatWentOnAlone(replica)
  return needsSnapshot ? NEEDS_SNAPSHOT : NO_SNAPSHOT
}

/** Ends the handshake, or repeats it with an earlier position if the two logs differ at the offered one. */
export function onLinkAccept(
  replica: Replica,
  from: ServerId,
  message: LinkAccept,
  out: ReplicaOutbox,
): void {
  const { upstream, log } = replica
  if (upstream === null || upstream.server !== from || upstream.incarnation !== message.incarnation) return
  if (upstream.attempt !== message.attempt || upstream.linked) return // it answers an earlier handshake
  invariant(
    'CleanMeansCommitted',
    message.transfer === NO_SNAPSHOT || !replica.serving,
    () => `${replica.chain}: a snapshot is offered to serving ${replica.self}`,
  )
  const keepsLog = message.transfer === NO_SNAPSHOT || continuesSnapshot(message)
  if (keepsLog && !log.has(message.from)) {
    // The logs differ at `from` or before it.
    const shared = log.newestPossiblyShared(message.from)
    upstream.attempt = ++replica.attempts
    return requestUpstreamLink(
      replica,
      out,
      shared !== null && shared.seq > log.commit.seq ? shared : log.commit,
    )
  }
  if (keepsLog) dropAbove(replica, message, out)
  else if (!setAsideIfDiverged(replica, message, out)) return
  if (message.transfer !== NO_SNAPSHOT) {
    replica.standsBy = false
    if (message.scrub !== undefined) offerRightRows(replica, message.scrub, out)
    const mustKeepStore = needsRebuild(replica)
      ? mayHoldOnlyGoodCopy(replica, message.scrub, out)
      : awaitsCountsOfMajority(replica, message.scrub)
    if (mustKeepStore) {
      // The handshake is repeated later. With the old `attempt`, it would get the old scrub findings again.
      upstream.attempt = ++replica.attempts
      return
    }
    expectSnapshotPages(replica, message, out)
  }
  if (message.scrub !== undefined) adoptScrubProgress(replica, message.scrub)
  upstream.linked = true
  upstream.heardAt = replica.nowMs
  upstream.target = message.last
  upstream.ackWanted = true
  advanceCommitAndRecovery(replica, out)
  out.note(`linked to ${from} at seq ${log.last}, epoch ${message.epoch}`)
}

/**
 * Drops the dirty entries that the new predecessor does not have, because their seqs may be given to other
 * writes (docs/internals/PROTOCOL.md, traps 6, 7). It asserts that no clean entry is dropped, and that a
 * serving replica drops nothing.
 */
function dropAbove(replica: Replica, { from }: LinkAccept, out: ReplicaOutbox): void {
  const { log } = replica
  invariant(
    'UpdatePropagation',
    log.has(from) && from.seq >= log.commit.seq && (!replica.serving || from.seq === log.last),
    () =>
      `${replica.chain} at ${replica.self}: link from ${from.epoch}/${from.seq}, log ends at ${log.last}, commit ${log.commit.seq}`,
  )
  // Mutant: no-truncation
  if (from.seq === log.last) return
  out.note(`drops ${log.last - from.seq} dirty entries above ${from.seq} that its predecessor does not hold`)
  log.truncate(from.seq)
  replica.upstreamDurable = asSeq(Math.min(replica.upstreamDurable, from.seq))
  persistRewrite(replica, { type: 'truncate', to: from }, out)
}

/** Takes the next page of a snapshot. The page is stored once the commit point has reached its position. */
export function onSnapshotPage(
  replica: Replica,
  from: ServerId,
  message: SnapshotPage,
  out: ReplicaOutbox,
): void {
  const { incoming, upstream } = replica
  if (
    incoming?.state !== 'copying' ||
    upstream?.server !== from ||
    upstream.attempt !== message.attempt ||
    !upstream.linked
  )
    return
  // Either an earlier page was lost, or the store is already past the position at which this one was read.
  // After a new handshake, the snapshot continues from the last stored page.
  if (message.page !== incoming.nextPage || message.upTo < replica.log.commit.seq)
    return reconnectUpstream(replica, out)
  // Mutant: pages-unchecked
  if (!message.rows.isSound()) {
    out.note(`a page of the snapshot from ${from} does not match its checksums`)
    return reconnectUpstream(replica, out)
  }
  incoming.nextPage++
  incoming.pages.push(message)
  storePagesAtCommitPoint(replica, incoming)
  endSnapshotIfChecked(replica, out)
}

/**
 * Makes a complete snapshot durable, or asks for another one if rows are missing. The sender then first
 * counts its own rows. So if its second snapshot is incomplete too, the fault is on this side.
 */
function endSnapshotIfChecked(replica: Replica, out: ReplicaOutbox): void {
  const { incoming, upstream } = replica
  if (incoming?.state !== 'miscounted') return flushSnapshotIfComplete(replica, out)
  if (upstream?.linked !== true || replica.reportState === 'failed') return
  const problem = `the snapshot from ${incoming.from} does not have as many rows and sessions as it should`
  out.note(problem)
  if (!incoming.isSecondTry) return reconnectUpstream(replica, out)
  replica.reportState = 'failed'
  out.reportDamage?.(`${problem}, although ${incoming.from} has recounted its own`)
}

/** Records that this replica's data is damaged. A replica that does not serve asks for a snapshot. */
export function onDamaged(replica: Replica, reason: string, out: ReplicaOutbox): void {
  replica.damage = reason
  if (replica.incoming !== null) replica.incoming.isRebuild = false // the new store must be replaced, too
  replica.damagedRowCount = 0
  if (replica.reportState === 'synced') replica.reportState = 'member'
  if (needsRebuild(replica) && replica.reportState !== 'failed') reconnectUpstream(replica, out)
}

/** Whether all entries that the predecessor had at the handshake are durable here. */
function hasCaughtUp(replica: Replica): boolean {
  const { upstream } = replica
  if (upstream === null || upstream.target === null || replica.incoming !== null) return false
  if (replica.damage !== null) return false
  // A failed old tail may have committed every entry that was durable at all upstream members. So a new tail
  // must not serve before it knows the last such entry. It learns that from the predecessor's first `append`.
  // Mutant: heir-not-told
  if (!upstream.hasReceivedAppend) return false
  // Mutant: no-handoff
  return localDurableSeq(replica) >= upstream.target
}

/**
 * Called when all entries that the predecessor had at the handshake are durable here. A joiner reports that
 * to the manager. A new member starts to serve, or to stand by: this is the *handoff*. It is safe for two
 * reasons. The predecessor has adopted this epoch, so it no longer commits as the tail. And `target` is its last
 * entry, not its commit point, so it covers all that a failed tail may have committed.
 */
function onCaughtUp(replica: Replica, out: ReplicaOutbox): void {
  const { upstream, config } = replica
  if (upstream === null || config === null) return
  if (isJoiner(replica)) {
    if (replica.reportState === 'synced') return
    replica.reportState = 'synced'
    out.note(`has caught up with ${upstream.server} at seq ${replica.log.last}, epoch ${config.epoch}`)
  } else if (!replica.serving && !replica.standsBy && ownMemberRecord(replica)?.leaving === false) {
    // The condition above excludes a replica that is leaving. It may already have told the manager that it
    // has left, so it must not start to serve.
    serveOrStandBy(replica)
    replica.reportState = 'serving'
    out.persist({ type: 'member', epoch: config.epoch })
    replica.store.setMeta({ memberEpoch: config.epoch })
    const outcome = replica.serving ? 'serves' : 'stands by'
    out.note(
      `got the handoff from ${upstream.server} at seq ${upstream.target}, epoch ${config.epoch}: ${outcome}`,
    )
  }
}

// Broken links.

/** The timeouts of a silent link and of a snapshot without progress, as multiples of `retryMs`. */
const SILENT_LINK_RETRIES = 4
const STUCK_SNAPSHOT_RETRIES = 8

/**
 * Repeats a handshake that was not answered, with the same `attempt`. Begins a new handshake if the link is
 * silent or a snapshot is stuck. That discards the appends and pages in flight.
 */
export function retryUpstreamHandshake(replica: Replica, out: ReplicaOutbox): void {
  const { upstream, incoming, limits, nowMs } = replica
  if (upstream === null) return
  if (!upstream.linked) {
    if (nowMs - upstream.requestedAt >= limits.retryMs) requestUpstreamLink(replica, out)
    return
  }
  const isLinkSilent =
    neighbourSilenceMs(replica, upstream, out) >=
    timeoutWithRoundTripMs(replica, limits.retryMs * SILENT_LINK_RETRIES)
  const isSnapshotStuck =
    incoming?.state === 'copying' &&
    incoming.pages.length === 0 &&
    neighbourSilenceMs(replica, { server: upstream.server, heardAt: incoming.progressAt }, out) >=
      timeoutWithRoundTripMs(replica, limits.retryMs * STUCK_SNAPSHOT_RETRIES)
  if (isSnapshotStuck) incoming.progressAt = nowMs
  if (isLinkSilent || isSnapshotStuck) reconnectUpstream(replica, out)
}

/**
 * Starts a new handshake when the link to the predecessor breaks. This only saves time: the next append would
 * reveal the gap anyway.
 */
export function reconnectIfUpstreamPeerDown(replica: Replica, server: ServerId, out: ReplicaOutbox): void {
  if (replica.upstream?.server === server && replica.upstream.linked) reconnectUpstream(replica, out)
}
