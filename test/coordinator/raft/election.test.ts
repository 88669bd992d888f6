import { describe, expect, test } from 'vitest'
import { isCandidateLogUpToDate } from '../../../coordinator/raft/election.ts'
import type { RaftMemberId } from '../../../coordinator/raft/ids.ts'
import { asDiskWriteId, asLogIndex, asRaftMemberId, asTerm } from '../../../coordinator/raft/ids.ts'
import { DEFAULT_RAFT_LIMITS } from '../../../coordinator/raft/limits.ts'
import { RaftLog } from '../../../coordinator/raft/log.ts'
import type { PreVoteRequest, RaftMessage, VoteRequest } from '../../../coordinator/raft/messages.ts'
import { EMPTY_SNAPSHOT_META } from '../../../coordinator/raft/state.ts'
import { A, B, C, diskOf, type Effects, elect, logOf, Member } from './member.ts'

// By default, a `Member` is A, one of the voters A, B and C, and its election timeout is `electionTicksMin`.
// `elect` makes it the leader, which appends a no-op to its log. `durable()` finishes its disk writes.
// `diskOf(3, [1, 2])` is a disk with the current term 3, and two entries of the terms 1 and 2. `logOf(1, 2)`
// builds these entries. A sent message's `after` is the disk write that it waits for.

const { electionTicksMin, electionTicksMax } = DEFAULT_RAFT_LIMITS
const D = asRaftMemberId('d')
const E = asRaftMemberId('e')

/** A candidate's term, and its last entry. By default, its log is empty. */
interface Candidate {
  readonly term: number
  readonly lastIndex?: number
  readonly lastTerm?: number
}

const isVoteGranted = (effects: Effects) => effects.sent('vote-reply')[0]?.message.granted
const voteRequest = ({ term, lastIndex = 0, lastTerm = 0 }: Candidate): VoteRequest => ({
  type: 'vote-request',
  term: asTerm(term),
  lastIndex: asLogIndex(lastIndex),
  lastTerm: asTerm(lastTerm),
  transfer: false,
})
const preVoteRequest = ({ term, lastIndex = 0, lastTerm = 0 }: Candidate): PreVoteRequest => ({
  type: 'pre-vote-request',
  term: asTerm(term),
  lastIndex: asLogIndex(lastIndex),
  lastTerm: asTerm(lastTerm),
})
/** Grants the pre-vote that a member has asked for while it was in `term`. */
const preVoteGrant = ({ term }: { term: number }): RaftMessage => ({
  type: 'pre-vote-reply',
  term: asTerm(term),
  forTerm: asTerm(term),
  granted: true,
})
const heartbeat = ({ term }: { term: number }): RaftMessage => ({
  type: 'append-entries',
  term: asTerm(term),
  round: 1,
  prevIndex: asLogIndex(0),
  prevTerm: asTerm(0),
  commit: asLogIndex(0),
  entries: [],
})
/** Compares two logs, each given as the terms of its entries. */
const upToDate = ({ candidate, voter }: { candidate: number[]; voter: number[] }) => {
  const log = new RaftLog(EMPTY_SNAPSHOT_META, logOf(...voter))
  return isCandidateLogUpToDate(
    { lastTerm: asTerm(candidate.at(-1) ?? 0), lastIndex: asLogIndex(candidate.length) },
    log,
  )
}

describe('the election restriction (Raft §5.4.1)', () => {
  test('a log with the terms 5 6 7 loses against the shorter log 5 8', () => {
    expect(upToDate({ candidate: [5, 6, 7], voter: [5, 8] })).toBe(false)
    expect(upToDate({ candidate: [5, 8], voter: [5, 6, 7] })).toBe(true)
  })

  test('with the same last term, the candidate’s log must be at least as long', () => {
    expect(upToDate({ candidate: [1, 2], voter: [1, 2] })).toBe(true)
    expect(upToDate({ candidate: [1, 2, 2], voter: [1, 2] })).toBe(true)
    expect(upToDate({ candidate: [1, 2], voter: [1, 2, 2] })).toBe(false)
    expect(upToDate({ candidate: [], voter: [] })).toBe(true)
  })

  test('a voter refuses a longer log with an older last term, and stays free to vote for another', () => {
    const voter = new Member({ disk: diskOf(8, [5, 8]) })
    const refused = voter.receive(B, voteRequest({ term: 9, lastIndex: 3, lastTerm: 7 }))
    expect(refused.sent('vote-reply', B)[0]?.message.granted).toBe(false)
    expect(voter.raft.votedFor).toBe(null)
    const granted = voter.receive(C, voteRequest({ term: 9, lastIndex: 2, lastTerm: 8 }))
    expect(granted.sent('vote-reply', C)[0]?.message.granted).toBe(true)
  })
})

