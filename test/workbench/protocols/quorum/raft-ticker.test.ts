import { expect, test } from 'vitest'
import { asMillis } from '../../../../protocol/ids.ts'
import {
  QUORUM_RAFT_LIMITS,
  QUORUM_TIMING,
  RAFT_TICK_MS,
} from '../../../../workbench/protocols/quorum/limits.ts'
import { RaftTicker } from '../../../../workbench/protocols/quorum/raft-ticker.ts'

type Parts = ConstructorParameters<typeof RaftTicker>

test('the bytes that a member sent before it became the leader are not bulk traffic', () => {
  const receivedBytes: Record<string, number> = { n2: 0, n3: 1_000_000 }
  const server = {
    environment: {},
    health: { refuses: () => false },
    outgoing: { sender: { receivedBytes: (from: string) => receivedBytes[from] } },
  } as unknown as Parts[0]
  const raft = {
    term: 1,
    role: { type: 'follower' },
    leader: 'n2',
    limits: QUORUM_RAFT_LIMITS,
    rng: { next: () => 0 },
  }
  const ticker = new RaftTicker(server, { raft, step: () => {} } as unknown as Parts[1], asMillis(0))
  ticker.onLeaderHeard(asMillis(0), false)
  const hasBulkTrafficAt = (tick: number) => {
    ticker.onTick(asMillis(tick * RAFT_TICK_MS))
    return raft.limits.electionTicksMin * RAFT_TICK_MS >= QUORUM_TIMING.bulkElectionMsMin
  }
  expect(hasBulkTrafficAt(1)).toBe(false)
  raft.leader = 'n3'
  expect(hasBulkTrafficAt(2)).toBe(false)
  receivedBytes['n3'] = 1_000_000 + QUORUM_TIMING.bulkBytesPerTickMin
  expect(hasBulkTrafficAt(3)).toBe(true)
})
