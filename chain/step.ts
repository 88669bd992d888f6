/**
 * The CRAQ replica (CRAQ §2): one chain at one server. It receives events and produces effects. The core uses
 * no socket, file, clock or coordinator directly: they all appear as events and effects. README.md explains
 * the protocol.
 */

import { type ChainConfig, tailOf } from '../protocol/chain-config.ts'
import type { ChainMessage } from '../protocol/chain-messages.ts'
import { asEpoch, type ServerId } from '../protocol/ids.ts'
import { invariant, unreachable } from '../protocol/invariants.ts'
import {
  forwardReadBarriers,
  needsReadBarrier,
  onReadBarrier,
  onReadBarrierReply,
  resendVersionQueryOrBarrier,
  sendReadBarrier,
} from './barrier.ts'
import { recordDurablePosition } from './commit.ts'
import {
  beginOwnIncarnation,
  onConfig,
  onCoordinatorSessionLost,
  onStorageFailed,
  suspectSilentNeighbours,
} from './configuration.ts'
import { type CoreChainMessage, isCoreChainMessage, type ReplicaEvent, type ReplicaOutbox } from './events.ts'
import { updateJoinPace } from './join-pace.ts'
import { onAck, onLinkRequest, sendEntriesDownstream } from './link-downstream.ts'
import {
  advanceCommitAndRecovery,
  onAppend,
  onDamaged,
  onLinkAccept,
  onSnapshotPage,
  reconnectIfUpstreamPeerDown,
  requestUpstreamLink,
  retryUpstreamHandshake,
  sendAck,
} from './link-upstream.ts'
import { beginLogRead, onLogRead } from './log-reads.ts'
import {
  forgetUnwantedReads,
  onClearedRead,
  onLeaseRenewed,
  onRead,
  onVersionQuery,
  onVersionReply,
  sendVersionQuery,
} from './read-path.ts'
import { onDamagedRow, runUnlessDamaged } from './recovery/damage.ts'
import { expireDecodeFailure, recordDecodeFailure } from './recovery/decode-failures.ts'
import { continueRecounts } from './recovery/recount.ts'
import { askForMorePages, onStoreFlushed } from './recovery/snapshot-incoming.ts'
import { onSnapshotReply, sendSnapshotPages } from './recovery/snapshot-outgoing.ts'
import { sendReplicaReportIfChanged } from './report.ts'
import { FORCE_APPEND, isMemberOrJoiner, isTail, type ReadQueryInFlight, type Replica } from './state.ts'
import { onWrite } from './write-path.ts'

/**
 * Handles one event. It is deterministic: the same state and event always give the same effects. It changes
 * only `replica` and `out`.
 */
export function step(replica: Replica, event: ReplicaEvent, out: ReplicaOutbox): void {
  switch (event.type) {
    case 'write':
      return onWrite(replica, event, out)
    case 'read':
      return onRead(replica, event, out)
    case 'cleared-read':
      return onClearedRead(replica, event, out)
    case 'message':
      return onMessage(replica, event.from, event.message, out)
    case 'durable':
      if (recordDurablePosition(replica, event)) advanceCommitAndRecovery(replica, out)
      return
    case 'log-read':
      onLogRead(replica, event)
      return replica.hooks.onEvent(replica, event, out)
    case 'flush':
      return flush(replica, out)

    case 'clock':
      replica.nowMs = event.nowMs
      replica.wallMs = event.wallMs
      return
    case 'lease':
      onLeaseRenewed(replica, event.untilMs, out)
      return replica.hooks.onEvent(replica, event, out)
    case 'tick':
      return onTick(replica, out)

    case 'config':
      return onConfig(replica, event.config, out)
    case 'peer-down':
      if (event.decodeFailure !== undefined)
        recordDecodeFailure(replica, event.server, event.decodeFailure, out)
      replica.hooks.onEvent(replica, event, out)
      return reconnectIfUpstreamPeerDown(replica, event.server, out)
    case 'session-lost':
      return onCoordinatorSessionLost(replica, out)
    case 'incarnation':
      return beginOwnIncarnation(replica, event.incarnation, out)
    case 'storage-failed':
      return onStorageFailed(replica, event.reason, out)
    case 'damaged':
      return onDamaged(replica, event.reason, out)
    case 'damaged-row':
      return onDamagedRow(replica, event, out)
    case 'store-flushed':
      onStoreFlushed(replica, out)
      replica.hooks.onEvent(replica, event, out)
      return advanceCommitAndRecovery(replica, out)

    default:
      return replica.hooks.onEvent(replica, event, out)
  }
}

function onMessage(replica: Replica, from: ServerId, message: ChainMessage, out: ReplicaOutbox): void {
  if (!isCoreChainMessage(message)) return replica.hooks.onMessage(replica, from, message, out)
  if (message.type === 'config') onConfig(replica, message.config, out)
  else if (passesEpochFence(replica.config, from, message, out) && isMemberOrJoiner(replica))
    dispatch(replica, from, message, out)
  resendAfterEpochMismatch(replica, from, message, out)
}