describe('votes (Raft §5.2)', () => {
  test('a member votes for the first candidate of a term, and repeats that vote if asked again', () => {
    const voter = new Member()
    expect(isVoteGranted(voter.receive(B, voteRequest({ term: 1 })))).toBe(true)
    expect(isVoteGranted(voter.receive(C, voteRequest({ term: 1, lastIndex: 5, lastTerm: 0 })))).toBe(false)
    const repeated = voter.receive(B, voteRequest({ term: 1 }))
    expect(isVoteGranted(repeated)).toBe(true)
    expect(repeated.of('persist')).toEqual([])
  })

  test('term and vote are durable before the reply that promises them (Raft, Figure 2)', () => {
    const voter = new Member()
    const effects = voter.receive(B, voteRequest({ term: 3 }))
    const vote = effects.of('persist').at(-1)?.record
    expect(vote?.hardState).toEqual({ term: 3, votedFor: B })
    expect(effects.sent('vote-reply')[0]?.after).toBe(vote?.write)
  })

  test('the vote survives a restart', () => {
    const voter = new Member()
    voter.receive(B, voteRequest({ term: 1 }))
    const restarted = new Member({ disk: voter.written })
    expect(isVoteGranted(restarted.receive(C, voteRequest({ term: 1 })))).toBe(false)
  })

  test('a candidate counts its own vote only once it is durable, even as the only voter', () => {
    const alone = new Member({ voters: [A] })
    alone.tick(electionTicksMin)
    expect(alone.raft.role.type).toBe('candidate')
    alone.durable()
    expect(alone.raft.role.type).toBe('leader')
    // The next disk write is its no-op, which is entry 1.
    expect(alone.durable().committed).toEqual([1])
  })

  test('a majority makes a leader, which starts its term with a no-op (Raft §8)', () => {
    const member = new Member()
    const effects = elect(member)
    expect(member.raft.role.type).toBe('leader')
    expect(effects.of('role')).toEqual([{ type: 'role', role: 'leader', term: 1, leader: A }])
    expect(effects.sent('append-entries', B)[0]?.message.entries).toEqual([
      { term: 1, index: 1, command: null },
    ])
  })

  test('vote requests wait until the candidate’s own vote is durable, and go out in sorted order', () => {
    const member = new Member({ self: B })
    member.tick(electionTicksMin)
    const effects = member.receive(C, preVoteGrant({ term: 0 }))
    const write = effects.of('persist')[0]?.record.write
    expect(effects.sent('vote-request')).toMatchObject([
      { to: A, after: write },
      { to: C, after: write },
    ])
  })

  test('late, refused and repeated replies, and those of unknown members, do not count as votes', () => {
    const member = new Member({ voters: [A, B, C, D, E] })
    member.tick(electionTicksMin)
    for (const from of [B, C]) member.receive(from, preVoteGrant({ term: 0 }))
    member.durable()
    // With its own vote and that of B, the candidate needs exactly one more.
    const reply = { type: 'vote-reply', term: asTerm(1), granted: true } as const
    member.receive(B, reply)
    member.receive(B, reply) // repeated
    member.receive(C, { ...reply, granted: false }) // refused
    member.receive(C, { ...reply, term: asTerm(0) }) // late
    member.receive(asRaftMemberId('z'), reply) // unknown
    expect(member.raft.role.type).toBe('candidate')
    member.receive(C, reply)
    expect(member.raft.role.type).toBe('leader')
  })

  test('election timeouts are drawn between the limits (Raft §5.2)', () => {
    for (const draw of [0, 0.5, 0.999]) {
      const member = new Member({ rng: { next: () => draw } })
      const timeoutTicks = electionTicksMin + Math.floor(draw * (electionTicksMax - electionTicksMin + 1))
      expect(member.tick(timeoutTicks - 1).sent('pre-vote-request')).toEqual([])
      expect(member.tick().sent('pre-vote-request')).toMatchObject([{ to: B }, { to: C }])
    }
  })

  test('a second leader in one term violates ElectionSafety', () => {
    const member = new Member()
    member.receive(B, heartbeat({ term: 1 }))
    expect(() => member.receive(C, heartbeat({ term: 1 }))).toThrow('ElectionSafety')
  })
})

