/** Commands on keys of any type, and on their time to live. */

import { decodeCollectionRoot } from '../../../protocol/collections.ts'
import { NEVER_EXPIRES } from '../../../protocol/ids.ts'
import { copyKey } from '../collections/copy-key.ts'
import { redisEncodingName } from '../collections/encodings.ts'
import { estimateKeyMemoryBytes } from '../collections/memory-usage.ts'
import {
  KEY_SPEC_ALL_ARGUMENTS,
  KEY_SPEC_FIRST_ARGUMENT,
  KEY_SPEC_FIRST_TWO_ARGUMENTS,
  type KeyspaceCommandHandler,
  type RedisCommand,
  readKeyArgument,
  readKeyArguments,
} from '../command.ts'
import { databaseKeyPrefix } from '../keys/databases.ts'
import { changeEvent, type EventRule, eventOrDel } from '../programs/command-events.ts'
import { absoluteExpiryTime, EXPIRY_NEVER, type ProgramKeyspace } from '../programs/program-keyspace.ts'
import { parseIntegerArgument } from '../resp/numbers.ts'
import { ERR_NO_SUCH_KEY, ReplyError, throwSyntaxError, wrongArityMessage } from '../resp/reply-error.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import { type ExpiryArgumentFormat, parseExpiryArgument } from './set-options.ts'

const READ = { flags: ['readonly', 'fast'], group: 'generic' } as const
const WRITE = { flags: ['write', 'fast'], group: 'generic' } as const

const TTL_OF_ABSENT_KEY = -2
const TTL_WITHOUT_EXPIRY = -1

const roundToSeconds = (ms: number): number => Math.floor((ms + 500) / 1000)

const remove: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const found = [...new Set(readKeyArguments(args, 1))].filter((key) => keyspace.has(key))
  for (const key of found) keyspace.delete(key)
  reply.integer(found.length)
}

const countExistingCommand = (name: string): RedisCommand => ({
  ...READ,
  name,
  arity: -2,
  keys: KEY_SPEC_ALL_ARGUMENTS,
  joins: 'counts',
  summary: 'Counts the keys that exist.',
  run: (keyspace, args, reply) =>
    reply.integer(readKeyArguments(args, 1).filter((key) => keyspace.has(key)).length),
})

/** Implements TTL, PTTL, EXPIRETIME or PEXPIRETIME. `toReply` computes the reply from the time of expiry. */
const readExpiryCommand = (
  name: string,
  toReply: (atWallMs: number, nowMs: number) => number,
): RedisCommand => ({
  ...READ,
  name,
  arity: 2,
  keys: KEY_SPEC_FIRST_ARGUMENT,
  summary: 'Reads when a key expires.',
  run: (keyspace, args, reply) => {
    const found = keyspace.item(readKeyArgument(args, 1), 'without-value')
    if (found === null) reply.integer(TTL_OF_ABSENT_KEY)
    else if (found.expiresAtWallMs === NEVER_EXPIRES) reply.integer(TTL_WITHOUT_EXPIRY)
    else reply.integer(toReply(found.expiresAtWallMs, keyspace.wallMs))
  },
})

/**
 * Parses the options of EXPIRE.
 * @returns a function that tells whether one expiry time may replace another.
 */
function parseExpireCondition(args: RespRequestArguments): (current: number, next: number) => boolean {
  const given = new Set(args.texts(3).map((option) => option.toUpperCase()))
  for (const option of args.texts(3))
    if (!/^(NX|XX|GT|LT)$/i.test(option)) throw new ReplyError(`ERR Unsupported option ${option}`)
  const nx = given.has('NX')
  const xx = given.has('XX')
  const gt = given.has('GT')
  const lt = given.has('LT')
  if (nx && (xx || gt || lt))
    throw new ReplyError('ERR NX and XX, GT or LT options at the same time are not compatible')
  if (gt && lt) throw new ReplyError('ERR GT and LT options at the same time are not compatible')
  // A key without a time to live counts as one that expires last.
  return (current, next) => {
    if (current === NEVER_EXPIRES) return !xx && !gt
    if (nx) return false
    return !(gt && next <= current) && !(lt && next >= current)
  }
}

