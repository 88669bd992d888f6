import type { ErrorCode } from './errors.ts'
import { type ChainId, type Epoch, type Key, type Millis, NO_SEQ, type Position, type Seq } from './ids.ts'

/** A committed or dirty version of a key, as a read returns it. */
export interface Versioned {
  readonly value: Uint8Array
  /** The seq of the entry that wrote it. It only grows, also across a delete. */
  readonly version: Seq
  /** Wall-clock time at which it expires; 0: never. */
  readonly expiresAtWallMs: Millis
}

/** Whether a version is past its time at this moment of a wall clock. */
export const isExpired = (found: Versioned | null, wallMs: Millis): boolean =>
  found !== null && found.expiresAtWallMs !== 0 && found.expiresAtWallMs <= wallMs

/** When a conditional write applies. Version 0 never exists. */
export type Condition =
  | { readonly type: 'absent' }
  | { readonly type: 'present' }
  | { readonly type: 'version'; readonly version: Seq }
  | { readonly type: 'value'; readonly value: Uint8Array }

export interface Compare {
  readonly key: Key
  readonly condition: Condition
}

/**
 * When a key expires after a write: at a moment of the wall clock (0: never), some time after the write, or
 * when it would have expired before. A time after the write travels as it is, and the head adds it to its own
 * clock, because the clocks of clients may be wrong. If the moment has passed, the write itself deletes the
 * value.
 */
export type Expiry =
  | { readonly type: 'set'; readonly atWallMs: Millis }
  | { readonly type: 'span'; readonly ms: Millis }
  | { readonly type: 'keep' }

export type Mutation =
  | { readonly type: 'put'; readonly key: Key; readonly value: Uint8Array; readonly expiry: Expiry }
  | { readonly type: 'delete'; readonly key: Key }

/**
 * Commands that clients send to the head (ARCHITECTURE §3.2; CRAQ §4.1). They run against the newest version,
 * dirty or not. `put`, `delete`, `append`, `prepend` and `increment` give `written`, or `unmatched` if
 * `condition` did not hold. `get-and-set` and `transaction` give `read-back`. `open-session` gives `written`,
 * whose version is the session id.
 */
export type WriteCommand =
  | {
      readonly type: 'put'
      readonly key: Key
      readonly value: Uint8Array
      readonly expiry: Expiry
      readonly condition: Condition | null
    }
  | { readonly type: 'delete'; readonly key: Key; readonly condition: Condition | null }
  | { readonly type: 'append'; readonly key: Key; readonly value: Uint8Array }
  | { readonly type: 'prepend'; readonly key: Key; readonly value: Uint8Array }
  /** Adds to a decimal integer in ASCII, as Redis has it. An absent key counts as 0. Range: ±(2^53 - 1). */
  | { readonly type: 'increment'; readonly key: Key; readonly by: number }
  /** Sets the value (`null` deletes) and returns the old version. */
  | {
      readonly type: 'get-and-set'
      readonly key: Key
      readonly value: Uint8Array | null
      readonly expiry: Expiry
    }
  /** Sets or clears the expiry of a key. Gives `unmatched` if the key is absent. */
  | { readonly type: 'expire'; readonly key: Key; readonly atWallMs: Millis }
  /** Sets the expiry to some time after the write. */
  | { readonly type: 'expire-in'; readonly key: Key; readonly ms: Millis }
  /** Compares, reads and writes keys of one chain (Sinfonia's mini-transaction; CRAQ §4.1). */
  | {
      readonly type: 'transaction'
      readonly compares: readonly Compare[]
      readonly reads: readonly Key[]
      readonly writes: readonly Mutation[]
    }
  /**
   * Runs a program on the newest versions, in one iteration of the head. Its changes are one entry, and its
   * reply is the value of the only read in the `read-back` that answers it.
   */
  | Call
  | { readonly type: 'open-session' }
  /**
   * Asks what became of an earlier request of the same identity, whose keys may belong to another chain now.
   * If the chain has never seen it, it is refused for good, and the answer is `refused` with `WRONG_CHAIN`.
   */
  | { readonly type: 'settle' }

/**
 * A program, such as a command of Redis, which the replicas' host understands and the chain does not. Its
 * `keys` are those that it declares: it may read and change them and what belongs to them. Other keys are
 * checked when it uses them.
 */
export interface Call {
  readonly type: 'call'
  readonly keys: readonly Key[]
  readonly payload: Uint8Array
  /**
   * The rights of whoever has sent the call, for keys that it does not declare. They never travel: the server
   * that receives the call sets them.
   */
  readonly senderGrants?: readonly { readonly role: 'read' | 'write' | 'admin'; readonly prefix: Key }[]
}

/** How fresh a read must be (CRAQ §2.4). */
export type Consistency =
  /** Linearizable. */
  | { readonly type: 'strong' }
  /** Shows the newest version that this replica knows, committed or not. */
  | { readonly type: 'eventual' }
  /** Shows no uncommitted version older than this. The chain must have been heard within that time. */
  | { readonly type: 'bounded-age'; readonly maxAgeMs: Millis }
  /** Shows at most this many versions beyond the committed one. */
  | { readonly type: 'bounded-versions'; readonly maxVersions: number }

