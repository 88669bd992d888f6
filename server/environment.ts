/**
 * The interfaces through which a data server uses clock, disk and network. `recoverDataServer` builds them
 * on a real machine, or on a simulated one.
 */
import type { WriteAheadLogRecord } from '../chain/events.ts'
import type { ChainConfig } from '../protocol/chain-config.ts'
import type { ServerToClientMessage } from '../protocol/client-messages.ts'
import type { ClusterOptions } from '../protocol/cluster.ts'
import type { PeerMessageWithChainId } from '../protocol/codec/chain-codec.ts'
import type { Entry } from '../protocol/entry.ts'
import type { ChainId, Epoch, Key, LogPosition, ServerId } from '../protocol/ids.ts'
import type { FilesSetAside } from '../protocol/status.ts'
import type { SuspendDetector } from '../protocol/suspend-detector.ts'
import type { Timers } from '../protocol/timers.ts'
import type { Address } from '../protocol/transport.ts'
import type { Logger } from '../runtime/logger.ts'
import type { DiskSpace } from '../runtime/storage/disk-space.ts'
import type { FsyncPolicy } from '../runtime/storage/wal/wal.ts'
import type { DurableStore } from './storage/durable-store.ts'

export interface DataServerEnvironment {
  /** The monotonic clock for leases, the wall clock, and the time of the machine's last suspension. */
  readonly clock: Pick<SuspendDetector, 'nowMs' | 'wallMs' | 'wokeAtMs'>
  /** A clock for measuring how long the clients' requests take. It is read very often. Default: `clock`. */
  readonly stopwatchMs?: () => number
  readonly timers: Timers
  readonly logger: Logger
  /** Calls `run` once, after all input of the current iteration has been handled, and never synchronously. */
  readonly atIterationEnd: (run: () => void) => void
  /** Handles an unexpected error of a background task. It must end the process. */
  readonly onBug: (error: unknown) => void
  /**
   * Opens the write-ahead log. `records` is its content, and must be read to the end before the first append.
   */
  openWal(events: WalCallbacks): {
    readonly wal: ServerWal
    readonly writer: ChainRecordWriter
    readonly records: Iterable<ChainWalRecord>
  }
  /** Names the chains that have a store here. */
  storedChains(): Iterable<ChainId>
  openStore(chain: ChainId, events: DurableStoreCallbacks): DurableStore
  /** Deletes a store that is not open, if it exists. @throws if the disk fails. */
  deleteStore(chain: ChainId): void
  /** Keeps damage marks and replaced stores. If absent, neither is kept. */
  readonly damage?: DamageStorage
  /** Describes the disk that holds all data. If absent or undefined, there is always room. */
  disk?(): DiskSpace | undefined
  /** The size of the write-ahead log on the disk. Default: 0. */
  logBytes?(): number
  /** Writes and syncs a few bytes in the background, to test the disk. Absent: the disk is not probed. */
  probeDisk?(onEnded: () => void): void
  /** Whether any store is writing to the disk. Default: false. */
  isStoreWriting?(): boolean
  /** The CPU time that this process has used so far, in milliseconds. Default: none. */
  cpuMs?(): number
  /** Stores on disk what this server knows about the cluster. If absent, nothing is stored. */
  readonly memory?: {
    readonly options: ClusterOptions | null
    readonly configurations: readonly ChainConfig[]
    /**
     * Stores a configuration in the background, after all earlier ones. `onStored` is called when it is
     * durable, never synchronously, and not at all if the disk fails.
     */
    learn(config: ChainConfig, onStored: () => void): void
  }
  /** Returns the facts about this process that `status` reports. */
  resources(): {
    readonly version?: string
    readonly residentBytes: number
    readonly uptimeMs: number
    readonly traffic?: TrafficAndSyncCounters
  }
}

/**
 * Why a store is replaced by an empty one. The cause decides what happens if the disk has no room for two.
 * - `damaged`: a snapshot is about to replace it. It is deleted without room, or if an older one lies aside.
 * - `unopenable`: it cannot be opened, or is older than its log allows. It is always kept, because it may be
 *   the last copy.
 * - `diverged`: it has committed what the chain lacks. Without room it stays in place, unchanged.
 */
export type SetAsideCause = Exclude<FilesSetAside['cause'], 'log'>

/**
 * What a server keeps about damage, outside its log and its stores. Every change is durable when the method
 * returns. The methods throw if the disk fails. Only `DamageTracker` calls them.
 */
