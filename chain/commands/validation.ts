/** Validates the fields of commands. These checks do not depend on the stored data. */

import {
  decodeCollectionPartKey,
  isChangefeedHintKey,
  isCollectionRoot,
  isReservedKey,
  targetKeyOfChangefeedHint,
} from '../../protocol/collections.ts'
import { keysOfCommand } from '../../protocol/command-keys.ts'
import type { Expiry, Failure, Mutation, ReadCommand, WriteCommand } from '../../protocol/commands.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import type { Millis } from '../../protocol/ids.ts'
import type { AnyKey } from '../../protocol/key-bytes.ts'
import {
  isValidMillis,
  MILLIS_MAX,
  overLimitMessage,
  whyKeysExceedCommandLimit,
} from '../../protocol/limits.ts'
import type { ChainLimits } from '../limits.ts'

export const newFailure = (code: ErrorCode, message: string): Failure => ({ type: 'failure', code, message })

/**
 * Refuses a write with invalid fields. A log entry is built only from these fields and from values that are
 * already stored. So this check guarantees that every replica can decode the entry, also after a restart.
 */
export function validateWriteFields(command: WriteCommand, limits: ChainLimits): Failure | null {
  switch (command.type) {
    case 'open-session':
    case 'settle':
      return null
    case 'call':
      return validateKeys(command, limits)
    case 'transaction':
      return (
        validateKeys(command, limits) ??
        validateNoReservedValues(command.writes) ??
        validateMutationLimits(command.writes, limits)
      )
    case 'expire':
      return validateKey(command.key, limits.keyBytesMax) ?? validateExpiryMs(command.atWallMs)
    case 'expire-in':
      return validateKey(command.key, limits.keyBytesMax) ?? validateExpiryMs(command.ms)
    default:
      return (
        validateKey(command.key, limits.keyBytesMax) ??
        ('expiry' in command ? validateExpiry(command.expiry) : null) ??
        validateValue('value' in command ? command.value : null, limits.valueBytesMax)
      )
  }
}

function validateNoReservedValues(writes: readonly Mutation[]): Failure | null {
  const hasReservedValue = writes.some((write) => write.type === 'put' && isCollectionRoot(write.value))
  return hasReservedValue ? RESERVED_VALUE_FAILURE : null
}

const RESERVED_VALUE_FAILURE = newFailure(
  'BAD_ARGUMENT',
  'the value begins with eight bytes that are reserved for the roots of collections, such as hashes',
)

function validateValue(value: Uint8Array | null, bytesMax: number): Failure | null {
  if (value === null) return null
  if (isCollectionRoot(value)) return RESERVED_VALUE_FAILURE
  return value.length > bytesMax
    ? newFailure('TOO_LARGE', overLimitMessage(`the value has ${value.length} bytes`, bytesMax))
    : null
}

export function validateReadFields(command: ReadCommand, limits: ChainLimits): Failure | null {
  if (command.type === 'get' && command.keys.length === 0) return newFailure('BAD_ARGUMENT', 'get: no keys')
  if (command.type !== 'scan') return validateKeys(command, limits)
  const { limit } = command
  return limit >= 1 && limit <= limits.scanLimitMax
    ? null
    : newFailure('BAD_ARGUMENT', `scan: limit ${limit} is not between 1 and ${limits.scanLimitMax}`)
}

/**
 * The most bytes that an entry may write for the layout of collections, in addition to its values: roots,
 * chunks of lists, nodes of sorted sets, and unchanged elements that are stored under a new key.
 */
const LAYOUT_BYTES_MAX = 16 * 1024 * 1024

/**
 * Refuses the changes of a transaction or program if they do not fit into one entry, or if a key's length or
 * an expiry is invalid. A *changefeed hint* is a write that only the changefeed reads. Hints repeat what the
 * other writes store, so their number is counted separately.
 */
