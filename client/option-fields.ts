/** The options that each call of the store's client accepts. All other options are rejected. */
import { badArgument, type ConditionOptions, type ExpiryOptions } from './arguments.ts'
import { BYTES, type Fields, mismatchOf } from './fields.ts'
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
export function checkFields(call: string, given: unknown, fields: Fields<Record<string, unknown>>): void {
  const mismatch = mismatchOf(given, fields)
  if (mismatch !== null) throw badArgument(`${call}: ${mismatch}`)
}

const EXPIRY: Fields<ExpiryOptions> = {
  expiresInMs: ['number'],
  expiresAt: ['date', 'number'],
  keepExpiry: ['boolean'],
}
const CONDITION: Fields<ConditionOptions> = {
  ifAbsent: ['boolean'],
  ifPresent: ['boolean'],
  ifVersion: ['number'],
}

export const CALL: Fields<CallOptions> = { timeoutMs: ['number'], signal: ['AbortSignal'] }
export const GET: Fields<GetOptions> = { ...CALL, consistency: ['string', 'object'], readPolicy: ['string'] }
export const PUT: Fields<PutOptions> = { ...CALL, ...EXPIRY, ...CONDITION }
export const REPLACE: Fields<CallOptions & ExpiryOptions> = { ...CALL, ...EXPIRY }
export const DELETE: Fields<DeleteOptions> = { ...CALL, ifVersion: ['number'] }
export const SCAN: Fields<ScanOptions> = { ...GET, prefix: BYTES, pageSize: ['number'] }
export const SCRIPT: Fields<ScriptOptions> = { ...CALL, keys: ['array'], args: ['array'] }
export const WATCH: Fields<WatchOptions> = {
  fromSeq: ['number', 'object'],
  snapshot: ['boolean'],
  readPolicy: ['string'],
  signal: ['AbortSignal'],
}

export const TRANSACTION: Fields<Transaction> = { compare: ['array'], read: ['array'], write: ['array'] }
export const COMPARE: Fields<TransactionCompare> = { key: BYTES, ifValue: BYTES, ...CONDITION }
export const PUT_STEP: Fields<TransactionWrite> = { key: BYTES, value: BYTES, ...EXPIRY }
export const DELETE_STEP: Fields<Pick<TransactionWrite, 'key' | 'value'>> = { key: BYTES, value: ['null'] }
