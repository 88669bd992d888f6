/**
 * One member of an ABD group. It is a replica (replica.ts), and it reads and writes for its clients
 * (operations.ts). It has no leader and no lease, and its safety does not depend on time.
 */
import { newFailure } from '../../../../chain/commands/validation.ts'
import { unreachable } from '../../../../protocol/invariants.ts'
import type { AbdMessage, AbdReply } from './messages.ts'
import {
  beginQueryForArrivals,
  failRoundWithoutMajority,
  onQueryAnswer,
  onRead,
  onStoreAck,
  onWrite,
  takeArrivals,
} from './operations.ts'
import { onQuery, onStoreRequest, sendAcksForSyncedWrites } from './replica.ts'
import { openRound, probeIdlePeers, sendRoundToPendingPeers } from './rounds.ts'
import { type AbdEvent, type AbdOutbox, type AbdState, bitmaskHasMember, peerLinkAt } from './state.ts'

/** Applies one event. It changes `abd` and its registers, calls `out`, and does nothing else. */
export function step(abd: AbdState, event: AbdEvent, out: AbdOutbox): void {
  if (abd.refusal !== null) {
    if ('request' in event) out.reply(event.request, newFailure('NOT_SERVING', refusalText(abd)))
    return
  }
  switch (event.type) {
    case 'clock':
      abd.nowMs = event.nowMs
      return
    case 'read':
      return onRead(abd, event.request, event.key, out)
    case 'write':
      return onWrite(abd, event.request, event.key, event.value, out)
    case 'message':
      return onMessage(abd, event.from, event.message, out)
    case 'durable':
      return onDurable(abd, out)
    case 'flush':
      return beginQueryForArrivals(abd, out)
    case 'tick':
      return onTick(abd, out)
    case 'peer-down':
      return onPeerDown(abd, event.member, out)
    case 'storage-failed':
      return onStorageFailed(abd, event.reason, out)
    default:
      return unreachable(event)
  }
}

function onMessage(abd: AbdState, from: number, message: AbdMessage, out: AbdOutbox): void {
  switch (message.type) {
    case 'query':
      return onQuery(abd, from, message.header, message.items, out)
    case 'store':
      return onStoreRequest(abd, from, message.header, message.items, out)
    case 'answer':
    case 'ack':
      return onReply(abd, from, message, out)
    default:
      return unreachable(message)
  }
}

function onReply(abd: AbdState, from: number, reply: AbdReply, out: AbdOutbox): void {
  // Rounds are numbered from 1 after each restart, so an old reply could pass for one to a new round.
  // Mutant: abd-counts-old-reply
  if (reply.header.incarnation !== abd.incarnation) return
  const peer = peerLinkAt(abd, from)
  if (peer === undefined) return
  const wasFull = peer.isFull
  peer.onReply(reply, abd.nowMs)
  const round = abd.rounds.get(reply.header.round)
  if (round?.phase === 'query' && reply.type === 'answer')
    onQueryAnswer(abd, round, from, reply.registers, out)
  if (round?.phase === 'store' && reply.type === 'ack') onStoreAck(abd, round, from, out)
  if (wasFull && !peer.isFull) sendDueRequests(abd, out)
}

function onDurable(abd: AbdState, out: AbdOutbox): void {
  // A read that arrives from now on must see what was just synced, so it cannot join an earlier read.
  // Mutant: abd-shares-old-answer
  abd.arrivals.reads.clear()
  sendAcksForSyncedWrites(abd, out)
  for (const [round, syncPoint] of abd.ownAcks) {
    if (syncPoint > abd.registers.durable) break
    abd.ownAcks.delete(round)
    onStoreAck(abd, round, abd.self, out)
  }
}

function onTick(abd: AbdState, out: AbdOutbox): void {
  if (abd.rounds.size === 0) return
  for (const round of abd.rounds.values())
    if (abd.nowMs >= round.givesUpAtMs)
      failRoundWithoutMajority(
        abd,
        round,
        `no majority of the ${abd.memberCount} members has replied in time`,
        out,
      )
  sendDueRequests(abd, out)
  probeIdlePeers(abd, out)
}

/** Sends overdue queries to all peers, and sends the requests that were lost or met a full link. */
function sendDueRequests(abd: AbdState, out: AbdOutbox): void {
  for (const round of abd.rounds.values())
    if (abd.nowMs >= round.widensAtMs) sendRoundToPendingPeers(abd, round, out)
}

/** Sends the queries that wait for the failed member to all other peers, without further delay. */
function onPeerDown(abd: AbdState, member: number, out: AbdOutbox): void {
  peerLinkAt(abd, member)?.onDown()
  for (const round of abd.rounds.values())
    if (round.serials[member] !== 0 && !bitmaskHasMember(round.replied, member)) round.widensAtMs = 0
  sendDueRequests(abd, out)
}

function onStorageFailed(abd: AbdState, reason: string, out: AbdOutbox): void {
  abd.refusal = `its disk has failed: ${reason}`
  // The newest operations get a round only so that the loop below fails them, too.
  openRound(abd, 'query', takeArrivals(abd), abd.nowMs)
  for (const round of abd.rounds.values()) failRoundWithoutMajority(abd, round, refusalText(abd), out)
}

const refusalText = ({ refusal }: AbdState): string => `this member takes no part, because ${refusal}`
