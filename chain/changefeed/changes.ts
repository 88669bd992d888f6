/**
 * The changefeed shows what has committed after a position of the log. Any serving replica answers from its
 * own log, without a lease: what has committed stays committed, and a replica that hears of newer entries
 * late is only late. The asker keeps its position. So a replica remembers nothing but the one request that
 * waits, and a slow asker costs it nothing.
 */
import { partIn } from '../../protocol/collections.ts'
import {
  type ChangeRecord,
  type ChangesCommand,
  type ChangesResult,
  type Failure,
  type FeedMove,
  STRONG_READ,
} from '../../protocol/commands.ts'
import { versionOf } from '../../protocol/entry.ts'
import { type Millis, NO_EPOCH, NO_SEQ, type Position, type RequestId, type Seq } from '../../protocol/ids.ts'
import { failure } from '../commands/refusals.ts'
import type { Outbox } from '../events.ts'
import { refusedForSlots } from '../slots/slot-owner.ts'
import { feedMoveAt } from '../slots/slot-records.ts'
import { positionAt, versionedPosition } from '../slots/version-clock.ts'
import { isLeaseValid, type Replica, selfMember } from '../state.ts'
import { shownWrites } from './shown-writes.ts'

/** A request for changes after a position, whose asker has seen everything up to there. */
export interface WaitingChanges {
  readonly request: RequestId
  readonly command: ChangesCommand
  after: Position
  readonly since: Millis
}

interface Changefeed {
  waiting: WaitingChanges[]
  /** Every watcher that waits has been shown the commits up to here. */
  shownUpTo: Seq
  /** Entries that watchers' requests have looked at in this iteration. */
  lookedAt: number
}

declare module '../state.ts' {
  interface Extensions {
    readonly changefeed: Changefeed
  }
}

export const newChangefeed = (): Changefeed => ({ waiting: [], shownUpTo: NO_SEQ, lookedAt: 0 })

/** Entries that one request looks at in an iteration if no others wait. Most of them may be of other keys. */
const LOOKED_AT_MAX = 8192
/** Entries that one request may always look at. */
const LOOKED_AT_MIN = 1024
/**
 * After so many entries, the remaining requests wait for a later iteration. Otherwise a client that asks a
 * thousand at once would keep the server from everything else.
 */
const LOOKED_AT_IN_ITERATION = 2048
/** In these bounds, so many writes of a large entry count as one more entry. */
const WRITES_PER_ENTRY = 8

export function onChanges(
  replica: Replica,
  { request, command }: { readonly request: RequestId; readonly command: ChangesCommand },
  out: Outbox,
): void {
  const refusal = refuse(replica, command)
  if (refusal !== null) return out.reply(request, refusal)
  if (command.after === null) return begin(replica, request, command, out)
  const waiting = { request, command, after: positionAt(replica, command.after), since: replica.nowMs }
  const isLate = replica.changefeed.lookedAt >= LOOKED_AT_IN_ITERATION
  if (isLate) replica.changefeed.shownUpTo = NO_SEQ
  if (isLate || !answer(replica, waiting, out)) replica.changefeed.waiting.push(waiting)
}

/** Tells a new watch the present position. */
function begin(
  replica: Replica,
  request: RequestId,
  { prefix, lastMove }: ChangesCommand,
  out: Outbox,
): void {
  // A watch that begins now must know all chains that have slots. It would miss what goes to another one.
  const start = { type: 'scan', prefix, after: null, limit: 1 } as const
  const command = lastMove === undefined ? start : { ...start, lastMove }
  if (refusedForSlots(replica, { request, command, options: STRONG_READ }, out)) return
  reply(replica, request, { type: 'changes', changes: [], next: replica.log.commit }, out)
}

/** Clients know positions by their versions. */
const reply = (replica: Replica, request: RequestId, result: ChangesResult, out: Outbox): void =>
  out.reply(request, { ...result, next: versionedPosition(replica, result.next) })

function refuse(replica: Replica, command: ChangesCommand): Failure | null {
  const { limits, self, chain } = replica
  const waitingChanges = replica.changefeed.waiting
  const member = selfMember(replica)
  if (!replica.serving || member === null || member.leaving)
    return failure('NOT_SERVING', `${self} does not serve reads of ${chain}; ask another replica`)
  if (waitingChanges.length >= limits.waitingReadsMax)
    return failure(
      'OVERLOADED',
      `${self}: ${waitingChanges.length} watches of ${chain} wait; try again later`,
    )
  if (command.limit < 1 || command.limit > limits.scanLimitMax)
    return failure(
      'BAD_ARGUMENT',
      `watch: limit ${command.limit} is not between 1 and ${limits.scanLimitMax}`,
    )
  return null
}

/** @returns false if there is nothing to tell yet. */
function answer(replica: Replica, waiting: WaitingChanges, out: Outbox): boolean {
  const { log } = replica
  if (waiting.after.seq < log.base.seq || isOfOtherLog(replica, waiting.after)) {
    out.reply(waiting.request, lost(replica, waiting.after))
    return true
  }
  const page = pageAfter(replica, waiting)
  if (page.changes.length === 0 && page.next.seq >= log.commit.seq && page.move === undefined) {
    waiting.after = page.next
    return false
  }
  reply(replica, waiting.request, page, out)
  return true
}

