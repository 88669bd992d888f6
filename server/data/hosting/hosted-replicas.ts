import { CHAIN_LIMITS } from '../../../chain/extensions/limits.ts'
import type { ServerRegistration } from '../../../protocol/cluster.ts'
import type { Failure } from '../../../protocol/commands.ts'
import { asMillis, type ChainId, type Incarnation, type Millis } from '../../../protocol/ids.ts'
import type { HostedReplicaStatus } from '../../../protocol/status.ts'
import { UNDETECTED_SUSPEND_MS_MAX } from '../../../protocol/suspend-detector.ts'
import type { Logger } from '../../../runtime/logger.ts'
import type { ServerContext } from '../context.ts'
import type { DataServerEnvironment } from '../environment.ts'
import type { WallClockSensor } from '../health/clock-sensor.ts'
import type { RegistrationState } from '../membership/membership-options.ts'
import { LogMemoryBudget } from './log-memory-budget.ts'
import type { ReplicaHost, ReplicaHostEvent } from './replica-host.ts'
import { scrubStatus, storeFileStatus } from './store-status.ts'

/** Longest client-supplied chain name that we repeat in an error. */
const QUOTED_NAME_LENGTH_MAX = 64

/** The replicas of a data server, by chain. This class is their only source of the time and of the lease. */
export class HostedReplicas extends Map<ChainId, ReplicaHost> {
  readonly #wallClock: WallClockSensor
  readonly #clock: DataServerEnvironment['clock']
  readonly #memoryBudget: LogMemoryBudget
  #incarnation: Incarnation
  #leaseUntilMs = asMillis(0)
  registrationState: RegistrationState = 'unregistered'
  /** The time that was left on the lease at its last renewal. It is negative if the lease had expired. */
  #leaseMarginMs = 0
  #leaseExpiries = 0
  /** When the last suspension of the machine was noticed. */
  #wokeAtMs = Number.NEGATIVE_INFINITY
  /** False from the loss of the session until the next incarnation begins. */
  #hasSession = true

