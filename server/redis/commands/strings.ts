/** Commands on string values. */

import { conditionHolds } from '../../../chain/commands/evaluate.ts'
import { isCollectionRoot } from '../../../protocol/collections.ts'
import type { Expiry, VersionedValue } from '../../../protocol/commands.ts'
import type { Key } from '../../../protocol/ids.ts'
import { VALUE_BYTES_MAX } from '../../../protocol/limits.ts'
import {
  KEY_SPEC_ALL_ARGUMENTS,
  KEY_SPEC_FIRST_ARGUMENT,
  KEY_SPEC_KEY_VALUE_PAIRS,
  type KeyspaceCommandHandler,
  type RedisCommand,
  readKeyArgument,
} from '../command.ts'
import { changeEvent, type EventRule, eventOrDel, eventsPerKey } from '../programs/command-events.ts'
import { EXPIRY_NEVER, EXPIRY_UNCHANGED, type ProgramKeyspace } from '../programs/program-keyspace.ts'
import { parseIntegerArgument } from '../resp/numbers.ts'
import { ERR_VALUE_TOO_LONG, ReplyError, throwSyntaxError, wrongArityMessage } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import { isExpiryOption, parsePositiveExpiry, parseSetCommandOptions } from './set-options.ts'

const STRING = { group: 'string', keys: KEY_SPEC_FIRST_ARGUMENT } as const
const READ = { ...STRING, flags: ['readonly', 'fast'] } as const
const READ_RANGE = { ...STRING, flags: ['readonly'], arity: 4, summary: 'Reads a part of a value.' } as const
const WRITE = { ...STRING, flags: ['write', 'denyoom'] } as const
const FAST_WRITE = { ...STRING, flags: ['write', 'denyoom', 'fast'] } as const
/** These writes need no more space, so they lack the flag `denyoom`. */
const READ_AND_CHANGE = { ...STRING, flags: ['write', 'fast'] } as const

const EMPTY = new Uint8Array(0)

export const replyWithValue = (found: VersionedValue | null, reply: ReplyWriter): void =>
  reply.bulkOrNull(found?.value ?? null)

const bytesOf = (keyspace: ProgramKeyspace, key: Key): Uint8Array => keyspace.get(key)?.value ?? EMPTY

const get: KeyspaceCommandHandler = (keyspace, args, reply) =>
  replyWithValue(keyspace.get(readKeyArgument(args, 1)), reply)

const getLength: KeyspaceCommandHandler = (keyspace, args, reply) =>
  reply.integer(bytesOf(keyspace, readKeyArgument(args, 1)).length)

const set: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const { condition, expiry, returnsOld } = parseSetCommandOptions(args, 3, keyspace.wallMs)
  const key = readKeyArgument(args, 1)
  // SET may overwrite a key of any type. Only with the option GET must the old value be a string.
  const old = returnsOld ? keyspace.get(key) : keyspace.item(key, 'without-value')
  const applies = condition === null || conditionHolds(condition, old)
  if (applies) keyspace.put(key, args.bytes(2), expiry)
  if (returnsOld) replyWithValue(old, reply)
  else if (applies) reply.ok()
  else reply.null()
}

/** A value whose expiry time has passed is not stored. As in Redis, it also gets the event `expired`. */
const eventsOfSetWithExpiry = eventsPerKey(({ exists }) =>
  exists ? ['set', 'expire'] : ['set', 'expire', 'expired'],
)

const eventsOfSet: EventRule = (changed, args) => {
  const hasExpiry = args.texts(3).some((word) => isExpiryOption(word.toUpperCase()))
  const rule = hasExpiry ? eventsOfSetWithExpiry : changeEvent('set')
  return rule(changed, args)
}

const eventsOfGetEx: EventRule = (changed, args) =>
  eventOrDel(args.upper(2) === 'PERSIST' ? 'persist' : 'expire')(changed, args)

/** Lists the events of MSET and MSETNX. A key that is named twice gets two events. */
const eventsOfSetAll: EventRule = (_, args) =>
  keyIndexesOfPairs(args).map((i) => [readKeyArgument(args, i), ['set']])

