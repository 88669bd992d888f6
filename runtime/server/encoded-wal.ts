import type { LogRecord } from '../../chain/events.ts'
import { encodeEntries } from '../../protocol/codec/entry-codec.ts'
import type { Entry } from '../../protocol/entry.ts'
import type { ChainId } from '../../protocol/ids.ts'
import type { FsyncPolicy, Wal } from '../storage/wal/wal.ts'
import { RECORD_TYPE, recordBody, recordHeader } from './chain-records.ts'
import type { ServerWal } from './ports.ts'

/**
 * Writes the records of chains as bytes to a log on the disk. Entries that are appended together share one
 * record, because each record costs a header, a checksum and a dozen calls.
 */
export class EncodedWal implements ServerWal {
  readonly #wal: Wal
  /** Headers by chain, so that they are encoded once. */
  readonly #headers = new Map<ChainId, Uint8Array>()

  constructor(wal: Wal) {
    this.#wal = wal
  }

  get durablePosition(): number {
    return this.#wal.durablePosition
  }

  get lastPosition(): number {
    return this.#wal.lastPosition
  }

  get policy(): FsyncPolicy {
    return this.#wal.policy
  }

  usePolicy(policy: FsyncPolicy): void {
    this.#wal.usePolicy(policy)
  }

  append(chain: ChainId, ...records: readonly LogRecord[]): number {
    const entries: Entry[] = []
    for (const record of records) {
      if (record.type !== 'entry')
        return this.#wal.append(RECORD_TYPE[record.type], recordBody(record), this.#header(chain))
      entries.push(record.entry)
    }
    return this.#wal.append(RECORD_TYPE.entry, encodeEntries(entries), this.#header(chain))
  }

  appendHint(chain: ChainId, record: LogRecord): void {
    this.#wal.appendHint(RECORD_TYPE[record.type], recordBody(record), this.#header(chain))
  }

  #header(chain: ChainId): Uint8Array {
    let header = this.#headers.get(chain)
    if (header === undefined) {
      header = recordHeader(chain)
      this.#headers.set(chain, header)
    }
    return header
  }

  write(): void {
    this.#wal.write()
  }

  writeHints(): void {
    this.#wal.writeHints()
  }

  dropBefore(walPosition: number): void {
    this.#wal.dropBefore(walPosition)
  }

  close(): Promise<void> {
    return this.#wal.close()
  }
}