/**
 * Whether the asker's position belongs to a log that was set back since, by a restore or a reset. The asker
 * has seen only what had committed, and every serving member holds that. So a position beyond the newest
 * entry, or at another entry of the same seq, is of another log. Only a member with a lease knows that it
 * still is a member; the others wait.
 */
const isOfOtherLog = (replica: Replica, after: Position): boolean => {
  const { log } = replica
  if (after.seq > log.last) return isLeaseValid(replica)
  return after.epoch !== NO_EPOCH && after.seq <= log.commit.seq && !log.has(after)
}

const lost = ({ self, chain, log }: Replica, { seq }: Position): Failure => {
  const why =
    seq < log.base.seq
      ? `${self} keeps the changes of ${chain} from seq ${log.base.seq + 1} on, and no longer from ${seq + 1} on`
      : `the log of ${chain} was set back since seq ${seq}, by a restore or a reset, and ends with ${log.last} now`
  return failure(
    'POSITION_LOST',
    `watch: ${why}; start again with what there is now (watch with snapshot: true), and forget what you had`,
  )
}

/** Takes whole entries, so that a transaction is shown in one page. A page ends where slots move. */
function pageAfter(replica: Replica, { after, command }: WaitingChanges): ChangesResult {
  const { log, limits, changefeed } = replica
  const changes: ChangeRecord[] = []
  let bytes = 0
  let next = after
  let move: FeedMove | null = null
  const share = Math.max(LOOKED_AT_MIN, Math.floor(LOOKED_AT_MAX / (changefeed.waiting.length + 1)))
  let lookedAt = 0
  while (next.seq < log.commit.seq && lookedAt < share) {
    if (changes.length >= command.limit || bytes >= limits.changesPageBytes) break
    const entry = log.entryAt((next.seq + 1) as Seq)
    if (entry === null) break
    const { epoch } = entry
    move = feedMoveAt(entry)
    next = { epoch, seq: entry.seq }
    lookedAt += 1 + Math.floor(entry.writes.length / WRITES_PER_ENTRY)
    if (move !== null) break
    if (entry.copied !== undefined) continue
    const seq = versionOf(entry)
    for (const { key, value, expiresAtWallMs } of shownWrites(entry.writes)) {
      const named = partIn(key)?.key ?? key
      if (!named.startsWith(command.prefix)) continue
      changes.push({ key, seq, epoch, value, expiresAtWallMs })
      bytes += key.length + (value?.length ?? 0)
    }
  }
  replica.changefeed.lookedAt += lookedAt
  return { type: 'changes', changes, next, ...(move !== null && { move }) }
}

/**
 * Answers, at the end of an iteration, the requests that its commits concern, as far as there is time. The
 * next iteration begins with those that are left.
 */
export function releaseChanges(replica: Replica, out: Outbox): void {
  const { log } = replica
  const waitingChanges = replica.changefeed.waiting
  if (log.commit.seq !== replica.changefeed.shownUpTo) {
    // In most iterations nothing has committed, however many wait.
    const left: WaitingChanges[] = []
    let looked = 0
    for (const waiting of waitingChanges) {
      if (replica.changefeed.lookedAt >= LOOKED_AT_IN_ITERATION) break
      looked++
      const isNews = waiting.after.seq < log.commit.seq
      if (isNews && out.isWanted?.(waiting.request) === false) continue
      if (!isNews || !answer(replica, waiting, out)) left.push(waiting)
    }
    replica.changefeed.shownUpTo = looked === waitingChanges.length ? log.commit.seq : NO_SEQ
    replica.changefeed.waiting = [...waitingChanges.slice(looked), ...left]
  }
  replica.changefeed.lookedAt = 0
}

/**
 * Answers requests that have waited long enough: nothing has happened up to a newer position. Requests of
 * clients that have gone are dropped.
 */
export function giveUpChanges(replica: Replica, out: Outbox): void {
  const { nowMs, limits } = replica
  const waitingChanges = replica.changefeed.waiting
  if (waitingChanges.length === 0) return
  const isLate = ({ since, command }: WaitingChanges) =>
    nowMs - since >= Math.min(command.waitMs, limits.changesWaitMsMax)
  const isOver = (waiting: WaitingChanges) => isLate(waiting) || out.isWanted?.(waiting.request) === false
  if (!waitingChanges.some(isOver)) return
  replica.changefeed.waiting = waitingChanges.filter((waiting) => !isOver(waiting))
  for (const waiting of waitingChanges) if (isLate(waiting)) endWait(replica, waiting, out)
}

/**
 * Says that nothing has changed. A replica that has neither a lease nor any new entry cannot know that: the
 * chain may have gone on without it. It sends the asker to another replica, and so to a newer map.
 */
function endWait(replica: Replica, { request, command, after }: WaitingChanges, out: Outbox): void {
  const hasAdvanced = command.after !== null && after.seq > positionAt(replica, command.after).seq
  if (hasAdvanced || isLeaseValid(replica))
    return reply(replica, request, { type: 'changes', changes: [], next: after }, out)
  const message = `${replica.self} has no lease, so it may be cut off from ${replica.chain}; ask another replica`
  out.reply(request, failure('NOT_SERVING', message))
}

export function abandonChanges(replica: Replica, reason: string, out: Outbox): void {
  const waitingChanges = replica.changefeed.waiting
  replica.changefeed.waiting = []
  const message = `${replica.self} ${reason}; ask another replica`
  for (const { request } of waitingChanges) out.reply(request, failure('NOT_SERVING', message))
}
