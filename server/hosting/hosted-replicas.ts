import type { WriteAheadLogRecord } from '../../chain/events.ts'
import { noOpProgramRunner } from '../../chain/extensions/programs/programs.ts'
import { CHAIN_LIMITS } from '../../chain/limits.ts'
import { DamagedRowError } from '../../chain/store/clean-store.ts'
import { type ChainConfig, findMember } from '../../protocol/chain-config.ts'
import type { ServerRegistration } from '../../protocol/cluster.ts'
import type { Failure } from '../../protocol/commands.ts'
import {
  asMillis,
  type ChainId,
  type Epoch,
  type Incarnation,
  type LogPosition,
  type Millis,
} from '../../protocol/ids.ts'
import type { HostedReplicaStatus, StoreFileStatus } from '../../protocol/status.ts'
import { UNDETECTED_SUSPEND_MS_MAX } from '../../protocol/suspend-detector.ts'
import { asError } from '../../runtime/as-error.ts'
import type { Logger } from '../../runtime/logger.ts'
import type { ChainWalRecord } from '../../storage/chain-log/chain-records.ts'
import { DeferredApplyStore } from '../../storage/deferred-store.ts'
import type { CompactableFile } from '../../storage/durable-store.ts'
import type { DataServerComponents } from '../context.ts'
import type { DataServerEnvironment } from '../environment.ts'
import type { RegistrationState } from '../membership/membership-ports.ts'
import { CommittedEntryMemoryBudget } from './log-memory-budget.ts'
import type { ReplicaHost, ReplicaHostEvent } from './replica-host.ts'
import { scrubStatus } from './scrub-driver.ts'

/** Longest client-supplied chain name that we repeat in an error. */
const NAME_SHOWN = 64

/**
 * The replicas of a data server, by chain. This class opens and removes them, and is their only source of the
 * time and of the server's lease.
 */
export class HostedReplicas extends Map<ChainId, ReplicaHost> {
  readonly #server: DataServerComponents
  readonly #clock: DataServerEnvironment['clock']
  readonly #window: CommittedEntryMemoryBudget
  #incarnation: Incarnation
  #lease = asMillis(0)
  standing: RegistrationState = 'unregistered'
  /** The time that was left on the lease at its last renewal. It is negative if the lease had expired. */
  #leaseMarginMs = 0
  #leaseExpiries = 0
  /** When the last suspension of the machine was noticed. */
  #wokeAtMs = Number.NEGATIVE_INFINITY
  /** False from the loss of the session until the next incarnation begins. */
  #alive = true

