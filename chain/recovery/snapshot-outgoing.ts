/**
 * Sends a snapshot: the rows that the receiver lacks, and then the client sessions. Pages are read from the
 * clean store when they are sent, a few at a time.
 */

import type { ChainMessage } from '../../protocol/chain-messages.ts'
import { asMillis, asSessionId, type ServerId } from '../../protocol/ids.ts'
import { peerMessageBytes } from '../../protocol/message-bytes.ts'
import { NO_ROWS } from '../../protocol/rows/row-run.ts'
import type { ReplicaOutbox } from '../events.ts'
import { countConfirmedBytes } from '../join-pace.ts'
import { takeWhile } from '../log.ts'
import type { Replica } from '../state.ts'
import { findDifferingRows } from './compare-ranges.ts'
import { isStoreDistrusted, isUnfitToCopy, orIfDamaged } from './damage.ts'
import { WHOLE_STORE } from './recount.ts'
import { handledRequestCount, maySendPage, updatePaceAfterConfirmation } from './snapshot-pace.ts'
import { sessionsPage } from './snapshot-sessions.ts'
import type { OutgoingSnapshot, SnapshotPage, SnapshotRange } from './snapshot-state.ts'

type LinkAccept = Extract<ChainMessage, { type: 'link-accept' }>
type SnapshotAck = Extract<ChainMessage, { type: 'snapshot-ack' }>
type PageContent = Pick<SnapshotPage, 'rows' | 'endsKeys' | 'sessions' | 'done' | 'compared'>

export const ROWS_PER_PAGE = 2048
/** Pages are smaller while clients use the replica, because their requests wait while a page is read. */
const ROWS_PER_BUSY_PAGE = 1024
/** A receiver without rows describes no range. The sender compares with this one, which covers all keys. */
const EMPTY_RANGE = { until: null, fingerprints: new Uint8Array(0) }

export const beginOutgoingSnapshot = (replica: Replica, { keptRows }: LinkAccept): OutgoingSnapshot => ({
  sent: { key: keptRows?.rightUpTo ?? null, keysDone: false, session: asSessionId(0), partlySentUpTo: null },
  sentLast: false,
  nextPage: 0,
  ranges: keptRows === undefined ? null : [],
  nextRange: 0,
  unconfirmed: [],
  isBusy: false,
  confirmedAt: asMillis(0),
  requestsAtConfirmation: handledRequestCount(replica),
  owedPauseMs: 0,
  distanceMs: null,
  workMs: 0,
  busyPagesMax: 1,
  pausedUntil: asMillis(0),
  gathersUntil: asMillis(0),
  blockedUntil: asMillis(0),
})

/** Sends the next pages. Called when an iteration ends, after that iteration's entries were sent. */
export function sendSnapshotPages(replica: Replica, out: ReplicaOutbox): void {
  const { downstream, config, limits, store } = replica
  const snapshot = downstream?.snapshot ?? null
  if (downstream === null || snapshot === null || config === null) return
  const isStoreInDoubt = replica.lacksRows || replica.recounts.has(WHOLE_STORE) || isStoreDistrusted(replica)
  if (isStoreInDoubt || isUnfitToCopy(replica)) return
  // A large window fills over several iterations, so that none of them takes long.
  for (let count = 0; count < limits.snapshotPagesInFlight; count++) {
    const awaitsNextRange = snapshot.ranges?.length === 0 && !snapshot.sent.keysDone
    if (awaitsNextRange) return
    if (!maySendPage(replica, downstream, snapshot) || out.maySend?.(downstream.server) === false) return
    const content = orIfDamaged(() => readNextPage(replica, snapshot), null)
    if (content === null) {
      // The snapshot goes on from here when the damaged row is repaired or replaced.
      snapshot.blockedUntil = asMillis(replica.nowMs + limits.stallMs)
      return
    }
    const message: SnapshotPage = {
      type: 'snapshot-page',
      epoch: config.epoch,
      attempt: downstream.attempt,
      page: snapshot.nextPage++,
      upTo: replica.log.commit.seq,
      rowCount: store.rowCount,
      sessionCount: store.sessionCount,
      ...content,
    }
    snapshot.sentLast = message.done
    snapshot.unconfirmed.push({
      page: message.page,
      bytes: peerMessageBytes(message),
      sentAt: replica.nowMs,
    })
    out.send(downstream.server, message)
  }
}

/** Reads a page, and moves the cursor past it. If a damaged row makes this throw, nothing has changed. */
function readNextPage({ store, limits }: Replica, snapshot: OutgoingSnapshot): PageContent {
  const { sent: from, ranges } = snapshot
  const bytesMax = limits.snapshotPageBytes
  if (from.keysDone) {
    const { sessions, sent, isLast } = sessionsPage(store, from, bytesMax)
    snapshot.sent = sent
    return { rows: NO_ROWS, endsKeys: false, sessions, done: isLast }
  }
  // The sender finds out whether clients use this replica by counting their requests between two
  // confirmations. Before the first one, it assumes that they do.
  const isNothingConfirmed = snapshot.unconfirmed.length === snapshot.nextPage
  const isBusy = snapshot.isBusy || isNothingConfirmed
  const bounds = { limit: isBusy ? ROWS_PER_BUSY_PAGE : ROWS_PER_PAGE, bytesMax }
  const range = ranges?.[0] ?? EMPTY_RANGE
  const { rows, last, compared } = findDifferingRows(store, from.key, range, bounds)
  const endsKeys = compared.endsRange && range.until === null
  snapshot.sent = { ...from, key: last, keysDone: endsKeys }
  if (compared.endsRange) ranges?.shift()
  return { rows, endsKeys, sessions: [], done: false, ...(ranges !== null && { compared }) }
}

/** Handles what the receiver of a snapshot sends: the confirmation of pages, or its next range. */
export function onSnapshotReply(
  replica: Replica,
  from: ServerId,
  message: SnapshotAck | SnapshotRange,
): void {
  const { downstream } = replica
  const snapshot = downstream?.snapshot
  if (downstream?.server !== from || downstream.attempt !== message.attempt || !snapshot) return
  downstream.heardAt = replica.nowMs
  if (message.type === 'snapshot-range') {
    // A range was lost, so ignore all later ones. The receiver notices that the pages stop, and links again.
    if (message.range !== snapshot.nextRange) return
    snapshot.nextRange++
    snapshot.ranges?.push(message)
    return
  }
  const pages = takeWhile(snapshot.unconfirmed, ({ page }) => page <= message.page)
  for (const { bytes } of pages) countConfirmedBytes(replica, downstream, bytes)
  updatePaceAfterConfirmation(replica, snapshot, pages)
  if (snapshot.sentLast && snapshot.unconfirmed.length === 0) downstream.snapshot = null
}