/** Implements SETEX and PSETEX. */
const setWithExpiryCommand = (name: string, unitMs: number): RedisCommand => ({
  ...WRITE,
  name,
  arity: 4,
  summary: 'Sets a value and its time to live.',
  events: eventsOfSetWithExpiry,
  run: (keyspace, args, reply) => {
    const expiry = parsePositiveExpiry(args, 2, { unitMs, relative: true }, { wallMs: keyspace.wallMs, name })
    keyspace.put(readKeyArgument(args, 1), args.bytes(3), expiry)
    reply.ok()
  },
})

const getAndSet: KeyspaceCommandHandler = (keyspace, args, reply) => {
  get(keyspace, args, reply)
  keyspace.put(readKeyArgument(args, 1), args.bytes(2), EXPIRY_NEVER)
}

const getAndDelete: KeyspaceCommandHandler = (keyspace, args, reply) => {
  get(keyspace, args, reply)
  keyspace.delete(readKeyArgument(args, 1))
}

/**
 * Returns the argument indexes of the keys of MSET and MSETNX.
 * @throws {ReplyError} a key has no value.
 */
function keyIndexesOfPairs(args: RespRequestArguments): number[] {
  if (args.count % 2 === 0) throw new ReplyError(wrongArityMessage(args.lower(0)))
  return Array.from({ length: (args.count - 1) / 2 }, (_, i) => 1 + 2 * i)
}

function putAll(keyspace: ProgramKeyspace, args: RespRequestArguments): void {
  for (const i of keyIndexesOfPairs(args))
    keyspace.put(readKeyArgument(args, i), args.bytes(i + 1), EXPIRY_NEVER)
}

const setAll: KeyspaceCommandHandler = (keyspace, args, reply) => {
  putAll(keyspace, args)
  reply.ok()
}

/** Implements MSETNX, and SETNX as the case of one key. */
const setAllIfAbsent: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const applies = keyIndexesOfPairs(args).every((i) => !keyspace.has(readKeyArgument(args, i)))
  if (applies) putAll(keyspace, args)
  reply.integer(applies ? 1 : 0)
}

const append: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const key = readKeyArgument(args, 1)
  const before = bytesOf(keyspace, key)
  reply.integer(overwrite(keyspace, key, before, before.length, args.bytes(2)))
}

/**
 * Overwrites a part of a value, and extends the value if necessary.
 * @returns the new length.
 */
function overwrite(
  keyspace: ProgramKeyspace,
  key: Key,
  before: Uint8Array,
  offset: number,
  part: Uint8Array,
): number {
  if (offset + part.length > VALUE_BYTES_MAX) throw new ReplyError(ERR_VALUE_TOO_LONG)
  const value = new Uint8Array(Math.max(before.length, offset + part.length))
  value.set(before)
  value.set(part, offset)
  keyspace.put(key, value, EXPIRY_UNCHANGED)
  return value.length
}

const setRange: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const offset = parseIntegerArgument(args, 2)
  if (offset < 0) throw new ReplyError('ERR offset is out of range')
  const key = readKeyArgument(args, 1)
  const before = bytesOf(keyspace, key)
  const part = args.bytes(3)
  reply.integer(part.length === 0 ? before.length : overwrite(keyspace, key, before, offset, part))
}

/** Implements GETEX key [PERSIST | EX seconds | ...]. The time is parsed only if the key exists. */
const getAndSetExpiry: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const key = readKeyArgument(args, 1)
  const option = args.count > 2 ? args.upper(2) : ''
  const persists = option === 'PERSIST' && args.count === 3
  const hasExpiry = args.count === 4 && isExpiryOption(option)
  if (args.count > 2 && !persists && !hasExpiry) throwSyntaxError()
  const old = keyspace.get(key)
  if (old === null) return reply.null()
  let expiry: Expiry | null = persists ? EXPIRY_NEVER : null
  if (hasExpiry) expiry = parseSetCommandOptions(args, 2, keyspace.wallMs, 'getex').expiry
  reply.bulk(old.value)
  const isUnchanged = expiry?.type === 'set' && expiry.atWallMs === old.expiresAtWallMs
  if (expiry !== null && !isUnchanged) keyspace.put(key, old.value, expiry)
}

