/** Short runs with several read rounds in flight. Each throws if a reply answers the wrong reads. */
import assert from 'node:assert/strict'
import type { RaftOutbox } from '../../../coordinator/raft/events.ts'
import { asLogIndex, asReadIndexRequestId, asTerm } from '../../../coordinator/raft/ids.ts'
import { beginReadRound } from '../../../coordinator/raft/read-index.ts'
import { B, elect, Member } from './member.ts'

const limits = { readRoundsInFlightMax: 3 }
const DROPS_MESSAGES: Pick<RaftOutbox, 'send'> = { send: () => {} }

/** Gives a member four reads, and asks for a round after each. The limit leaves the last one waiting. */
function readFourTimes(member: Member): void {
  for (const id of [1, 2, 3, 4]) {
    member.step({ type: 'read-index', id: asReadIndexRequestId(id) })
    beginReadRound(member.raft, DROPS_MESSAGES as RaftOutbox)
  }
}

const readyIds = (effects: ReturnType<Member['step']>) => effects.of('read-ready').map(({ id }) => id)

export const READ_ROUND_STORIES = {
  'a read index answers its batch and the earlier ones, but no later one': async () => {
    const follower = new Member({ limits })
    const [term, index] = [asTerm(1), asLogIndex(0)]
    const heartbeat = { term, round: 1, prevIndex: index, prevTerm: asTerm(0), commit: index, entries: [] }
    follower.receive(B, { type: 'append-entries', ...heartbeat })
    readFourTimes(follower)
    const { incarnation } = follower.raft.reads
    const reply = (batch: number) =>
      readyIds(follower.receive(B, { type: 'read-index-reply', term, incarnation, batch, index }))
    // Read n is in batch n.
    assert.deepEqual(reply(4), [], 'batch 4 has not been sent yet')
    assert.deepEqual(reply(2), [1, 2])
    assert.deepEqual(reply(1), [], 'batch 1 has been answered already')
    assert.deepEqual(reply(3), [3])
    assert.deepEqual(reply(4), [4])
  },

  'a round of heartbeats confirms its reads and the earlier ones, but no later one': async () => {
    const leader = new Member({ limits })
    elect(leader)
    const outcome = { type: 'matched', index: asLogIndex(1) } as const
    const reply = (round: number) =>
      readyIds(leader.receive(B, { type: 'append-reply', term: leader.raft.term, round, outcome }))
    // Round 1 commits the leader's first entry. Read n then waits for round n + 1.
    reply(1)
    readFourTimes(leader)
    assert.deepEqual(reply(3), [1, 2])
    assert.deepEqual(reply(4), [3])
    assert.deepEqual(reply(5), [4])
  },
}
