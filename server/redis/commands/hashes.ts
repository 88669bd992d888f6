/** Commands on hashes. */

import {
  type HashOrSetCollection,
  type MemberReplyContent,
  openHashOrSet,
  openOrCreateHashOrSet,
} from '../collections/hash-or-set.ts'
import {
  definePausableCommand,
  FINISHED_COMMAND_ITERATOR,
  KEY_SPEC_FIRST_ARGUMENT,
  type KeyspaceCommandHandler,
  type PausableCommandHandler,
  type RedisCommand,
  readKeyArgument,
} from '../command.ts'
import { changeEvent } from '../programs/command-events.ts'
import type { ProgramKeyspace } from '../programs/program-keyspace.ts'
import { encodeLatin1 } from '../resp/latin1.ts'
import {
  addToStoredDecimal,
  addToStoredInteger,
  parseFloatOrNaN,
  parseInt64Argument,
} from '../resp/numbers.ts'
import { ERR_NOT_FLOAT, NotFloatError, ReplyError, wrongArityMessage } from '../resp/reply-error.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import {
  type CollectionTypeAdapter,
  memberCountHandler,
  memberExistsHandler,
  randomMembersHandler,
  removeMembersHandler,
  scanMembersHandler,
} from './collection-handlers.ts'

const HASH = { group: 'hash', keys: KEY_SPEC_FIRST_ARGUMENT } as const
const READ = { ...HASH, flags: ['readonly', 'fast'] } as const
const READ_ALL = { ...HASH, flags: ['readonly'] } as const
const WRITE = { ...HASH, flags: ['write', 'denyoom', 'fast'] } as const

const openHash = (keyspace: ProgramKeyspace, args: RespRequestArguments): HashOrSetCollection | null =>
  openHashOrSet(keyspace, readKeyArgument(args, 1), 'hash')
const openOrCreateHash = (keyspace: ProgramKeyspace, args: RespRequestArguments): HashOrSetCollection =>
  openOrCreateHashOrSet(keyspace, readKeyArgument(args, 1), 'hash')

/**
 * Sets the fields of HSET and HMSET.
 * @returns how many fields are new.
 */
function setFields(keyspace: ProgramKeyspace, args: RespRequestArguments, commandName: string): number {
  if (args.count % 2 !== 0) throw new ReplyError(wrongArityMessage(commandName))
  const hash = openOrCreateHash(keyspace, args)
  let added = 0
  for (let i = 2; i < args.count; i += 2) if (hash.set(args.text(i), args.bytes(i + 1))) added++
  hash.close()
  return added
}

const setIfAbsent: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const hash = openOrCreateHash(keyspace, args)
  if (hash.has(args.text(2))) return reply.integer(0)
  hash.set(args.text(2), args.bytes(3))
  hash.close()
  reply.integer(1)
}

const increment: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const amount = parseInt64Argument(args, 3)
  const hash = openOrCreateHash(keyspace, args)
  const sum = addToStoredInteger(hash.get(args.text(2)), amount, 'ERR hash value is not an integer')
  hash.set(args.text(2), encodeLatin1(sum.toString()))
  hash.close()
  reply.integer(sum)
}

const incrementFloat: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const amount = args.text(3)
  if (Number.isNaN(parseFloatOrNaN(amount))) throw new NotFloatError(ERR_NOT_FLOAT)
  if (/inf/i.test(amount)) throw new ReplyError('ERR value is NaN or Infinity')
  const hash = openOrCreateHash(keyspace, args)
  const sum = addToStoredDecimal(hash.get(args.text(2)), amount, 'ERR hash value is not a float')
  hash.set(args.text(2), encodeLatin1(sum))
  hash.close()
  reply.text(sum)
}

const getField: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const hash = openHash(keyspace, args)
  if (hash === null) reply.null()
  else hash.replyValue(args.text(2), reply)
}

