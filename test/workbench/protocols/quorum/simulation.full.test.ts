import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { QuorumHost } from '../../../../workbench/protocols/quorum/quorum-host.ts'
import { QuorumSnapshotStore } from '../../../../workbench/protocols/quorum/store-snapshot.ts'
import type { SimReplicaHostFactory } from '../../../../workbench/sim/replica-group-observer.ts'
import type { SimulationFailure } from '../../../../workbench/sim/result.ts'
import { type SimulationOptions, simulate } from '../../../../workbench/sim/simulate.ts'
import { staleLeaderRun } from './stale-leader-plan.ts'

const TIMEOUT_MS = 120_000
/** A test that needs a rare event tries at most this many seeds. */
const SEED_COUNT_MAX = 10

/** A broken leader that answers strong reads locally, even if another leader has been elected. */
class HostWithEndlessLease extends QuorumHost {
  override get leaseUntilMs(): number {
    return Number.POSITIVE_INFINITY
  }
}

const makeBrokenHost: SimReplicaHostFactory = (process) => (options) =>
  new HostWithEndlessLease({
    ...options,
    // The real lease protocol is off, so followers make no promise that would delay the next election.
    leases: 'none',
    rng: process.rng.fork(`quorum ${options.chain} ${process.incarnation}`),
  })

const failureOf = async (options: SimulationOptions) => (await simulate(options)).failure

/** Simulates the seeds from 1 to `seedCount`. Returns the first failure, or null if all of them pass. */
async function firstFailure(
  seedCount: number,
  options: (seed: number) => SimulationOptions,
): Promise<SimulationFailure | null> {
  for (let seed = 1; seed <= seedCount; seed++) {
    const failure = await failureOf(options(seed))
    if (failure !== null) return failure
  }
  return null
}

describe('simulated clusters with Raft or plain chain replication under faults', () => {
  test.each([
    ['raft', 1],
    ['raft', 7],
    ['raft-lease', 3],
    ['raft-lease', 5],
    ['raft-quorum-leases', 3],
    ['chain', 3],
  ] as const)('%s passes all checks with seed %i', { timeout: TIMEOUT_MS }, async (replication, seed) => {
    expect(await failureOf({ seed, replication, faultSeconds: 10, clients: 4 })).toBeNull()
  })

  test('a follower that lacks compacted entries installs the leader’s snapshot', {
    timeout: TIMEOUT_MS,
  }, async () => {
    // A follower calls this method once for each snapshot that it installs.
    const finishStaged = vi.spyOn(QuorumSnapshotStore.prototype, 'finishStaged')
    onTestFinished(() => finishStaged.mockRestore())
    for (let seed = 1; seed <= SEED_COUNT_MAX && finishStaged.mock.calls.length === 0; seed++) {
      const result = await simulate({
        seed,
        replication: 'raft',
        faultSeconds: 10,
        clients: 4,
        // The leader retains almost no entries, so a follower that falls behind needs a snapshot.
        shape: { retainedBytesMax: 100, thinkMs: [10, 100] },
      })
      expect(result.failure).toBeNull()
    }
    expect(finishStaged).toHaveBeenCalled()
  })
})

// In `staleLeaderRun`, a leader is cut off from its group but keeps its clients, while another is elected.
describe('the linearizability checker', () => {
  test('finds no violation with real leases, under the faults that expose a stale leader', {
    timeout: TIMEOUT_MS,
  }, async () => {
    const seedCount = 3
    expect(
      await firstFailure(seedCount, (seed) => ({ ...staleLeaderRun(seed), replication: 'raft-lease' })),
    ).toBeNull()
  })

  test('catches a leader that reads without confirming its leadership', { timeout: TIMEOUT_MS }, async () => {
    const failure = await firstFailure(SEED_COUNT_MAX, (seed) => ({
      ...staleLeaderRun(seed),
      replication: 'raft',
      makeHost: makeBrokenHost,
    }))
    expect(failure?.verdict?.conclusion).toBe('not-linearizable')
  })
})
