import { describe, expect, test } from 'vitest'
import type { LogEntry } from '../../../coordinator/raft/entry.ts'
import type { ProposalRejectReason } from '../../../coordinator/raft/events.ts'
import {
  asLogIndex,
  asProposalId,
  asRaftMemberId,
  asTerm,
  type RaftMemberId,
} from '../../../coordinator/raft/ids.ts'
import { DEFAULT_RAFT_LIMITS } from '../../../coordinator/raft/limits.ts'
import { decodeMembership, encodeMembership, type RaftMember } from '../../../coordinator/raft/membership.ts'
import { A, B, bytesOf, C, diskOf, type Effects, elect, Member } from './member.ts'

// By default, a `Member` is A, one of the voters A, B and C, and its election timeout is `electionTicksMin`.
// `elect` makes it the leader, which appends a no-op to its log. `durable()` finishes its disk writes.
// `diskOf(3, [1, 2], e)` is a disk with the current term 3, two entries of the terms 1 and 2, and then `e`.

const { electionTicksMin } = DEFAULT_RAFT_LIMITS
/** Enough ticks for several election timeouts. */
const MANY_TICKS = 100
const D = asRaftMemberId('d')
const voter = (id: RaftMemberId): RaftMember => ({ id, voter: true, address: `at ${id}` })
const learner = (id: RaftMemberId): RaftMember => ({ ...voter(id), voter: false })

/** Proposes `members` as the new membership. */
const change = (member: Member, ...members: RaftMember[]): Effects =>
  member.step({ type: 'change-membership', id: asProposalId(9), members })
const rejectReasons = (effects: Effects): (ProposalRejectReason | undefined)[] =>
  effects.of('rejected').map(({ reason }) => reason)

/** Tells the leader that the member `from` has its whole log. */
function ackWholeLog(leader: Member, from: RaftMemberId): Effects {
  const { term, log } = leader.raft
  const outcome = { type: 'matched', index: log.last } as const
  return leader.receive(from, { type: 'append-reply', term, round: 1, outcome })
}

/** Returns A as the leader of B and C, with its no-op committed. So a change becomes entry 2. */
function establishedLeader(): Member {
  const leader = new Member()
  elect(leader)
  ackWholeLog(leader, B)
  return leader
}

