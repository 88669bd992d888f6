import { expect, test } from 'vitest'
import type { RaftHost } from '../../../../coordinator/process/raft-host.ts'
import { asMillis } from '../../../../protocol/ids.ts'
import type { DataServerForHost } from '../../../../server/data/hosting/host-options.ts'
import {
  QUORUM_RAFT_LIMITS,
  QUORUM_TIMING,
  RAFT_TICK_MS,
} from '../../../../workbench/protocols/quorum/limits.ts'
import { RaftTicker } from '../../../../workbench/protocols/quorum/raft-ticker.ts'

// A follower that receives much data from its leader (bulk traffic) lengthens its election timeout, because
// one large message may take longer than the usual timeout.
test('the bytes that a member sent before it became the leader are not bulk traffic', () => {
  // This member follows n2. The fakes below have only the fields that the ticker uses.
  const receivedBytes: Record<string, number> = { n2: 0, n3: 1_000_000 }
  const server = {
    environment: {},
    health: { refuses: () => false },
    outgoing: { sender: { receivedBytes: (from: string) => receivedBytes[from] } },
  } as unknown as DataServerForHost
  const raft = {
    term: 1,
    role: { type: 'follower' },
    leader: 'n2',
    limits: QUORUM_RAFT_LIMITS,
    rng: { next: () => 0 },
  }
  const ticker = new RaftTicker(server, { raft, step: () => {} } as unknown as RaftHost, asMillis(0))
  ticker.onLeaderHeard(asMillis(0), /* isIdle */ false)
  /** Runs this tick, and returns whether the follower now has the long timeout of bulk traffic. */
  const hasLongTimeoutAfterTick = (tick: number) => {
    ticker.onTimer(asMillis(tick * RAFT_TICK_MS))
    return raft.limits.electionTicksMin * RAFT_TICK_MS >= QUORUM_TIMING.bulkElectionMsMin
  }
  expect(hasLongTimeoutAfterTick(1)).toBe(false)
  // n3 becomes the leader. Its million bytes arrived earlier, and do not count.
  raft.leader = 'n3'
  expect(hasLongTimeoutAfterTick(2)).toBe(false)
  // The bytes that it sends from now on do count.
  receivedBytes['n3'] = 1_000_000 + QUORUM_TIMING.bulkBytesPerTickMin
  expect(hasLongTimeoutAfterTick(3)).toBe(true)
})
