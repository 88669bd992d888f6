import type { LogEntry } from '../../../coordinator/raft/entry.ts'
import { asLogIndex, type Term } from '../../../coordinator/raft/ids.ts'
import { decodeMembership, type RaftMember } from '../../../coordinator/raft/membership.ts'
import type { RaftNodeState } from '../../../coordinator/raft/state.ts'
import {
  checkDurableOnMajority,
  checkElectionSafety,
  checkLeaderCompleteness,
  checkLogMatching,
  type EntryWithPreviousTerm,
  isSameRaftEntry,
  type RaftEntryWithCommitTerm,
} from '../rules/raft.ts'
import { assertInvariant } from '../rules/violation.ts'
import type { ObservedCluster, ObservedCoordinator } from './view.ts'

/** The state of one member when the observer looked at it last. */
interface LastSeenMember {
  raft: RaftNodeState
  term: Term
  votedFor: string | null
  commit: number
  /** The term of the entry at each index, as last checked. */
  readonly terms: number[]
  lastIndex: number
  lastTerm: number
  /**
   * The term in which this member was the leader, and the last entry of its log at that time. Null if it was
   * not the leader.
   */
  leadership: { readonly term: Term; readonly lastEntry: LogEntry | null; readonly lastIndex: number } | null
}

/**
 * Checks Raft's five properties (Raft §5, Figure 3) over all members and all time. It tracks the leader of
 * each term, every entry by index and term, and the committed entries. After each step of a member, it checks
 * only what is new at that member.
 */
export class RaftInvariantObserver {
  readonly #view: ObservedCluster
  readonly #seen = new Map<string, LastSeenMember>()
  readonly #leadersByTerm = new Map<number, string>()
  /** The first entry that the observer saw in any member's log, by index and then by term. */
  readonly #firstSeenEntries = new Map<number, Map<number, EntryWithPreviousTerm>>()
  /** `#committed[i]` has index i + 1. */
  readonly #committed: RaftEntryWithCommitTerm[]
  /** Members whose disk was wiped, each with its last state before that. */
  readonly #wiped = new Map<string, RaftNodeState | undefined>()
  /** The ids of the data directories that a configuration in some member's log has admitted. */
  readonly #admitted = new Set<string>()
  #members: readonly RaftMember[] = []
  readonly #onCommitted: (entry: LogEntry, who: string) => void

  /** `onCommitted` is called once for each entry, in order, with the first member that commits it. */
  constructor(
    view: ObservedCluster,
    onCommitted: (entry: LogEntry, who: string) => void = () => {},
    /** Entries that were committed before this observer began. */
    committed: readonly LogEntry[] = [],
  ) {
    this.#committed = committed.map((entry) => ({ entry, inTerm: entry.term }))
    this.#view = view
    for (const { command } of committed) this.#members = decodeMembership(command) ?? this.#members
    this.#onCommitted = onCommitted
  }

  get committed(): readonly LogEntry[] {
    return this.#committed.map(({ entry }) => entry)
  }

  /** The members of the newest committed configuration. */
  get members(): readonly RaftMember[] {
    return this.#members
  }

  /** An operator has wiped a member's disk, so the member has forgotten its term, vote and log. */
  onWiped(name: string): void {
    this.#wiped.set(name, this.#seen.get(name)?.raft)
    this.#seen.delete(name)
  }

