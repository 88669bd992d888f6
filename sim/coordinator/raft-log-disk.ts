/** A coordinator's write-ahead log on a simulated disk. The real `RaftStorage` runs on top of it. */

import {
  type RaftRecordLog,
  RaftStorage,
  type StoredRaftState,
} from '../../coordinator/process/raft-storage.ts'
import type { SnapshotMeta } from '../../coordinator/raft/entry.ts'
import type { DiskWriteId } from '../../coordinator/raft/ids.ts'
import type { WalRecord } from '../../runtime/storage/wal/replay.ts'
import { type SimDisk, SimLog } from '../kernel/disk.ts'

interface RaftLogEvents {
  onDurable(write: DiskWriteId): void
  /** Called once, when the disk fails. No later write is reported as durable. */
  onFailure(error: Error): void
}

/**
 * A coordinator's simulated log, which survives restarts of its process. All records that are appended in one
 * event-loop iteration are synced together.
 */
export class SimRaftLogStorage {
  readonly #disk: SimDisk
  readonly #log: SimLog<Omit<WalRecord, 'position'>>

  constructor(disk: SimDisk) {
    this.#disk = disk
    this.#log = new SimLog(disk)
  }

  /** Whether everything that was appended would survive a power cut. */
  get isSynced(): boolean {
    return this.#log.durablePosition === this.#log.lastPosition
  }

  /**
   * Opens the log for a new incarnation, with the same recovery as in production.
   *
   * @throws {CorruptSimLogError} the log is corrupt, and the operator must `wipe` it.
   * @throws {WalCorruptError} the log does not continue where the snapshot ends, which is a bug.
   */
  open(snapshot: SnapshotMeta, events: RaftLogEvents): { storage: RaftStorage; stored: StoredRaftState } {
    const log = this.#log
    const { process } = this.#disk
    let failed = false
    let storage: RaftStorage | null = null
    const held = log.open({
      onDurable: (position) => {
        if (!failed) storage?.onDurable(position, events.onDurable)
      },
      onFailure: (error) => {
        if (failed) return
        failed = true
        events.onFailure(error)
      },
    })
    const first = log.firstPosition
    const records = held.map((record, n) => ({ ...record, position: first + n }))
    const recovered = RaftStorage.recover({
      log: this.#recordLog(() => failed),
      where: process.name,
      records,
      snapshot,
    })
    storage = recovered.storage
    return recovered
  }

  #recordLog(hasFailed: () => boolean): RaftRecordLog {
    const log = this.#log
    const { process } = this.#disk
    const sync = () => {
      if (!hasFailed()) log.sync()
    }
    return {
      get lastPosition() {
        return log.lastPosition
      },
      append: (type, payload) => {
        process.atIterationEnd(sync)
        return log.append({ type, payload })
      },
      // The real log can delete only whole segment files, so a request to drop old records often does
      // nothing. Imitate that by ignoring half of the requests.
      dropBefore: (position) => {
        if (process.rng.chance(0.5)) log.dropBefore(position)
      },
    }
  }

  /** Flips a bit in a segment. The damage is detected when the next incarnation starts. */
  rot(): void {
    this.#log.rot()
  }

  copy(): () => void {
    return this.#log.copy()
  }

  wipe(): void {
    this.#log.wipe()
  }
}
