/** The Redis part of a run: listeners and proxies on the data servers, their clients, and the last checks. */

import { SLOT_COUNT } from '../../../protocol/slots.ts'
import { CLOCK_DRIFT_FRACTION_MAX } from '../../../protocol/timers.ts'
import type { SimCluster } from '../cluster.ts'
import type { SimProcessAndNetwork } from '../control/session-environment.ts'
import { hasHangingDisks, hasLossyLinks } from '../faults/bad-environments.ts'
import type { FaultPlan } from '../faults/plan.ts'
import { advanceTimeUntilOrFail } from '../finish.ts'
import type { Rng } from '../kernel/rng.ts'
import type { RedisWorkloadResult } from '../result.ts'
import { describeChainConfig } from '../rules/configurations.ts'
import { SimCacheClient } from './cache-client.ts'
import { checkKeyGroupHistory } from './check-group.ts'
import type { SimRedisClient } from './client.ts'
import { RedisWorkloadContext } from './context.ts'
import { drainMicrotasks } from './drain-microtasks.ts'
import { KeyClient } from './key-client.ts'
import { LedgerClient } from './ledger-client.ts'
import { createSimRedisServerExtension } from './listener.ts'
import { MessageClient } from './message-client.ts'
import type { RedisOperation } from './operation.ts'
import { PipelinedWriteClient } from './pipelined-write-client.ts'
import { ScanClient } from './scan-client.ts'
import { KeyspaceSubscriber } from './subscriber.ts'

/** Number of the clients that a `RedisWorkload` adds. */
export const REDIS_CLIENT_COUNT = 14
const DONE_WITHIN_S = 120
/** The name of the client that sends the long requests. */
const LEDGER_CLIENT_NAME = 'ledger-1'
/**
 * Extra tolerance for expiry times. It is needed because wall clocks show whole milliseconds, and a server
 * reads its clock only once for several requests.
 */
const CLOCK_STEP_US = 2_000

/**
 * If all disks hang or all links lose packets, the manager replaces two members before it learns that this
 * does not help. It may begin to replace a third one before the second has recovered.
 */
const FUTILE_DROPS_MAX = 3

/** Draws which servers are proxies: all, none or some of them. */
export function drawProxyModePredicate(rng: Rng): (server: string) => boolean {
  const share = rng.pick([0, 0.5, 0.5, 1, 1])
  return (server) => rng.fork(server).chance(share)
}

export const createRedisExtensionFactory =
  (isProxy: (server: string) => boolean) => (processAndNetwork: SimProcessAndNetwork) =>
    createSimRedisServerExtension(processAndNetwork, isProxy(processAndNetwork.process.name))

export class RedisWorkload {
  readonly #context: RedisWorkloadContext
  readonly #rng: Rng
  readonly #clients: readonly SimRedisClient[]
  readonly #scanner: ScanClient
  #initialConfigsText = ''

  /** Adds the Redis clients to a cluster whose servers were created with `createRedisExtensionFactory`. */
  constructor(cluster: SimCluster, rng: Rng, isProxy: (server: string) => boolean) {
    const context = new RedisWorkloadContext(cluster, rng.fork('groups'), isProxy)
    const hasProxy = context.servers.some(isProxy)
    const thinkMs = rng.pick([
      [20, 400],
      [50, 1_500],
    ] as const)
    const database = rng.pick([0, 0, 2])
    const keyClients = [1, 2, 3, 4].map((number) => {
      const mode = hasProxy && number <= 3 ? 'plain' : 'cluster'
      return new KeyClient(context, `redis-${number}`, {
        mode,
        thinkMs,
        database: mode === 'plain' ? database : 0,
      })
    })
    this.#context = context
    this.#rng = rng
    this.#scanner = new ScanClient(context, 'scanner-1')
    this.#clients = [
      ...keyClients,
      new PipelinedWriteClient(context, 'stream-1'),
      this.#scanner,
      new ScanClient(context, 'scanner-2'),
      ...[1, 2].map((number) => new SimCacheClient(context, `cache-${number}`)),
      ...[1, 2].map((number) => new KeyspaceSubscriber(context, `subscriber-${number}`)),
      ...[1, 2].map((number) => new MessageClient(context, `messages-${number}`)),
      new LedgerClient(context, LEDGER_CLIENT_NAME),
    ]
    cluster.pluggableClients.push(...this.#clients)
    cluster.scheduler.drainPromises = drainMicrotasks
  }

