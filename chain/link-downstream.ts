/**
 * The predecessor's end of a link. It sends the entries that the successor lacks and hears its acks (CRAQ
 * §2.3), and it answers the handshake of a new successor or of a joiner (CRAQ §5.3).
 */
import type { ChainMessage } from '../protocol/chain-messages.ts'
import { type Entry, entryBytes } from '../protocol/entry.ts'
import { asMillis, asSeq, type Position, type Seq, type ServerId } from '../protocol/ids.ts'
import { invariant } from '../protocol/invariants.ts'
import { learnCommit } from './commit.ts'
import type { Outbox } from './events.ts'
import type { ChainLimits } from './limits.ts'
import { beginOutgoing, rewindOutgoing } from './recovery/snapshot-outgoing.ts'
import { hasGivenUp } from './recovery/unreadable.ts'
import { chainDurableOf, type DownstreamLink, isTail, type Replica, targetOf } from './state.ts'

type LinkRequest = Extract<ChainMessage, { type: 'link-request' }>
type LinkAccept = Extract<ChainMessage, { type: 'link-accept' }>
type Ack = Extract<ChainMessage, { type: 'ack' }>

// Entries and acks.

/**
 * Sends, at the end of an iteration, the entries that the successor has not been sent and the positions that
 * it must know.
 */
export function pumpDownstream(replica: Replica, out: Outbox): void {
  const { downstream, log, limits } = replica
  if (downstream === null || replica.config === null || gathers(replica, downstream)) return
  if (downstream.sent < log.base.seq) {
    // The successor was slow for so long that its next entry is no longer kept, so it starts again.
    out.note(
      `no longer keeps what ${downstream.server} lacks (from ${downstream.sent + 1}); it must link again`,
    )
    replica.downstream = null
    return
  }
  const { appendBytesMax, inFlightBytesMax } = boundsOf(replica)
  while (
    downstream.sent < log.last &&
    downstream.unconfirmedBytes < inFlightBytesMax &&
    out.maySend?.(downstream.server) !== false
  ) {
    const entries: Entry[] = []
    let bytes = 0
    let next = asSeq(downstream.sent + 1)
    while (bytes < appendBytesMax) {
      const entry = log.entryAt(next)
      if (entry === null) break
      entries.push(entry)
      bytes += entryBytes(entry)
      next = asSeq(next + 1)
    }
    if (entries.length === 0) break
    sendAppend(replica, downstream, entries, out)
    downstream.unconfirmed.push({ last: downstream.sent, bytes })
    downstream.unconfirmedBytes += bytes
  }
  const durableNews = chainDurableOf(replica) > downstream.toldDurable
  const commitNews = isTail(replica) && log.commit.seq > downstream.toldCommit
  if (durableNews || commitNews || replica.nowMs - downstream.sentAt >= limits.heartbeatMs) {
    sendAppend(replica, downstream, [], out)
  }
  if (downstream.snapshot !== null && downstream.sent === log.last)
    downstream.snapshot.gathersUntil = asMillis(downstream.sentAt + GATHER_MS)
}

function sendAppend(
  replica: Replica,
  downstream: DownstreamLink,
  entries: readonly Entry[],
  out: Outbox,
): void {
  const { log, config } = replica
  const previous = log.positionAt(downstream.sent)
  if (previous === null || config === null) return
  const upstreamDurable: Seq = chainDurableOf(replica)
  out.send(downstream.server, {
    type: 'append',
    epoch: config.epoch,
    attempt: downstream.attempt,
    previous,
    entries,
    upstreamDurable,
    commit: log.commit.seq,
    sentAt: replica.nowMs,
  })
  downstream.sent = asSeq(downstream.sent + entries.length)
  downstream.toldDurable = upstreamDurable
  downstream.toldCommit = log.commit.seq
  downstream.sentAt = replica.nowMs
}

/** Takes an ack: the entries up to its commit point become clean here. */
export function onAck(replica: Replica, from: ServerId, message: Ack, out: Outbox): void {
  const { downstream } = replica
  if (downstream === null || downstream.server !== from || downstream.attempt !== message.attempt) return
  heardOf(replica, downstream, message)
  downstream.commit = asSeq(Math.max(downstream.commit, message.commit))
  // At the tail, the other end is a joiner, which knows commits only from here.
  if (!isTail(replica)) learnCommit(replica, asSeq(Math.min(message.commit, replica.log.last)), out)
}