function dispatch(
  replica: Replica,
  from: ServerId,
  message: Exclude<CoreChainMessage, { type: 'config' | 'config-request' }>,
  out: ReplicaOutbox,
): void {
  switch (message.type) {
    case 'append':
      return onAppend(replica, from, message, out)
    case 'ack':
      return onAck(replica, from, message, out)
    case 'version-query':
      return onVersionQuery(replica, from, message.query, out)
    case 'version-reply':
      return onVersionReply(replica, message.query, message.commit, out)
    case 'barrier':
      return onReadBarrier(replica, from, message, out)
    case 'barrier-reply':
      return onReadBarrierReply(replica, message.query, message.commit, out)
    case 'link-request':
      return onLinkRequest(replica, from, message, out)
    case 'link-accept':
      return onLinkAccept(replica, from, message, out)
    case 'snapshot-page':
      return onSnapshotPage(replica, from, message, out)
    case 'snapshot-range':
    case 'snapshot-ack':
      return onSnapshotReply(replica, from, message)
    default:
      return unreachable(message)
  }
}

/**
 * Ends an iteration of the event loop. It retries a commit that was held back for a joiner. Then it sends the
 * appends, snapshot pages, query, ack and report for all events of the iteration together.
 */
function flush(replica: Replica, out: ReplicaOutbox): void {
  if (replica.isCommitHeld) {
    replica.isCommitHeld = false
    advanceCommitAndRecovery(replica, out)
  }
  const lastToSend = replica.hooks.onFlush(replica, out)
  sendEntriesDownstream(replica, out, lastToSend)
  if (replica.config?.joining && isTail(replica)) updateJoinPace(replica, replica.downstream, out)
  else replica.joinPace = null
  beginLogRead(replica, out)
  forwardReadBarriers(replica, out)
  sendSnapshotPages(replica, out)
  if (needsReadBarrier(replica)) sendReadBarrier(replica, out)
  else sendVersionQuery(replica, out)
  forwardReadBarriers(replica, out) // the head may just have queued its own barrier
  askForMorePages(replica, out)
  sendAck(replica, out)
  sendReplicaReportIfChanged(replica, out)
}

/** Does the periodic work: it retries requests, continues the recounts, and detects silent neighbours. */
function onTick(replica: Replica, out: ReplicaOutbox): void {
  retryUpstreamHandshake(replica, out)
  const { queries, nowMs, limits } = replica
  const isLate = (query?: ReadQueryInFlight) =>
    query !== undefined && nowMs - query.requestedAt >= limits.retryMs
  if (isLate(queries[0])) forgetUnwantedReads(replica, out)
  // Only the newest query is resent, because its reply also answers the earlier ones.
  if (isLate(queries.at(-1))) resendVersionQueryOrBarrier(replica, out)
  replica.log.onTick()
  expireDecodeFailure(replica)
  runUnlessDamaged(replica, out, continueRecounts)
  suspectSilentNeighbours(replica, out)
  replica.hooks.onTick(replica, out)
}

/**
 * Checks the epoch of a message, and returns whether to handle the message. This keeps a replaced head from
 * committing writes (invariant EpochFence; docs/internals/PROTOCOL.md, trap 3).
 *
 * A message of an older epoch is dropped, and its sender gets the newer configuration. A message of a newer
 * epoch is dropped too, and this replica requests that configuration. The sender repeats the dropped content
 * later. A `config-request` never passes: this function answers it if its sender is behind, and otherwise
 * `resendAfterEpochMismatch` handles it.
 */
export function passesEpochFence(
  config: ChainConfig | null,
  from: ServerId,
  message: ChainMessage,
  out: ReplicaOutbox,
): message is Exclude<ChainMessage, { type: 'config-request' }> {
  const epoch = config?.epoch ?? asEpoch(0)
  // Mutant: no-fence
  const isOld = message.epoch < epoch
  if (message.type === 'config-request' || isOld) {
    if (config !== null && isOld) out.send(from, { type: 'config', epoch, config })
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
 * Immediately resends the messages that a neighbour has dropped while the two replicas were in different
 * epochs. Most links survive a change of epoch without a new handshake, so nothing else would resend them
 * soon. Without this, clients would wait for the next heartbeat or retry.
 */
export function resendAfterEpochMismatch(
  replica: Replica,
  from: ServerId,
  { type, epoch }: ChainMessage,
  out: ReplicaOutbox,
): void {
  if (type !== 'config' && type !== 'config-request') return
  const { config, upstream, downstream } = replica
  if (config === null || epoch !== config.epoch) return
  // This replica may also have dropped messages from the neighbour while their epochs differed. A
  // `config-request` with the current epoch makes the neighbour resend them.
  if (type === 'config') out.send(from, { type: 'config-request', epoch })
  // Force an append even if there are no new entries. It names the last entry that was sent, so the successor
  // notices that it has missed some.
  if (downstream?.server === from) downstream.sentDurable = FORCE_APPEND
  if (tailOf(config)?.server === from) resendVersionQueryOrBarrier(replica, out)
  replica.hooks.onEpochMismatch(replica, from)
  if (upstream?.server !== from) return
  if (upstream.linked) upstream.ackWanted = true
  else requestUpstreamLink(replica, out)
}
