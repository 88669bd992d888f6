import { asSessionId, type Millis, NO_SEQ, type SessionId } from '../../../protocol/ids.ts'
import type { ReplicaOutbox } from '../../events.ts'
import type { Replica } from '../../state.ts'
import type { CleanStore, ClientSessionRecord } from '../../store/clean-store.ts'
import { appendAtHead } from '../../write-path.ts'
import { BackgroundStepBudget } from '../background/budget.ts'
import { sessionIdleTimeoutMs } from './quotas.ts'
import { dirtySessionIndex } from './session-state.ts'
import {
  appendTimeMark,
  readTimeMarks,
  SEARCHES_PER_TIMEOUT,
  seqAtTime,
  TIME_MARKS_OWNER,
} from './time-marks.ts'

/**
 * The search for idle sessions has a budget in bytes, and is charged this much for each write result that a
 * session stores. The amount is small, because reading a session copies only a reference to each result.
 */
const BUDGET_BYTES_PER_RESULT = 8

/** Returns the time between two searches for idle sessions. */
export const sessionSearchIntervalMs = ({ sessionIdleMs }: Replica['limits']): number =>
  sessionIdleMs / SEARCHES_PER_TIMEOUT

interface SessionSearch extends Pick<Replica, 'limits' | 'nowMs'> {
  readonly store: CleanStore
  /** When each session sent its last request. */
  readonly lastRequestAt: Map<SessionId, Millis>
  /** When a search first found each session that has sent no request. Each step adds to this map. */
  readonly firstSeenAt: Map<SessionId, Millis>
}

const idleMs = ({ lastRequestAt, firstSeenAt, nowMs }: SessionSearch, session: SessionId): number =>
  nowMs - (lastRequestAt.get(session) ?? firstSeenAt.get(session) ?? nowMs)

/**
 * Runs one step of the search for idle client sessions. The id of an expired session is never reused, so no
 * request is executed twice.
 *
 * @param after - `next` of the previous step, or null to begin a search.
 * @returns `idle`: the sessions to expire. `others`: the rest of those that this step has read. `next`: the
 * cursor for the next step, which is null when the search is complete.
 */
export function findIdleSessions(
  search: SessionSearch,
  after: SessionId | null,
): { readonly idle: SessionId[]; readonly others: ClientSessionRecord[]; readonly next: SessionId | null } {
  const { store, limits, nowMs, lastRequestAt, firstSeenAt } = search
  const budget = new BackgroundStepBudget(limits)
  const idle: SessionId[] = []
  const others: ClientSessionRecord[] = []
  let next = after ?? asSessionId(0)
  while (!budget.isSpent) {
    const [record] = store.sessionsAfter(next, 1)
    if (record === undefined) return { idle, others, next: null }
    budget.spend(record.origins.length * BUDGET_BYTES_PER_RESULT)
    const { session } = record
    next = session
    if (idleMs(search, session) >= sessionIdleTimeoutMs(record.owner, store, limits)) {
      lastRequestAt.delete(session)
      firstSeenAt.delete(session)
      idle.push(session)
    } else {
      if (!lastRequestAt.has(session) && !firstSeenAt.has(session)) firstSeenAt.set(session, nowMs)
      others.push(record)
    }
  }
  return { idle, others, next }
}

/**
 * Runs one step of background work at the head: it appends an entry that expires idle client sessions. The
 * last step of a search also appends a time mark, if one is needed.
 *
 * @returns whether the search continues.
 */
export function expireIdleSessions(replica: Replica, out: ReplicaOutbox): boolean {
  const { clientSessions, store, limits, nowMs } = replica
  if (clientSessions.searchAfter === null) {
    if (nowMs - clientSessions.searchedAt < sessionSearchIntervalMs(limits)) return false
    clientSessions.searchedAt = nowMs
  }
  const { lastRequestAt, firstSeenAt } = clientSessions
  const search = { store, limits, nowMs, lastRequestAt, firstSeenAt }
  const { idle, others, next } = findIdleSessions(search, clientSessions.searchAfter)
  clientSessions.searchAfter = next
  clientSessions.timeMarksSession =
    others.findLast(({ owner }) => owner === TIME_MARKS_OWNER)?.session ?? clientSessions.timeMarksSession
  idle.push(...findIdleByTimeMarks(replica, search, others))
  if (idle.length > 0) appendAtHead(replica, { origin: null, writes: [], sessions: { expired: idle } }, out)
  if (next === null && clientSessions.needsTimeMark) {
    clientSessions.needsTimeMark = false
    appendTimeMark(replica, out)
  }
  return next !== null
}

/**
 * Returns the sessions that have sent this head nothing, if a time mark (`time-marks.ts`) shows that their
 * last write is older than the idle timeout. It also notes whether a new mark is needed.
 *
 * The head first observes each session for one search interval. So neither a long outage nor a wrong clock
 * ends the session of a client that is still retrying.
 */
function findIdleByTimeMarks(
  replica: Replica,
  search: SessionSearch,
  records: readonly ClientSessionRecord[],
): SessionId[] {
  const { clientSessions, limits, wallMs } = replica
  const { lastRequestAt, firstSeenAt } = search
  const idle: SessionId[] = []
  const marks = readTimeMarks(replica)
  // Mutant: sessions-outlive-heads
  const idleUpTo = seqAtTime(marks, wallMs - limits.sessionIdleMs)
  const dirty = dirtySessionIndex(replica)
  for (const { session, lastSeq } of records) {
    if (idleMs(search, session) < sessionSearchIntervalMs(limits)) continue
    clientSessions.needsTimeMark ||= lastSeq > (marks?.lastSeq ?? NO_SEQ)
    if (lastSeq > idleUpTo || lastRequestAt.has(session) || dirty.resultsOf(session).count > 0) continue
    firstSeenAt.delete(session)
    idle.push(session)
  }
  return idle
}
