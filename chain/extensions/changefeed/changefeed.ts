/**
 * The changefeed returns the changes that have committed after a position of the log. Any serving replica
 * answers from its own log. Only the start of a watch is a strong read. The rest needs no lease, because
 * committed entries never change, and a replica that is behind only delivers them late. The client keeps its
 * own position. So a replica stores only the waiting request, and a slow client costs it nothing.
 * A mirror's requests also carry its delegations (`client-caches/mirrors.ts`).
 *
 * A *watch* is a client's series of requests for the changes of one prefix, and not ZooKeeper's watch. A
 * waiting request is *idle* if it has seen all committed entries, and *active* otherwise. A head with a
 * crowd of mirrors first keeps their requests as *paced* (`client-caches/mirror-pace.ts`).
 */

import type { EntryBatch } from '../../../protocol/codec/entry-batch.ts'
import {
  type ChangefeedCommand,
  type ChangefeedSlotMove,
  type ChangeRecord,
  type Failure,
  STRONG_READ_OPTIONS,
} from '../../../protocol/commands.ts'
import { entryVersion } from '../../../protocol/entry.ts'
import {
  asKey,
  asSeq,
  type FeedPosition,
  type Key,
  NEVER_EXPIRES,
  NO_SEQ,
  type RequestId,
  type Seq,
} from '../../../protocol/ids.ts'
import { KEY_EVENTS_CHANGE_KEY } from '../../../protocol/key-events.ts'
import { VERSIONS_RAISED_RECORD } from '../../../protocol/key-history.ts'
import { newFailure } from '../../commands/validation.ts'
import type { ReplicaEvent, ReplicaOutbox } from '../../events.ts'
import { notServingReadsFailure, serveStrongRead, validateRead } from '../../read-path.ts'
import { mayCopyHoldWrongRow } from '../../recovery/differing-keys.ts'
import { isLeaseValid, mayAnswerReads, type Replica } from '../../state.ts'
import type { MirrorSender } from '../client-caches/cache-events.ts'
import {
  hasNewsForMirror,
  isMirrorOfOtherSlots,
  onMirrorRequest,
  pacedUntilMs,
  pageForMirror,
} from '../client-caches/mirrors.ts'
import { wrongChainFailure } from '../slots/parked-reads.ts'
import { slotMoveInEntry } from '../slots/slot-records.ts'
import { locatePosition, toFeedPosition } from '../versions/versions.ts'
import { cannotResumeFailure, hasLogPassedPosition, hasOtherStamp, isOfOtherLog } from './client-positions.ts'
import { RecentChanges } from './recent-changes.ts'
import {
  changesWithHistory,
  changeWithRecord,
  isTrimStep,
  writesForChangefeed,
  writesForMirror,
} from './visible-writes.ts'
import { type LogPage, type WaitingChangefeedRequest, WaitingChangefeedRequests } from './waiting-requests.ts'
import { skipUnwatchedEntries, visitWatchedKeys, watchedKeyOf } from './watched-keys.ts'

interface ChangefeedState {
  readonly requests: WaitingChangefeedRequests
  readonly recentChanges: RecentChanges
  /** The commit point at which the active requests were last handled. */
  handledUpTo: Seq
  /**
   * The work of all changefeed requests in the current event loop iteration, counted in scanned entries.
   * Large entries and large pages count as several entries.
   */
  scannedCount: number
  /** When the timeouts of the requests were last checked. */
  timeoutsCheckedAtMs: number
}

declare module '../../events.ts' {
  interface ExtensionEventsByType {
    /** A client watches for changes. */
    changes: {
      readonly type: 'changes'
      readonly request: RequestId
      readonly command: ChangefeedCommand
      readonly sender?: MirrorSender
    }
  }
}

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    readonly changefeed: ChangefeedState
  }
}

export const newChangefeedState = (): ChangefeedState => ({
  requests: new WaitingChangefeedRequests(),
  recentChanges: new RecentChanges(),
  handledUpTo: NO_SEQ,
  scannedCount: 0,
  timeoutsCheckedAtMs: -Infinity,
})

/**
 * A request scans at most this many log entries for one reply, divided by the number of active requests. The
 * limit on the reply's size is not enough, because most entries may be for keys that the client does not
 * watch.
 */
