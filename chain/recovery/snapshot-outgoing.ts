/** Sends a snapshot: pages are read from the clean store when they are sent, a few at a time. */

import type { ChainMessage, SnapshotClientSession } from '../../protocol/chain-messages.ts'
import {
  asKey,
  asMillis,
  asSeq,
  asSessionId,
  type Key,
  type Millis,
  NO_SEQ,
  type Seq,
  type ServerId,
} from '../../protocol/ids.ts'
import { entryOriginBytes, peerMessageBytes } from '../../protocol/message-bytes.ts'
import type { ReplicaOutbox } from '../events.ts'
import type { DownstreamLink, Replica } from '../state.ts'
import type { CleanStore, ClientSessionRecord, StoredItem } from '../store/clean-store.ts'
import { isStoreDistrusted, orIfDamaged } from './damage.ts'
import { WHOLE_STORE } from './recount.ts'
import type { OutgoingSnapshot, SentSnapshotPage, SnapshotCursor } from './snapshot-state.ts'

type SnapshotAck = Extract<ChainMessage, { type: 'snapshot-ack' }>

export function beginOutgoingSnapshot(replica: Replica): OutgoingSnapshot {
  return {
    // This number identifies the snapshot only until the server restarts. So the receiver stores it together
    // with the server's incarnation (the number of its current run).
    transfer: ++replica.transfers,
    sent: { key: null, keysDone: false, session: asSessionId(0), result: null },
    sentLast: false,
    nextPage: 0,
    unconfirmed: [],
    isBusy: false,
    confirmedAt: asMillis(0),
    distanceMs: null,
    workMs: 0,
    busyPagesMax: 1,
    pausedUntil: asMillis(0),
    gathersUntil: asMillis(0),
    blockedUntil: asMillis(0),
  }
}

/** Goes back to the last confirmed page after a break of the link. */
export function rewindOutgoingSnapshot(snapshot: OutgoingSnapshot): void {
  const first = snapshot.unconfirmed[0]
  if (first !== undefined) {
    snapshot.sent = first.before
    snapshot.sentLast = false
  }
  snapshot.unconfirmed = []
  snapshot.nextPage = 0
}

/** Sends the next pages. Called when an iteration ends, after that iteration's entries were sent. */
export function sendSnapshotPages(replica: Replica, out: ReplicaOutbox): void {
  const { downstream, config, limits, store } = replica
  const snapshot = downstream?.snapshot ?? null
  if (downstream === null || snapshot === null || config === null) return
  if (replica.lacksRows || replica.recounts.has(WHOLE_STORE) || isStoreDistrusted(replica)) return
  // A large window fills over several iterations, so that none of them takes long.
  for (let count = 0; count < limits.snapshotPagesInFlight; count++) {
    if (!mayCopy(replica, downstream, snapshot) || out.maySend?.(downstream.server) === false) return
    const before = snapshot.sent
    const page = orIfDamaged(() => nextPage(store, snapshot, limits.snapshotPageBytes), null)
    if (page === null) {
      // The snapshot goes on from here if a write replaces the damaged row.
      snapshot.blockedUntil = asMillis(replica.nowMs + limits.stallMs)
      return
    }
    const { items, sessions, sent, isLast } = page
    const message = {
      type: 'snapshot-page',
      epoch: config.epoch,
      attempt: downstream.attempt,
      page: snapshot.nextPage++,
      items,
      sessions,
      done: isLast,
      upTo: replica.log.commit.seq,
      rowCount: store.rowCount,
      sessionCount: store.sessionCount,
    } as const
    snapshot.sent = sent
    snapshot.sentLast = isLast
    snapshot.unconfirmed.push({
      page: message.page,
      before,
      bytes: peerMessageBytes(message),
      sentAt: replica.nowMs,
      requests: requestsOf(replica),
    })
    out.send(downstream.server, message)
  }
}

/**
 * Whether another page may be sent. While clients use this replica, few pages are in flight, and a pause
 * follows each page. Bytes are limited too, because one large value can make a page very large.
 */
function mayCopy(
  { nowMs, limits }: Replica,
  downstream: DownstreamLink,
  snapshot: OutgoingSnapshot,
): boolean {
  const { sentLast, isBusy, unconfirmed } = snapshot
  if (sentLast || (isBusy && (nowMs < snapshot.pausedUntil || unconfirmed.length >= snapshot.busyPagesMax)))
    return false
  if (nowMs < snapshot.blockedUntil) return false
  const pagesMax = limits.snapshotPagesInFlight * joinerSendWindowFactor(downstream)
  return unconfirmed.length < pagesMax && pagesBytes(unconfirmed) < limits.inFlightBytesMax
}

