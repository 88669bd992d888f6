import { expect, test } from 'vitest'
import type { FaultPlan } from '../../../../workbench/sim/faults/plan.ts'
import { simulate } from '../../../../workbench/sim/simulate.ts'

// A tenth of the messages take up to 1.1 s, so healthy servers lose their sessions until the network is healed.
test.each([1, 2, 3, 4, 5, 6])(
  'the chains recover after slow messages have ended sessions: seed %i',
  async (seed) => {
    const plan: FaultPlan = {
      seed,
      durationMs: 10_000,
      clients: 2,
      kinds: ['scale-chains'],
      actions: [{ kind: 'scale-chains', atMs: 1000, fault: { type: 'scale-chains', chains: 3 } }],
      environment: {
        latencyUs: [20_000, 110_000],
        slowMessageShare: 0.1,
        breakAfterUs: [300_000, 1_000_000],
        fsyncUs: [200, 2_000],
        slowSyncShare: 0,
        clockRates: {},
      },
    }
    const shape = { sessionTimeoutMs: 1000, replicationFactor: 3 }
    expect((await simulate({ seed, plan, servers: 4, shape })).failure).toBeNull()
  },
  120_000,
)
