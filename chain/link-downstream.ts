/**
 * The predecessor's end of a link. It sends the entries that the successor lacks and receives its acks (CRAQ
 * §2.3). It also answers the handshake of a new successor or of a joiner (CRAQ §5.3).
 */

import type { ServerIncarnation } from '../protocol/chain-config.ts'
import type { ChainMessage } from '../protocol/chain-messages.ts'
import { type EntryBatch, NO_ENTRIES } from '../protocol/codec/entry-batch.ts'
import {
  asMillis,
  asSeq,
  type Key,
  type LogPosition,
  NO_SEQ,
  type Seq,
  type ServerId,
} from '../protocol/ids.ts'
import { invariant } from '../protocol/invariants.ts'
import { BATCH_PART_BYTES } from '../protocol/message-bytes.ts'
import { creditCatchUp, trackCatchUp } from './catch-up.ts'
import { learnCommitPoint } from './commit.ts'
import type { ReplicaOutbox } from './events.ts'
import type { ChainLimits } from './limits.ts'
import { answerReadsOfCommittedVersions } from './read-path.ts'
import { hasRepeatedDecodeFailure } from './recovery/decode-failures.ts'
import { scrubFindingsForLink } from './recovery/differing-keys.ts'
import { lacksCommittedEntry } from './recovery/diverged.ts'
import { beginRecount, WHOLE_STORE } from './recovery/recount.ts'
import { mayLinkDownstream } from './recovery/second-member.ts'
import { beginOutgoingSnapshot } from './recovery/snapshot-outgoing.ts'
import { joinerSendWindowFactor, recordJoinerRoundTrip } from './recovery/snapshot-pace.ts'
import { NEEDS_SNAPSHOT_AFTER_RECOUNT, NO_SNAPSHOT } from './recovery/snapshot-state.ts'
import { roundTripToHeadMs } from './round-trip.ts'
import {
  type DownstreamLink,
  downstreamServer,
  durableSeqFromHeadToHere,
  FORCE_APPEND,
  isTail,
  type Replica,
} from './state.ts'

type LinkRequest = Extract<ChainMessage, { type: 'link-request' }>
type LinkAccept = Extract<ChainMessage, { type: 'link-accept' }>
type Ack = Extract<ChainMessage, { type: 'ack' }>

/** Says how a successor gets the data that it lacks. In each case, it gets the entries after `from`. */
type TransferPlan =
  /** The entries alone bring the successor up to date. */
  | { readonly type: 'replay'; readonly from: LogPosition }
  /** The successor discards its log, and gets a snapshot from the first key on. */
  | { readonly type: 'new-snapshot'; readonly from: LogPosition }
  /** The successor keeps its log, and an interrupted snapshot goes on after `lastCopiedKey`. */
  | { readonly type: 'continued-snapshot'; readonly from: LogPosition; readonly lastCopiedKey: Key }

/** The weights of the old average and of a new sample in the moving average of the round trip. */
const HOP_AVERAGE_WEIGHT = 0.8
const HOP_SAMPLE_WEIGHT = 0.2

// Entries and acks.

/**
 * Sends new entries to the successor at the end of an iteration. Without new entries, it sends an empty
 * `append` as a heartbeat, or to report a new durable seq or commit point.
 *
 * @param last - the last seq that may be sent now.
 */
