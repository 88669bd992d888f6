import type { WriteAheadLogRecord } from '../../chain/events.ts'
import type { ChainId, LogPosition } from '../../protocol/ids.ts'
import type { TimerHandle } from '../../protocol/timers.ts'
import type { FsyncPolicy } from '../../runtime/storage/wal/wal.ts'
import type {
  ChainRecordWriter,
  ChainWalRecord,
  ServerWal,
  WalCallbacks,
  WalCopyForwardMarker,
} from '../../server/environment.ts'
import {
  decodeWalRecord,
  encodeChainNamePrefix,
  encodeChainRecord,
  WAL_RECORD_TYPE,
} from '../../server/storage/chain-records.ts'
import type { SimDisk, SimLog } from '../kernel/disk.ts'
import { WalRecoveryReplayer } from './manual-sync-wal.ts'

/** The real log's sync interval when the durability is `interval`. */
const INTERVAL_MS = 100

/**
 * A data server's write-ahead log on a simulated disk, from one start of its process until the process ends.
 * The records and their positions belong to a `SimLog`, which survives restarts.
 */
export class SimWal implements ServerWal, ChainRecordWriter {
  readonly #disk: SimDisk
  readonly #log: SimLog<ChainWalRecord>
  readonly #policy: FsyncPolicy
  readonly #codec: boolean
  readonly #events: WalCallbacks
  readonly #onAppend: (chain: ChainId, record: WriteAheadLogRecord) => void
  readonly records: readonly ChainWalRecord[]
  /**
   * `#wanted` is the position of the newest record that needs a disk write, and `#written` that of the newest
   * record that has been written. Hint records, such as the commit point, need no write of their own.
   */
  #wanted: number
  #written: number
  #timer: TimerHandle | null = null
  #failed = false
  /** The position of the newest record that counts as durable only when it is synced. */
  #syncRequired = 0
  /** The last value of `durablePosition` before `#syncRequired` was raised. */
  #durableBefore = 0
  /** A `dropBefore` that waits until the log is synced up to `after`. */
  #drop: { readonly before: number; readonly after: number } | null = null

  /** @throws {CorruptSimLogError} where the real log would find a corrupt segment. */
  constructor(options: {
    disk: SimDisk
    log: SimLog<ChainWalRecord>
    fsync: FsyncPolicy
    /** Whether records are encoded to bytes and decoded again, instead of being kept as objects. */
    codec: boolean
    events: WalCallbacks
    onAppend: (chain: ChainId, record: WriteAheadLogRecord) => void
  }) {
    this.#disk = options.disk
    this.#log = options.log
    this.#policy = options.fsync
    this.#codec = options.codec
    this.#events = options.events
    this.#onAppend = options.onAppend
    const held = this.#log.open({
      onDurable: () => {
        this.#dropIfSynced()
        if (!this.#failed) this.#events.onDurable()
      },
      onFailure: (error) => this.#fail(error),
      beginSync: options.events.beginSync,
    })
    this.records = [...held]
    this.#wanted = this.#written = this.#log.lastPosition
  }

  get durablePosition(): number {
    const synced = this.#log.durablePosition
    if (this.#policy === 'sync') return synced
    return synced < this.#syncRequired ? Math.max(synced, this.#durableBefore) : this.#written
  }

  get syncedPosition(): number {
    return this.#policy === 'never' ? this.#written : this.#log.durablePosition
  }

  get lastPosition(): number {
    return this.#log.lastPosition
  }

  append(chain: ChainId, records: readonly WriteAheadLogRecord[]): number {
    for (const record of records) {
      this.#onAppend(chain, record)
      this.#wanted = this.#store(chain, record)
    }
    return this.#wanted
  }

  appendHint(chain: ChainId, record: WriteAheadLogRecord | WalCopyForwardMarker): void {
    this.#store(chain, record)
  }

  #store(chain: ChainId, record: WriteAheadLogRecord | WalCopyForwardMarker): number {
    const walPosition = this.#log.lastPosition + 1
    this.#log.append(this.#codec ? throughBytes(chain, record, walPosition) : { chain, record, walPosition })
    return walPosition
  }

  requireSync(): void {
    this.#durableBefore = this.durablePosition
    this.#syncRequired = this.#log.lastPosition
    this.syncSoon()
  }

  syncSoon(): void {
    if (this.#policy !== 'sync' && !this.#failed) this.#log.sync()
  }

  write(): void {
    if (this.#wanted <= this.#written || this.#failed) return
    this.#written = this.#log.lastPosition
    if (this.#policy === 'sync') return this.#log.sync()
    if (this.#disk.full) return this.#fail(new Error('no space left on device'))
    if (this.#policy === 'interval')
      this.#timer ??= this.#disk.process.timers.after(INTERVAL_MS, () => {
        this.#timer = null
        if (!this.#failed) this.#log.sync()
      })
    this.#events.onDurable()
  }

  /** Does nothing: here a record is in the page cache as soon as it is appended. */
  writeHints(): void {}

  dropBefore(walPosition: number): void {
    if (this.#policy === 'sync') return this.#log.dropBefore(walPosition)
    this.#drop ??= { before: walPosition, after: this.#log.lastPosition }
    this.syncSoon()
    this.#dropIfSynced()
  }

  #dropIfSynced(): void {
    if (this.#drop === null || this.#log.durablePosition < this.#drop.after) return
    this.#log.dropBefore(this.#drop.before)
    this.#drop = null
  }

  /** Reports a disk failure, and marks the log as failed. A failed sync is never retried. */
  #fail(error: Error): void {
    if (this.#failed) return
    this.#failed = true
    this.#events.onFailure(error)
  }

  async close(): Promise<void> {
    if (!this.#failed) this.#log.sync()
  }
}

function throughBytes(
  chain: ChainId,
  record: WriteAheadLogRecord | WalCopyForwardMarker,
  walPosition: number,
): ChainWalRecord {
  const header = encodeChainNamePrefix(chain)
  const payload = encodeChainRecord(record)
  const bytes = new Uint8Array(header.length + payload.length)
  bytes.set(header)
  bytes.set(payload, header.length)
  for (const stored of decodeWalRecord({
    type: WAL_RECORD_TYPE[record.type],
    payload: bytes,
    position: walPosition,
  }))
    return stored
  throw new Error('a record of nothing')
}

/**
 * An index of the entries of each chain that would survive a power cut now. It is updated incrementally, so
 * it is cheap to query for each entry.
 */
export class DurableEntryIndex {
  readonly #log: SimLog<ChainWalRecord>
  readonly #chains = new Map<ChainId, WalRecoveryReplayer>()
  #read = 0

  constructor(log: SimLog<ChainWalRecord>) {
    this.#log = log
  }

  /** Clears the index, because log positions are reused after a crash or a wipe. */
  reset(): void {
    this.#chains.clear()
    this.#read = 0
  }

  /**
   * Returns `entry` if the log has this exact entry, or `state` if the store holds a snapshot at the entry's
   * seq or a later one.
   */
  holds(chain: ChainId, position: LogPosition): 'entry' | 'state' | null {
    for (const next of this.#log.durableFrom(this.#read + 1)) {
      this.#read = next.walPosition
      let held = this.#chains.get(next.chain)
      if (held === undefined) {
        held = new WalRecoveryReplayer()
        this.#chains.set(next.chain, held)
      }
      if (next.record.type !== 'copy') held.add(next.record)
    }
    return this.#chains.get(chain)?.holds(position) ?? null
  }
}
