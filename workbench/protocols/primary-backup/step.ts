/** The core of primary/backup: events in, effects out, like the chain's. */

import { commitToAck } from '../../../chain/catch-up.ts'
import { recordDurablePosition } from '../../../chain/commit.ts'
import {
  beginOwnIncarnation,
  onConfig,
  onCoordinatorSessionLost,
  onStorageFailed,
} from '../../../chain/configuration.ts'
import type { ReplicaEvent, ReplicaOutbox } from '../../../chain/events.ts'
import { runBackgroundWork } from '../../../chain/extensions/background/background.ts'
import { advanceReadsOfExpiredKeys, onExpiryQuery } from '../../../chain/extensions/expiry/expiry-reads.ts'
import { onRowMessage } from '../../../chain/extensions/repair/row-repair.ts'
import { onScrubMessage, runScrub } from '../../../chain/extensions/scrub/scrub.ts'
import {
  abandonJoinWithoutSpace,
  setOwnSpaceLimit,
  withSpaceLimits,
} from '../../../chain/extensions/space/space-limits.ts'
import { releaseWritesThatFit } from '../../../chain/extensions/waiting-writes/gates.ts'
import { resumeWrite } from '../../../chain/extensions/waiting-writes/hold-and-release.ts'
import { answerWeakReadsAfterCatchUp } from '../../../chain/extensions/weak-reads/weak-reads.ts'
import { updateJoinPace } from '../../../chain/join-pace.ts'
import {
  advanceCommitAndRecovery,
  onAppend,
  onDamaged,
  onLinkAccept,
  onSnapshotPage,
  reconnectIfUpstreamPeerDown,
  retryUpstreamHandshake,
} from '../../../chain/link-upstream.ts'
import { beginLogRead, onLogRead } from '../../../chain/log-reads.ts'
import { answerReadsOfCommittedVersions, failAllWaitingReads } from '../../../chain/read-path.ts'
import { runUnlessDamaged } from '../../../chain/recovery/damage.ts'
import { continueRecounts } from '../../../chain/recovery/recount.ts'
import { askForMorePages, onStoreFlushed } from '../../../chain/recovery/snapshot-incoming.ts'
import { sendReplicaReportIfChanged } from '../../../chain/report.ts'
import { neighbourSilenceMs } from '../../../chain/round-trip.ts'
import { isJoiner, localDurableSeq, ownMemberRecord } from '../../../chain/state.ts'
import { passesEpochFence, resendAfterEpochMismatch } from '../../../chain/step.ts'
import { onWrite } from '../../../chain/write-path.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import { asMillis, type ServerId } from '../../../protocol/ids.ts'
import { unreachable } from '../../../protocol/invariants.ts'
import { onVersionReply, sendPendingVersionQuery, startVersionQueryForReads } from './backup-reads.ts'
import {
  commitDurableEntries,
  forgetBackupAcks,
  onBackupAck,
  onBackupLinkRequest,
  onBackupSnapshotReply,
  sendEntriesToBackups,
  stalledBackup,
  updateBackupLinks,
} from './links.ts'
import {
  answerReadsOrConfirmPrimary,
  cancelBarrierRounds,
  failReadsAndQueries,
  onBarrier,
  onBarrierReply,
  onClearedRead,
  onRead,
  onVersionQuery,
  resendBarrier,
} from './reads.ts'
import { configAsChain, isPrimary, type PrimaryBackupState } from './state.ts'

/**
 * Handles one event. It is deterministic: the same state and event always give the same effects. It changes
 * only `state` and `out`.
 */
