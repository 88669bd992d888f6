/** The options and results of single operations. */
import type { DataServerStatus } from '../protocol/status.ts'
import type { Bytes, ConditionOptions, ConsistencyOption, ExpiryOptions } from './arguments.ts'
import type { ReadPolicy } from './core/read-policy.ts'
import type { StoredValue } from './stored-value.ts'

export interface CallOptions {
  /** Timeout of this call. Default: the `timeoutMs` given to `connect`. */
  readonly timeoutMs?: number
  /**
   * Ends the call at once with the error `ABORTED`. If the signal has aborted already, nothing is sent. An
   * aborted write is never sent again. Its outcome is indefinite if it had been sent, and otherwise definite.
   */
  readonly signal?: AbortSignal | undefined
}

export interface CloseOptions {
  /** How long to wait for the writes that were called before. With 0, they fail at once. Default: 5000. */
  readonly timeoutMs?: number
}

export interface GetOptions extends CallOptions {
  /** How fresh the read must be. Default: `'strong'`, which is linearizable. */
  readonly consistency?: ConsistencyOption
  /** Which replica answers. Default: the `readPolicy` given to `connect`. */
  readonly readPolicy?: ReadPolicy
}

export interface PutOptions extends CallOptions, ExpiryOptions, ConditionOptions {}

/**
 * The options of `update`. `timeoutMs` limits the whole loop. Unlike `put`, an update keeps the key's expiry
 * by default; `keepExpiry: false` removes it.
 */
export interface UpdateOptions extends CallOptions, ExpiryOptions {}

export interface IncrementOptions extends CallOptions {
  /**
   * The time to live in milliseconds, if this call creates the key. A key that exists keeps its expiry, or its
   * lack of one. Default: a new key never expires.
   */
  readonly expiresInMs?: number
}

export interface DeleteOptions extends CallOptions {
  /** Deletes the key only if it has this version. The value `undefined` is refused. */
  readonly ifVersion?: number
}

/** Selects a range of keys in byte order. A key must be within all bounds that are given. */
export interface RangeOptions<Key = Bytes> {
  /** Returns only keys that begin with this prefix. Default: all keys. */
  readonly prefix?: Key | undefined
  /** Returns only this key and greater ones. Default: from the first. */
  readonly start?: Key | undefined
  /** Returns only keys that come after this one, so that a scan can go on later. Default: from the first. */
  readonly after?: Key | undefined
  /** Returns only keys that come before this one. Default: up to the last. */
  readonly end?: Key | undefined
  /** Returns at most this many keys. Default: no limit. */
  readonly limit?: number | undefined
}

export interface ScanOptions extends GetOptions, RangeOptions {
  /** Maximum number of items per request to a chain. Default: 256. */
  readonly pageSize?: number
}

export interface ScriptOptions extends CallOptions {
  /** The keys that the script uses, all of one chain. They are `KEYS` in Lua. */
  readonly keys?: readonly Bytes[]
  /** The other arguments. They are `ARGV` in Lua. */
  readonly args?: readonly Bytes[]
}

export interface WatchOptions {
  /**
   * The first seq to deliver: one number for all chains, or `watch.positions` of an earlier watch. A chain
   * that is missing from the positions starts at its first entry. Default: every chain starts with its next
   * change.
   */
  readonly fromSeq?: number | Readonly<Record<string, number>>
  /** Whether to deliver all existing keys first, each once, and then the changes. Default: false. */
  readonly snapshot?: boolean
  /** Which replica is asked. Default: the `readPolicy` given to `connect`. */
  readonly readPolicy?: ReadPolicy
  /** Ends the watch. Its iteration then fails with `ABORTED`. */
  readonly signal?: AbortSignal | undefined
}

/**
 * The result of a conditional write. `version` is 0 if nothing had to be written, as when an absent key is
 * deleted.
 */
export type WriteOutcome<Current = StoredValue> =
  | { readonly applied: true; readonly version: number }
  /** The condition did not hold. `current` is the key's value, or null if the key is absent. */
  | { readonly applied: false; readonly current: Current | null }

/** A condition of a transaction. Give exactly one of `ifValue`, `ifVersion`, `ifAbsent` and `ifPresent`. */
export interface TransactionCompare extends ConditionOptions {
  readonly key: Bytes
  /** The key must have exactly this value. */
  readonly ifValue?: Bytes
}

/** A write of a transaction: `value: null` deletes. */
export interface TransactionWrite extends ExpiryOptions {
  readonly key: Bytes
  readonly value: Bytes | null
}

/** The steps of `client.transaction`. All their keys must belong to one chain. */
export interface Transaction {
  /** The conditions. The writes are applied only if all of them hold. */
  readonly compare?: readonly TransactionCompare[]
  /** The keys to read. They are read before the writes, even if a condition does not hold. */
  readonly read?: readonly Bytes[]
  /** The writes, which take effect together. */
  readonly write?: readonly TransactionWrite[]
}

export interface TransactionOutcome {
  /** False if a compare did not hold. Then nothing was written. */
  readonly applied: boolean
  /** The new version of all written keys, or 0 if nothing was written. */
  readonly version: number
  /** Values before the writes, in the order of `read`. */
  readonly reads: readonly (StoredValue | null)[]
}

/**
 * The status of one server, or the error that kept it from answering. `status` has what the server shows at
 * `/status`: its chains, roles and counters.
 */
export type ServerStatus =
  | { readonly server: string; readonly status: DataServerStatus; readonly error: null }
  | { readonly server: string; readonly status: null; readonly error: Error }