const SCANNED_PER_REPLY_MAX = 8192
/** One request may scan this many entries, however many other requests are active. */
const SCANNED_PER_REPLY_MIN = 1024
/**
 * Once the requests of one iteration have scanned this many entries, the remaining requests wait for a later
 * iteration. Otherwise a client that sends a thousand requests at once would block the server.
 */
const SCANNED_PER_ITERATION_MAX = 2048
/**
 * A request is handled on arrival if it is at most this many entries behind the commit point. Otherwise it
 * waits for the end of the iteration, when several requests can share one pass over the log.
 */
const SCANNED_ON_ARRIVAL_MAX = 64
/** An entry counts as one scanned entry, plus one more for each group of this many writes in it. */
const WRITES_PER_SCANNED_ENTRY = 8
/**
 * This many bytes of a page count as one scanned entry against `SCANNED_PER_ITERATION_MAX`. Otherwise
 * hundreds of clients that are a few large values behind would all get their pages at once, while replication
 * waits.
 */
const PAGE_BYTES_PER_SCANNED_ENTRY = 2048
/** A page for a mirror counts as this many scanned entries, so that a recall of a crowd takes many iterations. */
const SCANNED_PER_MIRROR_PAGE = 8
/** A request waits at most this long if its client's position is before the middle of the log in memory. */
const OLD_POSITION_WAIT_MS_MAX = 2_000
/**
 * A check of the timeouts looks at every waiting request. So the pause between two checks is 1 ms for each
 * `requestsPerMs` requests. `pauseMsMax` is less than the extra second that a client allows for the reply.
 */
const TIMEOUT_CHECK = { requestsPerMs: 5, pauseMsMax: 500 } as const
/**
 * A request may have at most this many positions in `seen`. A client that reads all keys before it watches
 * them sends one position for each epoch in which it has read a page of keys.
 */
const SEEN_POSITIONS_MAX = 1024
/** The prefix that matches every key. */
const ALL_KEYS_PREFIX = asKey('')

/**
 * Handles a client's request for changes. A request without a position begins a watch. A mirror's request
 * first ends the delegations that it returns, even if it is then refused.
 */
export function onChangefeedRequest(
  replica: Replica,
  { request, command, sender }: Extract<ReplicaEvent, { type: 'changes' }>,
  out: ReplicaOutbox,
): void {
  const { changefeed, log, nowMs } = replica
  onMirrorRequest(replica, { command, sender }, out)
  const refusal = validateRequest(replica, command)
  if (refusal !== null) return out.reply(request, refusal)
  if (command.after === null) return beginWatch(replica, request, command, out)
  const after = locatePosition(replica, command.after)
  const seen = [after, ...(command.seen ?? []).map((position) => locatePosition(replica, position))]
  const isBeyondLog = seen.some(({ seq }) => seq > log.last)
  const dueAtMs = pacedUntilMs(replica, { command, sender, since: nowMs })
  const wasPaced = dueAtMs > nowMs
  const waiting = { request, command, after, asked: after, seen, since: nowMs, isBeyondLog, wasPaced, sender }
  if (wasPaced) {
    changefeed.recentChanges.track(command.prefix, log.commit.seq, nowMs)
    return changefeed.requests.addPaced(waiting, dueAtMs)
  }
  const isNearCommit = log.commit.seq - after.seq <= SCANNED_ON_ARRIVAL_MAX
  if (isNearCommit && changefeed.scannedCount < SCANNED_PER_ITERATION_MAX)
    return answerOrKeep(replica, waiting, out)
  changefeed.requests.active.push(waiting)
  changefeed.requests.isDue = true
}

/** Answers a request, or keeps it waiting. It waits as idle if it has seen all committed entries. */
function answerOrKeep(replica: Replica, waiting: WaitingChangefeedRequest, out: ReplicaOutbox): void {
  if (tryAnswer(replica, waiting, out)) return
  const { commit } = replica.log
  const isSeenCommitted = !waiting.isBeyondLog && waiting.seen.every(({ seq }) => seq <= commit.seq)
  const isIdle = isSeenCommitted && waiting.after.seq === commit.seq
  if (isIdle) replica.changefeed.requests.addIdle(waiting)
  else replica.changefeed.requests.active.push(waiting)
}

