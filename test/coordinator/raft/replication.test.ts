import { describe, expect, test } from 'vitest'
import type { LogEntry } from '../../../coordinator/raft/entry.ts'
import type { RaftMemberId } from '../../../coordinator/raft/ids.ts'
import { asLogIndex, asRaftMemberId, asTerm, NO_DISK_WRITE } from '../../../coordinator/raft/ids.ts'
import { DEFAULT_RAFT_LIMITS } from '../../../coordinator/raft/limits.ts'
import { RaftLog } from '../../../coordinator/raft/log.ts'
import type { AppendConflict, AppendEntries } from '../../../coordinator/raft/messages.ts'
import { nextIndexAfterConflict } from '../../../coordinator/raft/replication.ts'
import { EMPTY_SNAPSHOT_META, raftStatus } from '../../../coordinator/raft/state.ts'
import { A, B, bytesOf, C, diskOf, type Effects, elect, logOf, Member } from './member.ts'

// By default, a `Member` is A, one of the voters A, B and C, and its election timeout is `electionTicksMin`.
// `elect` makes it the leader, which appends a no-op to its log. `durable()` finishes its disk writes.
// `diskOf(3, [1, 2])` is a disk with the current term 3, and two entries of the terms 1 and 2. `logOf(1, 2)`
// builds these entries, and `member.terms` lists the terms of a member's entries. A sent message's `after` is
// the disk write that it waits for.

interface Append {
  readonly term: number
  readonly prev: { readonly index: number; readonly term: number }
  readonly entries?: readonly LogEntry[]
  readonly commit?: number
}
const append = ({ term, prev, entries = [], commit = 0 }: Append): AppendEntries => ({
  type: 'append-entries',
  term: asTerm(term),
  round: 1,
  prevIndex: asLogIndex(prev.index),
  prevTerm: asTerm(prev.term),
  commit: asLogIndex(commit),
  entries,
})
const entryAt = ({ index, term }: { index: number; term: number }): LogEntry => ({
  index: asLogIndex(index),
  term: asTerm(term),
  command: bytesOf('x'),
})
/** Tells the leader that the log of `from` matches its own up to `index`. */
const matched = (leader: Member, from: RaftMemberId, { index }: { index: number }) =>
  leader.receive(from, {
    type: 'append-reply',
    term: leader.raft.term,
    round: 1,
    outcome: { type: 'matched', index: asLogIndex(index) },
  })
/**
 * Tells the leader that the log of `from` disagrees at `prevIndex`. `xLen` is the follower's last index.
 * `xTerm` is its term at `prevIndex`, and `xIndex` the start of that term; both are null if its log is too
 * short. The names come from the course MIT 6.824.
 */
const conflict = (leader: Member, from: RaftMemberId, outcome: Omit<AppendConflict, 'type'>) =>
  leader.receive(from, {
    type: 'append-reply',
    term: leader.raft.term,
    round: 1,
    outcome: { type: 'conflict', ...outcome },
  })
/** Delivers a message from the leader B, and returns the outcome in the reply. */
const outcomeOf = (member: Member, message: AppendEntries) =>
  member.receive(B, message).sent('append-reply', B)[0]?.message.outcome
/** Returns the indexes of the entries in each append-entries that was sent to B. */
const batchesToB = (effects: Effects) =>
  effects.sent('append-entries', B).map(({ message }) => message.entries.map(({ index }) => index))
/** Returns what the leader knows of B: the last index that matches, the next to send, and the mode. */
const progressOfB = ({ leader }: Member) => leader.progress.get(B)

/**
 * Lets a follower report a conflict to a leader with a different log. Returns the index at which the leader
 * continues.
 */
