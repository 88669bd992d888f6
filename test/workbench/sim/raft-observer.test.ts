/**
 * Tests the observer that checks Raft’s properties. Each test changes the state of the members m1, m2 and m3
 * by hand, and lets the observer check them. The observer throws if an invariant is violated.
 */
import { describe, expect, test } from 'vitest'
import type { LogEntry } from '../../../coordinator/raft/entry.ts'
import { asLogIndex, asRaftMemberId, asTerm } from '../../../coordinator/raft/ids.ts'
import { DEFAULT_RAFT_LIMITS } from '../../../coordinator/raft/limits.ts'
import {
  createRaftNodeState,
  EMPTY_SNAPSHOT_META,
  type RaftNodeState,
} from '../../../coordinator/raft/state.ts'
import { RaftInvariantObserver } from '../../../workbench/sim/observer/raft-observer.ts'

const MEMBERS = ['m1', 'm2', 'm3'] as const
type Member = (typeof MEMBERS)[number]

/** Builds an entry. Entries with the same index and term have the same command, unless one is given. */
function entry({ index, term, command }: { index: number; term: number; command?: string }): LogEntry {
  return {
    index: asLogIndex(index),
    term: asTerm(term),
    command: new TextEncoder().encode(command ?? `${index} of ${term}`),
  }
}
/** Builds a log from the terms of its entries, beginning at index 1. */
const logOfTerms = (...terms: number[]) => terms.map((term, i) => entry({ index: i + 1, term }))

/** Creates a member as restored from its disk, so all entries of its log are durable. */
function createMember(self: Member, term: number, entries: readonly LogEntry[]): RaftNodeState {
  return createRaftNodeState({
    self: asRaftMemberId(self),
    voters: MEMBERS.map(asRaftMemberId),
    hardState: { term: asTerm(term), votedFor: null },
    entries,
    snapshot: EMPTY_SNAPSHOT_META,
    rng: { next: () => 0.5 },
    limits: DEFAULT_RAFT_LIMITS,
  })
}

function becomeLeader(raft: RaftNodeState, { term }: { term: number }): void {
  raft.term = asTerm(term)
  raft.role = {
    type: 'leader',
    progress: new Map(),
    noopIndex: raft.log.last,
    round: 0,
    snapshotSerial: 0,
    heartbeatElapsed: 0,
    quorumElapsed: 0,
    transfer: null,
    requiredFollowers: [],
    reads: { waiting: [], confirming: [] },
  }
}

function becomeFollower(raft: RaftNodeState, { term }: { term: number }): void {
  raft.term = asTerm(term)
  raft.role = { type: 'follower' }
}

function commit(raft: RaftNodeState, { index }: { index: number }): void {
  raft.commit = asLogIndex(index)
}

type Logs = Partial<Record<Member, readonly LogEntry[]>>

/** Creates the members in this term, and checks each once. A member that `logs` omits has an empty log. */
function observeMembers({ term }: { term: number }, logs: Logs = {}) {
  const running = new Map(MEMBERS.map((name) => [name, createMember(name, term, logs[name] ?? [])] as const))
  const viewOf = (name: Member) => ({
    name,
    get raft() {
      return running.get(name) ?? null
    },
    tree: null,
  })
  /** The entries that the observer has reported as committed. */
  const committed: LogEntry[] = []
  const cluster = { coordinators: MEMBERS.map(viewOf), servers: [] }
  const observer = new RaftInvariantObserver(cluster, (one) => committed.push(one))
  const check = (name: Member) => observer.checkAfterEvent(viewOf(name))
  const at = (name: Member) => running.get(name) ?? expect.fail(`${name} is down`)
  /** Restarts a member with this term and log on its disk, and without a vote. */
  const restart = (name: Member, disk: { term: number; log: readonly LogEntry[] }) =>
    running.set(name, createMember(name, disk.term, disk.log))
  const crash = (name: Member) => running.delete(name)
  for (const name of MEMBERS) check(name)
  return { observer, check, at, restart, crash, committed }
}