/**
 * Finds the position at which a new watch begins, with a strong scan of its prefix. This replica's commit
 * point may be too old. The tail may have answered a client's write while the ack is still on its way here.
 * The watch would then deliver a write that had finished before the watch began.
 *
 * The scan also checks that the client knows this chain's latest slot move. A client with an outdated map may
 * not watch all chains that own keys, and would miss changes.
 */
function beginWatch(
  replica: Replica,
  request: RequestId,
  { prefix, lastMove, seen = [] }: ChangefeedCommand,
  out: ReplicaOutbox,
): void {
  const start = { type: 'scan', prefix, after: null, limit: 1, beginsWatch: { seen } } as const
  const command = lastMove === undefined ? start : { ...start, lastMove }
  const refusal = validateRead(replica, command)
  if (refusal !== null) return out.reply(request, refusal)
  serveStrongRead(replica, { request, command, options: STRONG_READ_OPTIONS }, out)
}

/**
 * Answers the scan with which a watch begins. The client gets the commit point, and no keys. The client will
 * compare its positions in `seen` with the commit point, so all must belong to one history. The strong read
 * has proved that this log has every entry that had committed before the request. So a position that the log
 * lacks belongs to another history, and the request fails.
 */
export function answerStartOfWatch(
  replica: Replica,
  request: RequestId,
  seen: readonly FeedPosition[],
  out: ReplicaOutbox,
): void {
  const { log } = replica
  const missing = seen
    .map((position) => locatePosition(replica, position))
    .find((position) => position.seq > log.last || hasOtherStamp(replica, position))
  // Mutant: commit-point-of-other-history
  if (missing !== undefined) return out.reply(request, cannotResumeFailure(replica, missing))
  out.reply(request, { type: 'changes', changes: [], next: toFeedPosition(replica, log.commit) })
}

function replyWithPage(
  replica: Replica,
  waiting: WaitingChangefeedRequest,
  page: LogPage,
  out: ReplicaOutbox,
): void {
  const { changes, move } = page
  const next = toFeedPosition(replica, page.next)
  const isMirror = waiting.command.mirror !== undefined
  if (isMirror) replica.changefeed.scannedCount += SCANNED_PER_MIRROR_PAGE
  const result = isMirror
    ? pageForMirror(replica, waiting, page, next)
    : ({ type: 'changes', changes, next } as const)
  out.reply(waiting.request, move === undefined ? result : { move, ...result })
}

function validateRequest(replica: Replica, command: ChangefeedCommand): Failure | null {
  const { limits, self, chain } = replica
  const { count } = replica.changefeed.requests
  if (!mayAnswerReads(replica)) return notServingReadsFailure(replica)
  if (count >= limits.waitingReadsMax)
    return newFailure('OVERLOADED', `${self}: ${count} watches of ${chain} wait; try again later`)
  if (command.limit < 1 || command.limit > limits.scanLimitMax)
    return newFailure(
      'BAD_ARGUMENT',
      `watch: limit ${command.limit} is not between 1 and ${limits.scanLimitMax}`,
    )
  if ((command.seen?.length ?? 0) > SEEN_POSITIONS_MAX)
    return newFailure('BAD_ARGUMENT', `watch: name at most ${SEEN_POSITIONS_MAX} positions of one chain`)
  return null
}

/**
 * Refuses a mirror's request if a scrub has found a difference between the members since the mirror's
 * position. The mirror may have copied a wrong row, so it must read its keys again.
 *
 * @returns whether the request was refused.
 */
function refuseMirrorWithWrongRow(
  replica: Replica,
  { request, command, asked }: WaitingChangefeedRequest,
  out: ReplicaOutbox,
): boolean {
  if (command.mirror === undefined || !mayCopyHoldWrongRow(replica, asked.seq)) return false
  const message = `mirror: a scrub found that the members of ${replica.chain} differ; read the keys again`
  out.reply(request, newFailure('POSITION_LOST', message))
  return true
}

