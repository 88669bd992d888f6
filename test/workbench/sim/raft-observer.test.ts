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

const MEMBERS = ['coordinator-1', 'coordinator-2', 'coordinator-3']
/** The indexes of the members in `MEMBERS`. */
const [C1, C2, C3] = [0, 1, 2]

const entry = (index: number, term: number, command = `${index} of ${term}`): LogEntry => ({
  index: asLogIndex(index),
  term: asTerm(term),
  command: new TextEncoder().encode(command),
})
/** Builds a log from the terms of its entries. */
const log = (...terms: number[]) => terms.map((term, i) => entry(i + 1, term))

/** Creates a member as restored from its disk. The tests then change its state by hand. */
function createMember(self: string, term: number, entries: readonly LogEntry[]): RaftNodeState {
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

function becomeLeader(raft: RaftNodeState, term: number = raft.term): void {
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

/** Creates three members with these logs in this term. The observer has checked them once. */
function observeMembers({ term }: { term: number }, ...logs: (readonly LogEntry[])[]) {
  const rafts: (RaftNodeState | null)[] = MEMBERS.map((name, i) => createMember(name, term, logs[i] ?? []))
  const coordinators = MEMBERS.map((name, i) => ({
    name,
    get raft() {
      return rafts[i] ?? null
    },
    tree: null,
  }))
  const committed: LogEntry[] = []
  const observer = new RaftInvariantObserver({ coordinators, servers: [] }, (one) => committed.push(one))
  /** Lets the observer check member `i`. It throws if an invariant is violated. */
  const checkAfterEvent = (i: number) => {
    const view = coordinators[i]
    if (view !== undefined) observer.checkAfterEvent(view)
  }
  const at = (i: number) => rafts[i] ?? expect.fail(`${MEMBERS[i]} is down`)
  const restart = (i: number, raft: RaftNodeState) => {
    rafts[i] = raft
  }
  const crash = (i: number) => {
    rafts[i] = null
  }
  for (const i of [C1, C2, C3]) checkAfterEvent(i)
  return { observer, checkAfterEvent, at, restart, crash, committed }
}

const commit = (raft: RaftNodeState, index: number) => {
  raft.commit = asLogIndex(index)
}

describe('the Raft observer, which checks all members over a whole run', () => {
  test('accepts a correct run in which a leader commits entries, is replaced, and catches up', () => {
    const { checkAfterEvent, at, committed, observer } = observeMembers({ term: 1 }, log(1), log(1), log(1))
    becomeLeader(at(C1))
    checkAfterEvent(C1)
    for (const i of [C1, C2, C3]) {
      commit(at(i), 1)
      checkAfterEvent(i)
    }

    // C1 is deposed before it commits its next entry, which the entry of C2 then replaces.
    at(C1).log.append([entry(2, 1)])
    checkAfterEvent(C1)
    becomeLeader(at(C2), 2)
    at(C2).log.append([entry(2, 2)])
    checkAfterEvent(C2)
    at(C1).role = { type: 'follower' }
    at(C1).term = asTerm(2)
    at(C1).log.truncateFrom(asLogIndex(2))
    at(C1).log.append([entry(2, 2)])
    checkAfterEvent(C1)
    expect(committed.map(({ index }) => index)).toEqual([1])
    observer.checkWholeState()
  })

  test('requires a committed entry only of leaders that are elected after its commit (Raft §5.4.2)', () => {
    const { checkAfterEvent, at, committed } = observeMembers({ term: 2 }, log(2), log(2), [])
    // C3 leads term 3, and is the only one with that term's entry. Then C1 leads term 4, and
    // commits the entry of term 2 together with its own entry.
    at(C3).log.append([entry(1, 3)])
    becomeLeader(at(C3), 3)
    checkAfterEvent(C3)
    for (const i of [C1, C2]) {
      at(i).log.append([entry(2, 4)])
      at(i).term = asTerm(4)
      at(i).writes.onDurable(at(i).writes.issueLog(asLogIndex(2)))
    }
    becomeLeader(at(C1), 4)
    checkAfterEvent(C1)
    checkAfterEvent(C2)
    commit(at(C1), 2)
    checkAfterEvent(C1)
    expect(committed.map(({ term }) => term)).toEqual([2, 4])

    // Later leaders must have the committed entry.
    at(C3).role = { type: 'follower' }
    at(C3).term = asTerm(5)
    checkAfterEvent(C3)
    becomeLeader(at(C3), 5)
    expect(() => checkAfterEvent(C3)).toThrow(
      /LeaderCompleteness.*elected in term 5 without the committed entry 2/,
    )
  })

  test('ElectionSafety: catches a second leader of a term, however much later', () => {
    const { checkAfterEvent, at } = observeMembers({ term: 3 })
    becomeLeader(at(C1))
    checkAfterEvent(C1)
    at(C1).role = { type: 'follower' }
    at(C1).term = asTerm(4)
    checkAfterEvent(C1)
    becomeLeader(at(C2), 3)
    expect(() => checkAfterEvent(C2)).toThrow(/ElectionSafety.*coordinator-2.*coordinator-1 leads term 3/)
  })

  test('ElectionSafety: catches two votes in one term', () => {
    const { checkAfterEvent, at } = observeMembers({ term: 3 })
    at(C1).votedFor = asRaftMemberId('coordinator-2')
    checkAfterEvent(C1)
    at(C1).votedFor = asRaftMemberId('coordinator-3')
    expect(() => checkAfterEvent(C1)).toThrow(
      /ElectionSafety.*voted for coordinator-2 and then for coordinator-3/,
    )
  })

  test('ElectionSafety: catches a term that goes back', () => {
    const { checkAfterEvent, at } = observeMembers({ term: 3 })
    at(C2).term = asTerm(2)
    expect(() => checkAfterEvent(C2)).toThrow(/ElectionSafety.*term 2 after term 3/)
  })

  test('accepts another vote in the same term after a restart that lost the first vote', () => {
    const { checkAfterEvent, at, restart } = observeMembers({ term: 3 })
    at(C1).votedFor = asRaftMemberId('coordinator-2')
    checkAfterEvent(C1)
    restart(C1, createMember('coordinator-1', 2, []))
    checkAfterEvent(C1)
    at(C1).term = asTerm(3)
    at(C1).votedFor = asRaftMemberId('coordinator-3')
    expect(() => checkAfterEvent(C1)).not.toThrow()
  })

  test('LeaderAppendOnly: catches a leader that replaces its last entry', () => {
    const { checkAfterEvent, at } = observeMembers({ term: 2 }, log(1, 1), log(1), log(1))
    becomeLeader(at(C1))
    checkAfterEvent(C1)
    at(C1).log.truncateFrom(asLogIndex(2))
    at(C1).log.append([entry(2, 2)])
    expect(() => checkAfterEvent(C1)).toThrow(/LeaderAppendOnly.*coordinator-1/)
  })

  test('LogMatching: catches one index and term with two commands, or two predecessors', () => {
    expect(() => observeMembers({ term: 2 }, log(1, 2), [entry(1, 1), entry(2, 2, 'another')])).toThrow(
      /LogMatching.*coordinator-2.*entry 2 of term 2/,
    )
    expect(() => observeMembers({ term: 2 }, [entry(1, 1), entry(2, 2)], [entry(1, 2), entry(2, 2)])).toThrow(
      /LogMatching.*coordinator-2.*entry 2 of term 2/,
    )
  })

  test('StateMachineSafety: catches two entries that are committed at one index', () => {
    const { checkAfterEvent, at, restart } = observeMembers({ term: 2 }, log(1), log(1), log(1))
    commit(at(C1), 1)
    checkAfterEvent(C1)
    restart(C2, createMember('coordinator-2', 2, [entry(1, 2)]))
    commit(at(C2), 1)
    expect(() => checkAfterEvent(C2)).toThrow(/StateMachineSafety.*coordinator-2.*term 2.*term 1/)
  })

  test('LeaderCompleteness: catches a leader that is elected without a committed entry', () => {
    const { checkAfterEvent, at } = observeMembers({ term: 2 }, log(1), log(1), [])
    commit(at(C1), 1)
    checkAfterEvent(C1)
    becomeLeader(at(C3), 3)
    expect(() => checkAfterEvent(C3)).toThrow(/LeaderCompleteness.*coordinator-3.*term 3.*entry 1/)
  })

  test('LeaderCompleteness: catches the commit of an entry that a later leader lacks', () => {
    const { checkAfterEvent, at } = observeMembers({ term: 2 }, log(1), log(1), [])
    becomeLeader(at(C3), 3)
    checkAfterEvent(C3)
    commit(at(C1), 1)
    expect(() => checkAfterEvent(C1)).toThrow(/LeaderCompleteness.*coordinator-3/)
  })

  test('AckAfterDurable: catches a committed entry that is on only one disk', () => {
    const { checkAfterEvent, at } = observeMembers({ term: 1 }, log(1), [], [])
    at(C2).log.append(log(1)) // the entry was received, but it is not durable: no write was issued for it
    checkAfterEvent(C2)
    commit(at(C1), 1)
    expect(() => checkAfterEvent(C1)).toThrow(/AckAfterDurable.*coordinator-1.*durable at 1 of 3/)
  })

  test('AckAfterDurable: counts the disk of a member that is down', () => {
    const { checkAfterEvent, at, crash } = observeMembers({ term: 1 }, log(1), log(1), [])
    crash(C2)
    commit(at(C1), 1)
    expect(() => checkAfterEvent(C1)).not.toThrow()
  })
})