export function step(state: PrimaryBackupState, event: ReplicaEvent, out: ReplicaOutbox): void {
  const { replica } = state
  switch (event.type) {
    case 'clock':
      replica.nowMs = event.nowMs
      replica.wallMs = event.wallMs
      return
    case 'tick':
      return onTick(state, out)
    case 'read':
      return onRead(state, event, out)
    case 'cleared-read':
      return onClearedRead(state, event, out)
    case 'returned':
    case 'changes':
      return // primary/backup supports neither client caches nor the changefeed
    case 'listen':
      return // the primary commits first, so no backup could answer sooner
    case 'write':
      return onWrite(replica, event, out)
    case 'released-write':
      return resumeWrite(replica, event.request, out)
    case 'message':
      onMessage(state, event.from, event.message, out)
      return resendDroppedMessages(state, event.from, event.message, out)
    case 'durable':
      if (recordDurablePosition(replica, event)) advanceByRole(state, out)
      return
    case 'log-read':
      return onLogRead(replica, event)
    case 'store-flushed':
      onStoreFlushed(replica, out)
      return advanceByRole(state, out)
    case 'config':
      return adoptConfig(state, event.config, out)
    case 'lease':
      replica.leaseUntil = event.untilMs
      return
    case 'session-lost':
      onCoordinatorSessionLost(replica, out)
      return dropLinksAndFailReads(state, 'lost its coordinator session', out)
    case 'incarnation':
      beginOwnIncarnation(replica, event.incarnation, out)
      return dropLinksAndFailReads(state, 'begins another incarnation', out)
    case 'storage-failed':
      onStorageFailed(replica, event.reason, out)
      return dropLinksAndFailReads(state, 'has a failing disk', out)
    case 'damaged':
      return onDamaged(replica, event.reason, out)
    case 'damaged-row':
      return out.reportDamage?.(event.reason) // only chains repair a row whose checksum fails
    case 'space':
      return setOwnSpaceLimit(replica, event.limit)
    case 'peer-down':
      return reconnectIfUpstreamPeerDown(replica, event.server, out)
    case 'flush':
      return flush(state, out)
    default:
      return unreachable(event)
  }
}

function advanceByRole(state: PrimaryBackupState, out: ReplicaOutbox): void {
  if (isPrimary(state)) commitDurableEntries(state, out)
  else advanceCommitAndRecovery(state.replica, out)
}

function dropLinksAndFailReads(state: PrimaryBackupState, reason: string, out: ReplicaOutbox): void {
  state.links.clear()
  failReadsAndQueries(state, reason, out)
}

function adoptConfig(state: PrimaryBackupState, config: ChainConfig, out: ReplicaOutbox): void {
  const { replica } = state
  if (config.chain !== replica.chain || config.epoch <= (state.config?.epoch ?? -1)) return
  const wasPrimary = isPrimary(state)
  // Mutant: primary-misses-epoch
  if (config.epoch !== (state.config?.epoch ?? 0) + 1) forgetBackupAcks(state)
  state.config = config
  // Reset `upstreamDurable`, which says how far the log is durable at the other members. Its value was about
  // the members of the old epoch. The primary sends a new value with each heartbeat.
  replica.upstreamDurable = replica.log.commit.seq
  cancelBarrierRounds(state)
  onConfig(replica, configAsChain(config, replica.self), out)
  if (!isPrimary(state)) {
    if (wasPrimary) dropLinksAndFailReads(state, 'is not the primary', out)
    return
  }
  if (!wasPrimary) {
    state.links.clear()
    state.readableFrom = replica.log.last
  }
  updateBackupLinks(state, config)
  commitDurableEntries(state, out)
}

function onMessage(
  state: PrimaryBackupState,
  from: ServerId,
  message: ChainMessage,
  out: ReplicaOutbox,
): void {
  const { replica } = state
  if (message.type === 'config') return adoptConfig(state, message.config, out)
  if (!passesEpochFence(state.config, from, message, out)) return
  if (!replica.alive || (ownMemberRecord(replica) === null && !isJoiner(replica))) return
  switch (message.type) {
    case 'link-request':
      return onBackupLinkRequest(state, from, message, out)
    case 'ack':
      return onBackupAck(state, from, message, out)
    case 'snapshot-range':
    case 'snapshot-ack':
      return onBackupSnapshotReply(state, from, message)
    case 'link-accept':
      return onPrimaryLinkAccept(state, from, message, out)
    case 'append':
      return onPrimaryAppend(state, from, message, out)
    case 'snapshot-page':
      return onSnapshotPage(replica, from, message, out)
    case 'barrier':
      return onBarrier(state, from, message.query, out)
    case 'barrier-reply':
      return onBarrierReply(state, from, message.query, out)
    case 'version-query':
      return onVersionQuery(state, from, message.query)
    case 'version-reply':
      return onVersionReply(replica, message.query, message.commit, out)
    case 'expiry-query':
      return onExpiryQuery(replica, from, message, out)
    case 'expiry-verdict':
      return replica.expiry.readsAwaitingVerdict.decide(message)
    case 'scrub-request':
    case 'scrub-reply':
    case 'scrub-verdict':
    case 'scrub-ended':
      return onScrubMessage(replica, from, message, out)
    case 'slots-request':
    case 'slots-page':
    case 'slots-query':
    case 'slots-unwritten':
      return // slots only move between chains
    case 'row-request':
    case 'row-reply':
      return onRowMessage(replica, from, message, out)
    default:
      return unreachable(message)
  }
}