describe('pre-vote (Raft thesis §9.6)', () => {
  test('a timeout raises no term and persists nothing until a majority would grant its vote', () => {
    const member = new Member()
    const effects = member.tick(3 * electionTicksMax)
    expect(effects.of('persist')).toEqual([])
    expect(member.raft.term).toBe(0)
    expect(member.raft.role.type).toBe('pre-candidate')
    member.receive(B, preVoteGrant({ term: 0 }))
    expect(member.raft.role.type).toBe('candidate')
    expect(member.raft.term).toBe(1)
    expect(member.raft.votedFor).toEqual(A)
  })

  test('is granted only to an up-to-date log in no earlier term, and changes no state of the voter', () => {
    const voter = new Member({ disk: diskOf(8, [5, 8]) })
    const granted = (candidate: Candidate) => {
      const effects = voter.receive(B, preVoteRequest(candidate))
      expect(effects.of('persist')).toEqual([])
      return effects.sent('pre-vote-reply')[0]?.message.granted
    }
    expect(granted({ term: 8, lastIndex: 2, lastTerm: 8 }), 'the same log and term').toBe(true)
    expect(granted({ term: 8, lastIndex: 3, lastTerm: 7 }), 'an outdated log').toBe(false)
    expect(granted({ term: 7, lastIndex: 2, lastTerm: 8 }), 'an earlier term').toBe(false)
    expect(granted({ term: 12, lastIndex: 2, lastTerm: 8 }), 'a later term').toBe(true)
    expect(voter.raft.term).toBe(8)
  })

  test('is refused while a leader is alive', () => {
    const voter = new Member()
    voter.receive(C, heartbeat({ term: 1 }))
    const granted = () =>
      voter.receive(B, preVoteRequest({ term: 1 })).sent('pre-vote-reply')[0]?.message.granted
    expect(granted()).toBe(false)
    voter.tick(electionTicksMin - 1)
    expect(granted()).toBe(false)
    voter.tick()
    expect(granted()).toBe(true)
  })

  test('a grant for an earlier term is ignored', () => {
    const member = new Member({ disk: diskOf(4, []) })
    member.tick(electionTicksMin)
    // `forTerm` is the term of the request that the reply answers.
    member.receive(B, { type: 'pre-vote-reply', term: asTerm(4), forTerm: asTerm(3), granted: true })
    expect(member.raft.role.type).toBe('pre-candidate')
  })
})

describe('check-quorum (Raft thesis §6.2, §4.2.3)', () => {
  test('a leader that hears no majority resigns', () => {
    const leader = new Member()
    elect(leader)
    const effects = leader.tick(2 * electionTicksMin)
    expect(leader.raft.role.type).toBe('follower')
    expect(effects.of('role').at(-1)).toMatchObject({ role: 'follower', leader: null })
  })

  test('a leader that hears a majority stays', () => {
    const leader = new Member()
    elect(leader)
    for (let n = 0; n < 5 * electionTicksMin; n += 1) {
      leader.tick()
      const outcome = { type: 'matched', index: asLogIndex(1) } as const
      leader.receive(B, { type: 'append-reply', term: asTerm(1), round: 1, outcome })
    }
    expect(leader.raft.role.type).toBe('leader')
  })

  test('followers with a live leader do not answer a vote request, nor take its term', () => {
    const voter = new Member()
    voter.receive(C, heartbeat({ term: 1 }))
    const effects = voter.receive(B, voteRequest({ term: 7, lastIndex: 9, lastTerm: 6 }))
    expect(effects.all).toEqual([])
    expect(voter.raft.term).toBe(1)
  })

  test('a leader ignores a vote request, too', () => {
    const leader = new Member()
    elect(leader)
    expect(leader.receive(B, voteRequest({ term: 7, lastIndex: 9, lastTerm: 6 })).all).toEqual([])
    expect(leader.raft.role.type).toBe('leader')
  })

  test('a vote for a leadership transfer is granted in spite of a live leader (Raft thesis §3.10)', () => {
    const voter = new Member()
    voter.receive(C, heartbeat({ term: 1 }))
    expect(
      isVoteGranted(
        voter.receive(B, { ...voteRequest({ term: 2, lastIndex: 9, lastTerm: 1 }), transfer: true }),
      ),
    ).toBe(true)
  })
})

