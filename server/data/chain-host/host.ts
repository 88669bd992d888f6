import type { ReplicaEvent } from '../../../chain/events.ts'
import { createReplica } from '../../../chain/extensions/create-replica.ts'
import type { ListenEvent } from '../../../chain/extensions/early-answers/early-answers.ts'
import { isHeadWithKeyExpiringSoon } from '../../../chain/extensions/expiry/expiry.ts'
import { countOwnedKeys, newestSlotHandover } from '../../../chain/extensions/slots/slot-owner.ts'
import { isReplicaIdle, replicaStatus } from '../../../chain/extensions/status/replica-status.ts'
import { blockingWriteCount } from '../../../chain/extensions/waiting-requests.ts'
import { orIfDamaged } from '../../../chain/recovery/damage.ts'
import { downstreamBytesInFlight, endOfSnapshotPause } from '../../../chain/recovery/snapshot-pace.ts'
import type { Replica } from '../../../chain/state.ts'
import { isServingHead, isTail } from '../../../chain/state.ts'
import { step } from '../../../chain/step.ts'
import { newestVersionOfKey } from '../../../chain/write-path.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { EarlyAnswer } from '../../../protocol/client-messages.ts'
import type { Key, Millis, Seq, ServerId } from '../../../protocol/ids.ts'
import type { ReplicaStatus } from '../../../protocol/status.ts'
import type { ReplicaHostOptions } from '../hosting/host-options.ts'
import type { ReplicaHost } from '../hosting/replica-host.ts'
import { ChainFastPath } from './fast-path.ts'
import { type ChainHostEvent, ChainOutboxHost } from './outbox-host.ts'
import { ReconfigurationLogger } from './reconfigurations.ts'

/** Runs a replica of a chain in a data server (`--replication craq`, `chain`). The protocol is in chain/. */
export class ChainHost extends ChainOutboxHost {
  readonly replica: Replica
  readonly fastPath: ChainFastPath | undefined
  readonly #reconfigurations: ReconfigurationLogger
  /** The last seq and the configuration at the last tick, to detect whether the replica is idle. */
  #atLastTick: { readonly last: Seq; readonly config: ChainConfig | null } | null = null
  /** Whether the replica was unchanged at the last tick, and had no key that expires soon. */
  #wasIdle = false

  /** @param options.tailReadsOnly - only the tail answers strong reads, as in plain chain replication. */
  constructor(options: ReplicaHostOptions & { readonly tailReadsOnly?: boolean }) {
    super(options)
    this.replica = createReplica(options)
    const { view } = options.server
    const { hasFastPath = true } = options.server.options
    this.fastPath = hasFastPath ? new ChainFastPath(this.replica, view) : undefined
    this.#reconfigurations = new ReconfigurationLogger(options.self, options.server.environment.logger)
  }

  protected run(event: ChainHostEvent): void {
    if (event.type === 'tick') {
      this.#wasIdle = this.#isUnchanged && !isHeadWithKeyExpiringSoon(this.replica)
      this.#atLastTick = { last: this.replica.log.last, config: this.replica.config }
      this.#reconfigurations.onTick(this.replica.nowMs)
    } else if (event.type === 'config')
      this.#reconfigurations.rememberReason(event.config, event.reason ?? null)
    this.stepCore(event)
    const pauseEndMs = event.type === 'flush' ? endOfSnapshotPause(this.replica) : null
    if (pauseEndMs !== null) this.flushAt(pauseEndMs)
  }

  protected stepCore(event: ReplicaEvent): void {
    step(this.replica, event, this)
  }

  override flush(): void {
    if (this.fastPath?.hasAnsweredRead) {
      this.fastPath.hasAnsweredRead = false
      this.noteReader()
    }
    // Mutant: log-stays-held
    this.server.log.release(this.chain)
    super.flush()
    this.#reportBytesInFlight()
    if (this.config !== null) this.#reconfigurations.observe(this.replica)
  }

  listen(event: ListenEvent): void {
    this.stepCore(event)
  }

  /** Sends an early answer. It is dropped if the client's queue is full, because the head answers too. */
  answerEarly(client: string, answer: EarlyAnswer): void {
    const { outgoing } = this.server
    if (!outgoing.isFull(client)) outgoing.toClient(client, answer)
  }

  /** Delays the write of this chain's log records until the next flush, at `untilMs` at the latest. */
  holdLog(untilMs: Millis): void {
    this.flushAt(untilMs)
    this.server.log.hold(this.chain)
  }

  maySend(to: ServerId): boolean {
    this.#reportBytesInFlight()
    return this.server.sendQuotas.maySend(this.chain, to)
  }

  /** Tells the server's send quotas how many bytes this replica has sent downstream without confirmation. */
  #reportBytesInFlight(): void {
    const { downstream } = this.replica
    const bytes = downstream === null ? 0 : downstreamBytesInFlight(downstream)
    this.server.sendQuotas.note(this.chain, downstream?.server ?? null, bytes)
  }

  get config(): ChainConfig | null {
    return this.replica.config
  }

  get status(): ReplicaStatus {
    return replicaStatus(this.replica)
  }

  override get keyCount(): number | null {
    return orIfDamaged(() => countOwnedKeys(this.replica), null)
  }

  get isHandingOver(): boolean {
    return orIfDamaged(() => newestSlotHandover(this.replica) !== null, true)
  }

  get hasOpenRecalls(): boolean {
    return this.replica.delegations.recalls.hasOpen
  }

  get clientsAwaitingPages(): readonly string[] {
    const { isDue, active } = this.replica.changefeed.requests
    return isDue ? active.flatMap(({ sender }) => sender?.client ?? []) : []
  }

  get delegationCount(): number {
    return this.replica.delegations.count
  }

  get pacedDelegationMs(): number {
    const { pace } = this.replica.delegations
    return pace.intervalMs === 0 ? 0 : pace.delegationMs(this.replica.limits)
  }

  get configurationCount(): number {
    return this.#reconfigurations.configurationCount
  }

  get isIdle(): boolean {
    return this.#wasIdle && this.#isUnchanged
  }

  /** Whether the replica has no work, and has had no new entry or configuration since the last tick. */
  get #isUnchanged(): boolean {
    const { log, config } = this.replica
    return (
      this.#atLastTick?.last === log.last && this.#atLastTick.config === config && isReplicaIdle(this.replica)
    )
  }

  isDirty(key: Key): boolean {
    return !isTail(this.replica) && this.replica.log.isDirty(key)
  }

  /** Returns the size of the key's newest value, -1 if the key is absent, or null if that is unknown here. */
  newestSize(key: Key): number | null {
    const { replica } = this
    if (!isServingHead(replica) || blockingWriteCount(replica) > 0 || replica.damage !== null) return null
    return orIfDamaged(() => newestVersionOfKey(replica, key)?.value.length ?? -1, null)
  }
}

/** Returns a host's replica, for the simulator and tests. Returns null unless the host is a `ChainHost`. */
export const getChainReplica = (host: ReplicaHost | null): Replica | null =>
  host instanceof ChainHost ? host.replica : null
