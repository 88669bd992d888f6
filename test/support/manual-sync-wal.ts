import type { ReplicaEvent, ReplicaRecord } from '../../chain/events.ts'
import type { LogPosition } from '../../protocol/ids.ts'
import { WalRecoveryReplayer } from '../../workbench/sim/server/recovery-replayer.ts'
import { CrashableLog } from './crashable-log.ts'

/** The write-ahead log of one replica, for tests that control when each disk sync completes. */
export class ManualSyncWal extends CrashableLog<ReplicaRecord> {
  /** Position of the last record that was there when this incarnation began. */
  #incarnationStart = 0
  /** Positions of the `truncate` and `reset` records of this incarnation. */
  #rewrites: number[] = []

  get incarnationStart(): number {
    return this.#incarnationStart
  }

  override append(record: ReplicaRecord): number {
    if (record.type === 'truncate' || record.type === 'reset') this.#rewrites.push(this.lastPosition + 1)
    return super.append(record)
  }

  /** The entries that would survive a power cut now. */
  get surviving(): WalRecoveryReplayer {
    const held = new WalRecoveryReplayer()
    for (const record of this.durableFrom(1)) held.add(record)
    return held
  }

  /** Whether the log has an unsynced record other than a hint: an entry, a truncation or a reset. */
  get canSync(): boolean {
    return this.records.slice(this.durablePosition).some(positionOf)
  }

  /**
   * Syncs the next entry, truncation or reset, together with the hint records around it. Hints, such as the
   * commit point, never cause a sync of their own.
   */
  syncNext(): void {
    const next = (): ReplicaRecord | undefined => this.records[this.durablePosition]
    const syncHints = () => {
      for (let record = next(); record !== undefined && positionOf(record) === null; record = next())
        this.onSynced(this.durablePosition + 1)
    }
    syncHints()
    this.onSynced(Math.min(this.durablePosition + 1, this.lastPosition))
    syncHints()
  }

  /**
   * Returns the event that tells the replica that its log is synced up to the record `upTo`. Returns null if
   * the records since the last restart, up to `upTo`, include no entry, truncation or reset.
   */
  durableEvent(upTo = this.durablePosition): Extract<ReplicaEvent, { type: 'durable' }> | null {
    for (let at = upTo; at > this.#incarnationStart; at--) {
      const record = this.records[at - 1]
      const position = record === undefined ? null : positionOf(record)
      if (position === null) continue
      const rewrites = this.#rewrites.filter((rewrite) => rewrite <= upTo).length
      return { type: 'durable', position: { epoch: position.epoch, seq: position.seq }, rewrites }
    }
    return null
  }

  /** Drops unsynced records as `CrashableLog` does, and starts a new incarnation. */
  override forget(kept: number): void {
    super.forget(kept)
    this.#incarnationStart = this.lastPosition
    this.#rewrites = []
  }
}

function positionOf(record: ReplicaRecord): LogPosition | null {
  switch (record.type) {
    case 'entries':
      return record.entries.lastPosition
    case 'truncate':
    case 'reset':
      return record.to
    default:
      return null
  }
}
