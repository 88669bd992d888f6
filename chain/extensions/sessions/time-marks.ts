/**
 * A time mark says at which wall-clock time a head's log had reached a seq. A client session whose last entry
 * is not after that seq has written nothing since that time. So a new head can tell how long a session has
 * been idle, and sessions expire even if no head lasts for a whole timeout.
 *
 * The marks are the results of a session that no client owns. So they are replicated and stored like any
 * result, and expire when no session needs them. A mark is a `written` result whose `number` is the time.
 */
import {
  asSeq,
  asSessionId,
  asSessionRequestNumber,
  asVersion,
  NO_SEQ,
  type Seq,
} from '../../../protocol/ids.ts'
import type { ReplicaOutbox } from '../../events.ts'
import type { Replica } from '../../state.ts'
import type { ClientSessionRecord } from '../../store/clean-store.ts'
import { appendAtHead } from '../../write-path.ts'
import { openSessionAtHead } from './opening.ts'
import { dirtySessionIndex } from './session-state.ts'

/** The owner of the marks' session. No user has this name, because `sessionOwnerName` adds a slash. */
export const TIME_MARKS_OWNER = 'time marks'

/** The number of searches for idle sessions within one idle timeout. Each search adds at most one mark. */
export const SEARCHES_PER_TIMEOUT = 60

/** Returns the committed marks, or null if there are none, or if no search has found them yet. */
export function readTimeMarks({ store, clientSessions }: Replica): ClientSessionRecord | null {
  const record = store.session(clientSessions.timeMarksSession)
  return record?.owner === TIME_MARKS_OWNER ? record : null
}

/** Returns the seq of the newest mark that was made at `wallMs` or earlier, or `NO_SEQ`. */
export const seqAtTime = (marks: ClientSessionRecord | null, wallMs: number): Seq =>
  marks?.origins.findLast(
    ({ origin: { result } }) => result.type === 'written' && (result.number ?? Infinity) <= wallMs,
  )?.seq ?? NO_SEQ

/**
 * Appends a mark with the head's current time, and opens the marks' session if there is none. Only the last
 * `SEARCHES_PER_TIMEOUT` earlier marks are kept, which cover at least one idle timeout.
 */
export function appendTimeMark(replica: Replica, out: ReplicaOutbox): void {
  const seq = asSeq(replica.log.last + 1)
  const marks = readTimeMarks(replica)
  const isOpen = marks !== null && !dirtySessionIndex(replica).isExpiring(marks.session)
  const sessions = isOpen ? null : openSessionAtHead(replica, { owner: TIME_MARKS_OWNER }).sessions
  const session = isOpen ? marks.session : (sessions?.id ?? asSessionId(seq))
  const oldMarks = isOpen ? marks.origins : []
  const oldestKept = oldMarks.at(-SEARCHES_PER_TIMEOUT) ?? oldMarks[0]
  replica.clientSessions.lastRequestAt.set(session, replica.nowMs)
  const origin = {
    session,
    requestNumber: asSessionRequestNumber(seq),
    // A store drops the results below this number.
    answeredBelow: asSessionRequestNumber(oldestKept?.seq ?? seq),
    // No client sees this result, so it has no shift.
    result: { type: 'written', version: asVersion(seq), number: Math.ceil(replica.wallMs) },
  } as const
  appendAtHead(replica, { origin, writes: [], sessions }, out)
}
