/**
 * The store behind the listener: the replicas of this server, or of all servers if the listener is a proxy.
 */

import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type {
  ChangefeedCommand,
  ChangefeedPage,
  Failure,
  ReadCommand,
  ReadResult,
  WriteCommand,
  WriteResult,
} from '../../../protocol/commands.ts'
import type { ChainId, Key, ServerId } from '../../../protocol/ids.ts'
import type { Address } from '../../../protocol/transport.ts'
import type { ClientActivity } from '../../data/activity/activity.ts'
import type { LocalCalls } from '../../data/clients/local-calls.ts'
import type { ClusterView } from '../../data/cluster-view.ts'
import type { Interruptions } from '../../data/health/interruptions.ts'
import type { ServerBroadcast } from '../../data/network/broadcast.ts'
import type { ClientWorkScheduler } from '../../data/scheduler.ts'

export type ReadCallback = (result: ReadResult | Failure) => void
export type WriteCallback = (result: WriteResult | Failure) => void

/**
 * A lane: the queue of ordered writes of one Redis connection. The writes are applied in the order of the
 * calls to `write`. After a pause or a cut of this server (`Interruptions`), a lane refuses all writes.
 */
export interface WriteLane {
  /** True if a write to this chain may be sent now, while earlier writes are still in flight. */
  mayFollow(chain: ChainId): boolean
  /** Call it only if `mayFollow` allows it, or if all earlier writes have ended. */
  write(chain: ChainId, command: WriteCommand, done: WriteCallback): void
}

/** The client whose writes a lane carries. */
export interface LaneClient {
  /** Its user, whom the history of the keys names as the author. */
  readonly principal?: { readonly name: string } | null
  /** Whether it may never learn of a refusal. A proxy then retries its writes, instead of shedding them. */
  readonly isUnheard?: boolean
}

/** The Redis listener of another server that may have clients. */
export interface RedisPeer {
  readonly server: ServerId
  readonly address: Address
  readonly isProxy: boolean
  /** False if the server has fallen silent. */
  readonly isReady: boolean
}

export interface RedisPeerLinks {
  list(): RedisPeer[]
  /** Sends a message to these listeners. It arrives at most once. */
  sendToRedisListeners(payload: Uint8Array, to: readonly ServerId[]): void
  /** Carries the messages that clients publish to all servers. */
  readonly broadcast: Pick<ServerBroadcast, 'publish' | 'subscribers' | 'isCurrent' | 'isBusy'>
  /** Registers a function that is called when another server is in the middle of long work. */
  onBusy(callback: (server: ServerId) => void): void
  /**
   * Registers the receiver of other listeners' messages, and of ticks. `stepMs` is the length of a tick. A
   * pause of this process counts as one tick.
   */
  listen(events: {
    onPeerPayload(payload: Uint8Array, from: ServerId): void
    onTick(stepMs: number): void
  }): void
}

/**
 * The operations with which the Redis listener reads and writes the chains. Each `done` callback is called
 * once, perhaps before the method returns. It must not call the store.
 */
export interface RedisStore {
  readonly id: ServerId
  readonly view: ClusterView
  /**
   * The newest configurations that the store knows. They are consistent: a slot move has finished in both of
   * its chains or in neither.
   */
  readonly chains: readonly ChainConfig[]
  readonly scheduler: ClientWorkScheduler
  /** This server's record of what its clients do. */
  readonly activity: ClientActivity
  /**
   * Passes the current time to the replicas. Call it before a request to the store, except in work that the
   * scheduler runs.
   */
  updateTime(): void
  read(chain: ChainId, command: ReadCommand, done: ReadCallback): void
  /** The fast path of this server's replicas. The caller must treat an exception from it as fatal. */
  readonly fastPath: Pick<LocalCalls, 'readAtOnce' | 'runAtOnce'>
  openLane(client?: LaneClient): WriteLane
  /**
   * Returns the size of a key's newest value at the head, committed or not, or -1 if the key is absent.
   * Returns null if this server could not append a write to the chain's log right now, for example because
   * the head is on another server.
   */
  sizeAtHead(chain: ChainId, key: Key): number | null
  /** Reads committed changes from this server's replica. If there are none, it waits for a while. */
  changes(chain: ChainId, command: ChangefeedCommand, done: (result: ChangefeedPage | Failure) => void): void
  /** The links to the listeners of other servers. */
  readonly peers: RedisPeerLinks
  /** The reason why this server is cut off, or null. While there is one, every request fails at once. */
  readonly cutOff: string | null
  /** Reports long pauses and cuts of this server. Each fails all requests that wait. */
  readonly interruptions: Pick<Interruptions, 'listen' | 'watch' | 'addForwarder'>
  /**
   * Returns the number of committed keys in this server's replica of the chain, or null if it is not known.
   */
  keyCount(chain: ChainId): number | null
  /** Returns the seq of the newest entry that this server's replica of the chain has committed, or 0. */
  committed(chain: ChainId): number
  /** Closes connections that the store has opened. */
  close?(): Promise<void>
}