/**
 * Answers a request if possible. A request that finds no changes is moved past the scanned entries.
 *
 * @returns false if the request must wait: for changes, for a lease, or for entries from the disk.
 */
function tryAnswer(replica: Replica, waiting: WaitingChangefeedRequest, out: ReplicaOutbox): boolean {
  const { log } = replica
  if (isMirrorOfOtherSlots(replica, waiting.command)) {
    out.reply(waiting.request, wrongChainFailure(replica))
    return true
  }
  if (!log.reaches(waiting.after.seq) || isOfOtherLog(replica, waiting)) {
    out.reply(waiting.request, cannotResumeFailure(replica, { ...waiting.asked, seq: waiting.after.seq }))
    return true
  }
  if (waiting.isBeyondLog) return false // only a lease can show whether the position is lost
  if (refuseMirrorWithWrongRow(replica, waiting, out)) return true
  if (log.mustRead(waiting.after.seq)) {
    log.wantedAfter ??= waiting.after.seq // asks for these entries from the disk
    return false
  }
  const page = pageAfter(replica, waiting)
  const hasNothingNew =
    page.changes.length === 0 && page.next.seq >= log.commit.seq && page.move === undefined
  if (hasNothingNew) {
    waiting.after = page.next
    const isAtCommitPoint = page.next.seq === log.commit.seq
    const needsEmptyPage = waiting.command.waitMs === 0 || hasNewsForMirror(replica, waiting)
    if (!isAtCommitPoint || !needsEmptyPage) return false
  }
  replyWithPage(replica, waiting, page, out)
  return true
}

/**
 * Builds the next page of changes for a watching client. A page holds whole entries, so a transaction is
 * never split. It ends early at an entry that moves slots to or from another chain. The work is charged to
 * this iteration's `scannedCount`.
 */
function pageAfter(replica: Replica, { after, command }: WaitingChangefeedRequest): LogPage {
  const { log, limits, changefeed } = replica
  const changes: ChangeRecord[] = []
  let bytes = 0
  let next = after
  let move: ChangefeedSlotMove | null = null
  const scannedMax = Math.max(
    SCANNED_PER_REPLY_MIN,
    Math.floor(SCANNED_PER_REPLY_MAX / (changefeed.requests.active.length + 1)),
  )
  const visibleWrites = command.mirror === undefined ? writesForChangefeed : writesForMirror
  let scannedCount = 0
  // Mutant: changes-before-commit
  const upTo = log.commit.seq
  const isPlainMirror = command.mirror !== undefined && !command.withEvents && !command.withHistory
  const skip = isPlainMirror ? changefeed.recentChanges.createSkipper(command.prefix, after.seq, upTo) : null
  while (next.seq < upTo && scannedCount < scannedMax) {
    if (changes.length >= command.limit || bytes >= limits.changesPageBytes) break
    const entry = log.entryAt(skip?.(next.seq) ?? asSeq(next.seq + 1))
    if (entry === null) break
    const { epoch } = entry
    move = slotMoveInEntry(entry)
    next = { epoch, seq: entry.seq }
    scannedCount += 1 + Math.floor(entry.writes.length / WRITES_PER_SCANNED_ENTRY)
    if (move !== null) break
    if (command.withHistory && (entry.shift ?? 0) > (log.shiftAt(asSeq(entry.seq - 1)) ?? Infinity))
      changes.push(changeWithRecord(entry, VERSIONS_RAISED_RECORD))
    if (entry.copied !== undefined) continue // keys that arrive from another chain have not changed
    if (command.withHistory) {
      for (const change of changesWithHistory(entry, command.prefix)) {
        changes.push(change)
        bytes += change.key.length + (change.value?.length ?? 0)
      }
      continue
    }
    const seq = entryVersion(entry)
    if (command.withEvents && command.prefix === ALL_KEYS_PREFIX) {
      if (isTrimStep(entry.writes)) continue
      const { events: value } = entry
      if (value !== undefined)
        changes.push({ key: KEY_EVENTS_CHANGE_KEY, seq, epoch, value, expiresAtWallMs: NEVER_EXPIRES })
      bytes += value?.length ?? 0
    }
    for (const { key, value, expiresAtWallMs } of visibleWrites(entry.writes)) {
      if (!watchedKeyOf(key).startsWith(command.prefix)) continue
      changes.push({ key, seq, epoch, value, expiresAtWallMs })
      bytes += key.length + (value?.length ?? 0)
    }
  }
  changefeed.scannedCount += scannedCount + Math.floor(bytes / PAGE_BYTES_PER_SCANNED_ENTRY)
  return move === null ? { changes, next } : { changes, next, move }
}