describe('a change of membership (Raft thesis §4.1)', () => {
  test('counts as soon as it is in the leader’s log: a majority of the new voters must store it', () => {
    const leader = establishedLeader()
    const effects = change(leader, voter(A), voter(B), voter(C), voter(D))
    expect(leader.raft.voters).toEqual([A, B, C, D])
    expect(effects.sent('append-entries', D)).toHaveLength(1)
    leader.durable()
    // Only two of the four voters have the entry, which is not a majority.
    expect(ackWholeLog(leader, B).committed).toEqual([])
    expect(ackWholeLog(leader, D).committed).toEqual([2])
  })

  test.each([
    { what: 'removes one voter', members: [voter(A), voter(B)], reasons: [] },
    { what: 'removes two voters', members: [voter(A)], reasons: ['not-one-change'] },
    { what: 'replaces a voter', members: [voter(A), voter(B), voter(D)], reasons: ['not-one-change'] },
    {
      what: 'removes one voter and adds learners',
      members: [voter(A), voter(B), learner(C), learner(D)],
      reasons: [],
    },
  ])('may affect only one voter: a change that $what', ({ members, reasons }) => {
    expect(rejectReasons(change(establishedLeader(), ...members))).toEqual(reasons)
  })

  test('never removes the last voter', () => {
    const alone = new Member({ voters: [A] })
    elect(alone)
    expect(rejectReasons(change(alone, learner(A)))).toEqual(['not-one-change'])
  })

  test('waits until the previous change is committed', () => {
    const leader = establishedLeader()
    change(leader, voter(A), voter(B), voter(C), voter(D))
    expect(rejectReasons(change(leader, voter(A), voter(B), voter(C)))).toEqual(['change-pending'])
    leader.durable()
    ackWholeLog(leader, B)
    ackWholeLog(leader, C)
    expect(rejectReasons(change(leader, voter(A), voter(B), voter(C)))).toEqual([])
  })

  test('waits until the leader has committed an entry of its own term', () => {
    // A new leader cannot know whether a former leader has appended a change that reached no other member.
    const leader = new Member()
    elect(leader)
    expect(rejectReasons(change(leader, voter(A), voter(B)))).toEqual(['change-pending'])
    // The new leader's first entry is now on the disks of A and B. So the former leader can no longer be
    // elected, and its uncommitted entries can never commit.
    ackWholeLog(leader, B)
    expect(rejectReasons(change(leader, voter(A), voter(B)))).toEqual([])
  })

  test('avoids the bug of single-server changes across terms (Ongaro, raft-dev, July 2015)', () => {
    const four = [A, B, C, D]
    const E = asRaftMemberId('e')
    // 1. A leads term 1 and appends an entry that adds E. The entry reaches no other member.
    const command = encodeMembership([A, B, C, D, E].map(voter))
    const addition = { term: asTerm(1), index: asLogIndex(2), command }
    const memberA = new Member({ voters: four, disk: diskOf(1, [1], addition) })
    // 2. C and D elect B in term 2, and B is asked to remove A. It must refuse until it has committed an
    //    entry of its own term. Otherwise B and C, two of the three remaining members, could commit the
    //    removal.
    const memberB = new Member({ self: B, voters: four, disk: diskOf(1, [1]) })
    elect(memberB)
    expect(rejectReasons(change(memberB, voter(B), voter(C), voter(D)))).toEqual(['change-pending'])
    // 3. So three of the four members must first store the first entry of B's term, and D is one of them.
    const memberD = new Member({ self: D, voters: four, disk: diskOf(1, [1]) })
    const { term, log } = memberB.raft
    memberD.receive(B, {
      type: 'append-entries',
      term,
      round: 1,
      prevIndex: asLogIndex(1),
      prevTerm: asTerm(1),
      commit: asLogIndex(0),
      entries: log.slice(asLogIndex(2), log.last),
    })
    expect(ackWholeLog(memberB, C).committed).toEqual([])
    expect(ackWholeLog(memberB, D).committed).toEqual([1, 2])
    expect(rejectReasons(change(memberB, voter(B), voter(C), voter(D)))).toEqual([])
    // 4. A returns and needs the votes of A, D and E, three of its five members. D refuses, so B's
    //    committed entry is safe.
    memberD.tick(MANY_TICKS) // D no longer hears a leader, so only the logs decide its vote
    const { lastTerm, last: lastIndex } = memberA.raft.log
    const request = { type: 'vote-request', term: asTerm(9), lastIndex, lastTerm, transfer: false } as const
    expect(memberD.receive(A, request).sent('vote-reply')[0]?.message.granted).toBe(false)
  })

  test('is undone if its entry is overwritten', () => {
    const dropped: LogEntry = {
      term: asTerm(1),
      index: asLogIndex(2),
      command: encodeMembership([voter(A), voter(B), voter(C), voter(D)]),
    }
    const follower = new Member({ disk: diskOf(1, [1], dropped) })
    expect(follower.raft.voters).toEqual([A, B, C, D])
    const entry = { term: asTerm(2), index: asLogIndex(2), command: bytesOf('x') }
    follower.receive(B, {
      type: 'append-entries',
      term: asTerm(2),
      round: 1,
      prevIndex: asLogIndex(1),
      prevTerm: asTerm(1),
      commit: asLogIndex(0),
      entries: [entry],
    })
    expect(follower.raft.voters).toEqual([A, B, C])
  })
})

describe('learners (thesis §4.2.1)', () => {
  test('get the log, and count neither for commits nor for the quorum that a leader must hear', () => {
    const leader = establishedLeader()
    change(leader, voter(A), voter(B), voter(C), learner(D))
    leader.durable()
    expect(ackWholeLog(leader, D).committed).toEqual([])
    expect(ackWholeLog(leader, B).committed).toEqual([2])

    // For two election timeouts, only the learner answers.
    leader.tick(electionTicksMin)
    ackWholeLog(leader, D)
    leader.tick(electionTicksMin)
    expect(leader.raft.role.type).toBe('follower')
  })

  test('never start an election, and cannot be the target of a leadership transfer', () => {
    const firstMembership = {
      term: asTerm(1),
      index: asLogIndex(1),
      command: encodeMembership([learner(A), voter(B), voter(C)]),
    }
    const learnerMember = new Member({ disk: diskOf(1, [], firstMembership), voters: [] })
    expect(learnerMember.tick(MANY_TICKS).of('send')).toEqual([])
    const leader = establishedLeader()
    change(leader, voter(A), voter(B), voter(C), learner(D))
    leader.step({ type: 'transfer-leadership', to: D })
    expect(leader.leader.transfer).toBeNull()
  })
})

