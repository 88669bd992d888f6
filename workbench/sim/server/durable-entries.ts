import type { ChainId, LogPosition } from '../../../protocol/ids.ts'
import { type ChainWalRecord, decodeWalRecord } from '../../../storage/chain-log/chain-records.ts'
import { RECORD_HEADER_BYTES, RECORD_TYPE_OFFSET } from '../../../storage/wal/format.ts'
import type { SimDataDirectory } from '../kernel/data-directory.ts'
import { LogFileReader } from '../kernel/log-file-reader.ts'
import { WalRecoveryReplayer } from './recovery-replayer.ts'

/**
 * The entries of each chain that would survive a power cut now. It reads the synced bytes of the disk, so it
 * does not depend on what the log claims. It reads only what is new, so it is cheap to query for each entry.
 */
export class DurableEntryIndex {
  readonly #directory: SimDataDirectory
  readonly #replayers = new Map<ChainId, WalRecoveryReplayer>()
  #reader: LogFileReader | null = null

  constructor(directory: SimDataDirectory) {
    this.#directory = directory
  }

  /** Clears the index, because a recovery or a fault has changed what was read. */
  reset(): void {
    this.#reader = null
  }

  /**
   * Returns `entry` if the log has this exact entry, or `state` if the store holds a snapshot at the entry's
   * seq or a later one.
   */
  holds(chain: ChainId, position: LogPosition): 'entry' | 'state' | null {
    if (this.#reader?.hasSameStart !== true) {
      this.#reader = new LogFileReader(this.#directory.durableFiles, this.#directory.atRest.wal)
      this.#replayers.clear()
    }
    for (const next of readChainRecords(this.#reader)) {
      const replayer = this.#replayers.get(next.chain) ?? new WalRecoveryReplayer()
      this.#replayers.set(next.chain, replayer)
      // A `copy` record only marks where the log has copied older records forward. It holds no entry.
      if (next.record.type !== 'copy') replayer.add(next.record)
    }
    return this.#replayers.get(chain)?.holds(position) ?? null
  }
}

/** Decodes the records that `reader` has not returned yet, each with the id of its chain. */
export function* readChainRecords(reader: LogFileReader): Generator<ChainWalRecord, void> {
  for (const { type, bytes, position } of reader.readNew()) {
    if (type !== 'record') continue
    const payload = bytes.slice(RECORD_HEADER_BYTES)
    yield* decodeWalRecord({ type: bytes[RECORD_TYPE_OFFSET] ?? 0, payload, position })
  }
}
