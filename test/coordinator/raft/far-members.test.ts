/** Between distant members, the election timeout must not discard votes and replies that are under way. */
import { expect, test } from 'vitest'
import type { RaftMemberId } from '../../../coordinator/raft/ids.ts'
import type { RaftMessage } from '../../../coordinator/raft/messages.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { A, B, C, type Effects, Member } from './member.ts'

const TICK_MS = 50
const RUN_MS = 60_000
const STABLE_AFTER_MS = 50_000

interface Envelope {
  readonly from: RaftMemberId
  readonly to: RaftMemberId
  readonly message: RaftMessage
}

/**
 * Runs three members with this round trip between any two. Returns the terms of the leaders after
 * `STABLE_AFTER_MS`. The set includes `null` if there was a moment without a leader.
 */
function lateLeaderTerms(roundTripMs: number, rng: Rng): Set<number | null> {
  const members = [A, B, C].map((self) => new Member({ self, rng }))
  // The messages under way, by their time of arrival. Half a round trip must be a whole number of ticks.
  const arrivals = new Map<number, Envelope[]>()
  const terms = new Set<number | null>()
  for (let nowMs = 0; nowMs < RUN_MS; nowMs += TICK_MS) {
    const sent: Envelope[] = []
    for (const member of members) {
      const post = (effects: Effects) => {
        for (const { to, message } of effects.of('send')) sent.push({ from: member.id, to, message })
      }
      post(member.tick())
      for (const { from, to, message } of arrivals.get(nowMs) ?? [])
        if (to === member.id) post(member.receive(from, message))
      post(member.durable())
    }
    arrivals.set(nowMs + roundTripMs / 2, sent)
    if (nowMs >= STABLE_AFTER_MS)
      terms.add(members.find(({ raft }) => raft.role.type === 'leader')?.raft.term ?? null)
  }
  return terms
}

// The election timeout is 10 to 20 ticks, or 500 to 1000 ms. These round trips are about as long.
test.each([600, 1000])('members with a round trip of %i ms elect a leader, and keep it', (roundTripMs) => {
  for (const seed of [1, 2, 3]) {
    // A single term means that there was always a leader, and always the same one.
    const terms = [...lateLeaderTerms(roundTripMs, new Rng(seed))]
    expect(terms, `seed ${seed}`).toEqual([expect.any(Number)])
  }
})