function nextIndex({ leaderTerms, followerTerms }: Record<'leaderTerms' | 'followerTerms', number[]>) {
  const follower = new Member({ disk: diskOf(7, followerTerms) })
  const prev = { index: leaderTerms.length, term: leaderTerms.at(-1) ?? 0 }
  const outcome = outcomeOf(follower, append({ term: 7, prev }))
  if (outcome?.type !== 'conflict') throw new Error('no conflict')
  return nextIndexAfterConflict(new RaftLog(EMPTY_SNAPSHOT_META, logOf(...leaderTerms)), outcome)
}

describe('fast backup (Raft §5.3, end)', () => {
  test('the leader lacks the follower’s conflicting term: it goes on where that term starts', () => {
    expect(nextIndex({ leaderTerms: [4, 6, 6, 6], followerTerms: [4, 5, 5, 5] })).toBe(2)
  })

  test('the leader has the follower’s conflicting term: it goes on after its last entry of that term', () => {
    expect(nextIndex({ leaderTerms: [4, 4, 6, 6], followerTerms: [4, 4, 4, 4] })).toBe(3)
  })

  test('the follower’s log is too short: the leader goes on where it ends', () => {
    expect(nextIndex({ leaderTerms: [4, 6, 6, 6], followerTerms: [4] })).toBe(2)
    expect(nextIndex({ leaderTerms: [4, 6, 6, 6], followerTerms: [] })).toBe(1)
  })

  test('a leader backs up one term per round trip, and then replaces the conflicting entries', () => {
    const leader = new Member({ disk: diskOf(6, [4, 4, 6, 6]) })
    const follower = new Member({ self: B, disk: diskOf(6, [4, 5, 5, 5, 5, 5]) })
    let request = elect(leader).sent('append-entries', B)[0]?.message
    const prevIndexes: number[] = []
    for (let trips = 0; trips < 10 && request !== undefined; trips += 1) {
      prevIndexes.push(request.prevIndex)
      const reply = follower.receive(A, request).sent('append-reply', A)[0]?.message
      if (reply === undefined) throw new Error('no reply')
      request = leader.receive(B, reply).sent('append-entries', B)[0]?.message
    }
    // After one conflict at index 4, the leader skips all of the follower's term 5. Its own term is 7.
    expect(prevIndexes.slice(0, 2)).toEqual([4, 1])
    expect(follower.terms).toEqual([4, 4, 6, 6, 7])
  })

  test('a conflict that comes late changes nothing', () => {
    const leader = new Member({ disk: diskOf(6, [4, 4, 6, 6]) })
    elect(leader)
    // B has the whole log, with the no-op at index 5.
    matched(leader, B, { index: 5 })
    const late = { prevIndex: asLogIndex(4), xTerm: null, xIndex: null, xLen: asLogIndex(0) }
    expect(conflict(leader, B, late).sent('append-entries')).toEqual([])
    expect(progressOfB(leader)).toMatchObject({ match: 5, next: 6, mode: { type: 'pipelining' } })
  })
})