export function validateMutationLimits(writes: readonly Mutation[], limits: ChainLimits): Failure | null {
  let hintCount = 0
  let storedBytes = 0
  let keyBytes = 0
  for (const write of writes) {
    const isHint = isChangefeedHintKey(write.key)
    const refusal =
      (isHint ? null : validateKeyLength(write.key, limits.keyBytesMax)) ??
      (write.type === 'put' ? validateExpiry(write.expiry) : null)
    if (refusal !== null) return refusal
    if (isHint) hintCount++
    keyBytes += write.key.length
    storedBytes += write.type === 'put' ? write.value.length : 0
  }
  const count = Math.max(hintCount, writes.length - hintCount)
  if (count > limits.writesPerEntryMax)
    return newFailure('TOO_LARGE', overLimitMessage(`${count} keys to change`, limits.writesPerEntryMax))
  const keyBytesMax = limits.commandKeyBytesMax
  if (keyBytes > keyBytesMax)
    return newFailure('TOO_LARGE', overLimitMessage(`the keys to change have ${keyBytes} bytes`, keyBytesMax))
  if (storedBytes <= limits.valueBytesMax) return null
  return validateLargeEntry(writes, storedBytes, limits)
}

/**
 * Checks writes whose stored size is above the limit for values. They may still fit, because the
 * layout of collections has a limit of its own.
 */
function validateLargeEntry(
  writes: readonly Mutation[],
  storedBytes: number,
  limits: ChainLimits,
): Failure | null {
  const valueBytes = valueBytesIn(writes)
  if (valueBytes > limits.valueBytesMax)
    return newFailure(
      'TOO_LARGE',
      overLimitMessage(`transaction: its values have ${valueBytes} bytes`, limits.valueBytesMax),
    )
  const layoutBytes = storedBytes - valueBytes
  if (layoutBytes <= LAYOUT_BYTES_MAX) return null
  const message = overLimitMessage(
    `transaction: it rewrites ${layoutBytes} bytes of collections`,
    LAYOUT_BYTES_MAX,
  )
  return newFailure('TOO_LARGE', message)
}

/**
 * Returns the size of the plain values and of the elements of collections that are written. If a *part* (one
 * stored row of a collection) has a changefeed hint, the hint counts in place of the part.
 */
function valueBytesIn(writes: readonly Mutation[]): number {
  const hinted = new Set(
    writes.flatMap(({ key }) => (isChangefeedHintKey(key) ? [targetKeyOfChangefeedHint(key)] : [])),
  )
  let bytes = 0
  for (const write of writes) {
    if (write.type === 'delete' || hinted.has(write.key)) continue
    const { key, value } = write
    // A part without a `type` belongs to the layout, and holds no element.
    const isElementOrPlainValue = isReservedKey(key)
      ? isChangefeedHintKey(key) || decodeCollectionPartKey(key)?.type != null
      : !isCollectionRoot(value)
    if (isElementOrPlainValue) bytes += value.length
  }
  return bytes
}

function validateKeys(command: WriteCommand | ReadCommand, limits: ChainLimits): Failure | null {
  const keys = keysOfCommand(command)
  for (const key of keys) {
    const refusal = validateKey(key, limits.keyBytesMax)
    if (refusal !== null) return refusal
  }
  const excess = whyKeysExceedCommandLimit(keys, limits.commandKeyBytesMax)
  return excess === null ? null : newFailure('TOO_LARGE', excess)
}

export const validateKey = (key: AnyKey, bytesMax: number): Failure | null =>
  isReservedKey(key)
    ? newFailure('BAD_ARGUMENT', 'keys that begin with "\\0catenary\\0" are reserved')
    : validateKeyLength(key, bytesMax)

function validateKeyLength({ length }: AnyKey, bytesMax: number): Failure | null {
  if (length === 0) return newFailure('BAD_ARGUMENT', 'the key is empty; a key has at least one byte')
  return length > bytesMax
    ? newFailure('TOO_LARGE', overLimitMessage(`the key has ${length} bytes`, bytesMax))
    : null
}

function validateExpiry(expiry: Expiry): Failure | null {
  if (expiry.type === 'keep') return null
  return validateExpiryMs(expiry.type === 'set' ? expiry.atWallMs : expiry.ms)
}

const validateExpiryMs = (ms: Millis): Failure | null =>
  isValidMillis(ms)
    ? null
    : newFailure('BAD_ARGUMENT', `${ms} ms is not a valid expiry or time to live; use 0 to ${MILLIS_MAX}`)
