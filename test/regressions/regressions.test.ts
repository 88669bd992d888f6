/**
 * Seeds that once failed. Any code change may make a seed run differently, so each bug also has a test of its
 * own. These runs still exercise situations similar to the bug.
 */
import { describe, expect, test } from 'vitest'
import { type SimulationOptions, simulate } from '../../sim/simulate.ts'

interface Regression {
  readonly run: SimulationOptions
  readonly found: string
  /** Where the bug was, and the test that fails without the fix. */
  readonly cured: string
}

const REGRESSIONS: readonly Regression[] = [
  {
    run: { seed: 101_731 },
    found:
      'a late renewal of an incarnation that was over had the next incarnation dropped from its chain under a live lease',
    cured: 'server/membership/membership.ts; test/simulator/control/late-renewal.test.ts',
  },
  {
    run: { seed: 4 },
    found: 'a read that was sent between a sync and a write saw that write: the write overtook the sync',
    cured: 'coordinator/znodes/request-queue.ts; test/coordinator/znodes/request-queue.test.ts',
  },
  {
    run: { seed: 1082 },
    found: 'a write that close had overtaken was called definitely not done, and had happened',
    cured: 'client/coordinator/session.ts; test/client/coordinator/client.test.ts',
  },
  {
    run: { seed: 124, faults: ['crash', 'pause', 'partition', 'one-way', 'link-break'] },
    found: 'a manager back from an outage created a chain with members whose lives were over',
    cured: 'coordinator/manager-process/manager-loop.ts; test/simulator/control/manager-behind.test.ts',
  },
  {
    run: { seed: 10_468 },
    found: 'on a slow network no member had time enough to let a session in; 10587 as well',
    cured: 'client/coordinator/session.ts; test/simulator/control/slow-network.test.ts',
  },
  {
    run: { seed: 64 },
    found: 'what said that the last serving member had been one left the log before its store had it',
    cured: 'server/storage/chain-log.ts; test/server/chain-log.test.ts',
  },
  {
    run: { seed: 402_827 },
    found: 'the harness delivered what a cut had caught behind what was sent later',
    cured: 'sim/kernel/network.ts; test/simulator/network-order.test.ts',
  },
  {
    run: { seed: 401_160 },
    found: 'the harness took the refusal of a close for the end of the session',
    cured: 'sim/znode-client/znode-session.ts',
  },
  {
    run: { seed: 405_566 },
    found: 'the harness kept a link slow for a minute after it was healed',
    cured: 'sim/kernel/network.ts',
  },
  {
    run: { seed: 201_301 },
    found:
      'the harness gave the next incarnation of a client an answer to its last one: their calls have the same numbers',
    cured: 'sim/kernel/transport.ts; test/simulator/kernel.test.ts',
  },
  {
    run: { seed: 106 },
    found: 'the harness took a log given up for a snapshot as a source of the history',
    cured: 'sim/observer/chain-observer.ts',
  },
  {
    run: { seed: 105 },
    found:
      'the harness forbade an incarnation that was dropped already to hear late that it was handed off to',
    cured: 'sim/observer/chain-observer.ts',
  },
  {
    run: { seed: 401_220_055 },
    found: 'coordinators that had been restored gave a chain a second configuration of one epoch',
    cured: 'coordinator/manager/view.ts (newestSeen)',
  },
  {
    run: { seed: 401_226_541 },
    found: 'a server was never told of another one by coordinators that had been restored, and ignored it',
    cured: 'server/membership/membership.ts (meet)',
  },
  {
    run: { seed: 930_000_912 },
    found: 'a manager whose connection broke while it read the tree went on planning with an older view',
    cured: 'coordinator/manager-process/tree-mirror.ts; test/manager-process/tree-mirror.test.ts',
  },
  {
    run: { seed: 985_000_554 },
    found:
      'the harness took one answer of a tail for another, after a pause in which it had been asked to leave',
    cured: 'sim/server/sim-data-server.ts (askedOf)',
  },
  {
    run: { seed: 3_000_102_097 },
    found:
      'the observer checked the end of a move a second time, when restored coordinators committed it again',
    cured: 'sim/observer/chain-observer.ts (onConfig)',
  },
  {
    run: { seed: 3_000_109_078 },
    found: 'the observer counted the lease of a replica that its server had dropped with the chain',
    cured: 'sim/observer/replica-observer.ts',
  },
  {
    run: { seed: 4, redis: true },
    found: 'a cached reply was never invalidated, because another command had read the changed key',
    cured: 'redis/tracking.ts; test/redis/late-changes.test.ts',
  },
  {
    run: { seed: 3_200_100_058, redis: true },
    found: 'the model ran every EVALSHA of a transaction that got no reply, although NOSCRIPT is possible',
    cured: 'sim/redis/group-machine.ts (variantsOf)',
  },
  {
    run: { seed: 3_200_200_007, redis: true },
    found: 'RANDOMKEY failed with the error of a scan when slots left its server, instead of TRYAGAIN',
    cured: 'redis/keyspace.ts (chainsOf)',
  },
  {
    run: { seed: 3_612_001_629 },
    found: 'after a suspension, a client cached a new key until the end of a delegation from before it',
    cured: 'client/core/step.ts; test/client/core/cached-reads.test.ts',
  },
]

describe('what once failed', () => {
  for (const { run, found } of REGRESSIONS) {
    test(`seed ${run.seed}: ${found}`, async () => {
      const { failure } = await simulate({ redis: false, ...run })
      expect(failure).toBe(null)
    })
  }
})