/** Wakes the idle requests whose keys may be changed by entries that have just committed. */
export function wakeRequestsForCommit({ changefeed, log, nowMs }: Replica, entries: EntryBatch): void {
  const { requests, recentChanges } = changefeed
  if (!requests.hasIdle && recentChanges.isEmpty) return
  const before = log.positionAt(asSeq(entries.firstSeq - 1)) ?? log.base
  requests.wakeWatchersOf(ALL_KEYS_PREFIX, before)
  // A null key stands for a slot move, which concerns all requests.
  visitWatchedKeys(entries, (key, seq) => {
    recentChanges.note(key, seq, nowMs)
    if (key === null) requests.wakeIf(() => true, before)
    else requests.wakeWatchersOf(key, before)
  })
}

/** Wakes the idle requests of mirrors whose delegations must be granted, replaced or ended. */
export function wakeMirrorsWithNews(replica: Replica, prefix?: Key): void {
  replica.changefeed.requests.wakeMirrorsIf(
    (waiting) => hasNewsForMirror(replica, waiting),
    replica.log.commit,
    prefix,
  )
}

/**
 * Answers the waiting changefeed requests that now have something to receive. Called at the end of each event
 * loop iteration. If the limit on scanned entries is reached, the next iteration starts with the remaining
 * requests.
 */
export function answerChangefeedRequests(replica: Replica, out: ReplicaOutbox): void {
  const { log, changefeed } = replica
  const { requests } = changefeed
  const { mirrors } = replica.delegations
  const { changed } = mirrors
  if (mirrors.hasUrgentRecall)
    requests.wakePacedIf((waiting) => pacedUntilMs(replica, waiting) <= replica.nowMs)
  mirrors.hasUrgentRecall = false
  if (changed.size > 0) {
    for (const prefix of changed) wakeMirrorsWithNews(replica, prefix)
    changed.clear()
  }
  if (requests.isDue || log.commit.seq !== changefeed.handledUpTo) answerActiveRequests(replica, out)
  changefeed.scannedCount = 0
}

/** Handles each active request at most once. A request that stays active moves to the end of the list. */
function answerActiveRequests(replica: Replica, out: ReplicaOutbox): void {
  const { log, changefeed } = replica
  const { requests } = changefeed
  const count = requests.active.length
  const firstRequestLag = log.commit.seq - (requests.active[0]?.after.seq ?? 0)
  // If separate scans would probably exceed the limit, the requests first share one pass over the log.
  if (count * firstRequestLag > SCANNED_PER_ITERATION_MAX)
    skipUnwatchedEntries(
      log,
      requests.active.filter((waiting) => maySkip(replica, waiting)),
    )
  let handledCount = 0
  for (const waiting of requests.active) {
    if (handledCount === count || changefeed.scannedCount >= SCANNED_PER_ITERATION_MAX) break
    handledCount++
    if (out.isWanted?.(waiting.request) !== false) answerOrKeep(replica, waiting, out)
  }
  if (handledCount > 0) requests.active.splice(0, handledCount)
  requests.isDue = handledCount < count
  changefeed.handledUpTo = log.commit.seq
}

/**
 * Whether a request may skip the entries that write none of its keys. Its position must be an entry of this
 * log that is in memory and before the commit point. A watch of all keys skips nothing, because it may also
 * get keyspace events.
 */
const maySkip = (replica: Replica, waiting: WaitingChangefeedRequest): boolean =>
  waiting.after.seq >= replica.log.base.seq &&
  waiting.after.seq < replica.log.commit.seq &&
  waiting.command.prefix !== ALL_KEYS_PREFIX &&
  !waiting.command.withHistory && // any entry may have a mark
  !waiting.wasPaced && // `recentChanges` skips for it
  !waiting.isBeyondLog &&
  !isOfOtherLog(replica, waiting)