  constructor(server: ServerContext, wallClock: WallClockSensor) {
    super()
    this.#wallClock = wallClock
    this.#clock = server.environment.clock
    this.#memoryBudget = new LogMemoryBudget(
      server.options.limits?.retainedBytesMax ?? CHAIN_LIMITS.retainedBytesMax,
    )
    this.#incarnation = server.options.incarnation
  }

  /**
   * Adds a replica, and tells it the current state of the lease and the session.
   *
   * @param tellDamage - tells the replica whether it is damaged. It is called after the `lease` event.
   */
  add(hosted: ReplicaHost, tellDamage: () => void): void {
    const { chain } = hosted
    this.set(chain, hosted)
    this.#tellLease(chain)
    tellDamage()
    if (!this.#hasSession) this.stepChain(chain, { type: 'session-lost' })
  }

  // Time and events.

  /**
   * Updates the clock of every replica. This happens after a batch of requests has arrived and before it is
   * handled. If the lease is valid now, it was valid at a moment after each read of the batch began. That is
   * enough to answer those reads, even if the process is paused before it does so.
   */
  tellTime(): Millis {
    const nowMs = this.#readClock()
    const wallMs = this.#agreedWallMs(nowMs)
    for (const hosted of this.values()) hosted.setClock(nowMs, wallMs)
    return nowMs
  }

  /**
   * Updates the clock of one chain's replica, and returns that replica. Use it before a single event. For a
   * batch of requests, `tellTime` updates all clocks.
   */
  atPresentTime(chain: ChainId): ReplicaHost | undefined {
    const hosted = this.get(chain)
    if (hosted === undefined) return undefined
    const nowMs = this.#readClock()
    hosted.setClock(nowMs, this.#agreedWallMs(nowMs))
    return hosted
  }

  #agreedWallMs(nowMs: Millis): Millis {
    return asMillis(this.#wallClock.agreedWallMs(nowMs, this.#clock.wallMs))
  }

  /** Returns the time. If the machine was suspended, every lease ends before a replica learns that time. */
  #readClock(): Millis {
    const nowMs = asMillis(this.#clock.nowMs())
    const { wokeAtMs } = this.#clock
    if (wokeAtMs === this.#wokeAtMs) return nowMs
    this.#wokeAtMs = wokeAtMs
    // Mutant: lease-survives-suspension
    this.dropLease()
    for (const hosted of this.values()) hosted.onWoke?.(asMillis(wokeAtMs))
    return nowMs
  }

  /** Gives an event to the replica of a chain, if there is one here. */
  stepChain(chain: ChainId, event: ReplicaHostEvent): void {
    this.atPresentTime(chain)?.step(event)
  }

  stepAll(event: ReplicaHostEvent): void {
    for (const chain of this.keys()) this.stepChain(chain, event)
  }

  /** Drops the committed entries that no longer fit into the memory that all replicas share. */
  forgetEntries(): void {
    this.#memoryBudget.advance(this)
  }

  // Lease and session.

  /**
   * Gives all replicas a renewed lease, shortened by the longest suspension that can go unnoticed.
   * @param sentAtMs - when the renewal was requested. A suspension since then makes the lease void.
   */
  renewLease(grantedUntilMs: Millis, sentAtMs: number): void {
    const nowMs = this.#readClock()
    // Mutant: renewal-survives-suspension
    const isVoid = sentAtMs <= this.#wokeAtMs
    const untilMs = asMillis(isVoid ? 0 : Math.max(0, grantedUntilMs - UNDETECTED_SUSPEND_MS_MAX))
    if (this.#leaseUntilMs > 0) {
      this.#leaseMarginMs = this.#leaseUntilMs - nowMs
      if (this.#leaseMarginMs < 0) this.#leaseExpiries++
    }
    this.#leaseUntilMs = untilMs
    for (const chain of this.keys()) this.#tellLease(chain)
  }

  dropLease(): void {
    if (this.#leaseUntilMs === 0) return
    this.#leaseUntilMs = asMillis(0)
    for (const chain of this.keys()) this.#tellLease(chain)
  }

  /** Gives the lease to a replica. It reads the clock first, because that may end the lease. */
  #tellLease(chain: ChainId): void {
    const hosted = this.atPresentTime(chain)
    hosted?.step({ type: 'lease', untilMs: this.#leaseUntilMs })
  }

  loseSession(): void {
    this.dropLease()
    this.#hasSession = false
    this.stepAll({ type: 'session-lost' })
  }

  beginIncarnation(incarnation: Incarnation): void {
    this.#incarnation = incarnation
    this.#hasSession = true
    this.stepAll({ type: 'incarnation', incarnation })
  }

  get incarnation(): Incarnation {
    return this.#incarnation
  }

  // The state of the replicas, for the registration and the status.

  get holds(): ServerRegistration['holds'] {
    const holds: Record<ChainId, NonNullable<ReplicaHost['held']>> = {}
    for (const [chain, { held }] of this) if (held !== null) holds[chain] = held
    return holds
  }

  get leaseStatus() {
    return {
      leaseMs: Math.max(0, Math.round(this.#leaseUntilMs - this.#clock.nowMs())),
      leaseMarginMs: Math.round(this.#leaseMarginMs),
      leaseExpiries: this.#leaseExpiries,
      admitted: this.#hasSession && this.registrationState !== 'unregistered',
      hearsCoordinators: this.registrationState === 'connected',
    }
  }

  get statuses(): HostedReplicaStatus[] {
    return [...this.values()].map((hosted) => ({
      ...hosted.status,
      holdsData: hosted.held !== null,
      heldEpoch: hosted.held?.epoch ?? 0,
      storeBacklogBytes: hosted.store.overlayBytes,
      ...(hosted.store.file !== undefined && { file: storeFileStatus(hosted.store.file) }),
      ...(hosted.store.tableStatus !== undefined && { table: hosted.store.tableStatus }),
      scrub: scrubStatus(hosted.store),
      adoptedConfigurations: hosted.configurationCount ?? 0,
    }))
  }

  get areIdle(): boolean {
    return [...this.values()].every(({ isIdle }) => isIdle)
  }
}

export const chainNotHostedFailure = (chain: ChainId): Failure => ({
  type: 'failure',
  code: 'WRONG_CHAIN',
  message: `no replica of ${chain.slice(0, QUOTED_NAME_LENGTH_MAX)} is here`,
})

/** Logs an error if the replica has received, or found in its log, an entry that it cannot decode. */
export function logIfEntryUndecodable({ chain, status: { unreadable } }: ReplicaHost, logger: Logger): void {
  if (!unreadable) return
  logger.error(
    { event: 'unreadable', chain, seq: unreadable.seq },
    `${chain}: ${unreadable.text}. See "An entry that cannot be read" in docs/operating/DAMAGED-FILES.md`,
  )
}
