/** Client sessions travel at the end of a snapshot, all of them, with the results that answer retries. */
import type { SnapshotClientSession } from '../../protocol/chain-messages.ts'
import { asSeq, NO_SEQ, type Seq } from '../../protocol/ids.ts'
import { entryOriginBytes } from '../../protocol/message-bytes.ts'
import type { CleanStore, ClientSessionRecord } from '../store/clean-store.ts'
import type { SnapshotCursor } from './snapshot-state.ts'

/**
 * Fills a snapshot page with client sessions and their stored write results. Results can contain values, so
 * one session may be larger than a page, or even than the largest network message. So the page ends once it
 * has `bytesMax` bytes, even in the middle of a session.
 */
export function sessionsPage(store: CleanStore, from: SnapshotCursor, bytesMax: number) {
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
    } else {
      // The session has expired since its first results were sent.
      result = null
    }
  }
  const isLast = result === null && store.sessionsAfter(session, 1).length === 0
  return { sessions, sent: { ...from, session, result }, isLast }
}

/**
 * Returns a session's results after seq `after`, until they reach `bytesMax`. `next` is null if no results
 * are left.
 */
function partOf(record: ClientSessionRecord, after: Seq, bytesMax: number) {
  const { session, owner, lastSeq } = record
  const unsent = record.origins.filter(({ seq }) => seq > after)
  let bytes = SESSION_BYTES
  let count = 0
  for (const { origin } of unsent) {
    if (bytes >= bytesMax && count > 0) break
    bytes += entryOriginBytes(origin)
    count++
  }
  const origins = unsent.slice(0, count)
  const next = count < unsent.length ? (origins.at(-1)?.seq ?? null) : null
  // If only a part of the session is sent, `lastSeq` is the seq of the last result in that part. A higher
  // value would lose results, because for this session the receiver skips all entries up to `lastSeq`.
  return { session: { session, owner, lastSeq: next ?? lastSeq, origins }, bytes, next }
}

/** The approximate size of a session in a page, without its results. */
const SESSION_BYTES = 32

/**
 * Merges a part of a client session, received in a snapshot page, into what the receiver already has. It
 * keeps the write results from earlier parts, and from entries that were applied meanwhile. It drops a result
 * if a later request says, in `answeredBelow`, that the client has received it.
 */
export function mergeSnapshotSession(
  stored: ClientSessionRecord | null,
  part: SnapshotClientSession,
): ClientSessionRecord {
  if (stored === null) return part
  const bySeq = new Map([...stored.origins, ...part.origins].map((result) => [result.seq, result]))
  const newestFirst = [...bySeq.values()].sort((a, b) => b.seq - a.seq)
  let answeredBelow = 0
  const origins = newestFirst.filter(({ origin }) => {
    const isWanted = origin.requestNumber >= answeredBelow
    answeredBelow = Math.max(answeredBelow, origin.answeredBelow)
    return isWanted
  })
  const lastSeq = asSeq(Math.max(stored.lastSeq, part.lastSeq))
  return { session: part.session, owner: part.owner, lastSeq, origins: origins.reverse() }
}
