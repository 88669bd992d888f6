/** Checks Raft's guarantees (Raft §5, Figure 3) for the simulator, the exploration and the random runs. */
import { sameBytes } from '../../../chain/commands/evaluate.ts'
import type { LogEntry } from '../../../coordinator/raft/entry.ts'
import { assertInvariant } from './violation.ts'

/**
 * An entry of some member's log, and the term of the entry before it. `previousTerm` is null if that term is
 * not known.
 */
export interface EntryWithPreviousTerm {
  readonly entry: LogEntry
  readonly previousTerm: number | null
}

/** A committed entry, and the term of the leader that committed it, which may be a later one (§5.4.2). */
export interface RaftEntryWithCommitTerm {
  readonly entry: LogEntry
  readonly inTerm: number
}

/**
 * Checks Raft's Election Safety: a term has at most one leader. `who` leads `term` now, and `earlier` is the
 * leader that was seen in this term before, if any.
 */
export function checkElectionSafety(who: string, term: number, earlier: string | undefined): void {
  assertInvariant('ElectionSafety', (earlier ?? who) === who, who, () => `${earlier} leads term ${term}, too`)
}

/**
 * Checks Raft's Log Matching for one index. Two entries with the same index and term must have the same
 * command, and the entries before them must have the same term. By induction, the two logs are then equal up
 * to this index.
 */
export function checkLogMatching(
  who: string,
  { entry, previousTerm }: EntryWithPreviousTerm,
  other?: EntryWithPreviousTerm,
): void {
  if (other?.entry.term !== entry.term) return
  const previousTermsAgree =
    previousTerm === null || other.previousTerm === null || previousTerm === other.previousTerm
  assertInvariant(
    'LogMatching',
    previousTermsAgree && isSameRaftEntry(entry, other.entry),
    who,
    () =>
      `entry ${entry.index} of term ${entry.term} differs from another member's, or follows another entry`,
  )
}

/**
 * Checks Raft's Leader Completeness: the leader of a term holds all entries that were committed in earlier
 * terms. Entries that were committed in a later term are exempt, because delayed votes can make a member
 * leader of an outdated term.
 */
export function checkLeaderCompleteness(
  who: string,
  term: number,
  committed: readonly RaftEntryWithCommitTerm[],
  holds: (entry: LogEntry) => boolean,
): void {
  const lost = committed.findLast(({ entry, inTerm }) => inTerm < term && !holds(entry))?.entry
  assertInvariant(
    'LeaderCompleteness',
    lost === undefined,
    who,
    () => `elected in term ${term} without the committed entry ${lost?.index} of term ${lost?.term}`,
  )
}

/**
 * Checks the invariant AckAfterDurable: when the member `who` commits an entry, a majority has that entry on
 * disk.
 */
export function checkDurableOnMajority<Voter>(
  who: string,
  { index, term }: LogEntry,
  voters: readonly Voter[],
  isDurableAt: (voter: Voter, voterIndex: number) => boolean,
): void {
  const count = voters.filter(isDurableAt).length
  const describe = () => `commits entry ${index} of term ${term}, durable at ${count} of ${voters.length}`
  assertInvariant('AckAfterDurable', count * 2 > voters.length, who, describe)
}

export function isSameRaftEntry(one: LogEntry, other: LogEntry | undefined): boolean {
  if (one.term !== other?.term || one.index !== other.index) return false
  const a = one.command
  const b = other.command
  return a === b || (a !== null && b !== null && sameBytes(a, b))
}
