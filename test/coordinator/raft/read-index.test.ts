import { describe, expect, test } from 'vitest'
import type { RaftMemberId } from '../../../coordinator/raft/ids.ts'
import { asLogIndex, asReadIndexRequestId, asTerm } from '../../../coordinator/raft/ids.ts'
import { DEFAULT_RAFT_LIMITS } from '../../../coordinator/raft/limits.ts'
import { A, B, C, type Effects, elect, Member } from './member.ts'
import { READ_ROUND_STORIES } from './read-round-stories.ts'

// By default, a `Member` is A, one of the voters A, B and C. `elect` makes it the leader, whose no-op is
// entry 1. A read ends with the effect `read-refused`, or with `read-ready` and the index that it must see.

const { heartbeatTicks } = DEFAULT_RAFT_LIMITS

const read = (member: Member, { id }: { id: number }) =>
  member.step({ type: 'read-index', id: asReadIndexRequestId(id) })
const readyIds = (effects: Effects) => effects.of('read-ready').map(({ id }) => id)
const refusedIds = (effects: Effects) => effects.of('read-refused').map(({ id }) => id)
/** Tells the leader that `from` has answered this round of heartbeats, and has the leader's first entry. */
const answerRound = (leader: Member, from: RaftMemberId, { round }: { round: number }) =>
  leader.receive(from, {
    type: 'append-reply',
    term: leader.raft.term,
    round,
    outcome: { type: 'matched', index: asLogIndex(1) },
  })
/** Returns A as the leader of B and C. Round 1 of its heartbeats has committed its first entry. */
const establishedLeader = (): Member => {
  const leader = new Member()
  elect(leader)
  answerRound(leader, B, { round: 1 })
  return leader
}
/** Delivers the entries 1 to 3 from the leader B, with this commit index. */
const appendFromLeader = (member: Member, { term, commit = 0 }: { term: number; commit?: number }) =>
  member.receive(B, {
    type: 'append-entries',
    term: asTerm(term),
    round: 1,
    prevIndex: asLogIndex(0),
    prevTerm: asTerm(0),
    commit: asLogIndex(commit),
    entries: [1, 2, 3].map((index) => ({ term: asTerm(1), index: asLogIndex(index), command: null })),
  })

describe('ReadIndex at the leader (Raft §8, thesis §6.4)', () => {
  test('a read is served once a round of heartbeats that began after it is confirmed', () => {
    const leader = establishedLeader()
    const asked = read(leader, { id: 7 })
    expect(asked.sent('append-entries')).toMatchObject([
      { to: B, message: { round: 2 } },
      { to: C, message: { round: 2 } },
    ])
    expect(asked.of('read-ready')).toEqual([])
    // A reply to an earlier round of heartbeats does not confirm this read.
    expect(answerRound(leader, B, { round: 1 }).of('read-ready')).toEqual([])
    expect(answerRound(leader, B, { round: 2 }).of('read-ready')).toEqual([
      { type: 'read-ready', id: 7, index: 1 },
    ])
  })

  test('reads that arrive while a round is in flight share the next round', () => {
    const leader = establishedLeader()
    read(leader, { id: 1 })
    for (const id of [2, 3]) expect(read(leader, { id }).sent('append-entries')).toEqual([])
    const first = answerRound(leader, C, { round: 2 })
    expect(readyIds(first)).toEqual([1])
    expect(first.sent('append-entries', B)[0]?.message.round).toBe(3)
    expect(readyIds(answerRound(leader, C, { round: 3 }))).toEqual([2, 3])
  })

  test('a read whose round is lost is confirmed by the next heartbeat', () => {
    const leader = establishedLeader()
    read(leader, { id: 1 })
    const [heartbeat] = leader.tick(heartbeatTicks).sent('append-entries', B)
    expect(answerRound(leader, B, { round: heartbeat?.message.round ?? 0 }).of('read-ready')).toHaveLength(1)
  })

  test('no read is served before an entry of the leader’s term is committed (Raft §8)', () => {
    const leader = new Member()
    elect(leader)
    expect(read(leader, { id: 1 }).all).toEqual([])
    const committed = answerRound(leader, B, { round: 1 })
    expect(committed.committed).toEqual([1])
    expect(committed.of('read-ready')).toEqual([])
    expect(answerRound(leader, B, { round: 2 }).of('read-ready')).toHaveLength(1)
  })

  test('a single voter confirms its reads by itself', () => {
    const alone = new Member({ voters: [A] })
    elect(alone)
    expect(read(alone, { id: 1 }).of('read-ready')).toEqual([{ type: 'read-ready', id: 1, index: 1 }])
  })

  test('reads of a leader that resigns are refused', () => {
    const leader = establishedLeader()
    read(leader, { id: 1 })
    read(leader, { id: 2 })
    // A reply with a higher term makes the leader resign.
    const effects = leader.receive(B, { type: 'vote-reply', term: asTerm(9), granted: false })
    expect(refusedIds(effects)).toEqual([1, 2])
  })

  test('a heartbeat of an earlier term is answered with round 0, which confirms no read', () => {
    const follower = new Member()
    appendFromLeader(follower, { term: 5 })
    const stale = {
      type: 'append-entries',
      term: asTerm(3),
      round: 99,
      prevIndex: asLogIndex(0),
      prevTerm: asTerm(0),
      commit: asLogIndex(0),
      entries: [],
    } as const
    expect(follower.receive(C, stale).sent('append-reply')[0]?.message.round).toBe(0)
  })
})

