/** The options that each call of the store's client accepts. All other options are rejected. */
import { badArgumentError, type ConditionOptions, type ExpiryOptions } from './arguments.ts'
import type {
  CallOptions,
  CloseOptions,
  DeleteOptions,
  GetOptions,
  IncrementOptions,
  PutOptions,
  ScanOptions,
  ScriptOptions,
  Transaction,
  TransactionCompare,
  TransactionWrite,
  WatchOptions,
} from './options.ts'
import { BYTES_KINDS, type OptionsSchema, whyInvalidOptions } from './options-schema.ts'

/** @throws {StoreError} `BAD_ARGUMENT` if `given` has an unknown field, or a value of the wrong type. */
export function checkOptionFields(
  call: string,
  given: unknown,
  fields: OptionsSchema<Record<string, unknown>>,
): void {
  const mismatch = whyInvalidOptions(given, fields)
  if (mismatch !== null) throw badArgumentError(`${call}: ${mismatch}`)
}

const EXPIRY: OptionsSchema<ExpiryOptions> = {
  expiresInMs: ['number'],
  expiresAt: ['date', 'number'],
  keepExpiry: ['boolean'],
}
const CONDITION: OptionsSchema<ConditionOptions> = {
  ifAbsent: ['boolean'],
  ifPresent: ['boolean'],
  ifVersion: ['number'],
}

export const COMMON_CALL_OPTION_FIELDS: OptionsSchema<CallOptions> = {
  timeoutMs: ['number'],
  signal: ['AbortSignal'],
}
export const CLOSE_OPTION_FIELDS: OptionsSchema<CloseOptions> = { timeoutMs: ['number'] }
export const GET_OPTION_FIELDS: OptionsSchema<GetOptions> = {
  ...COMMON_CALL_OPTION_FIELDS,
  consistency: ['string', 'object'],
  readPolicy: ['string'],
}
export const PUT_OPTION_FIELDS: OptionsSchema<PutOptions> = {
  ...COMMON_CALL_OPTION_FIELDS,
  ...EXPIRY,
  ...CONDITION,
}
export const CALL_AND_EXPIRY_OPTION_FIELDS: OptionsSchema<CallOptions & ExpiryOptions> = {
  ...COMMON_CALL_OPTION_FIELDS,
  ...EXPIRY,
}
export const INCREMENT_OPTION_FIELDS: OptionsSchema<IncrementOptions> = {
  ...COMMON_CALL_OPTION_FIELDS,
  expiresInMs: ['number'],
}
export const DELETE_OPTION_FIELDS: OptionsSchema<DeleteOptions> = {
  ...COMMON_CALL_OPTION_FIELDS,
  ifVersion: ['number'],
}
export const SCAN_OPTION_FIELDS: OptionsSchema<ScanOptions> = {
  ...GET_OPTION_FIELDS,
  prefix: BYTES_KINDS,
  start: BYTES_KINDS,
  after: BYTES_KINDS,
  end: BYTES_KINDS,
  limit: ['number'],
  pageSize: ['number'],
}
export const SCRIPT_OPTION_FIELDS: OptionsSchema<ScriptOptions> = {
  ...COMMON_CALL_OPTION_FIELDS,
  keys: ['array'],
  args: ['array'],
}
export const WATCH_OPTION_FIELDS: OptionsSchema<WatchOptions> = {
  fromSeq: ['number', 'object'],
  snapshot: ['boolean'],
  readPolicy: ['string'],
  signal: ['AbortSignal'],
}

export const TRANSACTION_FIELDS: OptionsSchema<Transaction> = {
  compare: ['array'],
  read: ['array'],
  write: ['array'],
}
export const TRANSACTION_COMPARE_FIELDS: OptionsSchema<TransactionCompare> = {
  key: BYTES_KINDS,
  ifValue: BYTES_KINDS,
  ...CONDITION,
}
export const TRANSACTION_PUT_FIELDS: OptionsSchema<TransactionWrite> = {
  key: BYTES_KINDS,
  value: BYTES_KINDS,
  ...EXPIRY,
}
export const TRANSACTION_DELETE_FIELDS: OptionsSchema<Pick<TransactionWrite, 'key' | 'value'>> = {
  key: BYTES_KINDS,
  value: ['null'],
}
