/** Converts a caller's arguments to the protocol's types, and rejects those that no server would accept. */

import type { Consistency, Expiry, WriteCommand, WriteCondition } from '../protocol/commands.ts'
import { StoreError } from '../protocol/errors.ts'
import { asKey, asMillis, asVersion, type Key } from '../protocol/ids.ts'
import { isBytes } from '../protocol/is-bytes.ts'
import { KEY_BYTES_MAX, MILLIS_MAX, VALUE_BYTES_MAX } from '../protocol/limits.ts'
import type { RedisCommandArguments } from '../protocol/programs.ts'
import { withoutUrlLogin } from '../protocol/url-login.ts'
import { READ_POLICIES, type ReadPolicy } from './core/read-policy.ts'
import { type OptionKind, whyGuardIsUndefined, whyInvalidOptions } from './options-schema.ts'

/** Keys and values: a string stands for its UTF-8 bytes. */
export type Bytes = string | Uint8Array

/**
 * How fresh a read must be (CRAQ §2.4).
 * - `strong`: linearizable. The read sees every write that was acknowledged before it began.
 * - `eventual`: the newest version that the replica knows, committed or not.
 * - `{ maxAgeMs }`, `{ maxVersions }`: bound how far that version may be from the committed one.
 */
export type ConsistencyOption =
  'strong' | 'eventual' | { readonly maxAgeMs: number } | { readonly maxVersions: number }

/** When a key expires. Give at most one of these options. Without any, the key never expires. */
export interface ExpiryOptions {
  /** Time to live in milliseconds. It starts when the head executes the write, by the head's clock. */
  readonly expiresInMs?: number
  /** The time of expiry. A number means milliseconds since 1970. */
  readonly expiresAt?: Date | number
  /** Keeps the expiry that the key has. */
  readonly keepExpiry?: boolean
}

/** When a key expires: after some milliseconds, or at a moment. */
export type ExpiryTime = { readonly inMs: number } | { readonly at: Date | number }

/**
 * The condition of a write. Give at most one of these options. Without any, the write is unconditional. An
 * option whose value is `undefined` is refused, unless another one gives the condition.
 */
export interface ConditionOptions {
  /** Write only if the key has no value. */
  readonly ifAbsent?: boolean
  /** Write only if the key has a value. */
  readonly ifPresent?: boolean
  /** Write only if the key still has this version, which a read returned. */
  readonly ifVersion?: number
}

/** The largest `pageSize` of a scan, or of a listing of a collection's members. */
const PAGE_SIZE_MAX = 10_000
/**
 * The longest timeout that a caller may give. A longer one could make retries unsafe: a chain recognises a
 * retried write only while it remembers the client's session, and it forgets idle sessions.
 */
export const TIMEOUT_MS_MAX = 30 * 60_000

const ASCII = /^[\0-\x7f]*$/

/** Creates a `BAD_ARGUMENT` error. If the message quotes a URL, the login in that URL is hidden. */
export const badArgumentError = (message: string) => new StoreError('BAD_ARGUMENT', withoutUrlLogin(message))

/**
 * Returns a key as a byte string.
 * @throws {StoreError} `BAD_ARGUMENT`, `TOO_LARGE`.
 */
export function parseKeyArgument(key: Bytes): Key {
  const bytes = toByteString(key, 'a key')
  if (bytes.length === 0) throw badArgumentError(`the key is empty; a key has 1 to ${KEY_BYTES_MAX} bytes`)
  if (bytes.length > KEY_BYTES_MAX) {
    throw new StoreError('TOO_LARGE', `the key has ${bytes.length} bytes; the limit is ${KEY_BYTES_MAX}`)
  }
  return asKey(bytes)
}

/** Returns a prefix, or another bound of a range, as a byte string. Unlike a key, it may be empty. */
export function parsePrefixArgument(prefix: Bytes, what = 'prefix'): Key {
  const bytes = toByteString(prefix, `a ${what}`)
  if (bytes.length <= KEY_BYTES_MAX) return asKey(bytes)
  throw new StoreError('TOO_LARGE', `the ${what} has ${bytes.length} bytes; the limit is ${KEY_BYTES_MAX}`)
}

/** Returns a byte string, which has one character for each byte. ASCII text is one already. */
export function toByteString(given: Bytes, argumentName: string): string {
  if (typeof given === 'string')
    return ASCII.test(given) ? given : Buffer.from(given, 'utf8').toString('latin1')
  if (isBytes(given)) return Buffer.from(given.buffer, given.byteOffset, given.byteLength).toString('latin1')
  throw badArgumentError(`${argumentName} must be a string or a Uint8Array, not ${typeof given}`)
}

