/**
 * One replica with its log and its store, without a data server around it. The caller decides when an event
 * arrives, when an iteration ends and when a sync completes. The explorer and the step tests each use a
 * subclass that routes the messages and replies.
 */
import type { ReplicaEvent, ReplicaOutbox, ReplicaRecord } from '../../chain/events.ts'
import type { ReplicaOptions } from '../../chain/extensions/create-replica.ts'
import { createReplica } from '../../chain/extensions/create-replica.ts'
import { restoreReplica } from '../../chain/recovery/restore.ts'
import type { Replica } from '../../chain/state.ts'
import { step } from '../../chain/step.ts'
import type { MemoryStore } from '../../chain/store/memory-store.ts'
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import type { ReplicaReport } from '../../protocol/cluster.ts'
import type { ChangefeedPage, Failure, ReadResult, WriteResult } from '../../protocol/commands.ts'
import { asIncarnation, asMillis, type RequestId, type RowId, type ServerId } from '../../protocol/ids.ts'
import { DamageableStore } from '../../workbench/sim/server/damageable-store.ts'
import { ManualSyncWal } from './manual-sync-wal.ts'

export const FAR_FUTURE_MS = asMillis(1e15)

/** A replication protocol at one server: its replica state, and its step function. */
export interface ProtocolCore {
  readonly replica: Replica
  step(event: ReplicaEvent, out: ReplicaOutbox): void
}

interface BareOptions<Store> extends Pick<ReplicaOptions, 'chain' | 'self' | 'limits' | 'logOnDisk'> {
  readonly store: Store
  /** Creates the replication protocol's state and step function at each start. Default: chain replication. */
  readonly core?: ((options: ReplicaOptions) => ProtocolCore) | undefined
}

export abstract class StandaloneReplica<Store extends MemoryStore> implements ReplicaOutbox {
  readonly id: ServerId
  readonly log = new ManualSyncWal()
  readonly store: Store
  incarnation = asIncarnation(0)
  /**
   * The replica can ask for its store to be flushed to disk. This counts its requests that have not
   * completed.
   */
  flushes = 0
  readonly #options: BareOptions<Store>
  #core: ProtocolCore | null = null
  /** The damaged values that the store has met, and that the replica has not heard of yet. */
  readonly #untoldRows = new Map<RowId, string>()

  constructor(options: BareOptions<Store>) {
    this.id = options.self
    this.store = options.store
    this.#options = options
    if (this.store instanceof DamageableStore)
      this.store.onDamage = (reason, where) =>
        where?.row == null ? this.reportDamage?.(reason) : void this.#untoldRows.set(where.row, reason)
  }

  reportDamage?(reason: string): void

  /** The time that the replica receives at the beginning of an iteration. */
  protected abstract get clock(): { readonly nowMs: number; readonly wallMs: number }
  abstract send(to: ServerId, message: ChainMessage): void
  abstract reply(request: RequestId, result: WriteResult | ReadResult | ChangefeedPage | Failure): void
  abstract report(report: ReplicaReport): void
  abstract note(text: string): void

  /** Gives each entry a record of its own, so that a sync or a crash may end between any two. */
  persist(record: ReplicaRecord): void {
    if (record.type !== 'entries') return this.append(record)
    for (const { seq } of record.entries)
      this.append({ type: 'entries', entries: record.entries.between(seq - 1, seq) })
  }

  protected append(record: ReplicaRecord): void {
    this.log.append(record)
  }

  flushStore(): void {
    this.flushes++
  }

  /** Null while the process is down. */
  get replica(): Replica | null {
    return this.#core?.replica ?? null
  }

  get up(): boolean {
    return this.#core !== null
  }

  /** Starts an incarnation from the contents of the log and the store, with a lease that never expires. */
  start(incarnation = this.incarnation + 1): void {
    const { core: makeCore = chainCore, ...options } = this.#options
    this.incarnation = asIncarnation(incarnation)
    const core = makeCore({ ...options, incarnation: this.incarnation })
    restoreReplica(core.replica, this.log.records, this)
    this.#core = core
    if (this.store instanceof DamageableStore) this.store.checkAtOpen()
    for (const row of this.store.meta.damagedRows ?? []) this.#untoldRows.set(row, 'a row is damaged')
    this.iterate([{ type: 'lease', untilMs: FAR_FUTURE_MS }])
  }

  /** Crashes the process. The caller decides what the log and the store lose. */
  crash(): void {
    this.#core = null
    this.flushes = 0
    this.#untoldRows.clear()
  }

  /**
   * Lets the replica handle these events as one iteration of its event loop. A process that is down does
   * nothing.
   */
  iterate(events: readonly ReplicaEvent[]): void {
    if (!this.up) return
    this.tellTime()
    for (const event of events) this.handle(event)
    this.endIteration()
  }

  tellTime(): void {
    const { nowMs, wallMs } = this.clock
    this.#core?.step({ type: 'clock', nowMs: asMillis(nowMs), wallMs: asMillis(wallMs) }, this)
  }

  handle(event: ReplicaEvent): void {
    this.#core?.step(event, this)
  }

  protected tellDamage(): void {
    for (const [row, reason] of this.#untoldRows) this.handle({ type: 'damaged-row', row, reason })
    this.#untoldRows.clear()
  }

  endIteration(): void {
    this.tellDamage()
    this.#core?.step({ type: 'flush' }, this)
    // A server begins another iteration at once if the flush has met a row that the replica does not know.
    if ([...this.#untoldRows.keys()].some((row) => this.replica?.damagedRows.has(row) === false)) {
      this.tellDamage()
      this.#core?.step({ type: 'flush' }, this)
    }
    this.#untoldRows.clear()
  }
}

function chainCore(options: ReplicaOptions): ProtocolCore {
  const replica = createReplica(options)
  return { replica, step: (event, out) => step(replica, event, out) }
}