export function sendEntriesDownstream(replica: Replica, out: ReplicaOutbox, last = replica.log.last): void {
  const { downstream, log, limits } = replica
  if (downstream === null || replica.config === null || shouldGatherEntries(replica, downstream)) return
  if (!log.reaches(downstream.sent)) {
    // The successor is so far behind that the log has lost its next entry. Drop the link, so that a new
    // handshake starts a snapshot.
    out.note(
      `no longer keeps what ${downstream.server} lacks (from ${downstream.sent + 1}); it must link again`,
    )
    replica.downstream = null
    return
  }
  const { appendBytesMax, inFlightBytesMax } = appendLimits(replica, downstream)
  while (
    downstream.sent < last &&
    downstream.unconfirmedBytes < inFlightBytesMax &&
    out.maySend?.(downstream.server) !== false
  ) {
    const unsent = log.batchAfter(downstream.sent, last)
    const count = unsent.countToReach(Math.min(appendBytesMax, BATCH_PART_BYTES))
    const entries = unsent.between(downstream.sent, downstream.sent + count)
    if (entries.length === 0) break
    sendAppend(replica, downstream, entries, out)
    const bytes = entries.size
    downstream.unconfirmed.push({ last: downstream.sent, bytes })
    downstream.unconfirmedBytes += bytes
  }
  // Read the next entries from the disk while the last ones are in flight. This replaces any read that a
  // changefeed client has requested, because the link has priority.
  if (log.mustRead(downstream.sent)) log.wantedAfter = downstream.sent
  trackCatchUp(replica, downstream)
  const hasNewDurable = Math.min(durableSeqFromHeadToHere(replica), last) > downstream.sentDurable
  const hasNewCommit =
    (isTail(replica) || downstream.snapshot !== null) && log.commit.seq > downstream.sentCommit
  if (hasNewDurable || hasNewCommit || replica.nowMs - downstream.sentAt >= limits.heartbeatMs) {
    sendAppend(replica, downstream, NO_ENTRIES, out)
  }
  if (downstream.snapshot !== null && downstream.sent === log.last)
    downstream.snapshot.gathersUntil = asMillis(downstream.sentAt + GATHER_MS)
}

function sendAppend(
  replica: Replica,
  downstream: DownstreamLink,
  entries: EntryBatch,
  out: ReplicaOutbox,
): void {
  const { log, config } = replica
  const previous = log.positionAt(downstream.sent)
  // This check only narrows the types. `sendEntriesDownstream` has made sure that there is a configuration,
  // and that the log reaches `sent`.
  if (previous === null || config === null) return
  const upstreamDurable: Seq = durableSeqFromHeadToHere(replica)
  out.send(downstream.server, {
    type: 'append',
    epoch: config.epoch,
    attempt: downstream.attempt,
    previous,
    entries,
    upstreamDurable,
    commit: log.commit.seq,
    sentAt: replica.nowMs,
    aboveMs: Math.floor(roundTripToHeadMs(replica) + downstream.hopMs),
  })
  downstream.sent = asSeq(downstream.sent + entries.length)
  downstream.sentDurable = upstreamDurable
  downstream.sentCommit = log.commit.seq
  downstream.sentAt = replica.nowMs
}

/** Handles an ack: the entries up to its commit point become clean here. */
export function onAck(replica: Replica, from: ServerId, message: Ack, out: ReplicaOutbox): void {
  const { downstream } = replica
  // Drop a late ack of an earlier link. It says nothing about what has arrived over the current one.
  if (downstream === null || downstream.server !== from || downstream.attempt !== message.attempt) return
  updateLinkFromAck(replica, downstream, message)
  replica.hooks.onAck(replica, message)
  // The tail's downstream neighbour is a joining replica. Its ack only repeats the commit point that the tail
  // sent, so the tail learns nothing from it.
  if (isTail(replica) || message.commit <= replica.log.commit.seq) return
  learnCommitPoint(replica, asSeq(Math.min(message.commit, replica.log.last)), out)
  answerReadsOfCommittedVersions(replica, out)
}

/**
 * Updates a link from an ack: the time of the last contact, the round-trip time, and the entries that are
 * confirmed.
 */
export function updateLinkFromAck(replica: Replica, downstream: DownstreamLink, message: Ack): void {
  const from = downstream.server
  downstream.heardAt = replica.nowMs
  downstream.belowMs = Math.min(message.belowMs, replica.limits.stallMs)
  downstream.readsPerSecond = message.readsPerSecond
  // `echo` is the time at which we sent the successor's newest append. It is negative before the first one.
  if (message.echo >= 0 && message.echo <= replica.nowMs) {
    const hopMs = replica.nowMs - message.echo
    downstream.hopMs = downstream.hopMs * HOP_AVERAGE_WEIGHT + hopMs * HOP_SAMPLE_WEIGHT
    downstream.leastHopMs = Math.min(downstream.leastHopMs ?? hopMs, hopMs)
    if (downstream.snapshot !== null) recordJoinerRoundTrip(downstream.snapshot, message.echo, hopMs)
  }
  invariant(
    'InprocessRequests',
    message.received <= downstream.sent,
    () => `${replica.chain}: ${from} says it received ${message.received}, ${downstream.sent} were sent`,
  )
  downstream.received = asSeq(Math.max(downstream.received, message.received))
  downstream.commit = asSeq(Math.max(downstream.commit, message.commit))
  let confirmed = 0
  for (const { last, bytes } of downstream.unconfirmed) {
    if (last > downstream.received) break
    downstream.unconfirmedBytes -= bytes
    creditCatchUp(replica, downstream, bytes)
    confirmed++
  }
  if (confirmed > 0) downstream.unconfirmed.splice(0, confirmed)
}

