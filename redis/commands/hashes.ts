/** Commands on hashes. */
import { type Collection, collectionAt, type Listed, openCollection } from '../collections/hash-or-set.ts'
import { type Command, inSteps, keyAt, NO_STEPS, ONE_KEY, type Run, type Steps } from '../command.ts'
import type { Space } from '../programs/program-keyspace.ts'
import { addToDecimal, addToInteger, int64, latin1, toFloat } from '../resp/numbers.ts'
import { NOT_FLOAT, ReplyError, wrongArity } from '../resp/reply-error.ts'
import type { Args } from '../resp/request-reader.ts'
import { has, type Look, pick, remove, scan, size } from './members.ts'

const HASH = { group: 'hash', keys: ONE_KEY } as const
const READ = { ...HASH, flags: ['readonly', 'fast'] } as const
const READ_ALL = { ...HASH, flags: ['readonly'] } as const
const WRITE = { ...HASH, flags: ['write', 'denyoom', 'fast'] } as const

const stored = (space: Space, args: Args): Collection | null => collectionAt(space, keyAt(args, 1), 'hash')
const opened = (space: Space, args: Args): Collection => openCollection(space, keyAt(args, 1), 'hash')

/** Sets the fields of HSET and HMSET. @returns how many are new. */
function setFields(space: Space, args: Args, name: string): number {
  if (args.count % 2 !== 0) throw new ReplyError(wrongArity(name))
  const hash = opened(space, args)
  let added = 0
  for (let i = 2; i < args.count; i += 2) if (hash.set(args.text(i), args.bytes(i + 1))) added++
  hash.close()
  return added
}

const setIfAbsent: Run = (space, args, reply) => {
  const hash = opened(space, args)
  if (hash.get(args.text(2)) !== null) return reply.integer(0)
  hash.set(args.text(2), args.bytes(3))
  hash.close()
  reply.integer(1)
}

const increment: Run = (space, args, reply) => {
  const by = int64(args, 3)
  const hash = opened(space, args)
  const sum = addToInteger(hash.get(args.text(2)), by, 'ERR hash value is not an integer')
  hash.set(args.text(2), latin1(sum.toString()))
  hash.close()
  reply.integer(sum)
}

const incrementFloat: Run = (space, args, reply) => {
  const by = args.text(3)
  if (Number.isNaN(toFloat(by))) throw new ReplyError(NOT_FLOAT)
  if (/inf/i.test(by)) throw new ReplyError('ERR value is NaN or Infinity')
  const hash = opened(space, args)
  const sum = addToDecimal(hash.get(args.text(2)), by, 'ERR hash value is not a float')
  hash.set(args.text(2), latin1(sum))
  hash.close()
  reply.text(sum)
}

const getField: Run = (space, args, reply) => {
  const hash = stored(space, args)
  if (hash === null) reply.null()
  else hash.replyValue(args.text(2), reply)
}

const getFields: Run = (space, args, reply) => {
  const hash = stored(space, args)
  reply.array(args.count - 2)
  for (let i = 2; i < args.count; i++)
    if (hash === null) reply.null()
    else hash.replyValue(args.text(i), reply)
}

const listAll =
  (listed: Listed): Steps =>
  (space, args, reply) => {
    const hash = stored(space, args)
    if (listed === 'both') reply.map(hash?.size ?? 0)
    else reply.array(hash?.size ?? 0)
    return hash?.list(listed, reply) ?? NO_STEPS
  }

const LOOK: Look = {
  open: (space, key) => collectionAt(space, key, 'hash'),
  option: 'WITHVALUES',
  show: (value, reply) => reply.bulk(value),
  bytes: (value) => value,
}

export const HASH_COMMANDS: readonly Command[] = [
  {
    ...WRITE,
    name: 'hset',
    arity: -4,
    summary: 'Sets fields of a hash.',
    run: (space, args, reply) => reply.integer(setFields(space, args, 'hset')),
  },
  {
    ...WRITE,
    name: 'hmset',
    arity: -4,
    summary: 'Sets fields of a hash.',
    run: (space, args, reply) => {
      setFields(space, args, 'hmset')
      reply.ok()
    },
  },
  { ...WRITE, name: 'hsetnx', arity: 4, summary: 'Sets a field if there is none.', run: setIfAbsent },
  { ...WRITE, name: 'hincrby', arity: 4, summary: 'Adds to a field that is an integer.', run: increment },
  {
    ...WRITE,
    name: 'hincrbyfloat',
    arity: 4,
    summary: 'Adds to a field that is a decimal number.',
    run: incrementFloat,
  },
  {
    ...HASH,
    name: 'hdel',
    arity: -3,
    flags: ['write', 'fast'],
    summary: 'Deletes fields.',
    run: remove('hash'),
  },
  { ...READ, name: 'hget', arity: 3, summary: 'Reads a field.', run: getField },
  { ...READ, name: 'hmget', arity: -3, summary: 'Reads fields.', run: getFields },
  {
    ...READ_ALL,
    name: 'hgetall',
    arity: 2,
    summary: 'Reads all fields with their values.',
    ...inSteps(listAll('both')),
  },
  {
    ...READ_ALL,
    name: 'hkeys',
    arity: 2,
    summary: 'Lists the names of all fields.',
    ...inSteps(listAll('names')),
  },
  {
    ...READ_ALL,
    name: 'hvals',
    arity: 2,
    summary: 'Lists the values of all fields.',
    ...inSteps(listAll('values')),
  },
  { ...READ, name: 'hlen', arity: 2, summary: 'Counts the fields.', run: size('hash') },
  { ...READ, name: 'hexists', arity: 3, summary: 'Tells whether a field exists.', run: has('hash') },
  {
    ...READ,
    name: 'hstrlen',
    arity: 3,
    summary: 'Length of the value of a field.',
    run: (space, args, reply) => reply.integer(stored(space, args)?.get(args.text(2))?.length ?? 0),
  },
  { ...READ_ALL, name: 'hrandfield', arity: -2, summary: 'Reads random fields.', run: pick(LOOK) },
  { ...READ_ALL, name: 'hscan', arity: -3, summary: 'Lists some fields at a time.', run: scan(LOOK) },
]
