/**
 * The server's part in scrubs (docs/internals/scrub.md). It has three jobs:
 * - It tells the replicas the conditions that decide how fast they may scrub.
 * - It lets each store check its file on the storage device.
 * - It checks the rows of *uncompared* replicas, which no peer compares with its own rows. Such a replica is
 *   not a member of its chain, or its protocol cannot compare rows.
 */

import { CHAIN_LIMITS } from '../../../chain/extensions/limits.ts'
import { isStepDue } from '../../../chain/extensions/scrub/pace.ts'
import {
  newScrubState,
  type ScrubbedMember,
  type ScrubConditions,
  type ScrubState,
} from '../../../chain/extensions/scrub/scrub-state.ts'
import { planScrubSteps, scrubOwnRows } from '../../../chain/extensions/scrub/steps.ts'
import type { ChainLimits } from '../../../chain/limits.ts'
import { asMillis, type ChainId } from '../../../protocol/ids.ts'
import type { LocalCalls } from '../clients/local-calls.ts'
import type { NativeProtocolListener } from '../clients/native-listener.ts'
import type { ServerContext } from '../context.ts'
import type { ClientWorkScheduler, WorkQueue } from '../scheduler.ts'
import type { DamageTracker } from './damage-tracker.ts'
import type { HostedReplicas } from './hosted-replicas.ts'
import type { ReplicaHost } from './replica-host.ts'

/** A server counts as busy if it answers at least this many client requests per second. */
const BUSY_REQUESTS_PER_SECOND = 200
/** In one tick, a replica begins scrub steps only for this long. The scheduler runs its remaining steps. */
const TICK_WORK_MS_MAX = 10

export interface DataServerForScrubs extends ServerContext {
  readonly scheduler: Pick<ClientWorkScheduler, 'queue'>
  readonly replicas: Pick<HostedReplicas, 'values'>
  readonly damage: DamageTracker
  readonly local: Pick<LocalCalls, 'times'>
  readonly native: Pick<NativeProtocolListener, 'times'>
}

export class ScrubDriver implements ScrubConditions {
  order: string | null = null
  isBusy = false
  runningCount = 0
  readonly #server: DataServerForScrubs
  readonly #limits: ChainLimits
  /** The scrub state of each uncompared replica. */
  readonly #states = new WeakMap<ReplicaHost, ScrubState>()
  /** Runs the steps for which a tick had no time left. */
  readonly #queue: WorkQueue
  /** How many client requests the server had answered at the last tick. */
  #lastAnswerCount = 0

  constructor(server: DataServerForScrubs) {
    this.#server = server
    this.#limits = { ...CHAIN_LIMITS, ...server.options.limits }
    this.#queue = server.scheduler.queue(() => this.#takeSteps(() => !this.#queue.isOver))
  }

  /**
   * Updates the conditions, and continues the scrubs that are due.
   * @param elapsedMs - the time since the last tick.
   */
  onTick(elapsedMs: number): void {
    const { native, local, replicas } = this.#server
    const answerCount = native.times.answerCount + local.times.answerCount
    this.isBusy = 1000 * (answerCount - this.#lastAnswerCount) >= BUSY_REQUESTS_PER_SECOND * elapsedMs
    this.#lastAnswerCount = answerCount
    this.runningCount = 0
    for (const { store } of replicas.values()) if (store.scrubProgress?.isRunning) this.runningCount++
    this.#scrubDevices()
    for (const [, replica] of this.#uncomparedReplicas()) planScrubSteps(replica, this, [replica.self])
    const { clock } = this.#server.environment
    this.#takeSteps(({ nowMs: startedAtMs }) => clock.nowMs() - startedAtMs < TICK_WORK_MS_MAX)
  }

  /** Lets each store continue to check its file on the device. Each scrub of the rows starts such a check. */
  #scrubDevices(): void {
    const { replicas, damage, hasStorageFailed } = this.#server
    if (hasStorageFailed()) return
    for (const { chain, store } of replicas.values())
      if (store.scrubProgress !== undefined)
        store.file?.deviceScrub.follow(store.scrubProgress, this, (reason) =>
          damage.onRewritten(chain, reason),
        )
  }

  /** Takes the due steps of each uncompared replica while `mayWork` holds, and schedules the rest. */
  #takeSteps(mayWork: (replica: ScrubbedMember) => boolean): void {
    for (const [chain, replica] of this.#uncomparedReplicas()) {
      const damageReason = scrubOwnRows(replica, () => mayWork(replica))
      if (damageReason !== null) this.#server.damage.report(chain, damageReason)
      else if (isStepDue(replica) && !mayWork(replica)) this.#queue.wake()
    }
  }

  /**
   * Yields the uncompared replicas whose stores can be scrubbed now, each with its chain. A replica's `nowMs`
   * is the time at which it is yielded.
   */
  *#uncomparedReplicas(): Generator<[ChainId, ScrubbedMember], void> {
    const { id, replicas, damage, environment, hasStorageFailed } = this.#server
    for (const hosted of replicas.values()) {
      const { chain, store } = hosted
      if (hosted.scrubsItself || damage.reasonFor(chain) !== null) continue
      if (hasStorageFailed() || store.isReceivingSnapshot) continue
      const scrub = this.#states.get(hosted) ?? newScrubState()
      this.#states.set(hosted, scrub)
      const nowMs = asMillis(environment.clock.nowMs())
      const wallMs = asMillis(environment.clock.wallMs)
      yield [chain, { self: id, store, limits: this.#limits, nowMs, wallMs, scrub }]
    }
  }
}