/**
 * Resends the messages that another member dropped while it was in a different epoch, as a chain does.
 * Clients would otherwise wait for the next heartbeat or retry.
 */
function resendDroppedMessages(
  state: PrimaryBackupState,
  from: ServerId,
  message: ChainMessage,
  out: ReplicaOutbox,
): void {
  const { replica, config } = state
  if ((message.type !== 'config' && message.type !== 'config-request') || message.epoch !== config?.epoch)
    return
  resendAfterEpochMismatch(replica, from, message, out)
  const downstream = state.links.get(from)?.downstream ?? null
  if (downstream !== null) downstream.sentAt = asMillis(0) // a heartbeat is due
  if (replica.upstream?.server === from) sendPendingVersionQuery(replica, out)
}

/** Handles an `append`. If it advances the commit point, some reads need not wait for their version reply. */
function onPrimaryAppend(
  { replica }: PrimaryBackupState,
  from: ServerId,
  message: Extract<ChainMessage, { type: 'append' }>,
  out: ReplicaOutbox,
): void {
  const before = replica.log.commit.seq
  onAppend(replica, from, message, out)
  if (replica.log.commit.seq > before) answerReadsOfCommittedVersions(replica, out)
}

/**
 * Links a backup to a new primary. The backup may have uncommitted entries of the old primary, and must drop
 * them. But the reused chain code asserts that a serving member never drops entries. So the backup is marked
 * as not serving while `onLinkAccept` runs.
 */
function onPrimaryLinkAccept(
  { replica }: PrimaryBackupState,
  from: ServerId,
  message: Extract<ChainMessage, { type: 'link-accept' }>,
  out: ReplicaOutbox,
): void {
  const { serving } = replica
  replica.serving = false
  onLinkAccept(replica, from, message, out)
  // A backup that receives a snapshot serves again only when the snapshot is complete.
  if (replica.incoming === null) replica.serving = serving
  else failAllWaitingReads(replica, 'receives a snapshot', out)
}

function onTick(state: PrimaryBackupState, out: ReplicaOutbox): void {
  const { replica } = state
  retryUpstreamHandshake(replica, out)
  replica.log.onTick()
  resendBarrier(state, out)
  const { upstream, limits, nowMs } = replica
  const query = replica.queries.at(-1)
  if (query !== undefined && nowMs - query.requestedAt >= limits.retryMs)
    sendPendingVersionQuery(replica, out)
  const stalledPrimary =
    upstream !== null && neighbourSilenceMs(replica, upstream, out) >= limits.stallMs ? upstream.server : null
  replica.suspects = stalledBackup(state, out) ?? stalledPrimary
  runUnlessDamaged(replica, out, continueRecounts)
  replica.hooks.onTick(replica, out)
}

function flush(state: PrimaryBackupState, out: ReplicaOutbox): void {
  const { replica } = state
  releaseWritesThatFit(replica, out)
  answerWeakReadsAfterCatchUp(replica, out)
  advanceReadsOfExpiredKeys(replica, out, (_, read) => onRead(state, read, out))
  if (isPrimary(state)) {
    runBackgroundWork(replica, out)
    sendEntriesToBackups(state, out)
    beginLogRead(replica, out)
    commitDurableEntries(state, out)
    answerReadsOrConfirmPrimary(state, out)
  } else {
    abandonJoinWithoutSpace(replica, out)
    askForMorePages(replica, out)
    sendAckToPrimary(state, out)
    startVersionQueryForReads(replica, out)
  }
  const joiner = replica.config?.joining
  if (joiner && isPrimary(state))
    updateJoinPace(replica, state.links.get(joiner.server)?.downstream ?? null, out)
  else replica.joinPace = null
  runScrub(replica, out)
  sendReplicaReportIfChanged(replica, out)
}

/** Sends the primary an ack with the last seq that is durable at this backup. */
function sendAckToPrimary({ replica }: PrimaryBackupState, out: ReplicaOutbox): void {
  const { upstream, config } = replica
  if (upstream === null || !upstream.linked || config === null) return
  const durable = localDurableSeq(replica)
  if (durable <= upstream.ackedReceived && !upstream.ackWanted) return
  const ack = withSpaceLimits(replica, {
    type: 'ack',
    epoch: config.epoch,
    attempt: upstream.attempt,
    commit: commitToAck(replica),
    received: durable,
    echo: upstream.echo,
    // Only the members of a chain measure these two.
    belowMs: 0,
    readsPerSecond: 0,
  })
  out.send(upstream.server, ack)
  upstream.ackedReceived = durable
  upstream.ackWanted = false
  upstream.ackedAt = replica.nowMs
}
