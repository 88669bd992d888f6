/** The core of Hermes: events in, effects out. state.ts describes the protocol. */
import { asMillis, NO_EPOCH, type ServerId } from '../../../../protocol/ids.ts'
import { unreachable } from '../../../../protocol/invariants.ts'
import type { ProtocolEvent } from '../../../../server/data/hosting/base-host.ts'
import {
  beginRoundsForNewUpdates,
  countOwnAcks,
  onAckWithHigherTag,
  onInvalidationAck,
  onWrite,
} from './coordinator.ts'
import { onCopyPage, onCopyRequest, requestStoreCopyPage } from './copy.ts'
import { onInvalidation, onValidation } from './follower.ts'
import {
  echoNewestProbe,
  emptyOutgoingBatch,
  outgoingBatchForPeer,
  sendBatch,
  sendBatches,
  sendRepliesAfterLogSync,
  sendWaitingInvalidations,
} from './links.ts'
import { onConfig, sendReportToManager, stopServing } from './membership.ts'
import type { HermesBatch, HermesMessage } from './messages.ts'
import { onRead, sendMembershipConfirmedAnswers } from './reads.ts'
import { onProbeEcho, recoverLostMessagesOnTick } from './repair.ts'
import type { HermesOutbox, HermesPeer, HermesState } from './state.ts'

export type HermesEvent = ProtocolEvent<HermesMessage>

/**
 * Handles one event. The same state and event always give the same effects. After a `flush` event, the
 * caller must log the new records of `state.registers`. Before a `durable` event, it must call
 * `state.registers.onDurable`.
 */
export function step(state: HermesState, event: HermesEvent, out: HermesOutbox): void {
  switch (event.type) {
    case 'clock':
      state.nowMs = event.nowMs
      return
    case 'read':
      return onRead(state, event.request, event.command, out)
    case 'write':
      return onWrite(state, event.request, event.command, out)
    case 'message':
      return onMessage(state, event.from, event.message, out)
    case 'durable':
      sendRepliesAfterLogSync(state)
      return countOwnAcks(state, out)
    case 'tick':
      return recoverLostMessagesOnTick(state)
    case 'flush':
      return flush(state, out)
    case 'config':
      return onConfig(state, event.config, out)
    case 'lease':
      state.leaseUntil = event.untilMs
      return
    case 'session-lost':
      return stop(state, 'has lost its coordinator session', out)
    case 'storage-failed':
      state.storageFailed = true
      return stop(state, 'has a failing disk', out)
    case 'incarnation':
      if (state.storageFailed || event.incarnation <= state.incarnation) return
      stop(state, 'begins another incarnation', out)
      state.incarnation = event.incarnation
      state.alive = true
      state.lastReport = null
      return
    case 'peer-down':
      return // a probe finds out what was lost
    case 'damaged':
      return // `RegisterHost.step` has already stopped this member
    case 'changes':
    case 'space':
    case 'returned':
    case 'store-flushed':
      return // Hermes has no changefeed, space limits or client caches, and never flushes its store
    default:
      return unreachable(event)
  }
}

function stop(state: HermesState, reason: string, out: HermesOutbox): void {
  state.alive = false
  state.leaseUntil = asMillis(0)
  stopServing(state, reason, out)
}

function onMessage(state: HermesState, from: ServerId, message: HermesMessage, out: HermesOutbox): void {
  if (message.type === 'config') return onConfig(state, message.config, out)
  // Mutant: hermes-no-fence
  if (message.epoch !== (state.config?.epoch ?? NO_EPOCH)) return exchangeConfig(state, from, message, out)
  const peer = state.peers.find(({ server }) => server === from)
  if (peer === undefined) return
  if (!peer.hasReachedEpoch) onPeerReachedEpoch(state, peer)
  // The updates that have just arrived begin first, or the INVs of this message could make them wait.
  beginRoundsForNewUpdates(state, out)
  switch (message.type) {
    case 'batch':
      return onBatch(state, peer, message, out)
    case 'copy-request':
      return onCopyRequest(state, peer, message, out)
    case 'copy-page':
      return onCopyPage(state, message, out)
    default:
      return unreachable(message)
  }
}

/**
 * Answers a message of another epoch, which is dropped. A sender that is behind gets our configuration. A
 * sender that is ahead gets an empty batch of our epoch, and answers it with its own configuration. This
 * works even while the ensemble is down.
 */
function exchangeConfig(
  state: HermesState,
  from: ServerId,
  { epoch }: HermesMessage,
  out: HermesOutbox,
): void {
  const { config } = state
  if (config !== null && epoch < config.epoch) out.send(from, { type: 'config', epoch: config.epoch, config })
  else if (state.alive) sendBatch(state, from, emptyOutgoingBatch(), out)
}

/** Notes that a peer has reached this epoch, and repeats the newest probe, which it may have dropped. */
function onPeerReachedEpoch(state: HermesState, peer: HermesPeer): void {
  peer.hasReachedEpoch = true
  outgoingBatchForPeer(peer).probe = state.lastProbe
}

/** Handles the VALs first, because the INV of a key's next write may be in the same batch. */
function onBatch(state: HermesState, peer: HermesPeer, batch: HermesBatch, out: HermesOutbox): void {
  peer.oldestOpen = batch.oldestOpen
  for (const val of batch.vals) onValidation(state, val, out)
  for (const inv of batch.invs) onInvalidation(state, peer, inv, out)
  for (const number of batch.acks) {
    const round = state.rounds.get(number)
    if (round !== undefined) onInvalidationAck(state, round, peer.bit, out)
  }
  for (const number of batch.overtaken) {
    const round = state.rounds.get(number)
    if (round !== undefined) onAckWithHigherTag(state, round, peer.bit, out)
  }
  // An echo may wait behind much data on a narrow link. A peer that still sends ACKs is not stalled.
  if (batch.acks.length > 0 && peer.echoAwaitedSinceMs !== null) peer.echoAwaitedSinceMs = state.nowMs
  if (batch.echo > 0) onProbeEcho(state, peer, batch.echo, out)
  if (batch.probe <= peer.newestProbeReceived) return
  peer.newestProbeReceived = batch.probe
  echoNewestProbe(state, peer)
}

function flush(state: HermesState, out: HermesOutbox): void {
  beginRoundsForNewUpdates(state, out)
  countOwnAcks(state, out)
  sendMembershipConfirmedAnswers(state, out)
  sendWaitingInvalidations(state, out)
  sendBatches(state, out)
  requestStoreCopyPage(state, out)
  sendReportToManager(state, out)
}