  /** Called after a step of this member. */
  checkAfterEvent(member: ObservedCoordinator): void {
    const { raft, name } = member
    if (raft === null) return
    const seen = this.#trackIncarnation(name, raft)
    if (isUnchanged(seen, raft)) return
    if (this.#wiped.has(name)) this.#checkAbstains(name, raft)
    const isSameIncarnation = seen.raft === raft
    if (isSameIncarnation) this.#checkTermAndVote(name, seen, raft)
    this.#recordAndCheckRole(name, seen, raft)
    this.#recordAndCheckLog(name, seen, raft)
    this.#recordAndCheckCommit(name, seen, raft)
    seen.raft = raft
    seen.term = raft.term
    seen.votedFor = raft.votedFor
    seen.commit = raft.commit
    seen.lastTerm = raft.log.lastTerm
  }

  /** Returns what was last seen of a member. It creates that record, or resets it after a restart. */
  #trackIncarnation(name: string, raft: RaftNodeState): LastSeenMember {
    let seen = this.#seen.get(name)
    if (seen === undefined) {
      seen = {
        raft,
        term: raft.term,
        votedFor: raft.votedFor,
        commit: 0,
        terms: [],
        lastIndex: 0,
        lastTerm: -1,
        leadership: null,
      }
      this.#seen.set(name, seen)
    } else if (seen.raft !== raft) {
      // The member has restarted. It has forgotten what was committed, and may have lost unsynced entries.
      seen.commit = 0
      seen.leadership = null
    }
    return seen
  }

