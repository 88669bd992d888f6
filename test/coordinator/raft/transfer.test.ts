import { describe, expect, test } from 'vitest'
import { asLogIndex, asRaftMemberId, asTerm } from '../../../coordinator/raft/ids.ts'
import { DEFAULT_RAFT_LIMITS } from '../../../coordinator/raft/limits.ts'
import { A, B, C, elect, Member } from './member.ts'

// A `Member` is `a`, one of the voters a, b and c. After `elect`, its log has one entry.

/** Makes its sender the receiver's leader in term 1. */
const HEARTBEAT = {
  type: 'append-entries',
  term: asTerm(1),
  round: 1,
  prevIndex: asLogIndex(0),
  prevTerm: asTerm(0),
  commit: asLogIndex(0),
  entries: [],
} as const

/** Tells the leader that the log of `b` matches its own up to `index`. */
const reportMatchOfB = (leader: Member, index: number) =>
  leader.receive(B, {
    type: 'append-reply',
    term: leader.raft.term,
    round: 1,
    outcome: { type: 'matched', index: asLogIndex(index) },
  })

describe('leadership transfer (Raft thesis §3.10)', () => {
  test('the target gets timeout-now once it holds the whole log', () => {
    const leader = new Member()
    elect(leader)
    expect(leader.step({ type: 'transfer-leadership', to: B }).sent('timeout-now')).toEqual([])
    expect(reportMatchOfB(leader, 1).sent('timeout-now')).toMatchObject([{ to: B }])
  })

  test('proposals are rejected during a transfer, and the rejection names the target', () => {
    const leader = new Member()
    elect(leader)
    leader.step({ type: 'transfer-leadership', to: B })
    expect(leader.propose('x').of('rejected')).toEqual([
      { type: 'rejected', id: 1, leader: B, reason: 'transferring' },
    ])
  })

  test('a transfer is aborted if its target is not elected in time', () => {
    const leader = new Member()
    elect(leader)
    leader.step({ type: 'transfer-leadership', to: B })
    expect(leader.propose('x').of('rejected')).toMatchObject([{ reason: 'transferring' }])
    // The target keeps answering, so the leader stays. But the target never gets the whole log.
    for (let n = 0; n < DEFAULT_RAFT_LIMITS.electionTicksMax; n += 1) {
      leader.tick()
      reportMatchOfB(leader, 0)
    }
    expect(leader.propose('x').of('proposed')).toHaveLength(1)
  })

  test('a follower ignores a request to transfer', () => {
    expect(new Member().step({ type: 'transfer-leadership', to: B }).all).toEqual([])
  })

  test('no transfer begins if the target is the leader itself or unknown', () => {
    const leader = new Member()
    elect(leader)
    for (const to of [A, asRaftMemberId('z')]) leader.step({ type: 'transfer-leadership', to })
    // During a transfer, the proposal would be rejected.
    expect(leader.propose('x').of('proposed')).toHaveLength(1)
  })

  test('timeout-now starts an election at once, without pre-vote, and in spite of a live leader', () => {
    const member = new Member()
    member.receive(B, HEARTBEAT)
    const effects = member.receive(B, { type: 'timeout-now', term: asTerm(1) })
    expect(effects.sent('vote-request')).toMatchObject([
      { to: B, message: { term: 2, transfer: true } },
      { to: C, message: { term: 2, transfer: true } },
    ])
    expect(member.receive(B, { type: 'timeout-now', term: asTerm(1) }).all).toEqual([]) // a duplicate message
  })

  test('timeout-now from a member that is not the leader is ignored', () => {
    const member = new Member()
    member.receive(B, HEARTBEAT)
    expect(member.receive(C, { type: 'timeout-now', term: asTerm(1) }).all).toEqual([])
    expect(member.raft.role.type).toBe('follower')
  })
})
