import type { ReplicaEvent } from '../../chain/events.ts'
import { ownKeyCount } from '../../chain/slots/slot-owner.ts'
import type { Replica } from '../../chain/state.ts'
import type { ServerRegistration } from '../../protocol/cluster.ts'
import { asMillis, type ChainId, type Incarnation, type Millis } from '../../protocol/ids.ts'
import type { HostedReplicaStatus } from '../../protocol/status.ts'
import type { DataServerPorts } from '../ports.ts'
import type { ChainLog } from '../storage/chain-log.ts'
import { type HostedReplica, ReplicaHost } from './replica-host.ts'

/** Bytes of one chain's changes that may wait for the disk of its store. */
const OVERLAY_BYTES_MAX = 192 * 1024 * 1024

/** The replicas of a data server, by chain. They learn the time and the server's lease only from here. */
export class HostedReplicas extends Map<ChainId, HostedReplica> {
  readonly #clock: DataServerPorts['clock']
  #lease = asMillis(0)
  /** Whether this incarnation has had a lease, and its session is not known to be gone. */
  #isAdmitted = false
  /** The rest of the lease at its last renewal. It is below 0 if the lease had run out. */
  #leaseMarginMs = 0
  #leaseExpiries = 0
  /** False from the loss of the session until the next incarnation begins. */
  #alive = true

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
    for (const hosted of this.values()) hosted.setClock(nowMs, wallMs)
    return nowMs
  }

  /** Gives one replica an event that came in no batch, and the time with it. */
  step(hosted: HostedReplica, event: ReplicaEvent): void {
    const nowMs = asMillis(this.#clock.nowMs())
    hosted.setClock(nowMs, asMillis(this.#clock.wallMs))
    hosted.step(event)
  }

  /** Gives an event to the replica of a chain, if there is one here. */
  stepChain(chain: ChainId, event: ReplicaEvent): void {
    const hosted = this.get(chain)
    if (hosted !== undefined) this.step(hosted, event)
  }

  /** Takes a new replica, and tells it what the others know of lease and session. */
  add(hosted: HostedReplica): void {
    this.set(hosted.chain, hosted)
    this.step(hosted, { type: 'lease', untilMs: this.#lease })
    if (!this.#alive) this.step(hosted, { type: 'session-lost' })
  }

  renewLease(untilMs: Millis): void {
    if (this.#lease > 0) {
      this.#leaseMarginMs = this.#lease - this.#clock.nowMs()
      if (this.#leaseMarginMs < 0) this.#leaseExpiries++
    }
    this.#lease = untilMs
    this.#isAdmitted = true
    this.stepAll({ type: 'lease', untilMs })
  }

  dropLease(how?: 'stays admitted'): void {
    if (how === undefined) this.#isAdmitted = false
    this.#lease = asMillis(0)
    this.stepAll({ type: 'lease', untilMs: this.#lease })
  }

  loseSession(): void {
    this.#lease = asMillis(0)
    this.#alive = false
    this.#isAdmitted = false
    this.stepAll({ type: 'session-lost' })
  }

  beginIncarnation(incarnation: Incarnation): void {
    this.#alive = true
    this.stepAll({ type: 'incarnation', incarnation })
  }

  /** Tells each replica how far the log has made its entries durable. */
  confirmDurable(log: ChainLog): void {
    for (const [chain, { position, rewrites }] of log.takeDurable(this.#keepsUp))
      this.stepChain(chain, { type: 'durable', position, rewrites })
  }

  /**
   * A store whose disk does not keep up would fill the memory. Until it has caught up, this replica confirms
   * no more entries. So nothing more commits, and the head soon answers OVERLOADED.
   */
  readonly #keepsUp = (chain: ChainId): boolean =>
    (this.get(chain)?.store.overlayBytes ?? 0) < OVERLAY_BYTES_MAX

  /** Returns the core of a chain's replica; null: there is none here, or another protocol keeps the copy. */
  replica(chain: ChainId): Replica | null {
    const hosted = this.get(chain)
    return hosted instanceof ReplicaHost ? hosted.replica : null
  }

  keyCount(chain: ChainId): number | null {
    const replica = this.replica(chain)
    if (replica === null) return this.get(chain)?.store.keyCount ?? null
    return ownKeyCount(replica)
  }

  get holds(): ServerRegistration['holds'] {
    const holds: Record<ChainId, NonNullable<HostedReplica['held']>> = {}
    for (const [chain, { held }] of this) if (held !== null) holds[chain] = held
    return holds
  }

  get leaseStatus() {
    return {
      leaseMs: Math.max(0, Math.round(this.#lease - this.#clock.nowMs())),
      leaseMarginMs: Math.round(this.#leaseMarginMs),
      leaseExpiries: this.#leaseExpiries,
      admitted: this.#alive && this.#isAdmitted,
    }
  }

  get statuses(): HostedReplicaStatus[] {
    return [...this.values()].map((hosted) => ({
      ...hosted.status,
      holdsData: hosted.held !== null,
      heldEpoch: hosted.held?.epoch ?? 0,
      storeBacklogBytes: hosted.store.overlayBytes,
    }))
  }

  get areIdle(): boolean {
    return [...this.values()].every(({ isIdle }) => isIdle)
  }

  get haveReaders(): boolean {
    return [...this.values()].some(({ hasReaders }) => hasReaders)
  }

  stepAll(event: ReplicaEvent): void {
    for (const hosted of this.values()) this.step(hosted, event)
  }
}
