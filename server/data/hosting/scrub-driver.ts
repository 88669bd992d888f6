/**
 * The server's part in scrubs (docs/internals/scrub.md). It tells the replicas how fast they may scrub,
 * and it checks the rows of replicas that no peer compares. Such a replica is out of its chain, or its
 * protocol cannot compare rows.
 */

import { CHAIN_LIMITS } from '../../../chain/extensions/limits.ts'
import { isStepDue } from '../../../chain/extensions/scrub/pace.ts'
import type { ScrubbedMember, ScrubConditions } from '../../../chain/extensions/scrub/scrub-state.ts'
import { newScrubState, type ScrubState } from '../../../chain/extensions/scrub/scrub-state.ts'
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
/** A replica begins no further step once a tick has taken this long. The scheduler runs the rest. */
const TICK_WORK_MS = 10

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
  readonly #states = new WeakMap<ReplicaHost, ScrubState>()
  readonly #queue: WorkQueue
  #answerCount = 0

  constructor(server: DataServerForScrubs) {
    this.#server = server
    this.#limits = { ...CHAIN_LIMITS, ...server.options.limits }
    this.#queue = server.scheduler.queue(() => this.#takeSteps(() => !this.#queue.isOver))
  }

  /** @param stepMs - the time since the last tick. */
  onTick(stepMs: number): void {
    const { native, local, replicas } = this.#server
    const answerCount = native.times.answerCount + local.times.answerCount
    this.isBusy = 1000 * (answerCount - this.#answerCount) >= BUSY_REQUESTS_PER_SECOND * stepMs
    this.#answerCount = answerCount
    this.runningCount = 0
    for (const { store } of replicas.values()) if (store.scrubProgress?.isRunning) this.runningCount++
    this.#scrubDevices()
    for (const [, member] of this.#uncomparedMembers()) planScrubSteps(member, this, [member.self])
    const { clock } = this.#server.environment
    this.#takeSteps(({ nowMs }) => clock.nowMs() - nowMs < TICK_WORK_MS)
  }

  #scrubDevices(): void {
    const { replicas, damage, hasStorageFailed } = this.#server
    if (hasStorageFailed()) return
    for (const { chain, store } of replicas.values())
      if (store.scrubProgress !== undefined)
        store.file?.deviceScrub.follow(store.scrubProgress, this, (reason) =>
          damage.onRewritten(chain, reason),
        )
  }

  #takeSteps(mayWork: (member: ScrubbedMember) => boolean): void {
    for (const [chain, member] of this.#uncomparedMembers()) {
      const reason = scrubOwnRows(member, () => mayWork(member))
      if (reason !== null) this.#server.damage.report(chain, reason)
      else if (isStepDue(member) && !mayWork(member)) this.#queue.wake()
    }
  }

  /** Yields the replicas that check only their own rows, each with its chain. */
  *#uncomparedMembers(): Generator<[ChainId, ScrubbedMember], void> {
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
