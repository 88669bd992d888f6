/**
 * The server's part in scrubs (docs/architecture/damage.md). It tells the replicas how fast they may scrub,
 * and it scrubs those that nobody compares: they are out of their chain, or their protocol cannot compare.
 */

import { CHAIN_LIMITS } from '../../chain/extensions/limits.ts'
import type { ScrubConditions } from '../../chain/extensions/scrub/scrub-state.ts'
import { newScrubState, type ScrubState } from '../../chain/extensions/scrub/scrub-state.ts'
import { scrubOwnRows } from '../../chain/extensions/scrub/steps.ts'
import type { ChainLimits } from '../../chain/limits.ts'
import { asMillis } from '../../protocol/ids.ts'
import type { InProcessRequests } from '../clients/local-calls.ts'
import type { NativeProtocolListener } from '../clients/native-listener.ts'
import type { ServerContext } from '../context.ts'
import type { DamageTracker } from './damage-tracker.ts'
import type { HostedReplicas } from './hosted-replicas.ts'
import type { ReplicaHost } from './replica-host.ts'

/** A server counts as busy from this rate of its clients' requests. */
const BUSY_REQUESTS_PER_SECOND = 200
/** At one tick, no further step begins after this long. */
const TICK_WORK_MS = 10

export interface DataServerForScrubs extends ServerContext {
  readonly replicas: Pick<HostedReplicas, 'values'>
  readonly damage: DamageTracker
  readonly local: Pick<InProcessRequests, 'times'>
  readonly native: Pick<NativeProtocolListener, 'times'>
}

export class ScrubDriver implements ScrubConditions {
  order: string | null = null
  isBusy = false
  runningCount = 0
  readonly #server: DataServerForScrubs
  readonly #limits: ChainLimits
  readonly #states = new WeakMap<ReplicaHost, ScrubState>()
  #answerCount = 0

  constructor(server: DataServerForScrubs) {
    this.#server = server
    this.#limits = { ...CHAIN_LIMITS, ...server.options.limits }
  }

  /** @param sinceMs - the time since the last tick. */
  onTick(sinceMs: number): void {
    const { native, local, replicas } = this.#server
    const answerCount = native.times.answerCount + local.times.answerCount
    this.isBusy = 1000 * (answerCount - this.#answerCount) >= BUSY_REQUESTS_PER_SECOND * sinceMs
    this.#answerCount = answerCount
    this.runningCount = 0
    for (const hosted of replicas.values()) {
      if (hosted.store.scrubProgress?.isRunning) this.runningCount++
      if (!hosted.scrubsItself) this.#scrubOwnRows(hosted)
    }
  }

  #scrubOwnRows(hosted: ReplicaHost): void {
    const { id, damage, environment, hasStorageFailed } = this.#server
    const { chain, store } = hosted
    if (damage.reasonFor(chain) !== null || hasStorageFailed() || store.isReceivingSnapshot) return
    const scrub = this.#states.get(hosted) ?? newScrubState()
    this.#states.set(hosted, scrub)
    const [nowMs, wallMs] = [asMillis(environment.clock.nowMs()), asMillis(environment.clock.wallMs)]
    const member = { self: id, store, limits: this.#limits, nowMs, wallMs, scrub }
    const reason = scrubOwnRows(member, this, () => environment.clock.nowMs() - nowMs < TICK_WORK_MS)
    if (reason !== null) damage.report(chain, reason)
  }
}
