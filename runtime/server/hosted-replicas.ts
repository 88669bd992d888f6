import type { ReplicaEvent } from '../../chain/events.ts'
import { asMillis, type ChainId, type Millis } from '../../protocol/ids.ts'
import type { DataServerPorts } from './ports.ts'
import type { HostedReplica } from './replica-host.ts'

/**
 * The replicas of a data server, by chain. They know the time only from here, because cores have no clock.
 */
export class HostedReplicas extends Map<ChainId, HostedReplica> {
  readonly #clock: DataServerPorts['clock']

  constructor(clock: DataServerPorts['clock']) {
    super()
    this.#clock = clock
  }

  /**
   * Tells every replica what time it is. A batch is handled only after this: a lease that lives at that
   * moment covers all reads of the batch, however long the process is paused before it answers them.
   */
  tellTime(): Millis {
    const nowMs = asMillis(this.#clock.nowMs())
    const wallMs = asMillis(this.#clock.wallMs)
    for (const host of this.values()) host.setClock(nowMs, wallMs)
    return nowMs
  }

  /** Gives one replica an event that came in no batch, and the time with it. */
  step(host: HostedReplica, event: ReplicaEvent): void {
    const nowMs = asMillis(this.#clock.nowMs())
    host.setClock(nowMs, asMillis(this.#clock.wallMs))
    host.step(event)
  }

  get areIdle(): boolean {
    return [...this.values()].every(({ isIdle }) => isIdle)
  }

  get haveReaders(): boolean {
    return [...this.values()].some(({ hasReaders }) => hasReaders)
  }

  stepAll(event: ReplicaEvent): void {
    for (const host of this.values()) this.step(host, event)
  }
}