  constructor(server: DataServerComponents) {
    super()
    this.#server = server
    this.#clock = server.ports.clock
    this.#window = new CommittedEntryMemoryBudget(
      server.options.limits?.retainedBytesMax ?? CHAIN_LIMITS.retainedBytesMax,
    )
    this.#incarnation = server.options.incarnation
  }

  // Opening and removing.

  /** Opens every chain that has a store or records here. @throws if a store cannot be opened. */
  restore(records: Iterable<ChainWalRecord>): void {
    const { log, ports, view } = this.#server
    const byChain = log.collect(records)
    for (const chain of new Set([...byChain.keys(), ...ports.storedChains()])) {
      if (view.isRemoved(chain)) {
        this.remove(chain)
        continue
      }
      const hosted = this.#openUnlessDamaged(chain, byChain.get(chain) ?? [])
      if (hosted !== null) logIfEntryUndecodable(hosted, ports.logger)
    }
    this.#server.damage.tellReplicas()
  }

  /**
   * Opens a replica, and restores it if `records` are given. A store that is too damaged to be opened is set
   * aside, and the replica starts with an empty one.
   *
   * @returns null if the replica stays out (see `#staysOut`).
   */
  #openUnlessDamaged(chain: ChainId, records: readonly WriteAheadLogRecord[] | null): ReplicaHost | null {
    const { damage } = this.#server
    const open = () => {
      const hosted = this.#open(chain)
      if (records !== null) hosted.restore(records)
      return hosted
    }
    if (this.#staysOut(chain)) return null
    try {
      return open()
    } catch (error) {
      if (!(error instanceof DamagedRowError)) throw error
      this.delete(chain)
      damage.report(chain, error.message)
    }
    if (this.#staysOut(chain)) return null
    // Without their store, the log's entries may be of no use to the replica, but perhaps to an operator.
    const entries = (records ?? []).flatMap((record) =>
      record.type === 'entries' ? [...record.entries] : [],
    )
    damage.setAside(chain, 'unopenable', entries)
    return open()
  }

  /**
   * Whether this server takes no part in a chain, because its data is damaged and the protocol cannot rebuild
   * it. The files stay as they are.
   */
  #staysOut(chain: ChainId): boolean {
    const { damage, options } = this.#server
    return options.protocol.rebuildsDamagedMembers !== true && damage.reasonFor(chain) !== null
  }

  /** Tells a replica that its data is damaged. */
  tellDamaged(chain: ChainId, reason: string): void {
    this.stepChain(chain, { type: 'damaged', reason })
    const config = this.get(chain)?.config ?? null
    if (config !== null && this.#staysOut(chain)) this.#reportFailed(config)
  }

  /**
   * Passes a configuration from the coordinators to its replica. Opens the replica first if this server is a
   * member or the joiner. A store that cannot be opened counts as a storage failure.
   *
   * @param reason - why the manager wrote the configuration, for the log.
   */
  adopt(config: ChainConfig, reason: string | null): void {
    const { id, view } = this.#server
    const { chain } = config
    if (view.isRemoved(chain) && !this.has(chain)) return
    const hasPart = findMember(config, id) !== null || config.joining?.server === id
    if (hasPart && !this.has(chain) && !this.#staysOut(chain)) {
      if (this.isDiskFull) return this.#refuseForRoom(config)
      this.#tryOpen(chain)
    }
    this.stepChain(chain, { type: 'config', config, reason })
    if (hasPart && this.#staysOut(chain)) this.#reportFailed(config)
  }

  /**
   * Notes a configuration that a replica has adopted. One that needed to be on the disk first already is (see
   * `ChainConfigReceiver`). Any other is written in the background.
   */
  remember(config: ChainConfig): void {
    const { view, configs } = this.#server
    view.learnConfig(config) // a peer may have sent it while the coordinators are down
    configs.store(config)
  }

  /**
   * Deletes the replica of a removed chain. If a crash interrupts the deletion, the server repeats it at its
   * next start.
   */
  remove(chain: ChainId): void {
    const { view, log, ports } = this.#server
    if (!view.isRemoved(chain)) return
    const closed = this.get(chain)?.store.close()
    this.delete(chain)
    log.forget(chain)
    this.#server.damage.forget(chain)
    if (closed === undefined) return ports.deleteStore(chain)
    closed.then(() => ports.deleteStore(chain)).catch((error) => this.#server.failStorage(asError(error)))
  }

  /** Whether the disk has no room for another chain. */
  get isDiskFull(): boolean {
    const disk = this.#server.space.measureDisk()
    return disk !== null && disk.freeBytes < disk.reserveBytes
  }

  /**
   * Tells the manager that this server has no disk space for a new replica, so that it chooses another
   * server. This server's other chains are not affected.
   */
  #refuseForRoom(config: ChainConfig): void {
    const { chain } = config
    const { ports } = this.#server
    ports.logger.error({ chain, ...ports.disk?.() }, `no room on the disk: ${chain} is refused. Make room`)
    this.#reportFailed(config)
  }

  #reportFailed({ chain, epoch }: ChainConfig): void {
    const { id, options } = this.#server
    options.onReport(chain, {
      server: id,
      incarnation: this.#incarnation,
      epoch,
      suspects: null,
      state: 'failed',
    })
  }

  #tryOpen(chain: ChainId): void {
    try {
      this.#openUnlessDamaged(chain, null)
    } catch (error) {
      this.#server.failStorage(asError(error))
    }
  }

  /** Creates a replica, and tells it the current state of the lease and the session. */
  #open(chain: ChainId): ReplicaHost {
    const server = this.#server
    const { protocol, limits = {}, programRunner = noOpProgramRunner } = server.options
    const store = server.ports.openStore(chain, {
      onFlushed: (applied, memberEpoch) => this.#onStoreFlushed(chain, applied, memberEpoch),
      onFailure: (error) => server.failStorage(error),
      onWork: server.work.advance,
      onDamage: (reason, key = null) => {
        server.damage.report(chain, reason)
        if (key !== null) server.damage.logKey(chain, key)
      },
    })
    const hosted = protocol.makeHost({
      chain,
      self: server.id,
      incarnation: this.#incarnation,
      store: new DeferredApplyStore(store, server.work.advance),
      limits,
      programRunner,
      server,
    })
    this.set(chain, hosted)
    this.#tellLease(chain)
    server.damage.tellReplica(chain)
    if (!this.#alive) this.stepChain(chain, { type: 'session-lost' })
    return hosted
  }

  #onStoreFlushed(chain: ChainId, applied: LogPosition, memberEpoch: Epoch): void {
    const hosted = this.get(chain)
    if (hosted === undefined) return
    hosted.onStoreFlushed(applied, memberEpoch)
    // A chain that has committed more in the meantime needs no copy, because its next flush releases records.
    if (hosted.store.isAt(applied)) this.#server.log.copyForward(chain, () => hosted.restate?.() ?? null)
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
    return asMillis(this.#server.health.wallClock.agreedWallMs(nowMs, this.#clock.wallMs))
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

  /** Tells each replica how far the log has made its entries durable. */
  confirmDurable(): void {
    for (const [chain, { position, rewrites }] of this.#server.log.takeDurable(this.#keepsUp))
      this.stepChain(chain, { type: 'durable', position, rewrites })
  }

  /**
   * Whether a chain's store keeps up with its writes. If not, the replica is not told that further entries
   * are durable. So nothing more commits, and the head soon answers OVERLOADED. This backpressure keeps a
   * slow disk from filling the memory. A chain below its even share of the limit is held back only if the
   * disk is short of room.
   */
  readonly #keepsUp = (chain: ChainId): boolean => {
    const { mustPause, overlayBytesMax } = this.#server.space
    if (mustPause) return false
    if ((this.get(chain)?.store.overlayBytes ?? 0) * this.size < overlayBytesMax) return true
    let bytes = 0
    for (const { store } of this.values()) bytes += store.overlayBytes
    return bytes < overlayBytesMax
  }

  /** Drops the committed entries that no longer fit into the memory that all replicas share. */
  forgetEntries(): void {
    this.#window.advance(this)
  }

  // Lease and session.

  renewLease(grantedUntilMs: Millis, sentAtMs: number): void {
    const nowMs = this.#readClock()
    // Mutant: renewal-survives-suspension
    const isVoid = sentAtMs <= this.#wokeAtMs
    const untilMs = asMillis(isVoid ? 0 : Math.max(0, grantedUntilMs - UNDETECTED_SUSPEND_MS_MAX))
    if (this.#lease > 0) {
      this.#leaseMarginMs = this.#lease - nowMs
      if (this.#leaseMarginMs < 0) this.#leaseExpiries++
    }
    this.#lease = untilMs
    for (const chain of this.keys()) this.#tellLease(chain)
  }

  dropLease(): void {
    if (this.#lease === 0) return
    this.#lease = asMillis(0)
    for (const chain of this.keys()) this.#tellLease(chain)
  }

  /** Gives the lease to a replica. It reads the clock first, because that may end the lease. */
  #tellLease(chain: ChainId): void {
    const hosted = this.atPresentTime(chain)
    hosted?.step({ type: 'lease', untilMs: this.#lease })
  }

  loseSession(): void {
    this.dropLease()
    this.#alive = false
    this.stepAll({ type: 'session-lost' })
  }

  beginIncarnation(incarnation: Incarnation): void {
    this.#incarnation = incarnation
    this.#alive = true
    this.stepAll({ type: 'incarnation', incarnation })
  }

  get incarnation(): Incarnation {
    return this.#incarnation
  }

  // What the replicas report.

  get holds(): ServerRegistration['holds'] {
    const holds: Record<ChainId, NonNullable<ReplicaHost['held']>> = {}
    for (const [chain, { held }] of this) if (held !== null) holds[chain] = held
    return holds
  }

  get leaseStatus() {
    return {
      leaseMs: Math.max(0, Math.round(this.#lease - this.#clock.nowMs())),
      leaseMarginMs: Math.round(this.#leaseMarginMs),
      leaseExpiries: this.#leaseExpiries,
      admitted: this.#alive && this.standing !== 'unregistered',
      hearsCoordinators: this.standing === 'connected',
    }
  }

  get statuses(): HostedReplicaStatus[] {
    return [...this.values()].map((hosted) => ({
      ...hosted.status,
      holdsData: hosted.held !== null,
      heldEpoch: hosted.held?.epoch ?? 0,
      storeBacklogBytes: hosted.store.overlayBytes,
      ...(hosted.store.file !== undefined && { file: fileStatusOf(hosted.store.file) }),
      scrub: scrubStatus(hosted.store),
      adoptedConfigurations: hosted.configurationCount ?? 0,
    }))
  }

  get areIdle(): boolean {
    return [...this.values()].every(({ isIdle }) => isIdle)
  }
}

function fileStatusOf({ size: { fileBytes, usedBytes }, compactions }: CompactableFile): StoreFileStatus {
  const freeBytes = fileBytes - usedBytes
  return {
    bytes: fileBytes,
    freeBytes,
    freeShare: freeBytes / Math.max(fileBytes, 1),
    compactions: compactions.count,
    compactedShare: compactions.share,
    compactionProblem: compactions.problem,
  }
}

export const chainNotHostedFailure = (chain: ChainId): Failure => ({
  type: 'failure',
  code: 'WRONG_CHAIN',
  message: `no replica of ${chain.slice(0, NAME_SHOWN)} is here`,
})

/** Logs an error if the replica has received, or found in its log, an entry that it cannot decode. */
export function logIfEntryUndecodable({ chain, status: { unreadable } }: ReplicaHost, logger: Logger): void {
  if (!unreadable) return
  logger.error(
    { event: 'unreadable', chain, seq: unreadable.seq },
    `${chain}: ${unreadable.text}. See "An entry that cannot be read" in docs/OPERATIONS.md`,
  )
}