/**
 * Answers the changefeed requests that have timed out (see `answerTimedOutRequest`), and drops the requests
 * of disconnected clients. Also wakes the requests of mirrors that are due, or whose delegations must change.
 */
export function timeOutChangefeedRequests(replica: Replica, out: ReplicaOutbox): void {
  const { nowMs, log, changefeed } = replica
  const { count } = changefeed.requests
  changefeed.recentChanges.forgetOld(nowMs)
  if (count === 0) return
  changefeed.requests.wakePacedIf((_waiting, dueAtMs) => dueAtMs <= nowMs)
  wakeMirrorsWithNews(replica)
  const pauseMs = Math.min(Math.floor(count / TIMEOUT_CHECK.requestsPerMs), TIMEOUT_CHECK.pauseMsMax)
  if (nowMs - changefeed.timeoutsCheckedAtMs < pauseMs) return
  changefeed.timeoutsCheckedAtMs = nowMs
  const isLate = (waiting: WaitingChangefeedRequest) =>
    nowMs - waiting.since >= allowedWaitMs(replica, waiting)
  const isLateOrAbandoned = (waiting: WaitingChangefeedRequest) =>
    isLate(waiting) || out.isWanted?.(waiting.request) === false
  for (const waiting of changefeed.requests.take(isLateOrAbandoned, log.commit))
    if (isLate(waiting) && out.isWanted?.(waiting.request) !== false)
      answerTimedOutRequest(replica, waiting, out)
}

/** Returns how long a request may wait, counted from its arrival. */
function allowedWaitMs(replica: Replica, waiting: WaitingChangefeedRequest): number {
  const { log, limits } = replica
  const requestedMs = Math.min(waiting.command.waitMs, limits.changesWaitMsMax)
  if (waiting.isBeyondLog) {
    // Only a lease can show that a position beyond the log is lost, so such a request waits for one.
    if (isLeaseValid(replica)) return 0
    // If the log has grown past the position, the request fails without a lease, so it need not wait longer.
    return hasLogPassedPosition(replica, waiting) ? requestedMs : limits.changesWaitMsMax
  }
  // Give the client a newer position before its old one is trimmed, so that it can resume at another replica.
  // While the whole log is still in memory, no position counts as old.
  const middleSeq = log.base.seq === 0 ? 0 : (log.base.seq + log.commit.seq) / 2
  return waiting.asked.seq < middleSeq ? Math.min(requestedMs, OLD_POSITION_WAIT_MS_MAX) : requestedMs
}

/**
 * Answers a request that has timed out. Normally an empty page tells the client that its keys have not
 * changed. The request fails instead in these cases:
 * - Its position is lost, or its mirror may hold a wrong row.
 * - This replica has no lease, and has no entry after the client's position. It may have been removed from
 *   the chain, so the client must ask another replica.
 */
function answerTimedOutRequest(
  replica: Replica,
  waiting: WaitingChangefeedRequest,
  out: ReplicaOutbox,
): void {
  const { request, after } = waiting
  if (
    !replica.log.reaches(after.seq) ||
    isOfOtherLog(replica, waiting) ||
    hasLogPassedPosition(replica, waiting)
  )
    return out.reply(request, cannotResumeFailure(replica, { ...waiting.asked, seq: after.seq }))
  if (refuseMirrorWithWrongRow(replica, waiting, out)) return
  if (after.seq > waiting.asked.seq || isLeaseValid(replica))
    return replyWithPage(replica, waiting, { changes: [], next: after }, out)
  const message = `${replica.self} has no lease, so it may be cut off from ${replica.chain}; ask another replica`
  out.reply(request, newFailure('NOT_SERVING', message))
}

/**
 * Fails all waiting changefeed requests, because this replica has stopped serving.
 *
 * @param reason - follows the server's name in the error message.
 */
export function failChangefeedRequests(replica: Replica, reason: string, out: ReplicaOutbox): void {
  const all = replica.changefeed.requests.take(() => true, replica.log.commit)
  const message = `${replica.self} ${reason}; ask another replica`
  for (const { request } of all) out.reply(request, newFailure('NOT_SERVING', message))
}