export type ReadCommand =
  /** Reads keys of one chain, as an atomic snapshot at one commit point. */
  | { readonly type: 'get'; readonly keys: readonly Key[] }
  /**
   * Reads keys in byte order that start with `prefix` and are greater than `after`, at most `limit`. One page
   * is atomic.
   */
  | {
      readonly type: 'scan'
      readonly prefix: Key
      readonly after: Key | null
      readonly limit: number
      /**
       * The number of the chain's last move of slots, as the asker knows it. Another one is refused: the
       * asker would miss keys, or see them twice. Absent: the asker only wants what this chain has.
       */
      readonly lastMove?: number
    }
  /**
   * Runs a program that changes nothing, at one commit point. It is a strong read, whatever consistency is
   * asked for. Its reply is the only value that comes back.
   */
  | Call

export interface ReadOptions {
  readonly consistency: Consistency
  /**
   * The highest seq that the client has seen on this chain. A replica that has not reached it waits. 0: none.
   */
  readonly atLeast: Seq
}

export const STRONG_READ: ReadOptions = { consistency: { type: 'strong' }, atLeast: NO_SEQ }

/** Asks for the changes of a chain after a position. */
export interface ChangesCommand {
  readonly type: 'changes'
  /** Only keys that begin with this are shown. */
  readonly prefix: Key
  /**
   * The last entry that the asker has seen. Its epoch may be unknown, `NO_EPOCH`. Null: ask only for the
   * chain's position.
   */
  readonly after: Position | null
  /** A page ends with the entry that makes it this many changes long. */
  readonly limit: number
  /** How long to wait if nothing has changed. The server has its own bound. */
  readonly waitMs: Millis
  /** The number of the chain's last move that the asker knows. It only counts if `after` is null. */
  readonly lastMove?: number
}

/** One write of one committed entry. */
export interface ChangeRecord {
  /** The changed key, or a part of a collection. */
  readonly key: Key
  /** All writes of one transaction have the same seq. */
  readonly seq: Seq
  /** The entry's epoch. After an operator's reset of the chain, a seq may come again under another epoch. */
  readonly epoch: Epoch
  /** Null: the key was deleted or has expired. */
  readonly value: Uint8Array | null
  readonly expiresAtWallMs: Millis
}

/** Changes in the order of their seqs. An entry is never cut. */
export interface ChangesResult {
  readonly type: 'changes'
  readonly changes: readonly ChangeRecord[]
  /** Everything up to here was looked at. Pass it as `after` to go on. */
  readonly next: Position
  /** Set if slots leave the chain, or have come to it, at `next`. */
  readonly move?: FeedMove
}

/**
 * Joins the feeds of two chains where slots go from one to the other, so that a key's changes are shown in
 * their order.
 */
export interface FeedMove {
  /** The other chain. */
  readonly chain: ChainId
  /**
   * The slots have come from there: what follows may be shown only after that chain's changes up to this seq.
   * Null: the slots go there, and their next changes are in the feed of that chain.
   */
  readonly upTo: Seq | null
}

/** Why a command does not fit the value that it found. */
type Refusal = 'NOT_A_NUMBER' | 'TOO_LARGE' | 'WRONG_TYPE' | 'WRONG_CHAIN'

/**
 * The answer to a write. `version` is the seq of its entry, or 0 if it needed none (deleting an absent key).
 */
export type WriteResult =
  | { readonly type: 'written'; readonly version: Seq; readonly number: number | null }
  /** A condition did not hold, and nothing changed. `current` is the version that it saw, null if absent. */
  | { readonly type: 'unmatched'; readonly current: Versioned | null }
  /**
   * The command does not fit the value that it found (an increment of text, an append to a hash).
   * Nothing changed.
   */
  | { readonly type: 'refused'; readonly code: Refusal; readonly message: string }
  /**
   * `applied` is false if a compare of a transaction failed. The reads are made in any case, before the
   * writes.
   */
  | {
      readonly type: 'read-back'
      readonly applied: boolean
      readonly version: Seq
      readonly reads: readonly (Versioned | null)[]
    }

/** Lets a client answer strong reads of one key by itself. */
export interface Delegation {
  /** It ends this long after the client has sent the read, less `DRIFT_BOUND`. */
  readonly ms: number
  /**
   * How many delegations the replica has asked this client to return. If the client has heard all of that,
   * this delegation prolongs all others that it has from the replica. Otherwise a `recall` was lost.
   */
  readonly recalls: number
  /**
   * The time that its key has left, counted like `ms`. This delegation ends then, even if `ms` is longer or
   * others prolong it. Absent: the key does not expire.
   */
  readonly keyMs?: number
}

export type ReadResult =
  | {
      readonly type: 'values'
      readonly values: readonly (Versioned | null)[]
      /** False if any of the values may still vanish (weak reads only; trap 19). */
      readonly committed: boolean
      /**
       * The commit point that this answer reflects; if it is not committed, the last seq. Clients use it as
       * session token.
       */
      readonly at: Seq
      /** Absent: the client must ask again next time. */
      readonly delegation?: Delegation
    }
  | {
      readonly type: 'page'
      readonly keys: readonly Key[]
      readonly values: readonly Versioned[]
      /** Whether there is more. Pass the last key as `after` to go on. */
      readonly more: boolean
      readonly committed: boolean
      readonly at: Seq
      /**
       * The number of the chain's keys at that commit point. Only a strong scan without a prefix is told it,
       * and only if the replica knows it: it does not while it deletes what a move of slots has left.
       */
      readonly keyCount?: number
      /**
       * Set in an empty page after which there is more: the replica has passed many keys that belong to other
       * chains because of a move. Pass it as `after` to go on.
       */
      readonly skippedTo?: Key
    }

/** An error as it travels. The code decides, and the message explains. */
export interface Failure {
  readonly type: 'failure'
  readonly code: ErrorCode
  readonly message: string
}