export interface DamageStorage {
  /** Returns the marked chains, each with its reason. */
  marks(): Iterable<readonly [ChainId, string]>
  mark(chain: ChainId, reason: string): void
  /**
   * Deletes a chain's mark and its stores that lie aside, except `diverged` ones. With the last mark, it also
   * deletes the logs that lie aside.
   */
  clear(chain: ChainId): void
  /**
   * Replaces a chain's store, open or not, by an empty one, and keeps it aside with `entries`.
   *
   * @returns where it is kept, or null if it is not kept.
   */
  setAside(chain: ChainId, cause: SetAsideCause, entries: readonly Entry[]): string | null
  listAside(): FilesSetAside[]
}

/** Counts what a server has sent to other servers, and the syncs of its log, since it started. */
export interface TrafficAndSyncCounters {
  /**
   * The number of messages of the replication protocol. Several messages may be sent together in one payload.
   */
  readonly messages: number
  readonly payloads: number
  readonly bytes: number
  readonly syncs: number
}

export interface WalCallbacks {
  onDurable(): void
  /** Called when a sync begins. @returns the function to call when it has ended. */
  beginSync(): () => void
  /** The log is damaged, and may have lost records of this chain. It is called while `records` is read. */
  onDamage(chain: ChainId, reason: string): void
  /** The disk has failed, so nothing more becomes durable. */
  onFailure(error: Error): void
}

export interface DurableStoreCallbacks {
  /**
   * Called when the store is on the disk up to the position `applied`, so that the write-ahead log before it
   * is no longer needed. `memberEpoch` is the stored last epoch in which the replica was a member.
   */
  onFlushed(applied: LogPosition, memberEpoch: Epoch): void
  onFailure(error: Error): void
  /**
   * Called whenever the open store meets damage in its file, also in the middle of a read or a write.
   *
   * @param key - the key that cannot be read, if that is known.
   */
  onDamage(reason: string, key?: Key | null): void
  /**
   * Called while the store applies or encodes writes, with the units of that work (`health/work-signs.ts`).
   */
  onWork?(units: number): void
}

/**
 * A mark around the copy of a chain's records (see `ChainWalManager.copyForward`). `end` cancels the chain's records
 * before the copy, and `abort` cancels the copy. Replicas never see these marks.
 */
export interface WalCopyForwardMarker {
  readonly type: 'copy'
  readonly step: 'begin' | 'end' | 'abort'
}

/** A record of the log, and the chain whose replica wrote it. */
export interface ChainWalRecord {
  readonly chain: ChainId
  readonly record: WriteAheadLogRecord | WalCopyForwardMarker
  readonly walPosition: number
}

/**
 * The write-ahead log that all replicas of a server share. Positions are consecutive. The class `Wal`
 * documents the methods.
 */
export interface ServerWal {
  /** Every record up to here is durable, as the fsync policy defines it. */
  readonly durablePosition: number
  /** Every record up to here is synced. With the policy `never`, it is only written. */
  readonly syncedPosition: number
  readonly lastPosition: number
  /** The fsync policy that applies now. If absent, the log still has the policy that it was opened with. */
  readonly policy?: FsyncPolicy
  /** Changes the policy while the server runs. */
  usePolicy?(policy: FsyncPolicy): void
  requireSync?(): void
  syncSoon?(): void
  write(): void
  writeHints(): void
  dropBefore(walPosition: number): void
  close(): PromiseLike<void>
}

/** Appends the records of chains to the server's log. */
export interface ChainRecordWriter {
  /** @returns the position of the record. */
  append(chain: ChainId, record: WriteAheadLogRecord): number
  /** Appends a record that may be lost, so it causes no write and no fdatasync of its own. */
  appendHint(chain: ChainId, record: WriteAheadLogRecord | WalCopyForwardMarker): void
}

/** Sends the messages of an iteration. It may keep the arrays that it is given. */
export interface MessageSender {
  toServer(to: ServerId, items: readonly PeerMessageWithChainId[]): void
  /** @returns false if this client has disconnected, or is too slow and is being disconnected. */
  toClient(to: string, messages: readonly ServerToClientMessage[]): boolean
  /** Returns how many bytes wait for this server or client. Absent: nothing ever waits. */
  waitingBytes?(to: string): number
  /** Returns how many bytes have arrived from this server. Absent: payloads always arrive in one piece. */
  receivedBytes?(from: ServerId): number
  /** See `Transport.excuseSilence`. */
  excuseSilence?(server: ServerId): void
  /** Pauses or resumes reading from a client. Absent if the network has no backpressure. */
  setPaused?(client: string, isPaused: boolean): void
  /** Breaks the link with a client that has sent something wrong, or too much. */
  refuse?(client: string, reason: string): void
  /** Sends everything of this iteration now. */
  flush(): void
  setAddress(server: ServerId, address: Address): void
  close(): PromiseLike<void>
}
