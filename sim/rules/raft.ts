/** Checks Raft's guarantees (Raft §5, Figure 3) for the simulator, the exploration and the random runs. */
import type { LogEntry } from '../../coordinator/raft/entry.ts'
import { must } from './violation.ts'

/** An entry of some log, and the term of the entry before it. Null: that term is not known. */
export interface HeldEntry {
  readonly entry: LogEntry
  readonly previousTerm: number | null
}

/** A committed entry, and the term of the leader that committed it, which may be a later one (§5.4.2). */
export interface CommittedEntry {
  readonly entry: LogEntry
  readonly inTerm: number
}

/** ElectionSafety: `who` leads this term, so an `earlier` leader of the same term must be the same member. */
export function checkOnlyLeader(who: string, term: number, earlier: string | undefined): void {
  must('ElectionSafety', (earlier ?? who) === who, who, () => `${earlier} leads term ${term}, too`)
}

/**
 * LogMatching by induction: if two logs hold entries of one term at one index, these have the same command,
 * and the entries before them have the same term.
 */
export function checkMatching(who: string, { entry, previousTerm }: HeldEntry, other?: HeldEntry): void {
  if (other?.entry.term !== entry.term) return
  const follows = previousTerm === null || other.previousTerm === null || previousTerm === other.previousTerm
  must(
    'LogMatching',
    follows && isSameEntry(entry, other.entry),
    who,
    () =>
      `entry ${entry.index} of term ${entry.term} differs from another member's, or follows another entry`,
  )
}

/**
 * LeaderCompleteness: the leader of a term holds all entries that were committed in earlier terms. It may win
 * its election after a leader of a later term has committed entries, and need not hold those.
 */
export function checkComplete(
  who: string,
  term: number,
  committed: readonly CommittedEntry[],
  holds: (entry: LogEntry) => boolean,
): void {
  const lost = committed.findLast(({ entry, inTerm }) => inTerm < term && !holds(entry))?.entry
  must(
    'LeaderCompleteness',
    lost === undefined,
    who,
    () => `elected in term ${term} without the committed entry ${lost?.index} of term ${lost?.term}`,
  )
}

/** AckAfterDurable: a majority would still hold what `who` commits after a power cut of all members. */
export function checkMajority<Voter>(
  who: string,
  { index, term }: LogEntry,
  voters: readonly Voter[],
  isDurableAt: (voter: Voter, position: number) => boolean,
): void {
  const count = voters.filter(isDurableAt).length
  const words = () => `commits entry ${index} of term ${term}, durable at ${count} of ${voters.length}`
  must('AckAfterDurable', count * 2 > voters.length, who, words)
}

export function isSameEntry(one: LogEntry, other: LogEntry | undefined): boolean {
  if (one.term !== other?.term || one.index !== other.index) return false
  const [a, b] = [one.command, other.command]
  if (a === b) return true
  if (a === null || b === null || a.length !== b.length) return false
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false
  return true
}
