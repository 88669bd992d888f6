/** The ports through which a data server uses its world: a real one (`openDataServer`) or the simulator's. */
import type { LogRecord } from '../chain/events.ts'
import type { ChainConfig } from '../protocol/chain-config.ts'
import type { ServerMessage } from '../protocol/client-messages.ts'
import type { ClusterOptions } from '../protocol/cluster.ts'
import type { ChainItem } from '../protocol/codec/chain-codec.ts'
import type { ChainId, Epoch, Position, ServerId } from '../protocol/ids.ts'
import type { Timers } from '../protocol/timers.ts'
import type { Address } from '../protocol/transport.ts'
import type { Logger } from '../runtime/logger.ts'
import type { DiskSpace } from '../runtime/storage/disk-space.ts'
import type { FsyncPolicy } from '../runtime/storage/wal/wal.ts'
import type { DurableStore } from './storage/durable-store.ts'

export interface DataServerPorts {
  /** A clock for leases, in milliseconds that only grow, and the wall clock as of the last `nowMs`. */
  readonly clock: { nowMs(): number; readonly wallMs: number }
  /** A clock that measures the work of clients, and is read very often. Absent: `clock` does that. */
  readonly stopwatchMs?: () => number
  readonly timers: Timers
  readonly logger: Logger
  /** Calls `run` once, when everything that arrives at about this moment has arrived, and never at once. */
  readonly atIterationEnd: (run: () => void) => void
  /** Takes an error that nobody expects and no caller waits for. It must end the process. */
  readonly onBug: (error: unknown) => void
  /**
   * Opens the write-ahead log. `records` is its content, and must be read to the end before the first append.
   */
  openWal(events: WalEvents): {
    readonly wal: ServerWal
    readonly writer: RecordWriter
    readonly records: Iterable<StoredRecord>
  }
  /** Names the chains that have a store here. */
  storedChains(): Iterable<ChainId>
  openStore(chain: ChainId, events: StoreEvents): DurableStore
  /** Deletes a store that is not open, if there is one. @throws where the disk refuses. */
  deleteStore(chain: ChainId): void
  /** Describes the disk that holds all data. Absent: there is always room. */
  disk?(): DiskSpace
  /** Keeps what this server knows of the cluster. Absent: it remembers nothing. */
  readonly memory?: {
    readonly options: ClusterOptions | null
    readonly configurations: readonly ChainConfig[]
    /** Keeps a configuration, which is durable on return. @throws where the disk refuses. */
    learn(config: ChainConfig): void
    /** Whether this server has ever let clients answer reads by themselves. */
    readonly delegated: boolean
    /** Sets `delegated`, which is durable on return. @throws where the disk refuses. */
    learnDelegated(): void
  }
  /** Tells what `status` shows of this process. */
  resources(): {
    readonly version?: string
    readonly residentBytes: number
    readonly uptimeMs: number
    readonly traffic?: Traffic
  }
}

/** Counts what a server has sent to others, and its waits for the disk, since it started. */
export interface Traffic {
  /** Messages of the replication protocol. Several share a payload. */
  readonly messages: number
  readonly payloads: number
  readonly bytes: number
  readonly syncs: number
}

export interface WalEvents {
  onDurable(): void
  /** Whether nobody would be delayed if this thread waited for a quick disk. Absent: somebody would. */
  mayBlock?(): boolean
  /** The disk refuses, so nothing more becomes durable. */
  onFailure(error: Error): void
}

export interface StoreEvents {
  /** The store would survive a power cut without the log up to here, and so would its `memberEpoch`. */
  onFlushed(applied: Position, memberEpoch: Epoch): void
  onFailure(error: Error): void
}

/** A record of the log, and the chain whose replica wrote it. */
export interface StoredRecord {
  readonly chain: ChainId
  readonly record: LogRecord
  readonly walPosition: number
}

/** The server's one log. Positions are consecutive. `Wal` in storage/wal says what the methods promise. */
export interface ServerWal {
  /** Every record up to here would survive, in the sense of the fsync policy. */
  readonly durablePosition: number
  readonly lastPosition: number
  /** The fsync policy that applies now. Absent: the one that it was opened with. */
  readonly policy?: FsyncPolicy
  /** Changes the policy while the server runs. */
  usePolicy?(policy: FsyncPolicy): void
  write(): void
  writeHints(): void
  dropBefore(walPosition: number): void
  close(): PromiseLike<void>
}

/** Appends the records of chains to the server's log. */
export interface RecordWriter {
  /**
   * Appends entries that follow one another in a chain, or one record of another type.
   *
   * @returns the position of the last one.
   */
  append(chain: ChainId, records: readonly LogRecord[]): number
  /** Appends a record that is worth no write and no fdatasync of its own. */
  appendHint(chain: ChainId, record: LogRecord): void
}

/** Sends the messages of an iteration. It may keep what it is given. */
export interface Carrier {
  toServer(to: ServerId, items: readonly ChainItem[]): void
  /** @returns false if this client is gone, or too slow and about to be cut off. */
  toClient(to: string, messages: readonly ServerMessage[]): boolean
  /** Returns how many bytes wait for this server or client. Absent: nothing ever waits. */
  waitingBytes?(to: string): number
  /** Stops or resumes reading from a client. Absent: the network cannot hold a sender back. */
  setPaused?(client: string, isPaused: boolean): void
  /** Breaks the link with a client that has sent something wrong, or too much. */
  refuse?(client: string, reason: string): void
  /** Sends everything of this iteration now. */
  flush(): void
  setAddress(server: ServerId, address: Address): void
  close(): PromiseLike<void>
}