describe('removal', () => {
  test('a leader that removes itself leads until that is committed, then hands over (thesis §4.2.2)', () => {
    const leader = establishedLeader()
    change(leader, voter(B), voter(C))
    leader.durable()
    // The leader's own copy no longer counts, so the majority needs both B and C.
    expect(ackWholeLog(leader, B).committed).toEqual([])
    expect(leader.raft.role.type).toBe('leader')
    const effects = ackWholeLog(leader, C)
    expect(effects.committed).toEqual([2])
    // `timeout-now` asks B to start an election at once.
    expect(effects.sent('timeout-now', B)).toHaveLength(1)
    expect(leader.raft.role.type).toBe('follower')
    expect(leader.tick(MANY_TICKS).of('send')).toEqual([]) // it never starts an election again
  })

  test('a removed member gets its removal and the news of its commit, and then no heartbeats', () => {
    const leader = establishedLeader()
    ackWholeLog(leader, C)
    const effects = change(leader, voter(A), voter(B))
    expect(effects.sent('append-entries', C)[0]?.message.entries).toHaveLength(1)
    leader.durable()
    expect(ackWholeLog(leader, B).sent('append-entries', C).at(-1)?.message.commit).toBe(2)
    expect(leader.tick(electionTicksMin).sent('append-entries', C)).toEqual([])
  })

  test('a removed member gets no vote or pre-vote from a follower with a live leader (thesis §4.2.3)', () => {
    const follower = new Member({ self: B })
    follower.receive(A, {
      type: 'append-entries',
      term: asTerm(1),
      round: 1,
      prevIndex: asLogIndex(0),
      prevTerm: asTerm(0),
      commit: asLogIndex(0),
      entries: [],
    })
    // C was removed, but has not learned of that. Its log is longer, so only the live leader is against it.
    const last = { lastIndex: asLogIndex(9), lastTerm: asTerm(1) }
    const asked = follower.receive(C, { type: 'pre-vote-request', term: asTerm(1), ...last })
    expect(asked.sent('pre-vote-reply')[0]?.message.granted).toBe(false)
    const voteRequest = { type: 'vote-request', term: asTerm(7), ...last, transfer: false } as const
    expect(follower.receive(C, voteRequest).sent('vote-reply')).toEqual([])
    expect(follower.raft.term).toBe(1)
  })

  test('a member whose removal is not committed may still have to lead (thesis §4.2.2)', () => {
    const removal = {
      term: asTerm(1),
      index: asLogIndex(2),
      command: encodeMembership([voter(B), voter(C)]),
    }
    const removedMember = new Member({ disk: diskOf(1, [1], removal) })
    elect(removedMember)
    expect(removedMember.raft.role.type).toBe('leader')
  })
})

test('a snapshot brings the membership that it was taken under', () => {
  const leader = establishedLeader()
  change(leader, voter(A), voter(B), voter(C), learner(D))
  const { memberships } = leader.raft
  const newMember = new Member({ self: D, voters: [] })
  const meta = { lastIndex: asLogIndex(2), lastTerm: asTerm(1) }
  newMember.receive(A, {
    type: 'snapshot-chunk',
    term: asTerm(1),
    round: 1,
    serial: 1,
    meta,
    membership: memberships.at(-1) ?? null,
    offset: 0,
    bytes: bytesOf('state'),
    done: true,
  })
  expect(newMember.raft.voters).toEqual([A, B, C])
  const addresses = newMember.raft.memberships.at(-1)?.members.map(({ address }) => address)
  expect(addresses).toContain(learner(D).address)
})

test('other commands are not taken for memberships', () => {
  expect(decodeMembership(null)).toBeNull()
  // A membership begins with `CTNM`, and this command has only half of that prefix.
  expect(decodeMembership(bytesOf('CT'))).toBeNull()
})

test('a membership survives encoding, with its members sorted', () => {
  expect(decodeMembership(encodeMembership([voter(B), learner(A)]))).toEqual([learner(A), voter(B)])
})
