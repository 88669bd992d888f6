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

/** Whether a version has expired at the wall-clock time `wallMs`. */
export const isExpired = (found: Versioned | null, wallMs: Millis): boolean =>
  found !== null && found.expiresAtWallMs !== 0 && found.expiresAtWallMs <= wallMs

/** The condition of a conditional write. No key ever has version 0. */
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
 * When a key expires after a write: at a wall-clock time (`set`; 0 means never), after a duration (`span`),
 * or as before (`keep`). The head adds a duration to its own clock, because the clocks of clients may be
 * wrong. If the time has already passed, the write deletes the key.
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
  /** Adds to a decimal integer in ASCII, as in Redis. An absent key counts as 0. Range: ±(2^53 - 1). */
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
   * Runs a program atomically at the head, on the newest versions. All its changes form one entry. The result
   * is a `read-back` whose only read holds the program's reply.
   */
  | Call
  | { readonly type: 'open-session' }
  /**
   * Asks for the result of an earlier write with the same identity, whose keys may have moved to another
   * chain since. If the chain never received that write, it refuses it permanently, and replies `refused`
   * with `WRONG_CHAIN`.
   */
  | { readonly type: 'settle' }

/**
 * A call of a program, such as a batch of Redis commands. The server interprets `payload`; the chain does
 * not. The program may read and change the declared `keys` and the parts of their collections. Other keys are
 * checked when the program uses them.
 */
export interface Call {
  readonly type: 'call'
  readonly keys: readonly Key[]
  readonly payload: Uint8Array
  /**
   * The caller's rights, for keys that the call does not declare. They are not sent: the server that receives
   * the call sets them.
   */
  readonly senderGrants?: readonly { readonly role: 'read' | 'write' | 'admin'; readonly prefix: Key }[]
}

/** How fresh a read must be (CRAQ §2.4). */
export type Consistency =
  /** Linearizable. */
  | { readonly type: 'strong' }
  /** Returns the newest version that this replica has, committed or not. */
  | { readonly type: 'eventual' }
  /**
   * Returns no uncommitted version older than `maxAgeMs`. The replica must have had contact with its chain
   * within that time.
   */
  | { readonly type: 'bounded-age'; readonly maxAgeMs: Millis }
  /** Returns a version that is at most `maxVersions` ahead of the committed one. */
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
       * The number of the chain's last slot move that the client knows. If it is out of date, the scan is
       * refused, because the client would miss keys or see them twice. If absent, the scan returns the keys
       * that this chain has now.
       */
      readonly lastMove?: number
    }
  /**
   * Runs a read-only program at one commit point. It is always a strong read. The result has one value, which
   * is the program's reply.
   */
  | Call

export interface ReadOptions {
  readonly consistency: Consistency
  /**
   * The session token: the highest seq that the client has seen on this chain, or 0. A replica that is behind
   * it delays the read.
   */
  readonly atLeast: Seq
}

export const STRONG_READ: ReadOptions = { consistency: { type: 'strong' }, atLeast: NO_SEQ }

/** Asks for the changes of a chain after a position. */
export interface ChangesCommand {
  readonly type: 'changes'
  /** Only changes of keys with this prefix are returned. */
  readonly prefix: Key
  /**
   * The last entry that the client has seen. Its epoch is `NO_EPOCH` if unknown. Null requests only the
   * chain's current position.
   */
  readonly after: Position | null
  /** A page ends with the entry at which it reaches this many changes. */
  readonly limit: number
  /** How long to wait if nothing has changed. The server has its own bound. */
  readonly waitMs: Millis
  /** The number of the chain's last slot move that the client knows. It is used only if `after` is null. */
  readonly lastMove?: number
}

/** One write of one committed entry. */
export interface ChangeRecord {
  /** The changed key, or a part of a collection. */
  readonly key: Key
  /** All writes of one transaction have the same seq. */
  readonly seq: Seq
  /** The entry's epoch. After an operator has reset the chain, a seq may be reused in another epoch. */
  readonly epoch: Epoch
  /** Null: the key was deleted or has expired. */
  readonly value: Uint8Array | null
  readonly expiresAtWallMs: Millis
}

/** A page of changes, in the order of their seqs. The changes of one entry are never split between pages. */
export interface ChangesResult {
  readonly type: 'changes'
  readonly changes: readonly ChangeRecord[]
  /** The position up to which the log was read. Pass it as `after` to get the next page. */
  readonly next: Position
  /** Set if slots move to or from the chain at position `next`. */
  readonly move?: FeedMove
}

/**
 * Links the changefeeds of two chains at a slot move, so that a client can deliver each key's changes in
 * order.
 */
export interface FeedMove {
  /** The other chain. */
  readonly chain: ChainId
  /**
   * If slots moved in from the other chain: deliver that chain's changes up to this seq before any later
   * change of this chain. Null if slots moved out: their next changes are in the other chain's feed.
   */
  readonly upTo: Seq | null
}

/** Why a command cannot be applied to the current value of its key. */
type Refusal = 'NOT_A_NUMBER' | 'TOO_LARGE' | 'WRONG_TYPE' | 'WRONG_CHAIN'

/**
 * The answer to a write. `version` is the seq of its entry, or 0 if it needed none (deleting an absent key).
 */
export type WriteResult =
  | { readonly type: 'written'; readonly version: Seq; readonly number: number | null }
  /** A condition did not hold, and nothing changed. `current` is the version that it saw, null if absent. */
  | { readonly type: 'unmatched'; readonly current: Versioned | null }
  /**
   * The command cannot be applied to the current value (an increment of text, an append to a hash). Nothing
   * changed.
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

/** A delegation lets a client answer strong reads of one key from its cache, for a limited time. */
export interface Delegation {
  /** The duration, counted from when the client sent the read. The client shortens it by `DRIFT_BOUND`. */
  readonly ms: number
  /**
   * How many recalls the replica has sent to this client. If the client has received them all, this
   * delegation also renews its other delegations from the replica. Otherwise a `recall` was lost.
   */
  readonly recalls: number
  /**
   * The time until the key expires, counted like `ms`. The delegation ends then, even if `ms` is longer or
   * the delegation is renewed. Absent if the key does not expire.
   */
  readonly keyMs?: number
}

export type ReadResult =
  | {
      readonly type: 'values'
      readonly values: readonly (Versioned | null)[]
      /** False if any value is uncommitted and may still be lost (weak reads only; trap 19). */
      readonly committed: boolean
      /**
       * The commit point that this answer reflects; if it is not committed, the last seq. Clients use it as
       * session token.
       */
      readonly at: Seq
      /** Set if the client may cache this value. */
      readonly delegation?: Delegation
    }
  | {
      readonly type: 'page'
      readonly keys: readonly Key[]
      readonly values: readonly Versioned[]
      /** Whether more keys follow. Pass the last key as `after` to get the next page. */
      readonly more: boolean
      readonly committed: boolean
      readonly at: Seq
      /**
       * The number of the chain's keys at that commit point. It is set only for a strong scan without a
       * prefix, and not while the replica is deleting keys left over from a slot move.
       */
      readonly keyCount?: number
      /**
       * Set in an empty page if more keys follow: the replica has skipped many keys that belong to other
       * chains because of a slot move. Pass it as `after` to get the next page.
       */
      readonly skippedTo?: Key
    }

/** An error in a message. Programs match on `code`; `message` is for people. */
export interface Failure {
  readonly type: 'failure'
  readonly code: ErrorCode
  readonly message: string
}
