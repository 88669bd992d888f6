/** Converts the protocol's results into the values that callers get. */

import { decodeCollectionRoot, isCollectionRoot } from '../protocol/collections.ts'
import type { VersionedValue, WriteResult } from '../protocol/commands.ts'
import { StoreError } from '../protocol/errors.ts'
import type { Key } from '../protocol/ids.ts'
import { parseJsonOrThrow } from '../protocol/json.ts'
import { type ProgramAnswer, programAnswerFromResult } from '../protocol/programs.ts'
import { dataServerStatusSchema } from '../protocol/status.ts'
import type { OperationResult } from './core/events.ts'
import type { ServerStatus, TransactionOutcome, WriteOutcome } from './options.ts'
import { StoredValue } from './stored-value.ts'

const toStoredValue = (versioned: VersionedValue | null, committed = true): StoredValue | null =>
  versioned === null ? null : new StoredValue(versioned, committed)

type ResultOf<Type> = OperationResult & { readonly type: Type }

/** Returns the error for a result that does not fit its request. A write may have happened all the same. */
function badReplyError(request: 'read' | 'write', answer: string): StoreError {
  const isWrite = request === 'write'
  const message = `a ${request} was answered with ${answer}${isWrite ? '; the write may have happened' : ''}`
  return new StoreError('BAD_REPLY', message, { outcome: isWrite ? 'indefinite' : 'definite' })
}

/** @throws {StoreError} `BAD_REPLY` if the result has another type. */
export function requireResult<Type extends OperationResult['type']>(
  request: 'read' | 'write',
  result: OperationResult,
  type: Type,
): ResultOf<Type> {
  if (result.type !== type) throw badReplyError(request, `"${result.type}" instead of "${type}"`)
  return result as ResultOf<Type>
}

/** @throws {StoreError} `BAD_REPLY` unless the result has one value, or null, for each key that was read. */
export function requireValues(result: OperationResult, keyCount: number): ResultOf<'values'> {
  const read = requireResult('read', result, 'values')
  if (read.values.length === keyCount) return read
  throw badReplyError('read', `${read.values.length} values for ${keyCount} keys`)
}

/** Returns the values of a `get`, in the order of its keys. An absent key gives null. */
export function toStoredValues(result: OperationResult, keyCount: number): (StoredValue | null)[] {
  const { values, committed } = requireValues(result, keyCount)
  return values.map((value) => toStoredValue(value, committed))
}

export function toTransactionReads(result: WriteResult, keyCount: number): (StoredValue | null)[] {
  const { reads } = requireResult('write', result, 'read-back')
  if (reads.length !== keyCount) throw badReplyError('write', `${reads.length} values for ${keyCount} keys`)
  return reads.map((read) => toStoredValue(read))
}

export function toWriteOutcome(result: WriteResult): WriteOutcome {
  if (result.type === 'unmatched') return { applied: false, current: toStoredValue(result.current) }
  return { applied: true, version: writtenVersion(result) }
}

/**
 * Converts a transaction's result. The result always has a version, but callers get it only if the
 * transaction wrote something.
 */
export function toTransactionOutcome(
  result: WriteResult,
  { readCount, hasWrites }: { readonly readCount: number; readonly hasWrites: boolean },
): TransactionOutcome {
  const { applied, version } = requireResult('write', result, 'read-back')
  return {
    applied,
    version: applied && hasWrites ? version : 0,
    reads: toTransactionReads(result, readCount),
  }
}

/** Returns the version that a write has given its key, or 0 if it has written nothing. */
export const writtenVersion = (result: WriteResult): number =>
  requireResult('write', result, 'written').version

/** Returns the sum that an increment has stored. */
export function incrementedValue(result: WriteResult): number {
  const { number } = requireResult('write', result, 'written')
  if (number === null) throw badReplyError('write', 'no sum')
  return number
}

/** Returns the answer of a program, which is the only value of its result. */
export function toProgramAnswer(request: 'read' | 'write', result: OperationResult): ProgramAnswer {
  const ran = request === 'read' ? requireValues(result, 1) : requireResult(request, result, 'read-back')
  const [answer = null] = ran.type === 'values' ? ran.values : ran.reads
  if (answer === null) throw badReplyError(request, 'no reply of its program')
  return programAnswerFromResult(ran)
}

/**
 * Returns the error if the command was not valid for the key's current value, otherwise null. A refused
 * command changes nothing.
 */
export const errorIfCommandRefused = (result: OperationResult): StoreError | null =>
  result.type === 'refused' ? new StoreError(result.code, result.message) : null

/**
 * Returns an error if a read of plain values has found a collection, such as a hash, under one of the keys.
 * Otherwise returns null.
 */
export function errorIfKeyHoldsCollection(result: OperationResult, keys: readonly Key[]): StoreError | null {
  if (result.type !== 'values') return null
  const index = result.values.findIndex((found) => found !== null && isCollectionRoot(found.value))
  const found = result.values[index] ?? null
  const root = found === null ? null : decodeCollectionRoot(found.value)
  if (root === null) return null
  const key = JSON.stringify(Buffer.from(keys[index] ?? '', 'latin1').toString('utf8'))
  const how = root.type === 'hash' ? `client.hash(${key})` : `client.members(${key}, '${root.type}')`
  return new StoreError('WRONG_TYPE', `get ${key}: the key holds a ${root.type}; read it by ${how}`)
}

/** Reads a server's own status from its answer. */
export function toServerStatus(server: string, result: OperationResult): ServerStatus {
  const json = result.type === 'status' ? result.json : ''
  const toError = (problem: string) => new Error(`status of ${server}: ${problem}`)
  try {
    return { server, status: parseJsonOrThrow(dataServerStatusSchema, json, toError), error: null }
  } catch (error) {
    return { server, status: null, error: error as Error }
  }
}