const expireCommand = (name: string, format: ExpiryArgumentFormat): RedisCommand => ({
  ...WRITE,
  name,
  arity: -3,
  keys: KEY_SPEC_FIRST_ARGUMENT,
  summary: 'Sets the time to live of a key.',
  events: eventOrDel('expire'),
  run: (keyspace, args, reply) => {
    const { wallMs } = keyspace
    const key = readKeyArgument(args, 1)
    const expiry = parseExpiryArgument(args, 2, format, { wallMs, name })
    const allows = args.count > 3 ? parseExpireCondition(args) : () => true
    const old = keyspace.item(key, 'without-value')
    const applies = old !== null && allows(old.expiresAtWallMs, absoluteExpiryTime(expiry, wallMs))
    if (applies) keyspace.expire(key, expiry)
    reply.integer(applies ? 1 : 0)
  },
})

/** Copies a key to its new name, and deletes it. Returns false if `onlyIfFree` and the new name exists. */
function rename(
  keyspace: ProgramKeyspace,
  args: RespRequestArguments,
  { onlyIfFree }: { onlyIfFree: boolean },
): boolean {
  const from = readKeyArgument(args, 1)
  const to = readKeyArgument(args, 2)
  if (!keyspace.has(from)) throw new ReplyError(ERR_NO_SUCH_KEY)
  if (onlyIfFree && keyspace.has(to)) return false
  if (from === to) return true
  copyKey(keyspace, from, to)
  keyspace.delete(from)
  return true
}

const eventsOfRename: EventRule = (_, args) => [
  [readKeyArgument(args, 1), ['rename_from']],
  [readKeyArgument(args, 2), ['rename_to']],
]

const copy: KeyspaceCommandHandler = (keyspace, args, reply) => {
  let replace = false
  for (let i = 3; i < args.count; i++) {
    const option = args.upper(i)
    if (option === 'REPLACE') replace = true
    else if (option === 'DB' && i + 1 < args.count) {
      i++
      // Copying to another database is not supported, so DB may name only the client's own.
      if (databaseKeyPrefix(parseIntegerArgument(args, i)) !== args.databasePrefix)
        throw new ReplyError('ERR DB index is out of range')
    } else throwSyntaxError()
  }
  const from = readKeyArgument(args, 1)
  const to = readKeyArgument(args, 2)
  if (from === to) throw new ReplyError('ERR source and destination objects are the same')
  if (!keyspace.has(from) || (!replace && keyspace.has(to))) return reply.integer(0)
  copyKey(keyspace, from, to)
  reply.integer(1)
}

const OBJECT_HELP = [
  'OBJECT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:',
  'ENCODING <key>',
  '    Return the kind of internal representation used in order to store the value',
  '    associated with a <key>.',
  'FREQ <key>',
  '    Return the access frequency index of the <key>. The returned integer is',
  '    proportional to the logarithm of the recent access frequency of the key.',
  'IDLETIME <key>',
  '    Return the idle time of the <key>, that is the approximated number of',
  '    seconds elapsed since the last access to the key.',
  'REFCOUNT <key>',
  '    Return the number of references of the value associated with the specified',
  '    <key>.',
  'HELP',
  '    Prints this help.',
]

const object: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const subcommand = args.upper(1)
  if (subcommand === 'HELP' && args.count === 2) return reply.lines(OBJECT_HELP)
  const known = ['ENCODING', 'FREQ', 'IDLETIME', 'REFCOUNT'].includes(subcommand)
  if (!known) throw new ReplyError(`ERR unknown subcommand '${args.text(1)}'. Try OBJECT HELP.`)
  if (args.count !== 3) throw new ReplyError(wrongArityMessage(`object|${args.lower(1)}`))
  const found = keyspace.item(readKeyArgument(args, 2))
  if (found === null) return reply.null()
  if (subcommand === 'ENCODING') reply.text(redisEncodingName(found.value))
  else if (subcommand === 'FREQ')
    throw new ReplyError(
      'ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust.',
    )
  else if (subcommand === 'REFCOUNT')
    reply.integer(1) // values are never shared
  else reply.integer(0) // idle times are not tracked
}

/** The number of members that MEMORY USAGE looks at by default, as in Redis. */
const DEFAULT_SAMPLE_COUNT = 5

/** Runs MEMORY USAGE key [SAMPLES count]. */
const memory: KeyspaceCommandHandler = (keyspace, args, reply) => {
  if (args.upper(1) !== 'USAGE')
    throw new ReplyError(`ERR unknown subcommand '${args.text(1)}'. Try MEMORY HELP.`)
  if (args.count < 3) throw new ReplyError(wrongArityMessage('memory|usage'))
  const hasSamples = args.count === 5 && args.upper(3) === 'SAMPLES'
  if (args.count > 3 && !hasSamples) throwSyntaxError()
  const samples = hasSamples ? parseIntegerArgument(args, 4) : DEFAULT_SAMPLE_COUNT
  if (samples < 0) throwSyntaxError()
  const bytes = estimateKeyMemoryBytes(keyspace, readKeyArgument(args, 2), samples)
  if (bytes === null) reply.null()
  else reply.integer(bytes)
}