/** @throws {StoreError} `BAD_ARGUMENT`, `TOO_LARGE`. */
export function parseValueArgument(value: Bytes): Uint8Array {
  if (typeof value !== 'string' && !isBytes(value)) {
    const help = typeof value === 'object' && value !== null ? '; `client.view` stores objects' : ''
    throw badArgumentError(`a value must be a string or a Uint8Array, not ${typeof value}${help}`)
  }
  const bytes = typeof value === 'string' ? Buffer.from(value, 'utf8') : value
  if (bytes.length <= VALUE_BYTES_MAX) return bytes
  throw new StoreError('TOO_LARGE', `the value has ${bytes.length} bytes; the limit is ${VALUE_BYTES_MAX}`)
}

/** Packs the arguments of a Redis command into one buffer. @internal */
export function packRedisArguments(parts: readonly Bytes[]): RedisCommandArguments {
  const values = parts.map(parseValueArgument)
  const starts: number[] = []
  const ends: number[] = []
  let offset = 0
  for (const { length } of values) {
    starts.push(offset)
    offset += length
    ends.push(offset)
  }
  return { buffer: Buffer.concat(values), starts, ends, count: values.length, databasePrefix: '' }
}

const STRONG: Consistency = { type: 'strong' }
const EVENTUAL: Consistency = { type: 'eventual' }

export function parseReadConsistencyOption(option: ConsistencyOption | undefined): Consistency {
  if (option === undefined || option === 'strong') return STRONG
  if (option === 'eventual') return EVENTUAL
  if (hasOnlyField(option, 'maxAgeMs', ['number'])) {
    return { type: 'bounded-age', maxAgeMs: asMillis(requirePositiveMillis('maxAgeMs', option.maxAgeMs)) }
  }
  if (
    hasOnlyField(option, 'maxVersions', ['number']) &&
    Number.isSafeInteger(option.maxVersions) &&
    option.maxVersions >= 0
  ) {
    return { type: 'bounded-versions', maxVersions: option.maxVersions }
  }
  throw badArgumentError(
    `consistency ${JSON.stringify(option)}: use 'strong', 'eventual', { maxAgeMs } or { maxVersions }`,
  )
}

export function parseReadPolicyOption(policy: ReadPolicy): ReadPolicy {
  if (READ_POLICIES.includes(policy)) return policy
  throw badArgumentError(`read policy ${JSON.stringify(policy)}: use one of ${READ_POLICIES.join(', ')}`)
}

export function parseTimeoutOption(timeoutMs: number): number {
  if (timeoutMs > 0 && timeoutMs <= TIMEOUT_MS_MAX) return timeoutMs
  throw badArgumentError(`timeoutMs ${timeoutMs}: use a number above 0 and up to ${TIMEOUT_MS_MAX}`)
}

/** The time of expiry that stands for "never" in the protocol. */
const NO_EXPIRY_MS = asMillis(0)
const NEVER_EXPIRE: Expiry = { type: 'set', atWallMs: NO_EXPIRY_MS }
const KEEP_EXPIRY: Expiry = { type: 'keep' }

export function parseExpiryOptions(options: ExpiryOptions): Expiry {
  const { expiresInMs, expiresAt, keepExpiry = false } = options
  if (expiresInMs === undefined && expiresAt === undefined) return keepExpiry ? KEEP_EXPIRY : NEVER_EXPIRE
  if (keepExpiry || (expiresInMs !== undefined && expiresAt !== undefined)) {
    throw badArgumentError('use only one of expiresInMs, expiresAt and keepExpiry')
  }
  if (expiresInMs !== undefined)
    return { type: 'span', ms: asMillis(requirePositiveMillis('expiresInMs', expiresInMs)) }
  // Clamp a time that is too far in the future to the largest supported time.
  const atWallMs = Math.min(Math.ceil(Number(expiresAt)), MILLIS_MAX)
  return { type: 'set', atWallMs: asMillis(requirePositiveMillis('expiresAt', atWallMs)) }
}

/** Builds the command that sets the expiry of a key. If `when` is null, the key never expires. */
export function toExpireCommand(key: Key, when: ExpiryTime | null): WriteCommand {
  const expiry = parseExpiryTime(when)
  if (expiry.type === 'span') return { type: 'expire-in', key, ms: expiry.ms }
  return { type: 'expire', key, atWallMs: expiry.type === 'set' ? expiry.atWallMs : NO_EXPIRY_MS }
}