/** A shorter round trip than this cannot be told from the time that a message waits in a busy server. */
const FAR_MS = 10

/**
 * Returns the factor by which the limits on the data in flight to a joiner grow with its distance. With fixed
 * limits, the sender would spend most of each round trip waiting.
 */
export const joinerSendWindowFactor = ({ leastHopMs }: DownstreamLink): number =>
  1 + Math.floor((leastHopMs ?? 0) / (2 * FAR_MS))

/**
 * Notes the round trip of an append that was sent at `sentAt`. It counts as the distance only if no page was
 * in flight then, because the append would have waited behind that page.
 */
export function recordJoinerRoundTrip(snapshot: OutgoingSnapshot, sentAt: Millis, hopMs: number): void {
  if (sentAt <= snapshot.confirmedAt || sentAt >= (snapshot.unconfirmed[0]?.sentAt ?? Infinity)) return
  snapshot.distanceMs = Math.min(snapshot.distanceMs ?? hopMs, hopMs)
}

/**
 * A counter of the reads and writes that this replica has handled. If it changes, clients are using the
 * replica.
 */
const requestsOf = ({ counters, log }: Replica): number =>
  counters.localReads + counters.versionQueryReads + counters.barrierReads + log.last

/** The longest pause between two pages of a snapshot. With a longer pause, the link would look stalled. */
const PAUSE_MS_MAX = 500

/**
 * Computes the pause after a page, which leaves time for clients. The page's round trip measures its cost at
 * this server, on the network, and at the joiner, which may run on the same machine. The distance is not
 * work. So a far joiner has several pages in flight, and gets as many in a second as a near one.
 */
function pauseAfter(replica: Replica, snapshot: OutgoingSnapshot, page: SentSnapshotPage): void {
  const { nowMs, limits } = replica
  const flightMs = nowMs - page.sentAt
  const distanceMs = Math.min(snapshot.distanceMs ?? 0, flightMs)
  let periodMs = flightMs / limits.copyShare
  let requests = requestsOf(replica) - page.requests
  snapshot.busyPagesMax = 1
  if (distanceMs >= FAR_MS) {
    // The time that this page has waited behind the previous one is the previous page's work.
    const workMs = Math.max(WORK_MS_MIN, nowMs - Math.max(page.sentAt + distanceMs, snapshot.confirmedAt))
    snapshot.workMs = snapshot.workMs === 0 ? workMs : snapshot.workMs * 0.75 + workMs * 0.25
    periodMs = snapshot.workMs / limits.copyShare
    snapshot.busyPagesMax = Math.ceil(distanceMs / periodMs)
    // Only the requests that arrive during the work are delayed by it.
    requests *= Math.min(1, snapshot.workMs / flightMs)
  }
  snapshot.isBusy = requests >= 1
  snapshot.confirmedAt = nowMs
  const nextAt = page.sentAt + periodMs * snapshot.busyPagesMax
  snapshot.pausedUntil = asMillis(Math.min(nextAt, nowMs + PAUSE_MS_MAX))
}

/** The least cost of a page. A smaller measurement is an error in the distance. */
const WORK_MS_MIN = 0.5

const pagesBytes = (pages: OutgoingSnapshot['unconfirmed']): number =>
  pages.reduce((sum, { bytes }) => sum + bytes, 0)

/** Size of the entries and pages that were sent to the successor or joiner and are not confirmed. */
export const downstreamBytesInFlight = ({ unconfirmedBytes, snapshot }: DownstreamLink): number =>
  unconfirmedBytes + (snapshot === null ? 0 : pagesBytes(snapshot.unconfirmed))

interface Page {
  readonly items: readonly StoredItem[]
  readonly sessions: readonly SnapshotClientSession[]
  /** Where the next page begins. */
  readonly sent: SnapshotCursor
  readonly isLast: boolean
}

function nextPage(store: CleanStore, snapshot: OutgoingSnapshot, bytesMax: number): Page {
  const from = snapshot.sent
  if (from.keysDone) return sessionsPage(store, from, bytesMax)
  // The sender finds out whether clients use this replica by counting their requests while a page is in
  // flight. Until the first page has been confirmed, there is no such count, so assume that clients are
  // active.
  const isBusy = snapshot.isBusy || snapshot.nextPage === snapshot.unconfirmed.length
  const { items, more } = scanWithinSizeLimits(store, {
    prefix: asKey(''),
    after: from.key,
    limit: isBusy ? ITEMS_WHILE_BUSY : ITEMS_PER_PAGE,
    bytesMax,
  })
  const sent = { ...from, key: items.at(-1)?.key ?? from.key, keysDone: !more }
  return { items, sessions: [], sent, isLast: false }
}