const getFields: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const hash = openHash(keyspace, args)
  reply.array(args.count - 2)
  for (let i = 2; i < args.count; i++)
    if (hash === null) reply.null()
    else hash.replyValue(args.text(i), reply)
}

const listAll =
  (content: MemberReplyContent): PausableCommandHandler =>
  (keyspace, args, reply) => {
    const hash = openHash(keyspace, args)
    if (content === 'both') reply.map(hash?.size ?? 0)
    else reply.array(hash?.size ?? 0)
    return hash?.list(content, reply) ?? FINISHED_COMMAND_ITERATOR
  }

const HASH_ADAPTER: CollectionTypeAdapter = {
  open: (keyspace, key) => openHashOrSet(keyspace, key, 'hash'),
  withValuesOption: 'WITHVALUES',
  writeValue: (value, reply) => reply.bulk(value),
  formatForScan: (value) => value,
}

export const HASH_COMMANDS: readonly RedisCommand[] = [
  {
    ...WRITE,
    name: 'hset',
    arity: -4,
    summary: 'Sets fields of a hash.',
    events: changeEvent('hset'),
    run: (keyspace, args, reply) => reply.integer(setFields(keyspace, args, 'hset')),
  },
  {
    ...WRITE,
    name: 'hmset',
    arity: -4,
    summary: 'Sets fields of a hash.',
    events: changeEvent('hset'),
    run: (keyspace, args, reply) => {
      setFields(keyspace, args, 'hmset')
      reply.ok()
    },
  },
  {
    ...WRITE,
    name: 'hsetnx',
    arity: 4,
    summary: 'Sets a field unless it exists.',
    events: changeEvent('hset'),
    run: setIfAbsent,
  },
  {
    ...WRITE,
    name: 'hincrby',
    arity: 4,
    summary: 'Adds to a field that is an integer.',
    events: changeEvent('hincrby'),
    run: increment,
  },
  {
    ...WRITE,
    name: 'hincrbyfloat',
    arity: 4,
    summary: 'Adds to a field that is a decimal number.',
    events: changeEvent('hincrbyfloat'),
    run: incrementFloat,
  },
  {
    ...HASH,
    name: 'hdel',
    arity: -3,
    flags: ['write', 'fast'],
    summary: 'Deletes fields.',
    events: changeEvent('hdel'),
    run: removeMembersHandler('hash'),
  },
  { ...READ, name: 'hget', arity: 3, summary: 'Reads a field.', run: getField },
  { ...READ, name: 'hmget', arity: -3, summary: 'Reads fields.', run: getFields },
  {
    ...READ_ALL,
    name: 'hgetall',
    arity: 2,
    summary: 'Reads all fields with their values.',
    ...definePausableCommand(listAll('both')),
  },
  {
    ...READ_ALL,
    name: 'hkeys',
    arity: 2,
    summary: 'Lists the names of all fields.',
    ...definePausableCommand(listAll('names')),
  },
  {
    ...READ_ALL,
    name: 'hvals',
    arity: 2,
    summary: 'Lists the values of all fields.',
    ...definePausableCommand(listAll('values')),
  },
  { ...READ, name: 'hlen', arity: 2, summary: 'Counts the fields.', run: memberCountHandler('hash') },
  {
    ...READ,
    name: 'hexists',
    arity: 3,
    summary: 'Tells whether a field exists.',
    run: memberExistsHandler('hash'),
  },
  {
    ...READ,
    name: 'hstrlen',
    arity: 3,
    summary: 'Reads the length of the value of a field.',
    run: (keyspace, args, reply) => reply.integer(openHash(keyspace, args)?.get(args.text(2))?.length ?? 0),
  },
  {
    ...READ_ALL,
    name: 'hrandfield',
    arity: -2,
    summary: 'Reads random fields.',
    run: randomMembersHandler(HASH_ADAPTER),
  },
  {
    ...READ_ALL,
    name: 'hscan',
    arity: -3,
    summary: 'Lists some fields at a time.',
    run: scanMembersHandler(HASH_ADAPTER),
  },
]