/** Logs in which every member has entry 1 of term 1, and logs in which m3 lacks that entry. */
const ENTRY_AT_ALL: Logs = { m1: logOfTerms(1), m2: logOfTerms(1), m3: logOfTerms(1) }
const ENTRY_AT_M1_AND_M2: Logs = { m1: logOfTerms(1), m2: logOfTerms(1) }

describe('the Raft observer, which checks all members over a whole run', () => {
  test('accepts a correct run in which a leader commits an entry, is replaced, and catches up', () => {
    const { check, at, committed, observer } = observeMembers({ term: 1 }, ENTRY_AT_ALL)
    becomeLeader(at('m1'), { term: 1 })
    check('m1')
    for (const name of MEMBERS) {
      commit(at(name), { index: 1 })
      check(name)
    }

    // m1 is deposed before it commits its next entry, which the entry of m2 then replaces.
    at('m1').log.append([entry({ index: 2, term: 1 })])
    check('m1')
    becomeLeader(at('m2'), { term: 2 })
    at('m2').log.append([entry({ index: 2, term: 2 })])
    check('m2')
    becomeFollower(at('m1'), { term: 2 })
    at('m1').log.truncateFrom(asLogIndex(2))
    at('m1').log.append([entry({ index: 2, term: 2 })])
    check('m1')
    expect(committed).toMatchObject([{ index: 1, term: 1 }])
    expect(() => observer.checkWholeState()).not.toThrow()
  })

  test('requires a committed entry only of leaders that are elected after its commit (Raft §5.4.2)', () => {
    const { check, at, committed } = observeMembers({ term: 2 }, { m1: logOfTerms(2), m2: logOfTerms(2) })
    // m3 leads term 3 without the entry of term 2. That is correct, because the entry is not committed yet.
    at('m3').log.append([entry({ index: 1, term: 3 })])
    becomeLeader(at('m3'), { term: 3 })
    check('m3')

    // m1 leads term 4. Once its own entry is durable at m1 and m2, it commits both entries.
    for (const name of ['m1', 'm2'] as const) {
      at(name).log.append([entry({ index: 2, term: 4 })])
      at(name).term = asTerm(4)
      at(name).writes.onDurable(at(name).writes.issueLog(asLogIndex(2)))
    }
    becomeLeader(at('m1'), { term: 4 })
    check('m1')
    check('m2')
    commit(at('m1'), { index: 2 })
    check('m1')
    expect(committed).toMatchObject([
      { index: 1, term: 2 },
      { index: 2, term: 4 },
    ])

    // From now on, m3 must not be elected.
    becomeFollower(at('m3'), { term: 5 })
    check('m3')
    becomeLeader(at('m3'), { term: 5 })
    expect(() => check('m3')).toThrow(/LeaderCompleteness.*elected in term 5 without the committed entry 2/)
  })

  test('ElectionSafety: catches a second leader of a term, even after the first has stepped down', () => {
    const { check, at } = observeMembers({ term: 3 })
    becomeLeader(at('m1'), { term: 3 })
    check('m1')
    becomeFollower(at('m1'), { term: 4 })
    check('m1')
    becomeLeader(at('m2'), { term: 3 })
    expect(() => check('m2')).toThrow(/ElectionSafety.*m2.*m1 leads term 3/)
  })

  test('ElectionSafety: catches two votes in one term', () => {
    const { check, at } = observeMembers({ term: 3 })
    at('m1').votedFor = asRaftMemberId('m2')
    check('m1')
    at('m1').votedFor = asRaftMemberId('m3')
    expect(() => check('m1')).toThrow(/ElectionSafety.*voted for m2 and then for m3/)
  })

  test('ElectionSafety: catches a term that goes back', () => {
    const { check, at } = observeMembers({ term: 3 })
    at('m2').term = asTerm(2)
    expect(() => check('m2')).toThrow(/ElectionSafety.*term 2 after term 3/)
  })

  test('accepts another vote in the same term after a restart that lost the first vote', () => {
    const { check, at, restart } = observeMembers({ term: 3 })
    at('m1').votedFor = asRaftMemberId('m2')
    check('m1')
    // Neither term 3 nor the vote has reached the disk, so that vote was never sent.
    restart('m1', { term: 2, log: [] })
    check('m1')
    at('m1').term = asTerm(3)
    at('m1').votedFor = asRaftMemberId('m3')
    expect(() => check('m1')).not.toThrow()
  })

  test('LeaderAppendOnly: catches a leader that replaces its last entry', () => {
    const { check, at } = observeMembers({ term: 2 }, { ...ENTRY_AT_ALL, m1: logOfTerms(1, 1) })
    becomeLeader(at('m1'), { term: 2 })
    check('m1')
    at('m1').log.truncateFrom(asLogIndex(2))
    at('m1').log.append([entry({ index: 2, term: 2 })])
    expect(() => check('m1')).toThrow(/LeaderAppendOnly.*m1/)
  })

  test('LogMatching: catches entries with the same index and term, but different commands', () => {
    const m2 = [entry({ index: 1, term: 1 }), entry({ index: 2, term: 2, command: 'another' })]
    const logs = { m1: logOfTerms(1, 2), m2 }
    expect(() => observeMembers({ term: 2 }, logs)).toThrow(/LogMatching.*m2.*entry 2 of term 2/)
  })

  test('LogMatching: catches equal entries that follow different entries', () => {
    const logs = { m1: logOfTerms(1, 2), m2: logOfTerms(2, 2) }
    expect(() => observeMembers({ term: 2 }, logs)).toThrow(/LogMatching.*m2.*entry 2 of term 2/)
  })

  test('StateMachineSafety: catches two entries that are committed at one index', () => {
    const { check, at, restart } = observeMembers({ term: 2 }, ENTRY_AT_ALL)
    commit(at('m1'), { index: 1 })
    check('m1')
    restart('m2', { term: 2, log: logOfTerms(2) })
    commit(at('m2'), { index: 1 })
    expect(() => check('m2')).toThrow(/StateMachineSafety.*m2.*entry 1 of term 2, but that of term 1/)
  })

  test('LeaderCompleteness: catches a leader that is elected without a committed entry', () => {
    const { check, at } = observeMembers({ term: 2 }, ENTRY_AT_M1_AND_M2)
    commit(at('m1'), { index: 1 })
    check('m1')
    becomeLeader(at('m3'), { term: 3 })
    expect(() => check('m3')).toThrow(/LeaderCompleteness.*m3.*term 3.*entry 1/)
  })

  test('LeaderCompleteness: catches the commit of an entry that a later leader lacks', () => {
    const { check, at } = observeMembers({ term: 2 }, ENTRY_AT_M1_AND_M2)
    becomeLeader(at('m3'), { term: 3 })
    check('m3')
    commit(at('m1'), { index: 1 })
    expect(() => check('m1')).toThrow(/LeaderCompleteness.*m3/)
  })

  test('AckAfterDurable: catches a committed entry that is on only one disk', () => {
    const { check, at } = observeMembers({ term: 1 }, { m1: logOfTerms(1) })
    // m2 receives the entry, but does not write it to its disk.
    at('m2').log.append([entry({ index: 1, term: 1 })])
    check('m2')
    commit(at('m1'), { index: 1 })
    expect(() => check('m1')).toThrow(/AckAfterDurable.*m1.*durable at 1 of 3/)
  })

  test('AckAfterDurable: counts the disk of a member that is down', () => {
    const { check, at, crash } = observeMembers({ term: 1 }, ENTRY_AT_M1_AND_M2)
    crash('m2')
    commit(at('m1'), { index: 1 })
    expect(() => check('m1')).not.toThrow()
  })
})
