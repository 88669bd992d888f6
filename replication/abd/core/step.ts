/**
 * One member of an ABD group. It is a replica (replica.ts), and it reads and writes for its clients
 * (operations.ts). It has no leader and no lease, and its safety does not depend on time.
 */
import { failure } from '../../../chain/commands/refusals.ts'
import { unreachable } from '../../../protocol/invariants.ts'
import type { AbdMessage, Reply } from './messages.ts'
import { giveUp, onAck, onAnswer, onRead, onWrite, queryArrivals, takeArrivals } from './operations.ts'
import { onQuery, onStore, releaseAcks } from './replica.ts'
import { askAll, openRound, probe } from './rounds.ts'
import { type Abd, type AbdEvent, has, type Outbox, peerOf } from './state.ts'

/** Applies one event. It changes `abd` with its registers, calls `out`, and does nothing else. */
export function step(abd: Abd, event: AbdEvent, out: Outbox): void {
  if (abd.refusal !== null) {
    if ('request' in event) out.reply(event.request, failure('NOT_SERVING', refusalText(abd)))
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
      return queryArrivals(abd, out)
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

function onMessage(abd: Abd, from: number, message: AbdMessage, out: Outbox): void {
  switch (message.type) {
    case 'query':
      return onQuery(abd, from, message.stamp, message.items, out)
    case 'store':
      return onStore(abd, from, message.stamp, message.items, out)
    case 'answer':
    case 'ack':
      return onReply(abd, from, message, out)
    default:
      return unreachable(message)
  }
}

function onReply(abd: Abd, from: number, reply: Reply, out: Outbox): void {
  // Rounds are numbered from 1 after each restart, so an old reply could pass for one to a new round.
  // Mutant: abd-counts-old-reply
  if (reply.stamp.incarnation !== abd.incarnation) return
  const peer = peerOf(abd, from)
  if (peer === undefined) return
  const wasFull = peer.isFull
  peer.onReply(reply, abd.nowMs)
  const round = abd.rounds.get(reply.stamp.round)
  if (round?.phase === 'query' && reply.type === 'answer') onAnswer(abd, round, from, reply.registers, out)
  if (round?.phase === 'store' && reply.type === 'ack') onAck(abd, round, from, out)
  if (wasFull && !peer.isFull) askWhereDue(abd, out)
}

function onDurable(abd: Abd, out: Outbox): void {
  // A read that arrives from now on must see what was just synced, so it cannot share an older own answer.
  // Mutant: abd-shares-old-answer
  abd.arrivals.reads.clear()
  releaseAcks(abd, out)
  for (const [round, syncPoint] of abd.ownAcks) {
    if (syncPoint > abd.registers.durable) break
    abd.ownAcks.delete(round)
    onAck(abd, round, abd.self, out)
  }
}

function onTick(abd: Abd, out: Outbox): void {
  if (abd.rounds.size === 0) return
  for (const round of abd.rounds.values())
    if (abd.nowMs >= round.givesUpAtMs)
      giveUp(abd, round, `no majority of the ${abd.memberCount} members has replied in time`, out)
  askWhereDue(abd, out)
  probe(abd, out)
}

/** Widens the queries that have waited too long, and sends the requests that were lost or had no room. */
function askWhereDue(abd: Abd, out: Outbox): void {
  for (const round of abd.rounds.values()) if (abd.nowMs >= round.widensAtMs) askAll(abd, round, out)
}

/** Widens the queries that wait for this member at once. */
function onPeerDown(abd: Abd, member: number, out: Outbox): void {
  peerOf(abd, member)?.onDown()
  for (const round of abd.rounds.values())
    if (round.serials[member] !== 0 && !has(round.replied, member)) round.widensAtMs = 0
  askWhereDue(abd, out)
}

function onStorageFailed(abd: Abd, reason: string, out: Outbox): void {
  abd.refusal = `its disk has failed: ${reason}`
  openRound(abd, 'query', takeArrivals(abd), abd.nowMs)
  for (const round of abd.rounds.values()) giveUp(abd, round, refusalText(abd), out)
}

const refusalText = ({ refusal }: Abd): string => `this member takes no part, because ${refusal}`