const ITEMS_PER_PAGE = 2048
/** Pages are smaller while clients use the replica, because their requests wait while a page is read. */
const ITEMS_WHILE_BUSY = 512

/**
 * Fills a snapshot page with client sessions and their stored write results. Results can contain values, so
 * one session may be larger than a page, or even than the largest network message. So the page ends once it
 * has `bytesMax` bytes, even in the middle of a session.
 */
function sessionsPage(store: CleanStore, from: SnapshotCursor, bytesMax: number): Page {
  const sessions: SnapshotClientSession[] = []
  let { session, result } = from
  let bytes = 0
  while (bytes < bytesMax) {
    const record = result === null ? store.sessionsAfter(session, 1)[0] : store.session(session)
    if (record === undefined) break
    if (record !== null) {
      const part = partOf(record, result ?? NO_SEQ, bytesMax - bytes)
      sessions.push(part.session)
      bytes += part.bytes
      session = record.session
      result = part.next
      // The session has expired since its first results were sent.
    } else result = null
  }
  const isLast = result === null && store.sessionsAfter(session, 1).length === 0
  return { items: [], sessions, sent: { ...from, session, result }, isLast }
}

/**
 * Returns a session's results after seq `after`, until they reach `bytesMax`. `next` is null if no results
 * are left.
 */
function partOf(record: ClientSessionRecord, after: Seq, bytesMax: number) {
  const { session, owner, lastSeq } = record
  const left = record.origins.filter(({ seq }) => seq > after)
  let bytes = SESSION_BYTES
  let count = 0
  for (const { origin } of left) {
    if (bytes >= bytesMax && count > 0) break
    bytes += entryOriginBytes(origin)
    count++
  }
  const origins = left.slice(0, count)
  const next = count < left.length ? (origins.at(-1)?.seq ?? null) : null
  // If only a part of the session is sent, `lastSeq` is the seq of the last result in that part. A higher
  // value would lose results, because for this session the receiver skips all entries up to `lastSeq`.
  return { session: { session, owner, lastSeq: next ?? lastSeq, origins }, bytes, next }
}

const SESSION_BYTES = 32

/**
 * Merges a part of a client session, received in a snapshot page, into what the receiver already has. It
 * keeps the write results from earlier parts, and from entries that were applied meanwhile. It drops a result
 * if a later request says, in `answeredBelow`, that the client has received it.
 */
export function mergeSnapshotSession(
  held: ClientSessionRecord | null,
  part: SnapshotClientSession,
): ClientSessionRecord {
  if (held === null) return part
  const bySeq = new Map([...held.origins, ...part.origins].map((kept) => [kept.seq, kept]))
  const newestFirst = [...bySeq.values()].sort((a, b) => b.seq - a.seq)
  let answeredBelow = 0
  const origins = newestFirst.filter(({ origin }) => {
    const isWanted = origin.requestNumber >= answeredBelow
    answeredBelow = Math.max(answeredBelow, origin.answeredBelow)
    return isWanted
  })
  const lastSeq = asSeq(Math.max(held.lastSeq, part.lastSeq))
  return { session: part.session, owner: part.owner, lastSeq, origins: origins.reverse() }
}

/** Scans up to `limit` items or `bytesMax` bytes, and reports whether more keys follow. */
export function scanWithinSizeLimits(
  store: CleanStore,
  options: { prefix: Key; after: Key | null; limit: number; bytesMax: number },
): { items: StoredItem[]; more: boolean } {
  const items = store.scan(options)
  const last = items.at(-1)
  if (last === undefined) return { items, more: false }
  return {
    items,
    more: store.scan({ prefix: options.prefix, after: last.key, limit: 1, keysOnly: true }).length > 0,
  }
}

export function onSnapshotAck(replica: Replica, from: ServerId, message: SnapshotAck): void {
  const { downstream } = replica
  const snapshot = downstream?.snapshot
  if (downstream?.server !== from || downstream.attempt !== message.attempt || !snapshot) return
  downstream.heardAt = replica.nowMs
  for (let page = snapshot.unconfirmed[0]; page !== undefined && page.page <= message.page; ) {
    snapshot.unconfirmed.shift()
    pauseAfter(replica, snapshot, page)
    page = snapshot.unconfirmed[0]
  }
  if (snapshot.sentLast && snapshot.unconfirmed.length === 0) downstream.snapshot = null
}
