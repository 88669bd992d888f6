/** The options that each call of the store's client accepts. All other options are rejected. */
import { badArgument, type ConditionOptions, type ExpiryOptions } from './arguments.ts'
import { BYTES_KINDS, type FieldSchema, findFieldMismatch } from './fields.ts'
import type {
  CallOptions,
  DeleteOptions,
  GetOptions,
  PutOptions,
  ScanOptions,
  ScriptOptions,
  Transaction,
  TransactionCompare,
  TransactionWrite,
  WatchOptions,
} from './options.ts'

/** @throws {StoreError} `BAD_ARGUMENT` if `given` has an unknown field, or a value of the wrong type. */
export function checkOptionFields(
  call: string,
  given: unknown,
  fields: FieldSchema<Record<string, unknown>>,
): void {
  const mismatch = findFieldMismatch(given, fields)
  if (mismatch !== null) throw badArgument(`${call}: ${mismatch}`)
}

const EXPIRY: FieldSchema<ExpiryOptions> = {
  expiresInMs: ['number'],
  expiresAt: ['date', 'number'],
  keepExpiry: ['boolean'],
}
const CONDITION: FieldSchema<ConditionOptions> = {
  ifAbsent: ['boolean'],
  ifPresent: ['boolean'],
  ifVersion: ['number'],
}

export const CALL_FIELDS: FieldSchema<CallOptions> = { timeoutMs: ['number'], signal: ['AbortSignal'] }
export const GET_FIELDS: FieldSchema<GetOptions> = {
  ...CALL_FIELDS,
  consistency: ['string', 'object'],
  readPolicy: ['string'],
}
export const PUT_FIELDS: FieldSchema<PutOptions> = { ...CALL_FIELDS, ...EXPIRY, ...CONDITION }
export const REPLACE_FIELDS: FieldSchema<CallOptions & ExpiryOptions> = { ...CALL_FIELDS, ...EXPIRY }
export const DELETE_FIELDS: FieldSchema<DeleteOptions> = { ...CALL_FIELDS, ifVersion: ['number'] }
export const SCAN_FIELDS: FieldSchema<ScanOptions> = {
  ...GET_FIELDS,
  prefix: BYTES_KINDS,
  pageSize: ['number'],
}
export const SCRIPT_FIELDS: FieldSchema<ScriptOptions> = { ...CALL_FIELDS, keys: ['array'], args: ['array'] }
export const WATCH_FIELDS: FieldSchema<WatchOptions> = {
  fromSeq: ['number', 'object'],
  snapshot: ['boolean'],
  readPolicy: ['string'],
  signal: ['AbortSignal'],
}

export const TRANSACTION_FIELDS: FieldSchema<Transaction> = {
  compare: ['array'],
  read: ['array'],
  write: ['array'],
}
export const COMPARE_FIELDS: FieldSchema<TransactionCompare> = {
  key: BYTES_KINDS,
  ifValue: BYTES_KINDS,
  ...CONDITION,
}
export const PUT_STEP_FIELDS: FieldSchema<TransactionWrite> = {
  key: BYTES_KINDS,
  value: BYTES_KINDS,
  ...EXPIRY,
}
export const DELETE_STEP_FIELDS: FieldSchema<Pick<TransactionWrite, 'key' | 'value'>> = {
  key: BYTES_KINDS,
  value: ['null'],
}
