import type { ReplicaRecord } from '../../../chain/events.ts'
import type { Epoch, LogPosition, Seq } from '../../../protocol/ids.ts'

/** Replays the log records of one chain, to find the entries that a replica would recover from them. */
export class WalRecoveryReplayer {
  /** Epoch of each entry, by seq. */
  readonly epochs = new Map<Seq, Epoch>()
  /** The newest seq, or 0 if there is none. */
  last = 0
  /**
   * The store already includes every entry up to this seq, so the log need not hold them. 0 if the store
   * includes none.
   */
  base = 0

  add(record: ReplicaRecord): void {
    if (record.type === 'entries') {
      for (const { epoch, seq } of record.entries) {
        this.epochs.set(seq, epoch)
        this.last = seq
      }
    } else if (record.type === 'truncate') {
      for (const seq of this.epochs.keys()) if (seq > record.to.seq) this.epochs.delete(seq)
      this.last = record.to.seq
    } else if (record.type === 'reset') {
      this.epochs.clear()
      this.last = this.base = record.to.seq
    }
  }

  /** Returns `entry` if this exact entry is held, or `state` if the store's state includes its seq. */
  holds({ epoch, seq }: LogPosition): 'entry' | 'state' | null {
    if (this.epochs.get(seq) === epoch) return 'entry'
    return this.base >= seq ? 'state' : null
  }
}
