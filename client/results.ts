/** Converts the protocol's results into the values that callers get. */

import { decodeCollectionRoot, isCollectionRoot } from '../protocol/collections.ts'
import type { VersionedValue, WriteResult } from '../protocol/commands.ts'
import { StoreError } from '../protocol/errors.ts'
import type { Key } from '../protocol/ids.ts'
import { parseJsonOrThrow } from '../protocol/json.ts'
import { dataServerStatusSchema } from '../protocol/status.ts'
import type { OperationResult } from './core/events.ts'
import type { ServerStatus, TransactionOutcome, WriteOutcome } from './options.ts'
import { StoredValue } from './stored-value.ts'

const toStoredValue = (versioned: VersionedValue | null, committed = true): StoredValue | null =>
  versioned === null ? null : new StoredValue(versioned, committed)

/** Returns the values of a `get`, in the order of its keys. An absent key gives null. */
export function toStoredValues(result: OperationResult): (StoredValue | null)[] {
  return result.type === 'values' ? result.values.map((value) => toStoredValue(value, result.committed)) : []
}

export const toTransactionReads = (result: WriteResult): (StoredValue | null)[] =>
  result.type === 'read-back' ? result.reads.map((read) => toStoredValue(read)) : []

export function toWriteOutcome(result: WriteResult): WriteOutcome {
  if (result.type === 'unmatched') return { applied: false, current: toStoredValue(result.current) }
  return { applied: true, version: writtenVersion(result) }
}

/**
 * Converts a transaction's result. The result always has a version, but callers get it only if the
 * transaction wrote something.
 */
export function toTransactionOutcome(result: WriteResult, hasWrites: boolean): TransactionOutcome {
  const applied = result.type === 'read-back' && result.applied
  return {
    applied,
    version: applied && hasWrites ? writtenVersion(result) : 0,
    reads: toTransactionReads(result),
  }
}

/** Returns the version that a write has given its key, or 0 if it has written nothing. */
export const writtenVersion = (result: WriteResult): number => ('version' in result ? result.version : 0)

/** Returns the sum that an increment has stored. It is NaN for the result of any other command. */
export const incrementedValue = (result: WriteResult): number =>
  result.type === 'written' && result.number !== null ? result.number : Number.NaN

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
