/**
 * The CRAQ replica (CRAQ §2; ARCHITECTURE §3 to §6): one chain at one server. Events go in, effects come out.
 * The core knows nothing of sockets, files, clocks and coordinators: those are events and effects, too.
 */
import { type ChainConfig, hasMoves, tailOf } from '../protocol/chain-config.ts'
import type { ChainMessage } from '../protocol/chain-messages.ts'
import type { ReplicaReport } from '../protocol/cluster.ts'
import { asEpoch, asSeq, type ServerId } from '../protocol/ids.ts'
import { invariant, unreachable } from '../protocol/invariants.ts'
import { workInBackground } from './background/background.ts'
import { onChanges, releaseChanges } from './changefeed/changes.ts'
import { onConfig, onIncarnation, onSessionLost, onStorageFailed } from './configuration.ts'
import type { Outbox, ReplicaEvent } from './events.ts'
import { onExpiryQuery, tendVerdicts } from './expiry/expiry-reads.ts'
import { onTick } from './housekeeping.ts'
import { reportLeft } from './leaving/leaving.ts'
import { onAck, onLinkRequest, pumpDownstream } from './link-downstream.ts'
import {
  advance,
  onAppend,
  onLinkAccept,
  onSnapshotPage,
  relinkUpstream,
  requestLink,
  sendAck,
} from './link-upstream.ts'
import {
  askNext,
  onBarrier,
  onBarrierReply,
  onVersionQuery,
  onVersionReply,
  passBarriers,
  takeBackQuestion,
} from './read-path.ts'
import { onClearedRead, onRead } from './read-request.ts'
import { onStoreFlushed } from './recovery/snapshot-incoming.ts'
import { onSnapshotAck, pumpSnapshot } from './recovery/snapshot-outgoing.ts'
import { noteUnread } from './recovery/unreadable.ts'
import { askIfUnwritten, onSlotsQuery, onSlotsUnwritten } from './slots/slot-reads.ts'
import { keepSlots, tookOf } from './slots/slot-report.ts'
import { answerHeldRequest, onSlotsRequest } from './slots/slot-source.ts'
import { askForSlots, onSlotsPage, sweepWhileIdle } from './slots/slot-target.ts'
import { isJoiner, type Replica, selfMember } from './state.ts'
import { releaseBehindReads } from './weak-reads/weak-reads.ts'
import { onWrite } from './write-path.ts'

/** Applies one event. Same state and event, same effects. Changes `replica` and `out`, nothing else. */
export function step(replica: Replica, event: ReplicaEvent, out: Outbox): void {
  switch (event.type) {
    case 'clock':
      replica.nowMs = event.nowMs
      replica.wallMs = event.wallMs
      return
    case 'tick':
      return onTick(replica, out)
    case 'read':
      return onRead(replica, event, out)
    case 'cleared-read':
      return onClearedRead(replica, event, out)
    case 'returned':
      replica.delegations.giveBack(event.key, event.holder, replica.nowMs)
      return advance(replica, out)
    case 'changes':
      return onChanges(replica, event, out)
    case 'write':
      return onWrite(replica, event, out)
    case 'message':
      onMessage(replica, event.from, event.message, out)
      return repeatFenced(replica, event.from, event.message, out)
    case 'durable':
      return onDurable(replica, event, out)
    case 'store-flushed':
      onStoreFlushed(replica, out)
      return advance(replica, out)
    case 'config':
      return onConfig(replica, event.config, out)
    case 'lease':
      replica.leaseUntil = event.untilMs
      return
    case 'session-lost':
      return onSessionLost(replica, out)
    case 'incarnation':
      return onIncarnation(replica, event.incarnation, out)
    case 'peer-down':
      if (event.unread !== undefined) noteUnread(replica, event.server, event.unread, out)
      return onPeerDown(replica, event.server, out)
    case 'storage-failed':
      return onStorageFailed(replica, event.reason, out)
    case 'flush':
      return flush(replica, out)
    default:
      return unreachable(event)
  }
}

function onMessage(replica: Replica, from: ServerId, message: ChainMessage, out: Outbox): void {
  if (message.type === 'config') return onConfig(replica, message.config, out)
  // These come from another chain, whose epochs say nothing here. They name the move.
  if (message.type === 'slots-request') return onSlotsRequest(replica, from, message, out)
  if (message.type === 'slots-page') return onSlotsPage(replica, message, out)
  if (message.type === 'slots-query') return onSlotsQuery(replica, from, message, out)
  if (message.type === 'slots-unwritten') return onSlotsUnwritten(replica, message, out)
  if (!passesFence(replica.config, from, message, out)) return
  if (!replica.alive || (selfMember(replica) === null && !isJoiner(replica))) return
  handle(replica, from, message, out)
}

/**
 * EpochFence (trap 3): a message of an old epoch changes nothing here, and its sender is told the newer
 * configuration. If the message is of a newer epoch, this replica asks for that configuration; the next
 * handshake repeats what the message said.
 */
export function passesFence(
  config: ChainConfig | null,
  from: ServerId,
  message: ChainMessage,
  out: Outbox,
): message is Exclude<ChainMessage, { type: 'config-request' }> {
  const epoch = config?.epoch ?? asEpoch(0)
  if (message.type === 'config-request' || message.epoch < epoch) {
    if (config !== null && message.epoch < epoch) out.send(from, { type: 'config', epoch, config })
    return false
  }
  if (message.epoch > epoch) {
    out.send(from, { type: 'config-request', epoch })
    return false
  }
  invariant(
    'EpochFence',
    message.epoch === epoch,
    () => `${message.type} of epoch ${message.epoch} in epoch ${epoch}`,
  )
  return true
}

