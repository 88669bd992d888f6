import type { ChainConfig } from './chain-config.ts'
import type { Versioned } from './commands.ts'
import type { Entry, Origin } from './entry.ts'
import type { ChainId, Epoch, Incarnation, Key, Millis, Position, Seq, SessionId } from './ids.ts'

/**
 * Everything that replicas of one chain say to each other. Each message carries its sender's epoch. If that
 * is lower than the receiver's, the message changes nothing and is answered with the newer configuration. If
 * it is higher, the receiver fetches that configuration first. Any message may be lost with its link; the
 * transport neither reorders nor duplicates.
 */
export type ChainMessage =
  /**
   * Successor (or joiner) to predecessor (or tail): "this is what I hold; go on from there". It is sent for
   * every new pair or incarnation, when a gap in `append` is noticed, and again until `link-accept` comes.
   */
  | {
      readonly type: 'link-request'
      readonly epoch: Epoch
      /** The sender's incarnation. A request of an earlier incarnation is void. */
      readonly incarnation: Incarnation
      /** Numbers the sender's attempts, so that a late `link-accept` of an earlier one is dropped. */
      readonly attempt: number
      readonly last: Position
      readonly commit: Position
      /**
       * The snapshot that the sender is receiving from this peer. 0: its state is whole. -1: it has an
       * incomplete snapshot of another peer.
       */
      readonly transfer: number
    }
  /**
   * The predecessor's answer. The successor drops every entry above `from`, which is in both logs, and
   * expects `append` to go on at `from.seq + 1`. If `transfer` is not the snapshot that it is receiving, it
   * forgets everything, and the pages of the state at (or after) `from` come as well.
   */
  | {
      readonly type: 'link-accept'
      readonly epoch: Epoch
      readonly incarnation: Incarnation
      readonly attempt: number
      readonly from: Position
      /**
       * 0: no snapshot. The request's own number: that snapshot goes on, and its pages count from 0 again.
       * Another number: a new snapshot begins.
       */
      readonly transfer: number
      /**
       * The sender's newest entry. A joiner that durably holds it has caught up. A member that waits for a
       * handoff serves from there on.
       */
      readonly last: Seq
      /** Whether the sender may hand off: it serves, and has adopted this epoch. */
      readonly serving: boolean
    }
  /**
   * Down the chain: entries after `previous`, and the least `durable` of the sender and all above it
   * (ARCHITECTURE §3.1). Without entries it is a heartbeat, or reports a new `upstreamDurable` or `commit`.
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
   * Up the chain: the commit watermark, which is cumulative and idempotent (trap 5). `received` tells the
   * predecessor what it need not send again.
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
   * One page of a snapshot, read from the source's store when it was sent. The snapshot is fuzzy, and entries
   * repair it.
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
   * The tail's answer. `commit` is null if the tail has no lease or does not serve yet. The asker then uses a
   * barrier.
   */
  | {
      readonly type: 'version-reply'
      readonly epoch: Epoch
      readonly query: number
      readonly commit: Seq | null
    }
  /** Any replica to the head, then down the chain like a write. The tail answers it (ARCHITECTURE §6). */
  | { readonly type: 'barrier'; readonly epoch: Epoch; readonly query: number; readonly origin: string }
  | { readonly type: 'barrier-reply'; readonly epoch: Epoch; readonly query: number; readonly commit: Seq }
  /**
   * Any replica to the head: "by my clock these keys are past their time; are they by yours?" It is repeated
   * with the same number until it is answered.
   */
  | {
      readonly type: 'expiry-query'
      readonly epoch: Epoch
      readonly query: number
      readonly keys: readonly Key[]
    }
  /**
   * The head's verdict. Its wall clock showed `wallMs`, and the entries up to `upTo` delete those of the keys
   * that had expired by then. An answer to another query than the open one is dropped.
   */
  | {
      readonly type: 'expiry-verdict'
      readonly epoch: Epoch
      readonly query: number
      readonly wallMs: Millis
      readonly upTo: Seq
    }
  /** "Your epoch is old; this is the newest that I know." */
  | { readonly type: 'config'; readonly epoch: Epoch; readonly config: ChainConfig }
  /** "Yours is newer; send it to me." */
  | { readonly type: 'config-request'; readonly epoch: Epoch }
  /**
   * Head of a chain to the head of another one: "what comes next of the slots that I am to take over?" The
   * epoch is that of the asker's chain. Its answer names the same request.
   */
  | {
      readonly type: 'slots-request'
      readonly epoch: Epoch
      /** The asker's chain. */
      readonly chain: ChainId
      readonly request: number
      /** The number of the move. */
      readonly move: number
      /** Everything up to here in the source's log was copied. Null: nothing was. */
      readonly upTo: Position | null
      /** The keys up to this one were copied. Null: none were. */
      readonly after: Key | null
      /** Whether all keys were copied, so that only changes are missing. */
      readonly hasAll: boolean
    }
  /**
   * The answer: keys with their versions as they stand at `upTo`. The epoch is that of the source's chain.
   * Whoever applies it has exactly what the source has committed, for the keys up to `after`.
   */
  | {
      readonly type: 'slots-page'
      readonly epoch: Epoch
      /** The epoch of the request. The asker drops the answer if its own chain has another epoch by now. */
      readonly askedIn: Epoch
      readonly request: number
      readonly items: readonly MovedItem[]
      /** Null: the source no longer has the changes since the position that was asked for. */
      readonly upTo: Position | null
      readonly after: Key | null
      readonly hasAll: boolean
      /** Whether the source has given the slots up by an entry that has committed, so that this is all. */
      readonly isLast: boolean
      /** No version in these slots is greater. */
      readonly version: Seq
    }
  /**
   * A replica that has given slots up, to every member of the chain that takes them over: "has this move not
   * ended yet?" The epoch is that of the asker's chain.
   */
  | { readonly type: 'slots-query'; readonly epoch: Epoch; readonly move: number; readonly query: number }
  /** The answer "it has not, so we have not written the slots". It repeats the query's epoch and number. */
  | { readonly type: 'slots-unwritten'; readonly epoch: Epoch; readonly query: number }

/** A key on its way to another chain. */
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