/** Learns from an ack that the link works, how long a round trip takes, and what need not be sent again. */
export function heardOf(replica: Replica, downstream: DownstreamLink, message: Ack): void {
  const from = downstream.server
  downstream.heardAt = replica.nowMs
  if (message.echo >= 0) downstream.hopMs = downstream.hopMs * 0.8 + (replica.nowMs - message.echo) * 0.2
  invariant(
    'InprocessRequests',
    message.received <= downstream.sent,
    () => `${replica.chain}: ${from} says it received ${message.received}, ${downstream.sent} were sent`,
  )
  downstream.received = asSeq(Math.max(downstream.received, message.received))
  let confirmed = 0
  for (const { last, bytes } of downstream.unconfirmed) {
    if (last > downstream.received) break
    downstream.unconfirmedBytes -= bytes
    confirmed++
  }
  if (confirmed > 0) downstream.unconfirmed.splice(0, confirmed)
}

// The handshake.

/**
 * An empty joiner gets a snapshot instead of more entries than this, even if all of them are kept. Entries
 * are sent at full speed, while a snapshot leaves time to the clients.
 */
const REPLAYED_ENTRIES_MAX = 50_000

export function onLinkRequest(replica: Replica, from: ServerId, message: LinkRequest, out: Outbox): void {
  const target = targetOf(replica)
  if (target === null || target.server !== from || target.incarnation !== message.incarnation) return
  if (!replica.serving || replica.config === null) return // it asks again, and this end may serve by then
  if (hasGivenUp(replica, from)) return
  const old = replica.downstream
  if (old !== null && old.incarnation === message.incarnation && message.attempt <= old.attempt) {
    // For a repeated request the first answer counts, and what followed it is on its way. If that was lost,
    // the next append shows a gap.
    if (message.attempt === old.attempt) out.send(from, old.accept)
    return
  }
  const { log } = replica
  const isLongReplay =
    message.last.seq === 0 && message.transfer === 0 && log.commit.seq > REPLAYED_ENTRIES_MAX
  const common = isLongReplay ? null : commonPosition(replica, message)
  const resumed = message.transfer > 0 && old?.snapshot?.transfer === message.transfer && common !== null
  const start = resumed ? common : common !== null && message.transfer === 0 ? common : log.commit
  const snapshot = resumed
    ? (old?.snapshot ?? null)
    : common === null || message.transfer !== 0
      ? beginOutgoing(replica)
      : null
  if (resumed && snapshot !== null) rewindOutgoing(snapshot)
  const accept: LinkAccept = {
    type: 'link-accept',
    epoch: replica.config.epoch,
    incarnation: replica.incarnation,
    attempt: message.attempt,
    from: start,
    transfer: snapshot?.transfer ?? 0,
    // Rule: handoff-to-commit
    last: log.last,
    serving: replica.serving,
  }
  replica.downstream = {
    server: from,
    incarnation: message.incarnation,
    attempt: message.attempt,
    accept,
    sent: start.seq,
    received: start.seq,
    unconfirmed: [],
    unconfirmedBytes: 0,
    commit: asSeq(0),
    toldDurable: asSeq(-1), // told at once
    toldCommit: asSeq(0),
    sentAt: asMillis(0),
    heardAt: replica.nowMs,
    hopMs: old?.server === from ? old.hopMs : 0,
    snapshot,
  }
  out.send(from, accept)
  const how = snapshot === null ? `sends entries from ${start.seq + 1}` : 'sends a snapshot'
  out.note(
    `links ${from} (it holds ${message.last.epoch}/${message.last.seq}): ${how}, epoch ${replica.config.epoch}`,
  )
}

/**
 * Returns the newest position that both logs are known to share. That is what the other end holds, if this
 * log has it too, or else what the other end knows to be committed. Null: it needs a snapshot, because it was
 * away for too long, is ahead of its source (trap 8), or disagrees with it.
 */
function commonPosition(replica: Replica, message: LinkRequest): Position | null {
  if (replica.log.has(message.last)) return message.last
  return replica.log.has(message.commit) ? message.commit : null
}

// The pace of a joiner.

const GATHER_MS = 25

/**
 * Whether entries wait, so that more of them leave together. No write waits for a joiner that still copies,
 * and each message costs both servers an iteration, and the joiner a sync of its log. If the joiner lags, or no
 * clients are here to profit, nothing is gathered.
 */
const gathers = ({ nowMs }: Replica, { snapshot }: DownstreamLink): boolean =>
  snapshot?.isBusy === true && nowMs < Math.min(snapshot.pausedUntil, snapshot.gathersUntil)

/**
 * A joiner may lack many entries, and nobody waits for it. So it gets them in small parts, between which this
 * server answers others.
 */
function boundsOf(replica: Replica): Pick<ChainLimits, 'appendBytesMax' | 'inFlightBytesMax'> {
  const { joinerBytesMax, appendBytesMax, inFlightBytesMax } = replica.limits
  if (!isTail(replica)) return replica.limits
  return {
    appendBytesMax: Math.min(appendBytesMax, joinerBytesMax / 4),
    inFlightBytesMax: Math.min(inFlightBytesMax, joinerBytesMax),
  }
}
