/**
 * All client sessions travel at the end of a snapshot. A session's `origins` has one record for each write
 * that the client may retry: its seq, its request number, and the result that answers the retry.
 */
import type { SnapshotClientSession } from '../../protocol/chain-messages.ts'
import { asSeq, NO_SEQ, type Seq } from '../../protocol/ids.ts'
import { entryOriginBytes } from '../../protocol/message-bytes.ts'
import type { CleanStore, ClientSessionRecord } from '../store/clean-store.ts'
import type { SnapshotCursor } from './snapshot-state.ts'

/** The approximate size of a session in a page, without its origins. */
const SESSION_BYTES = 32

/**
 * Fills a snapshot page with client sessions and their origins. An origin's result can contain values, so
 * one session may be larger than a page, or even than the largest network message. So the page ends once it
 * has `bytesMax` bytes, even in the middle of a session.
 *
 * @returns the page's sessions, the cursor after them (`sent`), and whether no session is left (`isLast`).
 */
export function sessionsPage(store: CleanStore, from: SnapshotCursor, bytesMax: number) {
  const sessions: SnapshotClientSession[] = []
  let { session, partlySentUpTo } = from
  let bytes = 0
  while (bytes < bytesMax) {
    // A partly sent session may have expired meanwhile. Then the page continues with the next session.
    const unfinished: ClientSessionRecord | null = partlySentUpTo === null ? null : store.session(session)
    if (unfinished === null) partlySentUpTo = null
    const record: ClientSessionRecord | undefined = unfinished ?? store.sessionsAfter(session, 1)[0]
    if (record === undefined) break
    const part = partOf(record, partlySentUpTo ?? NO_SEQ, bytesMax - bytes)
    sessions.push(part.session)
    bytes += part.bytes
    session = record.session
    partlySentUpTo = part.partlySentUpTo
  }
  const isLast = partlySentUpTo === null && store.sessionsAfter(session, 1).length === 0
  return { sessions, sent: { ...from, session, partlySentUpTo }, isLast }
}

/**
 * Returns a session's origins after seq `after`, until they reach `bytesMax`. `partlySentUpTo` is the seq of
 * the last of them, or null if no origins are left.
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
  const partlySentUpTo = count < unsent.length ? (origins.at(-1)?.seq ?? null) : null
  // If only a part of the session is sent, `lastSeq` is the seq of the last origin in that part. A higher
  // value would lose origins, because for this session the receiver skips all entries up to `lastSeq`.
  return { session: { session, owner, lastSeq: partlySentUpTo ?? lastSeq, origins }, bytes, partlySentUpTo }
}

/**
 * Merges a part of a client session, received in a snapshot page, into what the receiver already has. It
 * keeps the origins from earlier parts, and from entries that were applied meanwhile. It drops an origin
 * if a later request says, in `answeredBelow`, that the client has received its result.
 */
export function mergeSnapshotSession(
  stored: ClientSessionRecord | null,
  part: SnapshotClientSession,
): ClientSessionRecord {
  if (stored === null) return part
  const bySeq = new Map([...stored.origins, ...part.origins].map((write) => [write.seq, write]))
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