describe('terms (Raft §5.1)', () => {
  test('a higher term makes a leader a follower', () => {
    const leader = new Member()
    elect(leader)
    const effects = leader.receive(B, { type: 'vote-reply', term: asTerm(5), granted: false })
    expect(leader.raft.role.type).toBe('follower')
    expect(leader.raft.term).toBe(5)
    expect(leader.raft.votedFor).toBeNull()
    // The writes 1 and 2 stored its vote and its no-op.
    expect(effects.of('persist')[0]?.record).toEqual({
      write: asDiskWriteId(3),
      hardState: { term: 5, votedFor: null },
    })
  })

  test('a stale leader is told the new term, in a reply that confirms none of its rounds', () => {
    const member = new Member({ disk: diskOf(5, []) })
    const [reply] = member.receive(B, heartbeat({ term: 3 })).sent('append-reply', B)
    // A leader numbers its rounds of heartbeats from 1.
    expect(reply?.message).toMatchObject({ term: 5, round: 0 })
    expect(member.raft.leader).toBe(null)
  })

  test('a stale candidate is told the new term', () => {
    const member = new Member({ disk: diskOf(5, []) })
    const [reply] = member
      .receive(B, voteRequest({ term: 4, lastIndex: 9, lastTerm: 4 }))
      .sent('vote-reply', B)
    expect(reply?.message).toEqual({ type: 'vote-reply', term: 5, granted: false })
  })
})

describe('a leader that is gone, because its process has ended', () => {
  function followerOfA(self: RaftMemberId): Member {
    const member = new Member({ self })
    member.receive(A, heartbeat({ term: 1 }))
    return member
  }
  const leaderGone = { type: 'member-gone', member: A } as const
  /**
   * Tells the member that its leader is gone. Returns the ticks at which it then asks for pre-votes.
   * It runs beyond one election timeout, for long enough that each follower would ask once more.
   */
  function preVoteTicks(member: Member): number[] {
    const tick = () => member.tick()
    const steps = [member.step(leaderGone), ...Array.from({ length: electionTicksMin + 4 }, tick)]
    return steps.flatMap((effects, ticks) => (effects.sent('pre-vote-request').length > 0 ? [ticks] : []))
  }

  test('the others ask for pre-votes alternately, for one election timeout', () => {
    // The two followers ask two ticks apart, so that they do not split the vote. The timeout is 10 ticks.
    expect(preVoteTicks(followerOfA(B))).toEqual([0, 4, 8])
    expect(preVoteTicks(followerOfA(C))).toEqual([2, 6, 10])
  })

  test('a member grants a pre-vote only once it has learned that the leader is gone', () => {
    const member = followerOfA(C)
    const grants = () =>
      member.receive(B, preVoteRequest({ term: 1 })).sent('pre-vote-reply')[0]?.message.granted
    // The news that another follower is gone changes nothing.
    member.step({ type: 'member-gone', member: B })
    expect(grants()).toBe(false)
    member.step(leaderGone)
    expect(grants()).toBe(true)
  })

  test.each([
    ['the leader is heard again', A, heartbeat({ term: 1 })],
    ['an election begins', B, voteRequest({ term: 2 })],
  ])('a follower waits for its full election timeout again when %s', (_, from, message) => {
    const member = followerOfA(C)
    member.step(leaderGone)
    member.receive(from, message)
    expect(member.tick(electionTicksMin - 1).sent('pre-vote-request')).toEqual([])
  })
})
