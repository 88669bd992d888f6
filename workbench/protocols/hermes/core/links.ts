/**
 * Sends a member's messages to its peers: one batch to each in an iteration, or more if a batch is full.
 *
 * Departs: the paper repeats an INV after a timeout. Our links keep the order, and lose messages only when
 * they break. So a member that waits too long sends a small *probe*, and repeats what the peer has not
 * answered before its *echo*. A slow link thus never carries a value twice.
 */
import { NO_EPOCH, type ServerId } from '../../../../protocol/ids.ts'
import { BATCH_PART_BYTES } from '../../../../protocol/message-bytes.ts'
import { REQUEST_OVERHEAD_BYTES } from './limits.ts'
import type { Invalidation } from './messages.ts'
import {
  dequeueWhile,
  type HermesOutbox,
  type HermesPeer,
  type HermesState,
  type InvalidationRound,
  type OutgoingPeerBatch,
  type ReplyAwaitingSync,
} from './state.ts'

export const newPeer = (server: ServerId, position: number): HermesPeer => ({
  server,
  bit: 1 << position,
  hasReachedEpoch: false,
  oldestOpen: 0,
  echoed: 0,
  echoAwaitedSinceMs: null,
  repeatedAfterProbe: 0,
  newestProbeReceived: 0,
  isEchoWaiting: false,
  nextBatch: null,
})

export const emptyOutgoingBatch = (): OutgoingPeerBatch => ({
  vals: [],
  invs: [],
  acks: [],
  overtaken: [],
  probe: 0,
  echo: 0,
  bytes: 0,
})

/** Returns the batch that a peer gets at the end of this iteration. */
export function outgoingBatchForPeer(peer: HermesPeer): OutgoingPeerBatch {
  peer.nextBatch ??= emptyOutgoingBatch()
  return peer.nextBatch
}

export const invalidationBytes = ({ key, register }: Invalidation): number =>
  REQUEST_OVERHEAD_BYTES + key.length + (register.value?.length ?? 0)

/** Adds an INV to a peer's batch, and sends the batch at once if it is full. */
export function sendInvalidation(
  state: HermesState,
  peer: HermesPeer,
  inv: Invalidation,
  out: HermesOutbox,
): void {
  const batch = outgoingBatchForPeer(peer)
  batch.invs.push(inv)
  batch.bytes += invalidationBytes(inv)
  if (batch.bytes < Math.min(state.limits.appendBytesMax, BATCH_PART_BYTES)) return
  sendBatch(state, peer.server, batch, out)
  peer.nextBatch = null
}

/** Sends a round's INV to the peers that have not acknowledged it. */
export function sendRoundInvalidations(
  state: HermesState,
  round: InvalidationRound,
  out: HermesOutbox,
): void {
  round.sentAtMs = state.nowMs
  round.sentAfterProbe = state.lastProbe
  for (const peer of state.peers) if ((round.acks & peer.bit) === 0) sendInvalidation(state, peer, round, out)
}

/**
 * Sends the INVs that wait, as far as the limit on bytes in flight allows. In a new epoch they wait until all
 * peers have reached it, because a peer that is behind would drop them, and a round needs every ACK.
 */
export function sendWaitingInvalidations(state: HermesState, out: HermesOutbox): void {
  if (state.unsent.length === 0 || !state.peers.every(({ hasReachedEpoch }) => hasReachedEpoch)) return
  let count = 0
  for (const round of state.unsent) {
    if (state.inFlightBytes >= state.limits.inFlightBytesMax) break
    count++
    if (!state.rounds.has(round.number)) continue
    state.inFlightBytes += invalidationBytes(round)
    sendRoundInvalidations(state, round, out)
  }
  state.unsent.splice(0, count)
}

/** Asks all peers for an echo. */
export function sendProbeToPeers(state: HermesState): void {
  state.lastProbe++
  for (const peer of state.peers) {
    outgoingBatchForPeer(peer).probe = state.lastProbe
    peer.echoAwaitedSinceMs ??= state.nowMs
  }
}

/** Echoes a peer's newest probe. The echo is sent after the ACKs that still wait for a sync. */
export function echoNewestProbe(state: HermesState, peer: HermesPeer): void {
  if (peer.isEchoWaiting) return
  peer.isEchoWaiting = true
  replyWhenLogSynced(state, {
    type: 'echo',
    peer,
    number: peer.newestProbeReceived,
    syncPoint: state.registers.syncPoint,
  })
}

export function replyWhenLogSynced(state: HermesState, reply: ReplyAwaitingSync): void {
  if (reply.syncPoint <= state.registers.durable) addReply(state, reply)
  else state.replies.push(reply)
}

export function sendRepliesAfterLogSync(state: HermesState): void {
  const { durable } = state.registers
  for (const reply of dequeueWhile(state.replies, ({ syncPoint }) => syncPoint <= durable))
    addReply(state, reply)
}

function addReply(state: HermesState, { type, peer, number }: ReplyAwaitingSync): void {
  const batch = outgoingBatchForPeer(peer)
  if (type === 'ack') batch.acks.push(number)
  else if (type === 'overtaken') batch.overtaken.push(number)
  else {
    batch.echo = number
    peer.isEchoWaiting = false
    if (peer.newestProbeReceived > number) echoNewestProbe(state, peer)
  }
}

export function sendBatches(state: HermesState, out: HermesOutbox): void {
  for (const peer of state.peers) {
    if (peer.nextBatch !== null) sendBatch(state, peer.server, peer.nextBatch, out)
    peer.nextBatch = null
  }
}

export function sendBatch(
  state: HermesState,
  to: ServerId,
  batch: OutgoingPeerBatch,
  out: HermesOutbox,
): void {
  const { vals, invs, acks, overtaken, probe, echo } = batch
  const epoch = state.config?.epoch ?? NO_EPOCH
  const oldestOpen = oldestInvalidationRound(state)?.number ?? state.lastRound + 1
  out.send(to, { type: 'batch', epoch, vals, invs, acks, overtaken, oldestOpen, probe, echo })
}

export function oldestInvalidationRound({ rounds }: HermesState): InvalidationRound | null {
  for (const round of rounds.values()) return round
  return null
}
