import { describe, expect, test } from 'vitest'
import type { RaftDiskWrite, RaftOutbox } from '../../../coordinator/raft/events.ts'
import { asDiskWriteId, asLogIndex, asRaftMemberId, asTerm } from '../../../coordinator/raft/ids.ts'
import { checkRaftLimits, DEFAULT_RAFT_LIMITS } from '../../../coordinator/raft/limits.ts'
import { RaftLog } from '../../../coordinator/raft/log.ts'
import { PendingDiskWrites } from '../../../coordinator/raft/pending-disk-writes.ts'
import { EMPTY_SNAPSHOT_META } from '../../../coordinator/raft/state.ts'
import { step } from '../../../coordinator/raft/step.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { A, B, diskOf, elect, logOf, Member } from './member.ts'

// By default, a `Member` is `a`, one of the voters a, b and c. `diskOf(3, [1, 2])` is a disk with the current
// term 3, and two entries of the terms 1 and 2. `logOf(1, 2)` builds these entries. A sent message's `after`
// is the disk write that it waits for.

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

describe('term, vote and log never change unless something is persisted (Raft, Figure 2; AckAfterDurable)', () => {
  // The test helper `Member` compares the persistent state before and after each step. The cases below show
  // that this comparison detects a change that was not written to disk.
  const newMember = () => new Member({ disk: diskOf(2, [1, 2]) })
  const voteWithoutWriting = ({ raft }: Member, term: number) => {
    const message = {
      type: 'vote-request',
      term: asTerm(term),
      lastIndex: asLogIndex(9),
      lastTerm: asTerm(2),
      transfer: false,
    } as const
    step(raft, { type: 'message', from: B, message }, DISCARDING_OUTBOX)
  }

  test.each<[string, (member: Member) => void]>([
    ['a new term', (member) => voteWithoutWriting(member, 3)],
    ['a vote in the current term', (member) => voteWithoutWriting(member, 2)],
    ['a truncation', ({ raft }) => raft.log.truncateFrom(asLogIndex(2))],
    ['a new entry', ({ raft }) => raft.log.append(logOf(1, 2, 2).slice(2))],
  ])('the comparison detects %s that was not written', (_, change) => {
    const member = newMember()
    expect(() => member.checkPersisted()).not.toThrow()
    change(member)
    expect(() => member.checkPersisted()).toThrow('not persisted')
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
      entries: logOf(1, 4).slice(1),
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
  test('a finished write does not count for entries that were truncated after it was issued', () => {
    const pendingWrites = new PendingDiskWrites(asLogIndex(2))
    const olderWrite = pendingWrites.issueLog(asLogIndex(5))
    pendingWrites.truncated(asLogIndex(3))
    const newerWrite = pendingWrites.issueLog(asLogIndex(4))
    pendingWrites.onDurable(olderWrite)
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
    log.append([{ term: asTerm(2), index: asLogIndex(6), command: new Uint8Array(10) }])
    // The entries 3 to 5 remain, with four bytes each, and the new one has ten.
    expect(log.bytesBetween(asLogIndex(0), log.last)).toBe(22)
    expect(log.bytesBetween(asLogIndex(4), asLogIndex(5))).toBe(4)
    // A batch stops at its limit of bytes, but has at least one entry.
    expect(log.batch(asLogIndex(3), { entriesMax: 9, bytesMax: 8 }).map(({ index }) => index)).toEqual([3, 4])
    expect(log.batch(asLogIndex(6), { entriesMax: 9, bytesMax: 1 }).map(({ index }) => index)).toEqual([6])
  })
})

describe('construction', () => {
  test('limits are checked against each other', () => {
    const limits = DEFAULT_RAFT_LIMITS
    expect(() => checkRaftLimits(limits)).not.toThrow()
    expect(() => checkRaftLimits({ ...limits, electionTicksMin: 4 })).toThrow(
      'electionTicksMin > 2 * heartbeatTicks',
    )
    expect(() => checkRaftLimits({ ...limits, electionTicksMax: 10 })).toThrow('electionTicksMax')
    expect(() => checkRaftLimits({ ...limits, inflightBytesMax: 10 })).toThrow('inflightBytesMax')
    expect(() => checkRaftLimits({ ...limits, batchEntriesMax: 0 })).toThrow('batchEntriesMax')
    expect(() => new Member({ limits: { heartbeatTicks: 9 } })).toThrow(RangeError)
  })

  test('voters are sorted, and none is named twice', () => {
    expect(new Member({ voters: ['c', 'a', 'b'] }).raft.voters).toEqual(['a', 'b', 'c'])
    expect(() => new Member({ voters: ['a', 'b', 'a'] })).toThrow(RangeError)
  })

  test('a member that is not a voter starts no election', () => {
    const nonVoter = new Member({ self: 'z', voters: [A, B, asRaftMemberId('c')] })
    expect(nonVoter.tick(100).all).toEqual([])
  })
})