// The handshake.

/**
 * A new, empty replica can get the data as a replay of all entries, or as a snapshot. If the log has more
 * entries than this, or some have left memory, it gets a snapshot. A replay runs at full speed and would slow
 * down clients, but a snapshot is throttled.
 */
const REPLAYED_ENTRIES_MAX = 50_000

/** Answers a handshake: decides where the entries begin, and whether the successor needs a snapshot. */
export function onLinkRequest(
  replica: Replica,
  from: ServerId,
  message: LinkRequest,
  out: ReplicaOutbox,
): void {
  const target = downstreamServer(replica)
  // Only the incarnation that the configuration names as the successor or joiner may link. Another
  // incarnation of that server must wait until the manager has added it.
  if (target === null || target.server !== from || target.incarnation !== message.incarnation) return
  // This replica cannot hand off yet. The successor will repeat its request.
  if (!mayLinkDownstream(replica) || replica.config === null) return
  // This replica has repeatedly failed to decode that server's messages, so a new link would break again.
  // It refuses the link until the configuration changes.
  if (hasRepeatedDecodeFailure(replica, from)) return
  const old = replica.downstream
  if (old !== null && old.incarnation === message.incarnation && message.attempt <= old.attempt) {
    // If the successor repeats its link request, send the same reply as the first time. The entries that
    // follow that reply are already in flight. If they were lost, the next append reveals the gap.
    if (message.attempt === old.attempt) out.send(from, old.accept)
    return
  }

  const { log } = replica
  const plan = planTransfer(replica, message)
  const needsSnapshot = plan.type !== 'replay'
  const lastCopiedKey = plan.type === 'continued-snapshot' ? plan.lastCopiedKey : null
  if (message.transfer === NEEDS_SNAPSHOT_AFTER_RECOUNT) beginRecount(replica, WHOLE_STORE)

  const accept: LinkAccept = {
    type: 'link-accept',
    epoch: replica.config.epoch,
    incarnation: replica.incarnation,
    attempt: message.attempt,
    from: plan.from,
    transfer: needsSnapshot ? ++replica.transfers : NO_SNAPSHOT,
    // Mutant: handoff-to-commit
    last: log.last,
    ...(lacksCommittedEntry(log, message.commit) && { lacksCommit: true }),
    ...(needsSnapshot && message.keptRows && { keptRows: { rightUpTo: lastCopiedKey } }),
    ...scrubFindingsForLink(replica),
  }
  replica.downstream = newDownstreamLink(replica, target, accept)
  out.send(from, accept)
  const successorLast = `${message.last.epoch}/${message.last.seq}`
  const how = `${describeTransfer(accept)}${plan.from.seq < log.base.seq ? ', with the log from its disk' : ''}`
  out.note(`links ${from} (it holds ${successorLast}): ${how}, epoch ${replica.config.epoch}`)
}

/** Chooses between a replay of entries, a new snapshot and a continued snapshot. It changes nothing. */
function planTransfer(replica: Replica, request: LinkRequest): TransferPlan {
  const { log } = replica
  const newSnapshot: TransferPlan = { type: 'new-snapshot', from: log.commit }
  const asksForSnapshot = request.transfer !== NO_SNAPSHOT
  const isLongLog = log.commit.seq > REPLAYED_ENTRIES_MAX || log.base.seq > 0
  if (request.last.seq === 0 && !asksForSnapshot && isLongLog) return newSnapshot

  const common = commonPosition(replica, request)
  if (common === null) return newSnapshot
  if (!asksForSnapshot) return { type: 'replay', from: common }

  const lastCopiedKey = request.keptRows?.rightUpTo ?? null
  // The receiver's store cannot go back, so an interrupted snapshot goes on only with pages of a later
  // position.
  if (lastCopiedKey === null || request.commit.seq > log.commit.seq) return newSnapshot
  return { type: 'continued-snapshot', from: common, lastCopiedKey }
}