function parseExpiryTime(when: ExpiryTime | null): Expiry {
  if (when === null) return NEVER_EXPIRE
  if (hasOnlyField(when, 'inMs', ['number'])) return parseExpiryOptions({ expiresInMs: when.inMs })
  if (hasOnlyField(when, 'at', ['date', 'number'])) return parseExpiryOptions({ expiresAt: when.at })
  throw badArgumentError('expire: use { inMs }, { at }, or null for never')
}

/** Whether `given` is an object whose only field is `name`, with a value of one of these kinds. */
function hasOnlyField<Given, Name extends string>(
  given: Given,
  name: Name,
  kinds: readonly OptionKind[],
): given is Extract<Given, Readonly<Record<Name, unknown>>> {
  return (
    whyInvalidOptions(given, { [name]: kinds }) === null &&
    (given as Record<Name, unknown>)[name] !== undefined
  )
}

const CONDITION_NAMES = ['ifVersion', 'ifAbsent', 'ifPresent']

/** Returns the condition of a put or a delete, or null if its caller wants none. */
export function parseOptionalCondition(options: ConditionOptions): WriteCondition | null {
  const condition = parseConditionOptions(options)
  const lost = condition === null ? whyGuardIsUndefined(options, CONDITION_NAMES) : null
  if (lost !== null) throw badArgumentError(`the condition ${lost}`)
  return condition
}

export function parseConditionOptions(options: ConditionOptions): WriteCondition | null {
  const { ifAbsent = false, ifPresent = false, ifVersion } = options
  if (!ifAbsent && !ifPresent && ifVersion === undefined) return null
  if (Number(ifAbsent) + Number(ifPresent) + Number(ifVersion !== undefined) > 1) {
    throw badArgumentError('use only one of ifAbsent, ifPresent and ifVersion')
  }
  if (ifVersion !== undefined) return { type: 'version', version: parseVersion(ifVersion) }
  return { type: ifAbsent ? 'absent' : 'present' }
}

/** Builds the condition of a compare-and-set from a version, a value, or null for an absent key. */
export function buildCompareAndSetCondition(expected: number | Bytes | null): WriteCondition {
  if (expected === null) return { type: 'absent' }
  if (typeof expected === 'number') return { type: 'version', version: parseVersion(expected) }
  return { type: 'value', value: parseValueArgument(expected) }
}

function parseVersion(version: number) {
  if (Number.isSafeInteger(version) && version >= 0) return asVersion(version)
  throw badArgumentError(`version ${version}: use the version that a read returned`)
}

/**
 * Returns the seq (log position) at which a watch starts in this chain, or null if it starts with the next
 * change.
 */
export function toWatchStartSeq(
  fromSeq: number | Readonly<Record<string, number>> | undefined,
  chain: string,
): number | null {
  const from = typeof fromSeq === 'number' ? fromSeq : fromSeq?.[chain]
  // `fromSeq` may hold the saved positions of an earlier watch. A chain that is missing there was created
  // later, so its changes are read from seq 1.
  if (from === undefined) return typeof fromSeq === 'object' ? 1 : null
  if (Number.isSafeInteger(from) && from >= 1) return from
  throw badArgumentError(
    `fromSeq ${from}: use a whole number from 1 on, or the positions of an earlier watch`,
  )
}

export function checkPageSize(pageSize: number): void {
  if (Number.isInteger(pageSize) && pageSize >= 1 && pageSize <= PAGE_SIZE_MAX) return
  throw badArgumentError(`pageSize ${pageSize}: use a whole number from 1 to ${PAGE_SIZE_MAX}`)
}

/** Returns the `limit` of a range of keys, which is `Infinity` by default. */
export function parseRangeLimit(limit = Number.POSITIVE_INFINITY): number {
  if (limit >= 0 && Math.floor(limit) === limit) return limit
  throw badArgumentError(`limit ${limit}: use a whole number, 0 or more`)
}

export function parseIncrementAmount(by: number): number {
  if (Number.isSafeInteger(by)) return by
  throw badArgumentError(`increment by ${by}: use a whole number between -(2^53 - 1) and 2^53 - 1`)
}

function requirePositiveMillis(name: string, value: number): number {
  if (value > 0 && value <= MILLIS_MAX) return value
  throw badArgumentError(`${name} ${value}: use a number above 0 and up to ${MILLIS_MAX}`)
}
