/** The commands that clients send to a chain, and their results. */
import type { ErrorCode, FailureKind } from './errors.ts'
import {
  type ChainId,
  type Epoch,
  type FeedPosition,
  type Key,
  type Millis,
  NEVER_EXPIRES,
  NO_VERSION,
  type ServerId,
  type Stamp,
  type Version,
} from './ids.ts'

/** A committed or dirty version of a key, as a read returns it. */
export interface VersionedValue {
  readonly value: Uint8Array
  /**
   * The version of the entry that wrote the value (`entryVersion`). It only grows, also across a delete. In
   * the reply to a weak read, it is 0 if that entry has not committed.
   */
  readonly version: Version
  /** Wall-clock time at which it expires; 0: never. */
  readonly expiresAtWallMs: Millis
}

/** Whether a version has expired at the wall-clock time `wallMs`. */
export const isExpired = (found: Pick<VersionedValue, 'expiresAtWallMs'> | null, wallMs: Millis): boolean =>
  found !== null && found.expiresAtWallMs !== NEVER_EXPIRES && found.expiresAtWallMs <= wallMs

/**
 * The condition of a conditional write, such as "the key is absent" or "the key has this version". No key
 * ever has version 0.
 */
export type WriteCondition =
  | { readonly type: 'absent' }
  | { readonly type: 'present' }
  | { readonly type: 'version'; readonly version: Version }
  | { readonly type: 'value'; readonly value: Uint8Array }

