/** The names that applications import. */
// This gives applications the types for `await using`, whatever their own `lib` is.
/// <reference lib="esnext.disposable" preserve="true" />
export type { ErrorCode } from '../protocol/errors.ts'
export { ERRORS, StoreError } from '../protocol/errors.ts'
export type { TlsOptions, TlsSource } from '../transport/tls-options.ts'
export type { Bytes, ConditionOptions, ConsistencyOption, ExpiryOptions } from './arguments.ts'
export type { CacheStats } from './cache-stats.ts'
export type { Client } from './client.ts'
export type { ClientEvents, DisconnectEvent, ReconfigureEvent, ReconnectEvent } from './client-events.ts'
export type { Member, MembersOptions } from './collection-commands.ts'
export type { ConnectOptions } from './connect.ts'
export { connect } from './connect.ts'
export type { ClientLimits } from './core/limits.ts'
export type { CacheLimits } from './core/read-cache.ts'
export type { ReadPolicy } from './core/read-policy.ts'
export type { OperationMessage } from './diagnostics.ts'
export type { Hash, HashFields } from './hash.ts'
export type { Lock, LockOptions } from './lock.ts'
export type {
  Mirror,
  MirrorChange,
  MirrorEntry,
  MirrorEvents,
  MirrorOptions,
  MirrorRange,
  MirrorReadOptions,
  MirrorValue,
} from './mirror.ts'
export type { MirrorStatus } from './mirror-status.ts'
export type {
  CallOptions,
  CloseOptions,
  DeleteOptions,
  GetOptions,
  IncrementOptions,
  PutOptions,
  RangeOptions,
  ScanOptions,
  ScriptOptions,
  ServerStatus,
  Transaction,
  TransactionCompare,
  TransactionOutcome,
  TransactionWrite,
  UpdateOptions,
  WatchOptions,
  WriteOutcome,
} from './options.ts'
export type { ScriptValue } from './redis-replies.ts'
export type { ReplaceOptions, ReplaceResult } from './replace.ts'
export type { ScanItem, StoredValue, ValueType } from './stored-value.ts'
export type { Updater } from './update.ts'
export type { FieldValue } from './value-formats.ts'
export type { Codec, Entry, View, ViewChange, ViewOptions } from './view.ts'
export type { Change, Watch } from './watch.ts'
export type { Row, Rows } from './write-batches.ts'