describe('ReadIndex through a follower', () => {
  const limits = { pendingReadsMax: 2, readTicksMax: 8 }
  // A member draws its incarnation from `rng`. This one gives an incarnation other than 0.
  const followerOptions = { limits, rng: { next: () => 0.25 } }
  const requestOf = (effects: Effects) =>
    effects.sent('read-index-request', B)[0]?.message ?? expect.fail('the leader was not asked')

  test('reads go to the leader in batches, and are served once their read index is committed', () => {
    const member = new Member(followerOptions)
    appendFromLeader(member, { term: 1, commit: 1 })
    const { incarnation, batch, term } = requestOf(read(member, { id: 1 }))
    // A read-index request to the leader is already in flight, so this read waits for the next request.
    expect(read(member, { id: 2 }).sent('read-index-request')).toEqual([])
    const reply = { type: 'read-index-reply', term, incarnation, batch, index: asLogIndex(3) } as const
    const answered = member.receive(B, reply)
    // The leader names the index 3, but the follower has committed only entry 1.
    expect(answered.of('read-ready')).toEqual([])
    expect(answered.sent('read-index-request', B)[0]?.message).toMatchObject({
      incarnation,
      batch: batch + 1,
    })
    const reached = appendFromLeader(member, { term: 1, commit: 3 })
    expect(reached.committed).toEqual([2, 3])
    // The read becomes ready last, after the entries are reported as committed.
    expect(reached.all.at(-1)).toEqual({ type: 'read-ready', id: 1, index: 3 })
    expect(member.receive(B, reply).of('read-ready')).toEqual([]) // a duplicate reply
  })

  test('a reply to another incarnation of this process is ignored', () => {
    const member = new Member(followerOptions)
    appendFromLeader(member, { term: 1, commit: 1 })
    const { incarnation, batch, term } = requestOf(read(member, { id: 1 }))
    const reply = { type: 'read-index-reply', term, incarnation, batch, index: asLogIndex(1) } as const
    expect(member.receive(B, { ...reply, incarnation: incarnation + 1 }).all).toEqual([])
    expect(member.receive(B, reply).of('read-ready')).toEqual([{ type: 'read-ready', id: 1, index: 1 }])
  })

  test('a lost request is repeated, and its read is refused after a timeout', () => {
    const member = new Member(followerOptions)
    appendFromLeader(member, { term: 1, commit: 1 })
    read(member, { id: 1 })
    expect(member.tick(heartbeatTicks).sent('read-index-request')).toHaveLength(1)
    expect(refusedIds(member.tick(limits.readTicksMax - heartbeatTicks))).toEqual([1])
  })

  test('a read is refused without a leader', () => {
    expect(refusedIds(read(new Member(followerOptions), { id: 1 }))).toEqual([1])
  })

  test('a read is refused if the limit of two pending reads is reached', () => {
    const member = new Member(followerOptions)
    appendFromLeader(member, { term: 1, commit: 1 })
    for (const id of [1, 2]) expect(refusedIds(read(member, { id }))).toEqual([])
    expect(refusedIds(read(member, { id: 3 }))).toEqual([3])
  })

  test('a refusal by the leader ends the reads of its batch, and a new term ends the others', () => {
    const member = new Member(followerOptions)
    appendFromLeader(member, { term: 1, commit: 1 })
    const { incarnation, batch, term } = requestOf(read(member, { id: 1 }))
    read(member, { id: 2 })
    // A reply without an index is a refusal. Read 2 is not in that batch, but waits for the next.
    const refusal = { type: 'read-index-reply', term, incarnation, batch, index: null } as const
    expect(refusedIds(member.receive(B, refusal))).toEqual([1])
    const ofNewTerm = { type: 'vote-reply', term: asTerm(2), granted: false } as const
    expect(refusedIds(member.receive(C, ofNewTerm))).toEqual([2])
  })

  test('the leader answers a batch once, even if it arrives twice while it waits for its round', () => {
    const leader = establishedLeader()
    const request = { type: 'read-index-request', term: asTerm(1), incarnation: 5, batch: 9 } as const
    read(leader, { id: 1 }) // starts round 2, so the batch waits for round 3
    leader.receive(C, request)
    leader.receive(C, request)
    expect(answerRound(leader, B, { round: 2 }).sent('read-index-reply')).toEqual([])
    const replies = answerRound(leader, B, { round: 3 }).sent('read-index-reply', C)
    expect(replies.map(({ message }) => message)).toEqual([
      { type: 'read-index-reply', term: 1, incarnation: 5, batch: 9, index: 1 },
    ])
  })

  test('a member that does not lead refuses a forwarded batch', () => {
    const member = new Member()
    const request = { type: 'read-index-request', term: asTerm(0), incarnation: 5, batch: 9 } as const
    expect(member.receive(C, request).sent('read-index-reply', C)[0]?.message.index).toBe(null)
  })
})

describe('several read rounds in flight', () => {
  for (const [title, story] of Object.entries(READ_ROUND_STORIES)) test(title, story)
})