describe('followers (Raft §5.3)', () => {
  test('append new entries, and acknowledge them only when they are durable', () => {
    const follower = new Member()
    const effects = follower.receive(
      B,
      append({ term: 1, prev: { index: 0, term: 0 }, entries: logOf(1, 1) }),
    )
    const [reply] = effects.sent('append-reply', B)
    expect(reply?.message.outcome).toEqual({ type: 'matched', index: 2 })
    const record = effects.of('persist').at(-1)?.record
    expect(record?.entries).toHaveLength(2)
    expect(reply?.after).toBe(record?.write)
  })

  test('a repeated message persists nothing, yet its reply waits for the first write', () => {
    const follower = new Member()
    const message = append({ term: 1, prev: { index: 0, term: 0 }, entries: logOf(1, 1) })
    const write = follower.receive(B, message).of('persist').at(-1)?.record.write
    const again = follower.receive(B, message)
    expect(again.of('persist')).toEqual([])
    expect(again.sent('append-reply')[0]?.after).toBe(write)
    follower.durable()
    expect(follower.receive(B, message).sent('append-reply')[0]?.after).toBe(NO_DISK_WRITE)
  })

  test('a delayed message does not truncate later entries', () => {
    const follower = new Member()
    follower.receive(B, append({ term: 1, prev: { index: 0, term: 0 }, entries: logOf(1, 1, 1) }))
    expect(outcomeOf(follower, append({ term: 1, prev: { index: 0, term: 0 }, entries: logOf(1) }))).toEqual({
      type: 'matched',
      index: 1,
    })
    expect(follower.terms).toEqual([1, 1, 1])
  })

  test('truncate at a conflicting entry, in the same record as the entries that replace it', () => {
    const follower = new Member({ disk: diskOf(2, [1, 2, 2, 2]) })
    const entries = [entryAt({ index: 2, term: 3 })]
    const effects = follower.receive(B, append({ term: 3, prev: { index: 1, term: 1 }, entries }))
    expect(effects.of('persist').at(-1)?.record).toMatchObject({ truncateFrom: 2, entries })
    expect(follower.terms).toEqual([1, 3])
  })

  test('commit only entries that the message shows to match (Raft Figure 2, AppendEntries rule 5)', () => {
    const follower = new Member({ disk: diskOf(2, [1, 2, 2, 2]) })
    // The leader has committed 4 entries, but our entries 2 to 4 may differ from its own.
    const effects = follower.receive(B, append({ term: 3, prev: { index: 1, term: 1 }, commit: 4 }))
    expect(effects.committed).toEqual([1])
  })

  test('a conflict with a committed entry violates StateMachineSafety or LeaderCompleteness', () => {
    const follower = new Member()
    follower.receive(B, append({ term: 1, prev: { index: 0, term: 0 }, entries: logOf(1, 1), commit: 2 }))
    // Entry 2 of term 1 is committed. The next leader has an entry of term 2 in its place.
    const otherEntry = entryAt({ index: 2, term: 2 })
    const overwriting = append({ term: 2, prev: { index: 1, term: 1 }, entries: [otherEntry] })
    expect(() => follower.receive(C, overwriting)).toThrow('StateMachineSafety')
    const continuing = append({ term: 2, prev: otherEntry })
    expect(() => follower.receive(C, continuing)).toThrow('LeaderCompleteness')
  })

  test('a candidate that hears the leader of its term follows it (Raft §5.2)', () => {
    const member = new Member()
    member.tick(DEFAULT_RAFT_LIMITS.electionTicksMin)
    member.receive(B, { type: 'pre-vote-reply', term: asTerm(0), forTerm: asTerm(0), granted: true })
    expect(member.raft.role.type).toBe('candidate')
    member.receive(C, append({ term: 1, prev: { index: 0, term: 0 } }))
    expect(member.raft.role.type).toBe('follower')
    expect(member.raft.leader).toEqual(C)
  })
})