  /** Called when the faults begin. */
  onBegun(): void {
    this.#initialConfigsText = this.#configsText
  }

  /**
   * Called when the faults are over. If there were none, it checks that long requests have not changed any
   * chain. With bad disks or links, it allows `FUTILE_DROPS_MAX` dropped members in each chain.
   */
  onHealed({ actions }: FaultPlan): void {
    const { cluster } = this.#context
    this.#context.phase = 'healed'
    // The manager reorders a chain that spans sites even without a fault.
    const shouldStayUnchanged = actions.length === 0 && cluster.shape.sites === undefined
    const isEnvironmentHealthy = !hasHangingDisks(cluster.diskModel) && !hasLossyLinks(cluster.network.model)
    const hasChurned = isEnvironmentHealthy
      ? this.#configsText !== this.#initialConfigsText
      : cluster.chains.some((chain) => cluster.observer.chains.dropCount(chain) > FUTILE_DROPS_MAX)
    if (shouldStayUnchanged && hasChurned)
      this.#context.fail(
        LEDGER_CLIENT_NAME,
        'no request gets a member dropped or demoted',
        `${this.#initialConfigsText} became ${this.#configsText}`,
      )
  }

  get #configsText(): string {
    const { cluster } = this.#context
    return cluster.chains
      .flatMap((chain) => cluster.config(chain) ?? [])
      .map(describeChainConfig)
      .join(', ')
  }

  /** Runs the final checks of every client: each request is answered, and each expected message arrives. */
  async finish(): Promise<void> {
    this.#context.phase = 'ending'
    await this.#untilDone()
  }

  /**
   * Tests FLUSHALL. If a proxy runs it, slots move between chains at the same time. No client may use the
   * keys afterwards.
   */
  async flushAll(): Promise<void> {
    const { cluster, servers, isProxy } = this.#context
    if (cluster.failure !== null) return
    const firstSlot = this.#rng.below(SLOT_COUNT / 2)
    if (servers.some(isProxy))
      cluster.operator.moveSlots(this.#rng.pick(cluster.chains), [[firstSlot, firstSlot + SLOT_COUNT / 2]])
    cluster.scheduler.expectPromises()
    void this.#scanner.flushAll(this.#rng.scale(20, 1_000))
    await this.#untilDone()
  }

  async #untilDone(): Promise<void> {
    const waiting = () => this.#clients.find(({ waitsFor }) => waitsFor !== null)
    const what = () => `${waiting()?.name} waits for ${waiting()?.waitsFor}`
    await advanceTimeUntilOrFail(this.#context.cluster, what, DONE_WITHIN_S, () => waiting() === undefined)
  }

  /** Checks the history of each group of keys, unless the run has failed before. */
  check(plan: FaultPlan): RedisWorkloadResult {
    const { cluster, groups, model, sentCommands } = this.#context
    const clockErrorUs = this.#clockErrorUs(plan)
    let undecided = 0
    for (const { operations, tags } of groups.all) {
      if (cluster.failure !== null) break
      const verdict = checkKeyGroupHistory(model, operations, clockErrorUs)
      if (verdict.outcome === 'unknown') undecided++
      if (verdict.outcome !== 'not-linearizable') continue
      const what = `Redis keys ${tags.join(' and ')}: no order of the commands explains their replies`
      cluster.failure = { kind: 'history', what, details: verdict.details, atSeconds: null, verdict: null }
    }
    const all = groups.all.flatMap(({ operations }) => operations)
    const count = (wanted: RedisOperation['outcome']) =>
      all.filter(({ outcome }) => outcome === wanted).length
    const operations = { ok: count('done'), failed: count('refused'), unknown: count('open') }
    return { operations, undecided, commands: [...sentCommands].sort() }
  }

  /** Returns a bound on the distance of any server's wall clock from the true time. */
  #clockErrorUs({ kinds, actions }: FaultPlan): number {
    const jumpsMs = actions.reduce(
      (sum, { fault }) => sum + (fault.type === 'wall-jump' ? Math.abs(fault.ms) : 0),
      0,
    )
    // The fault `clock-rate` makes a clock fast or slow by less than half of the tolerated drift.
    const driftUs = kinds.includes('clock-rate') ? (this.#context.nowUs * CLOCK_DRIFT_FRACTION_MAX) / 2 : 0
    return CLOCK_STEP_US + jumpsMs * 1000 + driftUs
  }
}