function newDownstreamLink(
  replica: Replica,
  { server, incarnation }: ServerIncarnation,
  accept: LinkAccept,
): DownstreamLink {
  const old = replica.downstream
  return {
    server,
    incarnation,
    attempt: accept.attempt,
    accept,
    sent: accept.from.seq,
    received: accept.from.seq,
    unconfirmed: [],
    unconfirmedBytes: 0,
    commit: NO_SEQ,
    sentDurable: FORCE_APPEND,
    sentCommit: NO_SEQ,
    sentAt: asMillis(0),
    heardAt: replica.nowMs,
    hopMs: old?.server === server ? old.hopMs : 0,
    leastHopMs: null,
    belowMs: 0,
    readsPerSecond: 0,
    catchUp: null,
    snapshot: accept.transfer === NO_SNAPSHOT ? null : beginOutgoingSnapshot(replica, accept),
  }
}

function describeTransfer({ transfer, keptRows, from }: LinkAccept): string {
  if (transfer === NO_SNAPSHOT) return `sends entries from ${from.seq + 1}`
  if (keptRows === undefined) return 'sends a snapshot'
  return keptRows.rightUpTo === null ? 'compares the stores' : 'continues a snapshot'
}

/**
 * Returns the newest position that this log and a new successor's log may share. The entries are sent from
 * there. A successor that lacks this position asks again with an earlier one, so it drops only entries that
 * differ. Starting at the successor's commit point would be unsafe, because that point lags: the successor
 * would drop acknowledged writes, and a second outage could leave them on one disk.
 *
 * Returns null if the successor needs a snapshot, because it is too far behind or has committed an entry that
 * this replica lacks (docs/internals/PROTOCOL.md, trap 8).
 */
function commonPosition({ log }: Replica, { last, commit }: LinkRequest): LogPosition | null {
  if (log.has(last)) return last
  if (lacksCommittedEntry(log, commit)) return null
  // Mutant: joiner-drops-to-commit
  const shared = log.newestPossiblyShared(last)
  return shared !== null && shared.seq >= commit.seq ? shared : null
}

// Throttling the traffic to a joiner.

/** A joiner's appends are so small that this many fit into `joinerBytesMax`. */
const JOINER_APPENDS_IN_FLIGHT = 4

/** The longest time for which entries are gathered for a joiner that is receiving a snapshot. */
const GATHER_MS = 25

/**
 * Whether to delay entries for a joining replica that is receiving a snapshot, so that more entries share one
 * message. Each message costs CPU time on both servers, and a disk sync at the joiner. The delay is harmless,
 * because no write waits for these entries. Entries are not delayed if the joiner lags behind, or if no
 * clients use this replica.
 */
const shouldGatherEntries = ({ nowMs }: Replica, { snapshot }: DownstreamLink): boolean =>
  snapshot?.isBusy === true && nowMs < Math.min(snapshot.pausedUntil, snapshot.gathersUntil)

/**
 * Returns the size limits for appends. A joiner may lack many entries. It gets smaller appends, so that this
 * server can answer clients between them.
 */
function appendLimits(
  replica: Replica,
  downstream: DownstreamLink,
): Pick<ChainLimits, 'appendBytesMax' | 'inFlightBytesMax'> {
  const { joinerBytesMax, appendBytesMax, inFlightBytesMax } = replica.limits
  if (!isTail(replica)) return replica.limits
  return {
    appendBytesMax: Math.min(appendBytesMax, joinerBytesMax / JOINER_APPENDS_IN_FLIGHT),
    inFlightBytesMax: Math.min(inFlightBytesMax, joinerBytesMax * joinerSendWindowFactor(downstream)),
  }
}