export interface KeyCondition {
  readonly key: Key
  readonly condition: WriteCondition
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
 * Commands that clients send to the head (docs/internals/chain.md; CRAQ §4.1). They run against the newest
 * version, dirty or not. The type of their `WriteResult` is:
 * - `written` for `put`, `delete`, `append`, `prepend` and `increment`, or `unmatched` if `condition` did not
 *   hold.
 * - `written` for `expire` and `expire-in`, or `unmatched` if the key is absent.
 * - `read-back` for `get-and-set`, `transaction` and `call`.
 * - `written` for `open-session`. The session's id is its `number`, or its version if that is null.
 */
export type WriteCommand =
  | {
      readonly type: 'put'
      readonly key: Key
      readonly value: Uint8Array
      readonly expiry: Expiry
      readonly condition: WriteCondition | null
    }
  | { readonly type: 'delete'; readonly key: Key; readonly condition: WriteCondition | null }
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
  /** Sets the expiry of a key, or clears it if `atWallMs` is 0. */
  | { readonly type: 'expire'; readonly key: Key; readonly atWallMs: Millis }
  /** Sets the expiry to some time after the write. */
  | { readonly type: 'expire-in'; readonly key: Key; readonly ms: Millis }
  /** Compares, reads and writes keys of one chain (Sinfonia's mini-transaction; CRAQ §4.1). */
  | {
      readonly type: 'transaction'
      readonly compares: readonly KeyCondition[]
      readonly reads: readonly Key[]
      readonly writes: readonly Mutation[]
    }
  /**
   * Runs a program (a batch of Redis commands, or a script) atomically at the head, on the newest versions.
   * All its changes form one log entry. The result has the type `read-back`, and its only value is the
   * program's reply.
   */
  | ProgramCall
  | { readonly type: 'open-session' }
  /**
   * Asks what became of an earlier write with the same session id and request number. A client sends it when
   * the write got no answer and its keys may have moved to another chain since. If this chain has applied the
   * write, it repeats the result. Otherwise it replies `refused` with `WRONG_CHAIN`, and will never apply
   * that write.
   */
  | { readonly type: 'settle' }

/**
 * A request to run a program, such as a batch of Redis commands. `payload` is the encoded program: the chain
 * passes it to the server without reading it. The program may read and change the declared `keys`, including
 * the members of collections under those keys. Access to any other key is checked when the program uses it.
 */
export interface ProgramCall {
  readonly type: 'call'
  readonly keys: readonly Key[]
  readonly payload: Uint8Array
  /**
   * The sender's access rights. They are checked when a script uses a key that is not listed in `keys`. The
   * field is not sent over the network: the server that receives the call fills it in.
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
   * Reads at most `limit` keys in byte order. They start with `prefix` and are greater than `after`. Each
   * such page is read atomically.
   */
  | {
      readonly type: 'scan'
      readonly prefix: Key
      readonly after: Key | null
      readonly limit: number
      /**
       * The number of the last move of keys to or from this chain, as far as the client knows. If there was a
       * later move, the scan is refused, because the client would miss keys or see them twice. If absent, the
       * scan returns the keys that this chain has now.
       */
      readonly lastMove?: number
      /** Allows the server to leave all values empty, so that it need not read them. An older one sends them. */
      readonly keysOnly?: true
      /** Set only inside a replica, for the scan that finds where a watch begins. It is never sent. */
      readonly beginsWatch?: { readonly seen: readonly FeedPosition[] }
    }
  /**
   * Runs a read-only program on one committed state of the chain. It is always a strong read. The result has
   * one value, which is the program's reply.
   */
  | ProgramCall

export interface ReadOptions {
  readonly consistency: Consistency
  /**
   * The highest version that the client has seen on this chain, or 0. A replica that is behind it delays the
   * read.
   */
  readonly atLeast: Version
}

export const STRONG_READ_OPTIONS: ReadOptions = { consistency: { type: 'strong' }, atLeast: NO_VERSION }

/** Asks for the changes of a chain after a position. */
export interface ChangefeedCommand {
  readonly type: 'changes'
  /** Only changes of keys with this prefix are returned. */
  readonly prefix: Key
  /**
   * The last entry that the client has seen. Null requests only the chain's current position.
   */
  readonly after: FeedPosition | null
  /**
   * Other committed entries on which the client's state depends, with their stamps. If the log has different
   * entries there, the request fails with `LOG_SET_BACK`.
   */
  readonly seen?: readonly FeedPosition[]
  /**
   * The desired number of changes in one page. A page may have more, because the changes of one log entry are
   * never split.
   */
  readonly limit: number
  /**
   * How long the server waits for a change if there is none yet. The server also has its own limit for this
   * wait.
   */
  readonly waitMs: Millis
  /**
   * If true, the keyspace events of each entry come before its changes, under `KEY_EVENTS_CHANGE_KEY`, and
   * the cleanup after a trim is left out. It needs the empty prefix, because the events may name any key.
   */
  readonly withEvents?: true
  /**
   * If true, each entry's record comes before its changes, under `HISTORY_CHANGE_KEY`. A change of a collection
   * appears as a write of its root. Only an admin may ask for this.
   */
  readonly withHistory?: true
  /**
   * The number of the last move of keys to or from this chain, as far as the client knows. It is used only if
   * `after` is null, or for a mirror.
   */
  readonly lastMove?: number
  /**
   * Set by a mirror: a client's local copy of all keys with a prefix. A change of a collection then appears
   * as a write of its root.
   */
  readonly mirror?: MirrorRequest
}

/** The fields that a mirror adds to its request for changes (docs/internals/mirrors.md). */
export interface MirrorRequest {
  /** A random number that distinguishes this mirror from the client's other mirrors. */
  readonly id: number
  /** The number of the delegation that the reply may carry. It grows with each request. 0 asks for none. */
  readonly round: number
  /** The client has stopped using the delegations of all rounds below this one. */
  readonly returnsBelow: number
}

/** The fields that a replica adds to a page for a mirror. */
export interface MirrorPage {
  /** The replica's wall clock when the request arrived, or a little later. Expiry times count from it. */
  readonly wallMs: Millis
  /**
   * Lets the client answer strong reads of the prefix from its copy, except those of the `dirty` keys. `ms`
   * counts from when the client sent the request, as in a `CacheDelegation`.
   */
  readonly delegation?: { readonly ms: number; readonly dirty: readonly Key[] }
}

/**
 * The reasons why a server grants a client no delegation: the user lacks the grant, this connection has kept
 * writes waiting, the user's connections have done so, or the head has as many mirrors as it can carry. A
 * reason is sent as its index in this list.
 */
export const CACHE_REFUSALS = ['no-grant', 'late-connection', 'late-user', 'crowd'] as const
export type CacheRefusal = (typeof CACHE_REFUSALS)[number]

/** One write of one committed entry. */
export interface ChangeRecord {
  /**
   * The changed key. If a member of a collection changed, such as a field of a hash, this is an internal key
   * that names the collection and that member.
   */
  readonly key: Key
  /** The entry's version, which a watch shows as `seq`. All writes of one transaction have the same one. */
  readonly seq: Version
  /** The entry's epoch. After an operator has reset the chain, a seq may be reused in another epoch. */
  readonly epoch: Epoch
  /** Null: the key was deleted or has expired. */
  readonly value: Uint8Array | null
  readonly expiresAtWallMs: Millis
}

/** A page of changes, in the order of their seqs. The changes of one entry are never split between pages. */
export interface ChangefeedPage {
  readonly type: 'changes'
  readonly changes: readonly ChangeRecord[]
  /** The position up to which the log was read. Pass it as `after` to get the next page. */
  readonly next: FeedPosition
  /** Set if the log entry at position `next` moves keys between this chain and another one. */
  readonly move?: ChangefeedSlotMove
  readonly mirror?: MirrorPage
  readonly cacheRefusal?: CacheRefusal
  /**
   * Set by a head that paces its mirrors: the time between two pages for one of them. The mirror then lets its
   * requests wait longer, and sends its other reads to the other replicas.
   */
  readonly paceMs?: number
}

/**
 * Marks the point in a chain's stream of changes at which keys move to or from another chain. A client that
 * watches both chains needs it to deliver each key's changes in order.
 */
export interface ChangefeedSlotMove {
  /** The chain that the keys came from, or went to. */
  readonly chain: ChainId
  /**
   * If keys moved here from the other chain, the client must deliver that chain's changes up to this version
   * before any later change of this chain. Null if keys moved away: their next changes then come from the
   * other chain.
   */
  readonly upTo: Version | null
}

/** Why a command cannot be applied to the current value of its key, or to the store as it is now. */
type Refusal = 'NOT_A_NUMBER' | 'TOO_LARGE' | 'WRONG_TYPE' | 'WRONG_CHAIN' | 'DISK_FULL'

/**
 * The answer to a write. `version` is the version of its entry, or 0 if the write needed no entry, like the
 * deletion of an absent key.
 */
export type WriteResult =
  /** `number` is the sum of an increment, or the new length after an append or prepend. Otherwise null. */
  | { readonly type: 'written'; readonly version: Version; readonly number: number | null }
  /** A condition did not hold, and nothing changed. `current` is what the key holds; null if absent. */
  | { readonly type: 'unmatched'; readonly current: VersionedValue | null }
  /**
   * The command cannot be applied to the current value (an increment of text, an append to a hash). Nothing
   * changed.
   */
  | { readonly type: 'refused'; readonly code: Refusal; readonly message: string }
  /**
   * The result of a write that also reads, such as a transaction. `applied` is false if one of the
   * transaction's conditions did not hold. The reads are made in any case, before the writes.
   */
  | {
      readonly type: 'read-back'
      readonly applied: boolean
      readonly version: Version
      readonly reads: readonly (VersionedValue | null)[]
    }

/** A delegation lets a client answer strong reads of one key from its cache, for a limited time. */
export interface CacheDelegation {
  /**
   * How long the client may cache the key, counted from when it sent the read. The client subtracts a margin
   * for clock drift (`CLOCK_DRIFT_FRACTION_MAX`).
   */
  readonly ms: number
  /**
   * How many `recall` messages ("stop caching this key") the replica has sent to this client. If the client
   * has received all of them, this reply also extends its right to cache its other keys from this replica.
   * Otherwise a `recall` was lost, and one of those keys may be stale.
   */
  readonly recalls: number
  /**
   * The key's remaining time to live, counted from when the client sent the read. The client must not cache
   * the key beyond it, even if `ms` is longer or is extended later. Absent if the key does not expire.
   */
  readonly keyMs?: number
}

export type ReadResult =
  | {
      readonly type: 'values'
      readonly values: readonly (VersionedValue | null)[]
      /**
       * False if any value is uncommitted, and may still be lost if the head fails. Only eventual and bounded
       * reads return such values (docs/internals/PROTOCOL.md, trap 19).
       */
      readonly committed: boolean
      /**
       * The version of the state that this answer shows: the commit point or, if the answer is not committed, the
       * replica's last entry. The client sends it as `atLeast` with later reads, so that it never sees an older
       * state.
       */
      readonly at: Version
      /** Set if the client may cache this value. */
      readonly delegation?: CacheDelegation
      readonly cacheRefusal?: CacheRefusal
      /** Set if the read had to wait because a key was dirty. It names the replica at which no read waits. */
      readonly cleanAt?: ServerId
    }
  | {
      readonly type: 'page'
      readonly keys: readonly Key[]
      readonly values: readonly VersionedValue[]
      /** Whether more keys follow. Pass the last key as `after` to get the next page. */
      readonly more: boolean
      readonly committed: boolean
      readonly at: Version
      /**
       * The total number of keys in the chain when this page was read. It is set only for a strong scan
       * without a prefix, and not while the replica still has to delete keys that have moved to another
       * chain.
       */
      readonly keyCount?: number
      /**
       * The last key that the replica has skipped. A replica skips keys that it still stores, but that have
       * moved to another chain. The field is set if it skipped so many that the page is empty, although more
       * keys follow. Pass it as `after` to get the next page.
       */
      readonly skippedTo?: Key
      /**
       * The stamp of the entry `at` (`history.ts`). It is set for a strong scan, if the chain's configuration
       * lists histories.
       */
      readonly stamp?: Stamp
    }

/** An error in a message. Callers match on `code` and `kind`; `message` is for people. */
export interface Failure {
  readonly type: 'failure'
  readonly code: ErrorCode
  readonly message: string
  /** Set by the server that refuses. If it is absent, the code alone decides. */
  readonly kind?: FailureKind | undefined
}
