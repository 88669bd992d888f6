/** Tests the Raft core's persistence, determinism, log and construction. */
import { describe, expect, test } from 'vitest'
import type { RaftDiskWrite, RaftOutbox } from '../../../coordinator/raft/events.ts'
import { asDiskWriteId, asLogIndex, asRaftMemberId, asTerm } from '../../../coordinator/raft/ids.ts'
import { checkRaftLimits, DEFAULT_RAFT_LIMITS } from '../../../coordinator/raft/limits.ts'
import { RaftLog } from '../../../coordinator/raft/log.ts'
import { PendingDiskWrites } from '../../../coordinator/raft/pending-disk-writes.ts'
import { EMPTY_SNAPSHOT_META } from '../../../coordinator/raft/state.ts'
import { step } from '../../../coordinator/raft/step.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { A, B, C, diskOf, elect, logOf, Member } from './member.ts'

// By default, a `Member` is A, one of the voters A, B and C, and its election timeout is `electionTicksMin`.
// `elect` makes it the leader, which appends a no-op to its log. `durable()` finishes its disk writes.
// `diskOf(3, [1, 2])` is a disk with the current term 3, and two entries of the terms 1 and 2. `logOf(1, 2)`
// builds these entries. A sent message's `after` is the disk write that it waits for.

/** Builds an entry with a command of ten bytes. */
const entryAt = ({ index, term }: { index: number; term: number }) => ({
  index: asLogIndex(index),
  term: asTerm(term),
  command: new Uint8Array(10),
})

const DISCARDING_OUTBOX: RaftOutbox = {
  persist: () => {},
  send: () => {},
  commit: () => {},
  proposed: () => {},
  rejectProposal: () => {},
  readReady: () => {},
  readRefused: () => {},
  readSnapshot: () => {},
  installSnapshot: () => {},
  roleChanged: () => {},
}

describe('every change of term, vote or log is persisted (Raft, Figure 2; AckAfterDurable)', () => {
  // The test helper `Member` compares the persistent state before and after each step. The cases below show
  // that this comparison detects a change that was not written to disk.
  const newMember = () => new Member({ disk: diskOf(2, [1, 2]) })
  /** Makes the member vote for B, and discards the disk write. */
  const voteWithoutWriting = ({ raft }: Member, { term }: { term: number }) => {
    const message = {
      type: 'vote-request',
      term: asTerm(term),
      lastIndex: asLogIndex(9),
      lastTerm: asTerm(2),
      transfer: false,
    } as const
    step(raft, { type: 'message', from: B, message }, DISCARDING_OUTBOX)
  }

  test.each<{ what: string; change: (member: Member) => void; error: RegExp }>([
    {
      what: 'a new term',
      change: (member) => voteWithoutWriting(member, { term: 3 }),
      error: /term 3, vote b not persisted/,
    },
    {
      what: 'a vote in the current term',
      change: (member) => voteWithoutWriting(member, { term: 2 }),
      error: /term 2, vote b not persisted/,
    },
    {
      what: 'a truncation',
      change: ({ raft }) => raft.log.truncateFrom(asLogIndex(2)),
      error: /log .* not persisted/s,
    },
    {
      what: 'a new entry',
      change: ({ raft }) => raft.log.append([entryAt({ index: 3, term: 2 })]),
      error: /log .* not persisted/s,
    },
  ])('the comparison detects $what that was not written', ({ change, error }) => {
    const member = newMember()
    expect(() => member.checkPersisted()).not.toThrow()
    change(member)
    expect(() => member.checkPersisted()).toThrow(error)
  })

  test('a step that changes the term and the log persists both, and its reply waits for both writes', () => {
    const member = new Member({ disk: diskOf(1, [1]) })
    const effects = member.receive(B, {
      type: 'append-entries',
      term: asTerm(4),
      round: 1,
      prevIndex: asLogIndex(1),
      prevTerm: asTerm(1),
      commit: asLogIndex(0),
      entries: [entryAt({ index: 2, term: 4 })],
    })
    const records: readonly RaftDiskWrite[] = effects.of('persist').map(({ record }) => record)
    expect(records).toMatchObject([
      { write: 1, hardState: { term: 4 } },
      { write: 2, entries: [{ index: 2 }] },
    ])
    expect(effects.of('send')).toMatchObject([{ after: 2 }])
  })
})

describe('determinism', () => {
  test('the same state and events give the same effects', () => {
    const play = () => {
      const member = new Member({ rng: new Rng(7) })
      return [...elect(member).all, ...member.propose('x', 'y').all, ...member.tick(20).all]
    }
    const effects = play()
    expect(effects).not.toEqual([])
    expect(play()).toEqual(effects)
  })
})

