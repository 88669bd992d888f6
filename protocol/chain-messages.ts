import type { ChainConfig } from './chain-config.ts'
import type { Versioned } from './commands.ts'
import type { Entry, Origin } from './entry.ts'
import type { ChainId, Epoch, Incarnation, Key, Millis, Position, Seq, SessionId } from './ids.ts'

/**
 * All messages between the replicas of a chain. Each message carries its sender's epoch. If that is lower
 * than the receiver's, the message changes nothing and is answered with the newer configuration. If it is
 * higher, the receiver fetches that configuration first. Any message may be lost when a link breaks, but the
 * transport neither reorders nor duplicates.
 */
export type ChainMessage =
  /**
   * Successor to predecessor, or joiner to tail: "this is my log's position; continue from there". It is sent
   * when the neighbour or an incarnation changes, or when entries are missing before an `append`. It is
   * repeated until `link-accept` arrives.
   */
  | {
      readonly type: 'link-request'
      readonly epoch: Epoch
      /** The sender's incarnation. A request from an earlier incarnation is ignored. */
      readonly incarnation: Incarnation
      /** Numbers the sender's attempts, so that a late `link-accept` of an earlier one is dropped. */
      readonly attempt: number
      readonly last: Position
      readonly commit: Position
      /**
       * The number of the snapshot that the sender is receiving from this peer. 0 if its state is complete,
       * and -1 if it has an incomplete snapshot from another peer.
       */
      readonly transfer: number
    }
  /**
   * The predecessor's reply to `link-request`. `from` is a position in both logs. The successor drops its
   * entries after `from`, and the next `append` starts at `from.seq + 1`. If `transfer` names a new snapshot,
   * the successor discards its state, and also receives snapshot pages with the state at or after `from`.
   */
  | {
      readonly type: 'link-accept'
      readonly epoch: Epoch
      readonly incarnation: Incarnation
      readonly attempt: number
      readonly from: Position
      /**
       * The number of the snapshot, or 0 if none is needed. If it equals the request's number, that snapshot
       * resumes, and its pages count from 0 again. Otherwise a new snapshot begins.
       */
      readonly transfer: number
      /**
       * The sender's newest entry. A joiner has caught up when this entry is durable there. A new member
       * starts to serve once it has this entry.
       */
      readonly last: Seq
      /** Whether the sender may hand off: it serves, and has adopted this epoch. */
      readonly serving: boolean
    }
  /**
   * Predecessor to successor: the entries after `previous`. `upstreamDurable` is the highest seq that is
   * durable at every replica from the head to the sender (ARCHITECTURE §3.1). Without entries, the message is
   * a heartbeat, or reports a new `upstreamDurable` or `commit`.
   */
  | {
      readonly type: 'append'
      readonly epoch: Epoch
      readonly attempt: number
      readonly previous: Position
      readonly entries: readonly Entry[]
      readonly upstreamDurable: Seq
      /** The newest commit that the sender knows. Only a receiver that does not serve yet uses it. */
      readonly commit: Seq
      /** The sender's monotonic clock, in ms. `ack` echoes it, and the sender measures the round trip. */
      readonly sentAt: Millis
    }
  /**
   * Successor to predecessor: all entries up to `commit` have committed. Acks are cumulative and idempotent
   * (trap 5). The entries up to `received` need not be sent again.
   */
  | {
      readonly type: 'ack'
      readonly epoch: Epoch
      readonly attempt: number
      readonly commit: Seq
      readonly received: Seq
      readonly echo: Millis
    }
  /**
   * One page of a snapshot, read from the source's store at the time of sending. So the pages are from
   * different moments (a fuzzy snapshot), and the entries that are sent with them make the state consistent.
   */
  | {
      readonly type: 'snapshot-page'
      readonly epoch: Epoch
      readonly attempt: number
      readonly page: number
      readonly items: readonly ({ readonly key: Key } & Versioned)[]
      readonly sessions: readonly SnapshotSession[]
      /**
       * Whether this is the last page. The state is complete once the entries up to `upTo` have been applied
       * over it.
       */
      readonly done: boolean
      readonly upTo: Seq
    }
  | { readonly type: 'snapshot-ack'; readonly epoch: Epoch; readonly attempt: number; readonly page: number }
  /** Dirty replica to tail: "what has committed?" (CRAQ §2.3). */
  | { readonly type: 'version-query'; readonly epoch: Epoch; readonly query: number }
  /**
   * The tail's reply. `commit` is null if the tail has no lease or does not serve yet. The replica then sends
   * a barrier.
   */
  | {
      readonly type: 'version-reply'
      readonly epoch: Epoch
      readonly query: number
      readonly commit: Seq | null
    }
  /**
   * Confirms strong reads without a lease. A replica sends it to the head, it travels down the chain like a
   * write, and the tail replies (ARCHITECTURE §6).
   */
  | { readonly type: 'barrier'; readonly epoch: Epoch; readonly query: number; readonly origin: string }
  | { readonly type: 'barrier-reply'; readonly epoch: Epoch; readonly query: number; readonly commit: Seq }
  /**
   * Any replica to the head: "these keys have expired by my clock; have they expired by yours?" It is
   * repeated with the same number until it is answered.
   */
  | {
      readonly type: 'expiry-query'
      readonly epoch: Epoch
      readonly query: number
      readonly keys: readonly Key[]
    }
  /**
   * The head's reply to `expiry-query`. Its wall clock showed `wallMs`, and the entries up to `upTo` delete
   * the queried keys that had expired by then. A reply to any query but the pending one is dropped.
   */
  | {
      readonly type: 'expiry-verdict'
      readonly epoch: Epoch
      readonly query: number
      readonly wallMs: Millis
      readonly upTo: Seq
    }
  /** Sends the newest known configuration to a replica that has an older epoch. */
  | { readonly type: 'config'; readonly epoch: Epoch; readonly config: ChainConfig }
  /** Requests the configuration from a replica that has a newer epoch. */
  | { readonly type: 'config-request'; readonly epoch: Epoch }
  /**
   * Slot move, from the target chain's head to the source chain's head: requests the next page of keys. The
   * epoch is that of the target chain. The reply repeats `request`.
   */
  | {
      readonly type: 'slots-request'
      readonly epoch: Epoch
      /** The target chain, which sends this request. */
      readonly chain: ChainId
      readonly request: number
      /** The number of the move. */
      readonly move: number
      /** The position in the source's log up to which changes were copied, or null at the start. */
      readonly upTo: Position | null
      /** The last key that was copied, or null at the start. */
      readonly after: Key | null
      /** Whether all keys were copied, so that only changes are missing. */
      readonly hasAll: boolean
    }
  /**
   * The reply to `slots-request`: keys with their versions at position `upTo`. The epoch is that of the
   * source chain. After applying it, the target has exactly the source's committed state for the keys up to
   * `after`.
   */
  | {
      readonly type: 'slots-page'
      readonly epoch: Epoch
      /** The epoch of the request. The target drops the page if its own chain has changed epoch since. */
      readonly askedIn: Epoch
      readonly request: number
      readonly items: readonly MovedItem[]
      /**
       * The page's position in the source's log. Null if the source no longer has the changes since the
       * requested position.
       */
      readonly upTo: Position | null
      readonly after: Key | null
      readonly hasAll: boolean
      /** Whether this is the last page: the entry with which the source gives up the slots has committed. */
      readonly isLast: boolean
      /** An upper bound for the versions of all keys in these slots. */
      readonly version: Seq
    }
  /**
   * From a replica that has given up slots to every member of the target chain: "is this move still
   * unfinished?" The epoch is that of the sender's chain.
   */
  | { readonly type: 'slots-query'; readonly epoch: Epoch; readonly move: number; readonly query: number }
  /**
   * The reply to `slots-query`: the move is unfinished, so the target has not written to the slots. It
   * repeats the query's epoch and number.
   */
  | { readonly type: 'slots-unwritten'; readonly epoch: Epoch; readonly query: number }

/** A key that is copied to another chain in a slot move. */
export interface MovedItem {
  readonly key: Key
  /** Null: the key was deleted. */
  readonly value: Uint8Array | null
  readonly version: Seq
  readonly expiresAtWallMs: Millis
}

export interface SnapshotSession {
  readonly session: SessionId
  readonly owner: string
  readonly lastSeq: Seq
  readonly origins: readonly { readonly seq: Seq; readonly origin: Origin }[]
}