describe('commit (Raft §5.4.2)', () => {
  test('Figure 8: an entry of an earlier term is committed only with one of the leader’s term', () => {
    // A leads term 4 and still has its old entry of term 2. It replicates that entry to B and C, so a
    // majority of the five has it.
    const E = asRaftMemberId('e')
    const voters = [A, B, C, asRaftMemberId('d'), E]
    const leader = new Member({ voters, disk: diskOf(3, [1, 2]) })
    elect(leader)
    expect(leader.raft.term).toBe(4)
    expect(matched(leader, B, { index: 2 }).committed).toEqual([])
    expect(matched(leader, C, { index: 2 }).committed).toEqual([])
    // Case (d) of the Raft paper's Figure 8: E, whose last entry is of term 3, may still get the vote of B,
    // become the leader, and overwrite the entry of term 2.
    const voter = new Member({ self: B, voters, disk: diskOf(4, [1, 2]) })
    const request = {
      type: 'vote-request',
      term: asTerm(5),
      lastIndex: asLogIndex(2),
      lastTerm: asTerm(3),
      transfer: false,
    } as const
    expect(voter.receive(E, request).sent('vote-reply')[0]?.message.granted).toBe(true)
    // Case (e) of the Raft paper's Figure 8: once the entry of term 4 is on a majority, all entries before it
    // are committed with it.
    matched(leader, B, { index: 3 })
    expect(matched(leader, C, { index: 3 }).committed).toEqual([1, 2, 3])
  })

  test('a leader counts itself only once its own entry is durable', () => {
    const leader = new Member()
    elect(leader)
    matched(leader, B, { index: 1 })
    const effects = leader.propose('x')
    // The leader sends without waiting for its own disk.
    expect(effects.sent('append-entries', B)[0]?.after).toBe(NO_DISK_WRITE)
    expect(matched(leader, B, { index: 2 }).committed).toEqual([])
    expect(leader.durable().committed).toEqual([2])
  })

  test('without the leader’s disk, a majority of followers suffices', () => {
    const leader = new Member()
    elect(leader)
    leader.propose('x')
    matched(leader, B, { index: 2 })
    // The leader's disk has only the no-op, so only B stores entry 2.
    expect(leader.raft.commit).toBe(1)
    expect(matched(leader, C, { index: 2 }).committed).toEqual([2])
  })

  test('a commit waits for the followers that `require-followers` names, until the list is cleared', () => {
    const leader = new Member()
    elect(leader)
    matched(leader, B, { index: 1 })
    leader.step({ type: 'require-followers', followers: [C] })
    leader.propose('x')
    leader.propose('y')
    leader.durable()
    expect(matched(leader, B, { index: 3 }).committed).toEqual([])
    expect(matched(leader, C, { index: 2 }).committed).toEqual([2])
    expect(leader.step({ type: 'require-followers', followers: [] }).committed).toEqual([3])
  })

  test('followers hear of a commit at once', () => {
    const leader = new Member()
    elect(leader)
    const effects = matched(leader, B, { index: 1 })
    expect(effects.sent('append-entries', B).at(-1)?.message).toMatchObject({ commit: 1, entries: [] })
  })

  test('late and repeated replies never lower the match index', () => {
    const leader = new Member()
    elect(leader)
    leader.propose('x', 'y')
    matched(leader, B, { index: 3 })
    matched(leader, B, { index: 1 })
    expect(progressOfB(leader)?.match).toBe(3)
  })
})

describe('proposals', () => {
  test('only the leader accepts proposals, and other members name the leader', () => {
    const follower = new Member()
    expect(follower.propose('x').of('rejected')).toMatchObject([
      { id: 1, leader: null, reason: 'not-leader' },
    ])
    follower.receive(B, append({ term: 1, prev: { index: 0, term: 0 } }))
    expect(follower.propose('x').of('rejected')).toMatchObject([{ id: 1, leader: B, reason: 'not-leader' }])
  })

  test('a batch becomes one record, and one message to each follower', () => {
    const leader = new Member()
    elect(leader)
    matched(leader, B, { index: 1 })
    matched(leader, C, { index: 1 })
    const effects = leader.propose('x', 'y', 'z')
    expect(effects.of('persist')).toHaveLength(1)
    // Entry 1 is the leader's no-op.
    const entries = [2, 3, 4].map((index) => ({ index, term: 1 }))
    expect(effects.of('proposed')).toMatchObject(entries)
    expect(effects.sent('append-entries')).toMatchObject([
      { to: B, message: { entries } },
      { to: C, message: { entries } },
    ])
  })

  test('the uncommitted part of the log is bounded, in entries and in bytes', () => {
    const limits = {
      uncommittedEntriesMax: 4,
      batchEntriesMax: 4,
      uncommittedBytesMax: 10,
      commandBytesMax: 6,
    }
    const leader = new Member({ limits })
    elect(leader)
    matched(leader, B, { index: 1 })
    // The ids count from 1 in each call. The commands of 6 and 4 bytes use up the 10 bytes, so the one of 5
    // does not fit.
    const effects = leader.propose('1234567', '123456', '12345', '1234', '')
    expect(effects.of('proposed')).toMatchObject([{ id: 2 }, { id: 4 }, { id: 5 }])
    expect(effects.of('rejected')).toMatchObject([
      { id: 1, reason: 'too-large' },
      { id: 3, reason: 'overloaded' },
    ])
    // Three entries are uncommitted, so only one more fits.
    expect(leader.propose('', '').of('rejected')).toMatchObject([{ id: 2, reason: 'overloaded' }])
  })
})

