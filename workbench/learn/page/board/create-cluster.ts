/** Creates the simulated cluster for a run of the page. */

import type { ReplicaEvent } from '../../../../chain/events.ts'
import { asKey } from '../../../../protocol/ids.ts'
import { ChainHost } from '../../../../server/data/chain-host/host.ts'
import type { ReplicaHostOptions } from '../../../../server/data/hosting/host-options.ts'
import { stepWithBrokenRule } from '../../../sim/broken/broken-replica.ts'
import type { BreakableRule, BrokenReplicaBehaviour } from '../../../sim/broken/rule.ts'
import { SimCluster } from '../../../sim/cluster.ts'
import type { SimClusterShape } from '../../../sim/cluster-shape.ts'
import type { SimEnvironment } from '../../../sim/faults/plan.ts'
import { Rng } from '../../../sim/kernel/rng.ts'
import type { SimReplicaHostFactory } from '../../../sim/replica-group-observer.ts'
import type { SimulationFailure } from '../../../sim/result.ts'
import { PAGE_RULES } from './mutants.ts'
import { type BoardOptions, SLOW_MOTION_LEASE_MS } from './options.ts'

/** The longest link latency that the usual timeouts allow for. Slower links stretch them in proportion. */
const LATENCY_MS_AT_PACE_1 = 10
/** The page runs in slow motion, so the timeouts are stretched by at least this factor. */
const PACE_MIN = 2
const SPARES_MAX = 3

/** A cut link stays open for one or two seconds, as with TCP. Then both ends close it. */
const BREAK_AFTER_US = [1_000_000, 2_000_000] as const

/** @param hasBooted - the rule is left out only after the boot, so that runs with and without it begin alike. */
export function createVisitorSimCluster(
  options: BoardOptions,
  onFailure: (failure: SimulationFailure) => void,
  hasBooted: () => boolean,
): SimCluster {
  const broken: BreakableRule | null = options.mutant === null ? null : PAGE_RULES[options.mutant]
  const tailReadsOnly = options.replication === 'chain'
  return new SimCluster({
    shape: shapeOf(options),
    environment: environmentOf(options),
    rng: new Rng(options.seed).fork('page'),
    onFailure,
    oneCopySuffices: true,
    ...(broken?.replica === undefined
      ? {}
      : { makeHost: brokenHosts(broken.replica, tailReadsOnly, hasBooted) }),
  })
}

/** Creates replica hosts in which the given rule is switched off. */
const brokenHosts =
  (broken: BrokenReplicaBehaviour, tailReadsOnly: boolean, isActive: () => boolean): SimReplicaHostFactory =>
  () =>
  (options) =>
    new BrokenHost({ ...options, tailReadsOnly }, () => (isActive() ? broken : {}))

class BrokenHost extends ChainHost {
  readonly #broken: () => BrokenReplicaBehaviour

  constructor(
    options: ReplicaHostOptions & { readonly tailReadsOnly?: boolean },
    broken: () => BrokenReplicaBehaviour,
  ) {
    super(options)
    this.#broken = broken
  }

  protected override stepCore(event: ReplicaEvent): void {
    stepWithBrokenRule(this.#broken(), this.replica, event, this)
  }
}

/** Returns the factor by which the timeouts are stretched. */
const paceOf = ({ latencyMs }: BoardOptions): number => Math.max(PACE_MIN, latencyMs / LATENCY_MS_AT_PACE_1)

function shapeOf(options: BoardOptions): Partial<SimClusterShape> {
  const { coordinators, servers, chains, replicationFactor, clients, durability, replication } = options
  const { sessionTimeoutMs, snapshotEntries } = options
  return {
    coordinators,
    servers,
    chains,
    replicationFactor,
    clients,
    durability,
    replication,
    sessionTimeoutMs,
    steadyLeaseMs: SLOW_MOTION_LEASE_MS,
    // A server that noticed being cut off would stop answering by itself, and hide why leases are needed.
    noticesCutOff: false,
    // The page shows each step of the cores, and can switch their rules off. The fast path bypasses them.
    hasFastPath: false,
    rests: false,
    snapshotEntries,
    serversMax: servers + SPARES_MAX,
    thinkMs: [200, 1500],
    // This is a share: either no client writes without a session, or all do.
    plainClients: options.exactlyOnce ? 0 : 1,
    // Clients listen at the tail from the start. A real client would begin after three writes this slow.
    listens: 'always',
    ...(options.mirror && {
      cachingClients: 1 / clients, // the share that equals one client
      mirroringClients: 1,
      // Without this, every mirror would count as late, because the page runs in slow motion.
      trustedCaches: true,
      mirroredPrefix: asKey('x'),
      mirrorUnreadMs: Infinity,
      delegationMs: SLOW_MOTION_LEASE_MS,
    }),
    pace: paceOf(options),
  }
}

/** Returns the times, in microseconds, that lie `percent` below and above a mean. */
function rangeUsAround(meanMs: number, { percent }: { readonly percent: number }): [number, number] {
  const usPerMs = 1000
  const spread = (usPerMs * percent) / 100
  return [meanMs * (usPerMs - spread), meanMs * (usPerMs + spread)]
}

function environmentOf({ latencyMs, fsyncMs }: BoardOptions): SimEnvironment {
  return {
    latencyUs: rangeUsAround(latencyMs, { percent: 50 }),
    slowMessageShare: 0,
    breakAfterUs: BREAK_AFTER_US,
    fsyncUs: rangeUsAround(fsyncMs, { percent: 25 }),
    slowSyncShare: 0,
    clockRates: {},
  }
}
