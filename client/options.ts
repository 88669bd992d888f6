/** The options and results of single operations. */
import type { DataServerStatus } from '../protocol/status.ts'
import type { Bytes, ConditionOptions, ConsistencyOption, ExpiryOptions } from './arguments.ts'
import type { ReadPolicy } from './core/events.ts'
import type { StoredValue } from './stored-value.ts'

export interface CallOptions {
  /** Gives up after this long. Default: what `connect` was told. */
  readonly timeoutMs?: number
}

export interface GetOptions extends CallOptions {
  /** Default: `'strong'`, linearizable. */
  readonly consistency?: ConsistencyOption
  /** Which replica answers. Default: what `connect` was told. */
  readonly readPolicy?: ReadPolicy
}

export interface PutOptions extends CallOptions, ExpiryOptions, ConditionOptions {}

export interface DeleteOptions extends CallOptions {
  /** Deletes only this version. */
  readonly ifVersion?: number
}

export interface ScanOptions extends GetOptions {
  /** Only keys that begin with it. Default: all keys. */
  readonly prefix?: Bytes
  /** Items that one request to one chain returns at most. Default: 256. */
  readonly pageSize?: number
}

export interface ScriptOptions extends CallOptions {
  readonly keys?: readonly Bytes[]
  readonly args?: readonly Bytes[]
}

export interface WatchOptions {
  /**
   * The first seq to show: one number for all chains, or `watch.positions` of an earlier watch. Other chains
   * begin with present changes. Default: all begin with present changes.
   */
  readonly fromSeq?: number | Readonly<Record<string, number>>
  /** First shows what there is now, each key once, and then what changes. Default: false. */
  readonly snapshot?: boolean
  /** Which replica is asked. Default: what `connect` was told. */
  readonly readPolicy?: ReadPolicy
}

/**
 * The result of a conditional write. `version` is 0 if nothing had to be written: a delete of an absent key.
 */
export type WriteOutcome =
  | { readonly applied: true; readonly version: number }
  /** The condition did not hold for `current`; null: the key is absent. */
  | { readonly applied: false; readonly current: StoredValue | null }

/** A condition of a transaction: exactly one of the four. */
export interface TransactionCompare extends ConditionOptions {
  readonly key: Bytes
  readonly ifValue?: Bytes
}

/** A write of a transaction: `value: null` deletes. */
export interface TransactionWrite extends ExpiryOptions {
  readonly key: Bytes
  readonly value: Bytes | null
}

export interface Transaction {
  readonly compare?: readonly TransactionCompare[]
  readonly read?: readonly Bytes[]
  readonly write?: readonly TransactionWrite[]
}

export interface TransactionOutcome {
  /** False where a compare did not hold: nothing was written. */
  readonly applied: boolean
  /** Version of all that was written; 0 where nothing was. */
  readonly version: number
  /** Values before the writes, in the order of `read`. */
  readonly reads: readonly (StoredValue | null)[]
}

/** The status of one server, or the error that kept it from answering. */
export type ServerStatus =
  | { readonly server: string; readonly status: DataServerStatus; readonly error: null }
  | { readonly server: string; readonly status: null; readonly error: Error }