describe('the pipeline (Raft thesis §10.2.1)', () => {
  // In the tests with these limits, each command is the index that its entry gets.
  const limits = { batchEntriesMax: 2, inflightEntriesMax: 4, uncommittedEntriesMax: 100 }

  test('the leader sends further batches before it gets a reply, up to a limit', () => {
    const leader = new Member({ limits })
    elect(leader)
    matched(leader, B, { index: 1 })
    const effects = leader.propose('2', '3', '4', '5', '6', '7')
    expect(batchesToB(effects)).toEqual([
      [2, 3],
      [4, 5],
    ])
    // The reply for the first batch makes room for two more entries.
    expect(batchesToB(matched(leader, B, { index: 3 })).flat()).toEqual([6, 7])
  })

  test('bytes in flight are bounded, and one entry always fits', () => {
    const leader = new Member({ limits: { batchBytesMax: 8, inflightBytesMax: 8 } })
    elect(leader)
    matched(leader, B, { index: 1 })
    // Entry 2 has 12 bytes, and alone exceeds the limit of 8. So the entries 3 and 4 wait for its reply.
    const effects = leader.propose('123456789012', '1', '2')
    expect(batchesToB(effects)).toEqual([[2]])
    expect(batchesToB(matched(leader, B, { index: 2 })).flat()).toEqual([3, 4])
  })

  test('after a conflict, the leader probes: it sends one message at a time until the logs agree', () => {
    const leader = new Member({ limits })
    elect(leader)
    matched(leader, B, { index: 1 })
    leader.propose('2', '3', '4', '5')
    // The batch with the entries 2 and 3 is lost, so B refuses the next one.
    const tooShort = { prevIndex: asLogIndex(3), xTerm: null, xIndex: null, xLen: asLogIndex(1) }
    const probe = conflict(leader, B, tooShort).sent('append-entries', B)
    expect(probe).toMatchObject([{ message: { prevIndex: 1, entries: [{ index: 2 }, { index: 3 }] } }])
    expect(progressOfB(leader)?.mode.type).toBe('probing')
    // A second conflict for the same lost message causes no second probe.
    expect(conflict(leader, B, { ...tooShort, prevIndex: asLogIndex(5) }).sent('append-entries')).toEqual([])
    expect(leader.propose('6').sent('append-entries', B)).toEqual([])
    expect(batchesToB(matched(leader, B, { index: 3 })).flat()).toEqual([4, 5, 6])
  })

  test('a heartbeat reveals that the last entry was lost, and it is sent again', () => {
    const leader = new Member()
    elect(leader)
    matched(leader, B, { index: 1 })
    leader.propose('lost')
    const [heartbeat] = leader.tick(DEFAULT_RAFT_LIMITS.heartbeatTicks).sent('append-entries', B)
    expect(heartbeat?.message).toMatchObject({ prevIndex: 2, entries: [] })
    const tooShort = { prevIndex: asLogIndex(2), xTerm: null, xIndex: null, xLen: asLogIndex(1) }
    expect(batchesToB(conflict(leader, B, tooShort)).flat()).toEqual([2])
  })

  test('status shows each peer', () => {
    const leader = new Member()
    elect(leader)
    matched(leader, B, { index: 1 })
    expect(raftStatus(leader.raft)).toMatchObject({
      role: 'leader',
      term: 1,
      leader: A,
      last: 1,
      commit: 1,
      peers: [
        { member: B, match: 1, next: 2, mode: 'pipelining' },
        { member: C, match: 0, next: 1, mode: 'probing' },
      ],
    })
  })
})