/** Implements GETRANGE. Both positions are inclusive, and a negative one counts from the end. */
const getRange: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const first = parseIntegerArgument(args, 2)
  const last = parseIntegerArgument(args, 3)
  const value = bytesOf(keyspace, readKeyArgument(args, 1))
  const { length } = value
  if (first < 0 && last < 0 && first > last) return reply.bulk(EMPTY)
  const start = Math.max(0, first < 0 ? length + first : first)
  const end = Math.min(length - 1, Math.max(0, last < 0 ? length + last : last))
  reply.bulk(start > end || length === 0 ? EMPTY : value.subarray(start, end + 1))
}

/** Implements MGET. A key that holds a collection counts as absent, as in Redis. */
const getAll: KeyspaceCommandHandler = (keyspace, args, reply) => {
  reply.array(args.count - 1)
  for (let i = 1; i < args.count; i++) {
    const value = keyspace.item(readKeyArgument(args, i))?.value ?? null
    reply.bulkOrNull(value !== null && isCollectionRoot(value) ? null : value)
  }
}

export const STRING_COMMANDS: readonly RedisCommand[] = [
  { ...READ, name: 'get', arity: 2, summary: 'Reads a value.', run: get },
  { ...READ, name: 'strlen', arity: 2, summary: 'Returns the length of a value.', run: getLength },
  {
    ...READ,
    name: 'mget',
    arity: -2,
    keys: KEY_SPEC_ALL_ARGUMENTS,
    joins: 'values',
    summary: 'Reads several values from one snapshot.',
    run: getAll,
  },
  { ...READ_RANGE, name: 'getrange', run: getRange },
  { ...READ_RANGE, name: 'substr', run: getRange },
  { ...WRITE, name: 'set', arity: -3, summary: 'Sets a value.', events: eventsOfSet, run: set },
  {
    ...FAST_WRITE,
    name: 'setnx',
    arity: 3,
    summary: 'Sets a value if there is none.',
    events: changeEvent('set'),
    run: setAllIfAbsent,
  },
  setWithExpiryCommand('setex', 1000),
  setWithExpiryCommand('psetex', 1),
  {
    ...FAST_WRITE,
    name: 'getset',
    arity: 3,
    summary: 'Sets a value and returns the old value.',
    events: changeEvent('set'),
    run: getAndSet,
  },
  {
    ...READ_AND_CHANGE,
    name: 'getdel',
    arity: 2,
    summary: 'Reads a value and deletes it.',
    events: eventOrDel('del'),
    run: getAndDelete,
  },
  {
    ...READ_AND_CHANGE,
    name: 'getex',
    arity: -2,
    summary: 'Reads a value and changes its expiry time.',
    events: eventsOfGetEx,
    run: getAndSetExpiry,
  },
  {
    ...WRITE,
    name: 'mset',
    arity: -3,
    keys: KEY_SPEC_KEY_VALUE_PAIRS,
    joins: 'ok',
    summary: 'Sets several values at once.',
    events: eventsOfSetAll,
    run: setAll,
  },
  {
    ...WRITE,
    name: 'msetnx',
    arity: -3,
    keys: KEY_SPEC_KEY_VALUE_PAIRS,
    summary: 'Sets several values if none of them exists.',
    events: eventsOfSetAll,
    run: setAllIfAbsent,
  },
  {
    ...FAST_WRITE,
    name: 'append',
    arity: 3,
    summary: 'Adds to the end of a value.',
    events: changeEvent('append'),
    run: append,
  },
  {
    ...WRITE,
    name: 'setrange',
    arity: 4,
    summary: 'Overwrites a part of a value.',
    events: changeEvent('setrange'),
    run: setRange,
  },
]