const type: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const found = keyspace.item(readKeyArgument(args, 1), 'without-value')
  reply.simple(found === null ? 'none' : (decodeCollectionRoot(found.value)?.type ?? 'string'))
}

const KEY_SPEC_AFTER_SUBCOMMAND = { first: 2, last: 2, step: 1 }

export const KEY_COMMANDS: readonly RedisCommand[] = [
  {
    ...WRITE,
    name: 'del',
    arity: -2,
    keys: KEY_SPEC_ALL_ARGUMENTS,
    joins: 'counts',
    summary: 'Deletes keys.',
    events: eventOrDel('del'),
    run: remove,
  },
  {
    ...WRITE,
    name: 'unlink',
    arity: -2,
    keys: KEY_SPEC_ALL_ARGUMENTS,
    joins: 'counts',
    summary: 'Deletes keys.',
    events: eventOrDel('del'),
    run: remove,
  },
  countExistingCommand('exists'),
  countExistingCommand('touch'),
  {
    ...READ,
    name: 'type',
    arity: 2,
    keys: KEY_SPEC_FIRST_ARGUMENT,
    summary: 'Reads the type of a value.',
    run: type,
  },
  readExpiryCommand('ttl', (at, now) => roundToSeconds(Math.max(0, at - now))),
  readExpiryCommand('pttl', (at, now) => Math.max(0, at - Math.floor(now))),
  readExpiryCommand('expiretime', (at) => roundToSeconds(at)),
  readExpiryCommand('pexpiretime', (at) => at),
  expireCommand('expire', { unitMs: 1000, relative: true }),
  expireCommand('pexpire', { unitMs: 1, relative: true }),
  expireCommand('expireat', { unitMs: 1000, relative: false }),
  expireCommand('pexpireat', { unitMs: 1, relative: false }),
  {
    ...WRITE,
    name: 'persist',
    arity: 2,
    keys: KEY_SPEC_FIRST_ARGUMENT,
    summary: 'Removes the time to live.',
    events: changeEvent('persist'),
    run: (keyspace, args, reply) => {
      const old = keyspace.item(readKeyArgument(args, 1), 'without-value')
      const hadExpiry = old !== null && old.expiresAtWallMs !== NEVER_EXPIRES
      if (hadExpiry) keyspace.expire(readKeyArgument(args, 1), EXPIRY_NEVER)
      reply.integer(hadExpiry ? 1 : 0)
    },
  },
  {
    ...WRITE,
    flags: ['write'],
    name: 'rename',
    arity: 3,
    keys: KEY_SPEC_FIRST_TWO_ARGUMENTS,
    summary: 'Renames a key.',
    events: eventsOfRename,
    run: (keyspace, args, reply) => {
      rename(keyspace, args, { onlyIfFree: false })
      reply.ok()
    },
  },
  {
    ...WRITE,
    name: 'renamenx',
    arity: 3,
    keys: KEY_SPEC_FIRST_TWO_ARGUMENTS,
    summary: 'Renames a key, if the new name is free.',
    events: eventsOfRename,
    run: (keyspace, args, reply) => reply.integer(rename(keyspace, args, { onlyIfFree: true }) ? 1 : 0),
  },
  {
    ...WRITE,
    flags: ['write', 'denyoom'],
    name: 'copy',
    arity: -3,
    keys: KEY_SPEC_FIRST_TWO_ARGUMENTS,
    summary: 'Copies a value to another key.',
    events: eventOrDel('copy_to'),
    run: copy,
  },
  {
    name: 'object',
    arity: -2,
    flags: ['readonly'],
    keys: KEY_SPEC_AFTER_SUBCOMMAND,
    group: 'generic',
    summary: 'Reads how a value is stored.',
    subcommands: ['encoding', 'freq', 'idletime', 'refcount', 'help'],
    run: object,
  },
  {
    name: 'memory',
    arity: -2,
    flags: ['readonly'],
    keys: KEY_SPEC_AFTER_SUBCOMMAND,
    group: 'server',
    summary: 'Estimates the memory of a key.',
    subcommands: ['usage'],
    run: memory,
  },
]