describe('pending disk writes', () => {
  // Each index is the last index of the log: at the start, after a write, or after a truncation.
  test('a finished write does not count for entries that were truncated after it was issued', () => {
    const pendingWrites = new PendingDiskWrites(asLogIndex(2))
    const olderWrite = pendingWrites.issueLog(asLogIndex(5))
    pendingWrites.truncated(asLogIndex(3))
    const newerWrite = pendingWrites.issueLog(asLogIndex(4))
    pendingWrites.onDurable(olderWrite)
    // The older write stored the entries up to 5, but only those up to 3 are still in the log.
    expect(pendingWrites.durableLast).toBe(3)
    pendingWrites.onDurable(newerWrite)
    pendingWrites.onDurable(olderWrite) // a repeated report
    expect(pendingWrites.durableLast).toBe(4)
  })

  test('a write that was never issued cannot become durable', () => {
    const pendingWrites = new PendingDiskWrites(asLogIndex(2))
    const write = pendingWrites.issueLog(asLogIndex(3))
    expect(() => pendingWrites.onDurable(asDiskWriteId(write + 1))).toThrow(RangeError)
  })
})

describe('the log', () => {
  const logWithThreeTerms = new RaftLog(EMPTY_SNAPSHOT_META, logOf(1, 1, 3, 3, 3, 6))

  test.each([
    { term: 1, first: 1, last: 2 },
    { term: 3, first: 3, last: 5 },
    { term: 6, first: 6, last: 6 },
  ])('the entries of term $term are found from index $first to $last', ({ term, first, last }) => {
    expect(logWithThreeTerms.lastOfTerm(asTerm(term))).toBe(last)
    for (let index = first; index <= last; index += 1)
      expect(logWithThreeTerms.firstOfTermAt(asLogIndex(index))).toBe(first)
  })

  test.each([2, 5, 7])('term %i has no entry', (term) => {
    expect(logWithThreeTerms.lastOfTerm(asTerm(term))).toBeNull()
  })

  test('bytes are counted through appends, truncations and compactions', () => {
    // The log has six entries, with commands of four bytes each.
    const log = new RaftLog(EMPTY_SNAPSHOT_META, logOf(1, 1, 1, 1, 1, 1))
    log.truncateFrom(asLogIndex(6))
    log.compact(asLogIndex(2), { lastIndex: asLogIndex(2), lastTerm: asTerm(1) })
    log.append([entryAt({ index: 6, term: 2 })])
    // The entries 3 to 5 remain, with four bytes each, and the new one has ten.
    expect(log.bytesBetween(asLogIndex(0), log.last)).toBe(3 * 4 + 10)
    // The range excludes its first index, so this is only entry 5.
    expect(log.bytesBetween(asLogIndex(4), asLogIndex(5))).toBe(4)
    // A batch stops at its limit of bytes, but has at least one entry.
    expect(log.batch(asLogIndex(3), { entriesMax: 9, bytesMax: 8 }).map(({ index }) => index)).toEqual([3, 4])
    expect(log.batch(asLogIndex(6), { entriesMax: 9, bytesMax: 1 }).map(({ index }) => index)).toEqual([6])
  })
})

describe('construction', () => {
  test('limits are checked against each other', () => {
    // By default, `heartbeatTicks` is 2, `electionTicksMin` is 10, and a batch may have 1 MiB.
    const limits = DEFAULT_RAFT_LIMITS
    expect(() => checkRaftLimits(limits)).not.toThrow()
    expect(() => checkRaftLimits({ ...limits, electionTicksMin: 4 })).toThrow(
      'electionTicksMin > 2 * heartbeatTicks',
    )
    expect(() => checkRaftLimits({ ...limits, electionTicksMax: 10 })).toThrow(
      'electionTicksMax > electionTicksMin',
    )
    expect(() => checkRaftLimits({ ...limits, inflightBytesMax: 10 })).toThrow(
      'inflightBytesMax >= batchBytesMax',
    )
    expect(() => checkRaftLimits({ ...limits, batchEntriesMax: 0 })).toThrow('batchEntriesMax: 0 is not')
    // A new member makes these checks.
    expect(() => new Member({ limits: { heartbeatTicks: 9 } })).toThrow(RangeError)
  })

  test('voters are sorted, and none is named twice', () => {
    expect(new Member({ voters: [C, A, B] }).raft.voters).toEqual([A, B, C])
    expect(() => new Member({ voters: [A, B, A] })).toThrow(RangeError)
  })

  test('a member that is not a voter starts no election', () => {
    const nonVoter = new Member({ self: asRaftMemberId('z'), voters: [A, B, C] })
    expect(nonVoter.tick(100).all).toEqual([])
  })
})
