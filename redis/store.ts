/**
 * The store behind the listener: the replicas of this server, or of all servers if the listener is a proxy.
 */
import type { ChainConfig } from '../protocol/chain-config.ts'
import type {
  ChangesCommand,
  ChangesResult,
  Failure,
  ReadCommand,
  ReadResult,
  WriteCommand,
  WriteResult,
} from '../protocol/commands.ts'
import type { ChainId, Key, ServerId } from '../protocol/ids.ts'
import type { ClusterView } from '../server/cluster-view.ts'
import type { Scheduler } from '../server/scheduler.ts'

export type ReadDone = (result: ReadResult | Failure) => void
export type WriteDone = (result: WriteResult | Failure) => void

/** Carries the writes of one connection, which take effect in the order of the calls of `write`. */
export interface WriteLane {
  /** Whether a write to this chain may be given now, although earlier ones have not ended. */
  mayFollow(chain: ChainId): boolean
  /** Call it only if `mayFollow` allows it, or if all earlier writes have ended. */
  write(chain: ChainId, command: WriteCommand, done: WriteDone): void
}

/** Each `done` is called once, perhaps before the call returns. It must not call the store. */
export interface RedisStore {
  readonly id: ServerId
  readonly view: ClusterView
  /** The newest configurations that the store knows. A move has ended in both chains, or in neither. */
  readonly chains: readonly ChainConfig[]
  readonly scheduler: Scheduler
  /** Tells the replicas the time. The scheduler does that for the work that it runs. */
  updateTime(): void
  read(chain: ChainId, command: ReadCommand, done: ReadDone): void
  /** Makes a write that keeps no order with any other. */
  write(chain: ChainId, command: WriteCommand, done: WriteDone): void
  openLane(): WriteLane
  /**
   * Returns the size of a key's newest value, committed or not; -1: it is absent. Null: a write would
   * not take its place at once and behind all earlier ones, for example because the head is elsewhere.
   */
  sizeAtHead(chain: ChainId, key: Key): number | null
  /** Reads committed changes from this server's replica. It waits a while if there are none. */
  changes(chain: ChainId, command: ChangesCommand, done: (result: ChangesResult | Failure) => void): void
  /** Sends a message to the listeners of all other servers. It arrives at most once. */
  tellOthers(payload: Uint8Array): void
  /** Called with each message from the listener of another server. */
  onTold: (payload: Uint8Array) => void
  /** Number of committed keys in this server's replica of the chain; null: it is not known. */
  keyCount(chain: ChainId): number | null
  /** The newest entry that this server's replica of the chain has committed. */
  committed(chain: ChainId): number
  /** Closes connections that the store has opened. */
  close?(): Promise<void>
}
