/**
 * The follower's side of log replication (Raft §5.3, receiver of AppendEntries). The sender is the leader of
 * our term.
 */
import { invariant } from '../../protocol/invariants.ts'
import { type LogEntry, raftEntryBytes } from './entry.ts'
import type { RaftOutbox } from './events.ts'
import type { LogIndex, RaftMemberId } from './ids.ts'
import { asLogIndex, NO_LOG_INDEX } from './ids.ts'
import type { RaftLog } from './log.ts'
import type { AppendConflict, AppendEntries, AppendMatched } from './messages.ts'
import type { RaftNodeState } from './state.ts'
import { appendToLog, commitUpTo, newestPendingDiskWrite, truncateLog } from './state.ts'

export function onAppendEntries(
  raft: RaftNodeState,
  from: RaftMemberId,
  message: AppendEntries,
  out: RaftOutbox,
): void {
  const outcome = findConflict(raft, message) ?? accept(raft, message, out)
  // The reply waits for all pending disk writes, not only for those that this message caused. It also
  // acknowledges entries from earlier messages, and those must be durable too.
  // Mutant: acks-before-the-disk
  const afterWrite = newestPendingDiskWrite(raft)
  out.send(from, { type: 'append-reply', term: raft.term, round: message.round, outcome }, afterWrite)
}

/** Returns the conflict with the leader's log at `prevIndex`, or `null` if the logs agree there. */
function findConflict(
  { log, commit }: RaftNodeState,
  { prevIndex, prevTerm }: AppendEntries,
): AppendConflict | null {
  // `prevIndex` lies inside our snapshot, so there is no conflict. A snapshot holds only committed entries,
  // and every leader has all of those (LeaderCompleteness).
  if (prevIndex < log.base.lastIndex) return null
  const ourTerm = log.termAt(prevIndex)
  if (ourTerm === prevTerm) return null
  invariant(
    'LeaderCompleteness',
    prevIndex > commit,
    () => `the leader has term ${prevTerm} at ${prevIndex}, where term ${ourTerm} was committed`,
  )
  // `xTerm`, `xIndex` and `xLen` let the leader skip many entries in its search for the last shared one.
  if (ourTerm === null) return { type: 'conflict', prevIndex, xTerm: null, xIndex: null, xLen: log.last }
  return { type: 'conflict', prevIndex, xTerm: ourTerm, xIndex: log.firstOfTermAt(prevIndex), xLen: log.last }
}

/** Appends the entries that we lack, and advances the commit index. The logs agree up to `prevIndex`. */
function accept(
  raft: RaftNodeState,
  { prevIndex, entries, commit }: AppendEntries,
  out: RaftOutbox,
): AppendMatched {
  const matchIndex = asLogIndex(prevIndex + entries.length)
  const newEntries = entries.slice(countKnownEntries(raft.log, entries))
  if (newEntries.length > 0) appendNewEntries(raft, newEntries, out)
  // Commit only up to the last entry that this message confirms. Beyond it, our log may hold entries that the
  // leader does not have (Raft Figure 2).
  commitUpTo(raft, asLogIndex(Math.min(commit, matchIndex)), out)
  return { type: 'matched', index: matchIndex }
}

/**
 * Counts how many of the message's first entries are already in our log or snapshot. They are not written
 * again. Otherwise a delayed message with old entries would truncate the newer entries that follow them.
 */
// Mutant: truncates-what-matches
function countKnownEntries(log: RaftLog, entries: readonly LogEntry[]): number {
  let count = 0
  for (const entry of entries) {
    if (entry.index > log.base.lastIndex) {
      if (log.termAt(entry.index) !== entry.term) break
      const [ourEntry] = log.slice(entry.index, entry.index)
      // Only the sizes are compared, to keep this check cheap.
      invariant(
        'LogMatching',
        ourEntry !== undefined && raftEntryBytes(ourEntry) === raftEntryBytes(entry),
        () => `entry ${entry.index} of term ${entry.term} differs from ours`,
      )
    }
    count += 1
  }
  return count
}

/**
 * Appends entries. If the first one conflicts with an entry in our log, that entry and all later ones are
 * deleted first.
 */
function appendNewEntries(raft: RaftNodeState, entries: readonly LogEntry[], out: RaftOutbox): void {
  const firstIndex = entries[0]?.index ?? NO_LOG_INDEX
  const hasConflict = firstIndex <= raft.log.last
  if (hasConflict) dropConflictingEntries(raft, firstIndex)
  appendToLog(raft, entries, out, hasConflict ? firstIndex : null)
}

function dropConflictingEntries(raft: RaftNodeState, firstIndex: LogIndex): void {
  invariant(
    'LeaderAppendOnly',
    raft.role.type !== 'leader',
    () => `asked to drop entry ${firstIndex} while leading term ${raft.term}`,
  )
  invariant(
    'StateMachineSafety',
    firstIndex > raft.commit,
    () => `asked to drop entry ${firstIndex}, but the log is committed up to ${raft.commit}`,
  )
  truncateLog(raft, firstIndex)
}
