import { keysOfCommand } from '../protocol/command-keys.ts'
import type { KeyCondition, Mutation, WriteCommand, WriteCondition } from '../protocol/commands.ts'
import { StoreError } from '../protocol/errors.ts'
import type { Key } from '../protocol/ids.ts'
import { VALUE_BYTES_MAX, whyKeysExceedCommandLimit } from '../protocol/limits.ts'
import { slotOfKey } from '../protocol/slots.ts'
import {
  badArgumentError,
  parseConditionOptions,
  parseExpiryOptions,
  parseKeyArgument,
  parseValueArgument,
} from './arguments.ts'
import {
  checkOptionFields,
  TRANSACTION_COMPARE_FIELDS,
  TRANSACTION_DELETE_FIELDS,
  TRANSACTION_FIELDS,
  TRANSACTION_PUT_FIELDS,
} from './option-fields.ts'
import type { Transaction, TransactionCompare, TransactionWrite } from './options.ts'
import { whyGuardIsUndefined } from './options-schema.ts'

/** Builds the command of a transaction, and lists all its keys. */
export function buildTransactionCommand(transaction: Transaction): {
  readonly command: WriteCommand
  readonly keys: readonly Key[]
} {
  checkOptionFields('transaction', transaction, TRANSACTION_FIELDS)
  const lost = whyGuardIsUndefined(transaction, ['compare'])
  if (lost !== null) throw badArgumentError(`transaction: ${lost}`)
  const compares = (transaction.compare ?? []).map(toCompare)
  const reads = (transaction.read ?? []).map(parseKeyArgument)
  const writes = (transaction.write ?? []).map(toMutation)
  const command = { type: 'transaction', compares, reads, writes } as const
  const keys = [...compares.map((compare) => compare.key), ...reads, ...writes.map((write) => write.key)]
  checkTotalKeyBytes('transaction', keys)
  let bytes = 0
  for (const write of writes) bytes += write.type === 'put' ? write.value.length : 0
  if (bytes > VALUE_BYTES_MAX) {
    throw new StoreError(
      'TOO_LARGE',
      `transaction: its values have ${bytes} bytes; the limit is ${VALUE_BYTES_MAX}`,
    )
  }
  return { command, keys }
}

/** @throws {StoreError} `TOO_LARGE` if the keys exceed the servers' limit for one command. */
export function checkTotalKeyBytes(call: string, keys: readonly Key[]): void {
  const excess = whyKeysExceedCommandLimit(keys)
  if (excess !== null) throw new StoreError('TOO_LARGE', `${call}: ${excess}`)
}

function toCompare(compare: TransactionCompare): KeyCondition {
  checkOptionFields('a compare of a transaction', compare, TRANSACTION_COMPARE_FIELDS)
  const { ifValue } = compare
  const other = parseConditionOptions(compare)
  const condition: WriteCondition | null =
    ifValue === undefined ? other : { type: 'value', value: parseValueArgument(ifValue) }
  if (condition === null || (ifValue !== undefined && other !== null)) {
    throw badArgumentError(
      'a compare of a transaction needs one of ifValue, ifVersion, ifAbsent and ifPresent',
    )
  }
  return { key: parseKeyArgument(compare.key), condition }
}

function toMutation(write: TransactionWrite): Mutation {
  if (write?.value === null) {
    checkOptionFields('a delete of a transaction', write, TRANSACTION_DELETE_FIELDS)
    return { type: 'delete', key: parseKeyArgument(write.key) }
  }
  checkOptionFields('a write of a transaction', write, TRANSACTION_PUT_FIELDS)
  return {
    type: 'put',
    key: parseKeyArgument(write.key),
    value: parseValueArgument(write.value),
    expiry: parseExpiryOptions(write),
  }
}

/**
 * Returns the hash slot of a command's keys, which decides the chain that gets the command. A program (the
 * command `call`) without keys may go to any chain.
 *
 * @throws {StoreError} `BAD_ARGUMENT` if any other command has no keys.
 */
export function slotOfCommand(command: WriteCommand): number {
  const [key] = keysOfCommand(command)
  if (key === undefined && command.type !== 'call') throw badArgumentError(`${command.type}: no keys`)
  return key === undefined ? 0 : slotOfKey(key)
}
