import { describe, expect, test } from 'vitest'
import { QuorumHost } from '../../../../workbench/protocols/quorum/quorum-host.ts'
import type { SimReplicaHostFactory } from '../../../../workbench/sim/replica-group-observer.ts'
import { type SimulationOptions, simulate } from '../../../../workbench/sim/simulate.ts'
import { staleLeaderRun } from './stale-leader-plan.ts'

const TIMEOUT_MS = 120_000

/** A broken leader that answers strong reads locally, even if another leader has been elected. */
class HostWithEndlessLease extends QuorumHost {
  override get leaseUntilMs(): number {
    return Number.POSITIVE_INFINITY
  }
}

const makeBrokenHost: SimReplicaHostFactory = (process) => (options) =>
  new HostWithEndlessLease({
    ...options,
    lease: false,
    rng: process.rng.fork(`quorum ${options.chain} ${process.incarnation}`),
  })

const failureOf = async (options: SimulationOptions) => (await simulate(options)).failure

/** Returns the failure that the first failing seed finds. */
async function firstFailureKind(
  seeds: number,
  options: (seed: number) => SimulationOptions,
): Promise<string | null> {
  for (let seed = 1; seed <= seeds; seed++) {
    const failure = await failureOf(options(seed))
    if (failure !== null) return failure.kind
  }
  return null
}

describe('whole clusters of the other replications under faults', () => {
  test.each([
    ['raft', 1],
    ['raft', 7],
    ['raft-lease', 3],
    ['raft-lease', 5],
    ['chain', 3],
  ] as const)('%s passes all checks with seed %i', { timeout: TIMEOUT_MS }, async (replication, seed) => {
    expect(await failureOf({ seed, replication, faultSeconds: 10, clients: 4 })).toBeNull()
  })

  test('a follower that lacks compacted entries takes over the leader’s state', {
    timeout: TIMEOUT_MS,
  }, async () => {
    let snapshotsInstalled = 0
    for (let seed = 1; seed <= 10 && snapshotsInstalled === 0; seed++) {
      const result = await simulate({
        seed,
        replication: 'raft',
        faultSeconds: 10,
        clients: 4,
        shape: { retainedBytesMax: 100, thinkMs: [10, 100] },
        trace: (_, __, what) => {
          if (what.includes('takes over')) snapshotsInstalled++
        },
      })
      expect(result.failure).toBeNull()
    }
    expect(snapshotsInstalled).toBeGreaterThan(0)
  })
})

describe('the checker', () => {
  test('finds no violation if a restarted voter waits as long as a lease may last', {
    timeout: TIMEOUT_MS,
  }, async () => {
    expect(
      await firstFailureKind(3, (seed) => ({ ...staleLeaderRun(seed), replication: 'raft-lease' })),
    ).toBeNull()
  })

  test('catches a leader that reads without confirming its leadership', { timeout: TIMEOUT_MS }, async () => {
    const kind = await firstFailureKind(10, (seed) => ({
      ...staleLeaderRun(seed),
      replication: 'raft',
      makeHost: makeBrokenHost,
    }))
    expect(kind).toBe('history')
  })
})