/**
 * Repeats at once what a neighbour has dropped at its fence. Most links stay when the epoch changes, so no
 * handshake makes up for that, and clients would wait for the next heartbeat or retry.
 */
function repeatFenced(replica: Replica, from: ServerId, { type, epoch }: ChainMessage, out: Outbox): void {
  if (type !== 'config' && type !== 'config-request') return
  const { config, upstream, downstream } = replica
  if (config === null || epoch !== config.epoch) return
  // This replica may have dropped something, too. A request in the sender's own epoch tells it so.
  if (type === 'config') out.send(from, { type: 'config-request', epoch })
  // An empty append shows the gap.
  if (downstream?.server === from) downstream.toldDurable = asSeq(-1)
  if (tailOf(config)?.server === from) takeBackQuestion(replica)
  if (config.members[0]?.server === from) replica.verdicts.askAnew()
  if (upstream?.server !== from) return
  if (upstream.linked) upstream.ackWanted = true
  else requestLink(replica, out)
}

function handle(
  replica: Replica,
  from: ServerId,
  message: Exclude<ChainMessage, { type: 'config' | 'config-request' | `slots-${string}` }>,
  out: Outbox,
): void {
  switch (message.type) {
    case 'link-request':
      return onLinkRequest(replica, from, message, out)
    case 'link-accept':
      return onLinkAccept(replica, from, message, out)
    case 'append':
      return onAppend(replica, from, message, out)
    case 'ack':
      return onAck(replica, from, message, out)
    case 'snapshot-page':
      return onSnapshotPage(replica, from, message, out)
    case 'snapshot-ack':
      return onSnapshotAck(replica, from, message)
    case 'version-query':
      return onVersionQuery(replica, from, message.query, out)
    case 'version-reply':
      return onVersionReply(replica, message.query, message.commit, out)
    case 'barrier':
      return onBarrierMessage(replica, from, message, out)
    case 'barrier-reply':
      return onBarrierReply(replica, message.query, message.commit, out)
    case 'expiry-query':
      return onExpiryQuery(replica, from, message, out)
    case 'expiry-verdict':
      return replica.verdicts.decide(message)
    default:
      return unreachable(message)
  }
}

/**
 * The head takes a barrier from any replica that asks. The others take it only from their predecessor, behind
 * its entries.
 */
function onBarrierMessage(
  replica: Replica,
  from: ServerId,
  message: Extract<ChainMessage, { type: 'barrier' }>,
  out: Outbox,
): void {
  const head = replica.config?.members[0]?.server === replica.self
  if (!head && (replica.upstream?.server !== from || !replica.upstream.linked)) return
  onBarrier(replica, message.query, message.origin as ServerId, out)
}

function onDurable(replica: Replica, event: Extract<ReplicaEvent, { type: 'durable' }>, out: Outbox): void {
  if (learnDurable(replica, event)) advance(replica, out)
}

/** @returns whether the report is about the log as it is now. */
export function learnDurable(
  replica: Replica,
  { position, rewrites }: Extract<ReplicaEvent, { type: 'durable' }>,
): boolean {
  // The record of the truncation, and what followed it, will be reported too.
  if (rewrites < replica.rewrites) return false
  replica.walDurable = asSeq(Math.max(replica.walDurable, Math.min(position.seq, replica.log.last)))
  return true
}

/**
 * Messages on the way are lost, and their receiver notices the gap. To shake hands at once only saves time.
 */
export function onPeerDown(replica: Replica, server: ServerId, out: Outbox): void {
  if (replica.upstream?.server === server && replica.upstream.linked) relinkUpstream(replica, out)
}

/** Ends a turn: one append, one ack and one question leave, however many events there were. */
function flush(replica: Replica, out: Outbox): void {
  releaseBehindReads(replica, out)
  releaseChanges(replica, out)
  tendVerdicts(replica, out, onRead)
  workInBackground(replica, out)
  sweepWhileIdle(replica, out)
  pumpDownstream(replica, out)
  passBarriers(replica, out)
  pumpSnapshot(replica, out)
  askNext(replica, out)
  passBarriers(replica, out)
  sendAck(replica, out)
  if (replica.config !== null && hasMoves(replica.config)) {
    answerHeldRequest(replica, out)
    askForSlots(replica, out)
    keepSlots(replica, out)
    askIfUnwritten(replica, out)
  }
  sendReport(replica, out)
}

/** Tells the manager where this replica stands, if that is news. */
export function sendReport(replica: Replica, out: Outbox): void {
  const { config, lastReport } = replica
  if (config === null || !replica.alive || (selfMember(replica) === null && !isJoiner(replica))) return
  reportLeft(replica)
  const took = tookOf(replica)
  const report: ReplicaReport = {
    server: replica.self,
    incarnation: replica.incarnation,
    epoch: config.epoch,
    state: replica.reportState,
    suspects: replica.suspects,
    ...(took !== undefined && { took }),
  }
  const same =
    lastReport !== null &&
    lastReport.epoch === report.epoch &&
    lastReport.state === report.state &&
    lastReport.suspects === report.suspects &&
    lastReport.took?.move === took?.move &&
    lastReport.took?.epoch === took?.epoch
  if (same) return
  replica.lastReport = report
  out.report(report)
}