  /**
   * Checks that a member's term never decreases and that its vote in a term never changes. This holds only
   * between two restarts, because a crash may lose a vote that was never sent.
   */
  #checkTermAndVote(name: string, seen: LastSeenMember, raft: RaftNodeState): void {
    assertInvariant(
      'ElectionSafety',
      raft.term >= seen.term,
      name,
      () => `term ${raft.term} after term ${seen.term}`,
    )
    const keepsVote = raft.term > seen.term || seen.votedFor === null || raft.votedFor === seen.votedFor
    assertInvariant(
      'ElectionSafety',
      keepsVote,
      name,
      () => `voted for ${seen.votedFor} and then for ${raft.votedFor} in term ${raft.term}`,
    )
  }

  /** EmptiedAbstains: a wiped member neither votes nor stores entries until its new directory is admitted. */
  #checkAbstains(name: string, { directory, votedFor, log }: RaftNodeState): void {
    if (directory === null || this.#admitted.size === 0 || this.#admitted.has(directory)) return
    assertInvariant(
      'EmptiedAbstains',
      votedFor === null && log.last === 0,
      name,
      () =>
        `has ${log.last} entries and has voted for ${votedFor ?? 'nobody'}, but ${directory} is not admitted`,
    )
  }

  #recordAndCheckRole(name: string, seen: LastSeenMember, raft: RaftNodeState): void {
    if (raft.role.type !== 'leader') {
      seen.leadership = null
      return
    }
    const { term, log } = raft
    const known = this.#leadersByTerm.get(term)
    checkElectionSafety(name, term, known)
    if (known === undefined) {
      this.#leadersByTerm.set(term, name)
      checkLeaderCompleteness(name, term, this.#committed, (entry) => hasEntry(raft, entry))
    }
    if (seen.leadership?.term === term) {
      const { lastEntry, lastIndex } = seen.leadership
      const held = entryAt(raft, lastIndex)
      const keepsLastEntry =
        lastIndex <= log.base.lastIndex || lastEntry === null || isSameRaftEntry(lastEntry, held)
      assertInvariant(
        'LeaderAppendOnly',
        log.last >= lastIndex && keepsLastEntry,
        name,
        () =>
          `led term ${term} with ${lastIndex} entries, of which the last is no longer in its log (${log.last})`,
      )
    }
    seen.leadership = { term, lastEntry: entryAt(raft, log.last) ?? null, lastIndex: log.last }
  }

  /** Checks each entry that is new in this log. */
  #recordAndCheckLog(name: string, seen: LastSeenMember, raft: RaftNodeState): void {
    const { log } = raft
    const { terms } = seen
    for (let index: number = log.last; index > log.base.lastIndex; index--) {
      const term = log.termAt(asLogIndex(index))
      if (term === null) break
      // Stop at an entry that was already checked: by LogMatching, the entries below it are unchanged too.
      if (index <= seen.lastIndex && terms[index] === term) break
      terms[index] = term
      this.#checkEntry(name, raft, index, term)
    }
    terms.length = Math.min(terms.length, log.last + 1)
    seen.lastIndex = log.last
  }

  #checkEntry(name: string, raft: RaftNodeState, index: number, term: Term): void {
    const entry = entryAt(raft, index)
    if (entry === undefined) return
    const held = { entry, previousTerm: raft.log.termAt(asLogIndex(index - 1)) }
    let entriesByTerm = this.#firstSeenEntries.get(index)
    if (entriesByTerm === undefined) {
      entriesByTerm = new Map()
      this.#firstSeenEntries.set(index, entriesByTerm)
    }
    const known = entriesByTerm.get(term)
    if (known !== undefined) return checkLogMatching(name, held, known)
    entriesByTerm.set(term, held)
    for (const { directory } of decodeMembership(entry.command) ?? [])
      if (directory !== undefined) this.#admitted.add(directory)
  }

  #recordAndCheckCommit(name: string, seen: LastSeenMember, raft: RaftNodeState): void {
    for (let index = seen.commit + 1; index <= raft.commit; index++) {
      const term = raft.log.termAt(asLogIndex(index))
      const known = this.#committed[index - 1]?.entry
      if (known !== undefined) {
        assertInvariant(
          'StateMachineSafety',
          term === null || term === known.term,
          name,
          () => `commits entry ${index} of term ${term}, but that of term ${known.term} was committed`,
        )
      } else this.#onFirstCommit(name, raft, index)
    }
  }

  #onFirstCommit(name: string, raft: RaftNodeState, index: number): void {
    const entry = entryAt(raft, index)
    assertInvariant(
      'StateMachineSafety',
      entry !== undefined,
      name,
      () => `has a snapshot of entry ${index}, which nobody committed`,
    )
    checkDurableOnMajority(name, entry, raft.voters, (voter) => this.#isDurableAt(voter, entry))
    const committed = { entry, inTerm: raft.term }
    for (const { name: other, raft: leader } of this.#view.coordinators)
      if (leader?.role.type === 'leader')
        checkLeaderCompleteness(other, leader.term, [committed], () => hasEntry(leader, entry))
    this.#committed.push(committed)
    this.#members = decodeMembership(entry.command) ?? this.#members
    this.#onCommitted(entry, name)
  }

  #isDurableAt(voter: string, entry: LogEntry): boolean {
    const coordinator = this.#view.coordinators.find((one) => one.name === voter)
    // An acknowledgement may arrive after its sender's disk was wiped.
    return [coordinator?.raft ?? this.#seen.get(voter)?.raft, this.#wiped.get(voter)].some(
      (member) => member !== undefined && member.writes.durableLast >= entry.index && hasEntry(member, entry),
    )
  }

  /** Checks every log as a whole, which is slow. */
  checkWholeState(): void {
    for (const { name, raft } of this.#view.coordinators) {
      if (raft === null) continue
      for (let index = raft.log.base.lastIndex + 1; index <= raft.log.last; index++) {
        const term = raft.log.termAt(asLogIndex(index))
        const committed = this.#committed[index - 1]?.entry
        if (term !== null) this.#checkEntry(name, raft, index, term)
        const matchesCommitted = index > raft.commit || committed === undefined || committed.term === term
        assertInvariant(
          'StateMachineSafety',
          matchesCommitted,
          name,
          () => `entry ${index} is of term ${term} in its log`,
        )
      }
    }
  }
}

/**
 * True if nothing that the observer checks has changed, which is the case after most events. The last entry's
 * term is compared too, because one step may truncate a log and refill it to the same length.
 */
const isUnchanged = (seen: LastSeenMember, raft: RaftNodeState): boolean =>
  seen.raft === raft &&
  seen.commit === raft.commit &&
  seen.lastIndex === raft.log.last &&
  seen.lastTerm === raft.log.lastTerm &&
  seen.term === raft.term &&
  seen.votedFor === raft.votedFor &&
  (seen.leadership !== null) === (raft.role.type === 'leader')

const entryAt = ({ log }: RaftNodeState, index: number): LogEntry | undefined =>
  log.slice(asLogIndex(index), asLogIndex(index))[0]

/** Whether a log has this very entry, or a snapshot of it. */
function hasEntry({ log }: RaftNodeState, { index, term }: LogEntry): boolean {
  return index < log.base.lastIndex || log.termAt(index) === term
}
