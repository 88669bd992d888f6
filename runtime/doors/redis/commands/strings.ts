/** Commands on string values. */
import { holds } from '../../../../chain/evaluate.ts'
import { isRoot } from '../../../../protocol/collections.ts'
import type { Expiry, Mutation, Versioned, WriteResult } from '../../../../protocol/commands.ts'
import type { Key } from '../../../../protocol/ids.ts'
import { KEYS_PER_COMMAND_MAX, VALUE_BYTES_MAX } from '../../../../protocol/limits.ts'
import {
  ALL_KEYS,
  type Command,
  type HeadOperation,
  keyAt,
  ONE_KEY,
  PAIRS,
  type Run,
  type Steps,
} from '../command.ts'
import { integer } from '../numbers.ts'
import { ReplyError, TOO_LONG, wrongArity } from '../reply-error.ts'
import type { ReplyWriter } from '../reply-writer.ts'
import type { Args } from '../request-reader.ts'
import { KEEP, NEVER, type Space } from '../space.ts'
import { positiveExpiry, readSetOptions } from './set-options.ts'

const STRING = { group: 'string', keys: ONE_KEY } as const
const READ = { ...STRING, flags: ['readonly', 'fast'] } as const
const RANGE = { ...STRING, flags: ['readonly'], arity: 4, summary: 'Reads a part of a value.' } as const
const WRITE = { ...STRING, flags: ['write', 'denyoom'] } as const
const FAST = { ...STRING, flags: ['write', 'denyoom', 'fast'] } as const
const TAKE = { ...STRING, flags: ['write', 'fast'] } as const

const EMPTY = new Uint8Array(0)

const showOld = (result: WriteResult, reply: ReplyWriter): void =>
  reply.bulkOrNull(result.type === 'read-back' ? (result.reads[0]?.value ?? null) : null)
const okIfWritten = (result: WriteResult, reply: ReplyWriter): void =>
  result.type === 'unmatched' ? reply.null() : reply.ok()

function set(args: Args, wallMs: number): HeadOperation | Steps {
  const { condition, expiry, get } = readSetOptions(args, 3, wallMs)
  const [key, value] = [keyAt(args, 1), args.bytes(2)]
  if (!get) return { command: { type: 'put', key, value, expiry, condition }, show: okIfWritten }
  if (condition === null) return { command: { type: 'get-and-set', key, value, expiry }, show: showOld }
  // No operation of the chain has a condition and also refuses a key that holds a collection.
  return (space, reply) => {
    const old = space.get(key)
    if (holds(condition, old)) space.put(key, value, expiry)
    showValue(old, reply)
  }
}

const setIfAbsent = (args: Args): HeadOperation => ({
  command: {
    type: 'put',
    key: keyAt(args, 1),
    value: args.bytes(2),
    expiry: NEVER,
    condition: { type: 'absent' },
  },
  show: (result, reply) => reply.integer(result.type === 'written' ? 1 : 0),
})

/** Makes SETEX and PSETEX. */
const setWithTime = (name: string, unitMs: number): Command => ({
  ...WRITE,
  name,
  arity: 4,
  summary: 'Sets a value and its time to live.',
  plan: (args, wallMs) => {
    const expiry = positiveExpiry(args, 2, { unitMs, relative: true }, { wallMs, name })
    const [key, value] = [keyAt(args, 1), args.bytes(3)]
    return { command: { type: 'put', key, value, expiry, condition: null }, show: okIfWritten }
  },
})

const replace = (args: Args, value: Uint8Array | null): HeadOperation => ({
  command: { type: 'get-and-set', key: keyAt(args, 1), value, expiry: NEVER },
  show: showOld,
})

/** The writes of MSET and MSETNX. @throws {ReplyError} a key without a value. */
function putAll(args: Args, name: string): Mutation[] {
  if (args.count % 2 === 0) throw new ReplyError(wrongArity(name))
  const writes: Mutation[] = []
  for (let i = 1; i < args.count; i += 2)
    writes.push({ type: 'put', key: keyAt(args, i), value: args.bytes(i + 1), expiry: NEVER })
  if (writes.length > KEYS_PER_COMMAND_MAX / 2)
    throw new ReplyError(`ERR ${writes.length} keys; one command writes at most ${KEYS_PER_COMMAND_MAX / 2}`)
  return writes
}

const setAll = (args: Args): HeadOperation => ({
  command: { type: 'transaction', compares: [], reads: [], writes: putAll(args, 'mset') },
  show: okIfWritten,
})

function setAllIfAbsent(args: Args): HeadOperation {
  const writes = putAll(args, 'msetnx')
  const compares = writes.map(({ key }) => ({ key, condition: { type: 'absent' as const } }))
  return {
    command: { type: 'transaction', compares, reads: [], writes },
    show: (result, reply) => reply.integer(result.type === 'read-back' && result.applied ? 1 : 0),
  }
}

const append = (args: Args): HeadOperation => ({
  command: { type: 'append', key: keyAt(args, 1), value: args.bytes(2) },
  show: (result, reply) => {
    if (result.type !== 'written') throw new ReplyError(TOO_LONG)
    reply.integer(result.number ?? 0)
  },
})

const bytesOf = (space: Space, key: Key): Uint8Array => space.get(key)?.value ?? EMPTY

const setRange: Run = (space, args, reply) => {
  const offset = integer(args, 2)
  if (offset < 0) throw new ReplyError('ERR offset is out of range')
  const key = keyAt(args, 1)
  const before = bytesOf(space, key)
  const part = args.bytes(3)
  if (part.length === 0) return reply.integer(before.length)
  if (offset + part.length > VALUE_BYTES_MAX) throw new ReplyError(TOO_LONG)
  const value = new Uint8Array(Math.max(before.length, offset + part.length))
  value.set(before)
  value.set(part, offset)
  space.put(key, value, KEEP)
  reply.integer(value.length)
}

const getWithExpiry: Run = (space, args, reply) => {
  const key = keyAt(args, 1)
  const option = args.count > 2 ? args.upper(2) : ''
  let expiry: Expiry | null = null
  if (option === 'PERSIST' && args.count === 3) expiry = NEVER
  else if (option !== '') expiry = readSetOptions(args, 2, space.wallMs, 'getex').expiry
  const old = space.get(key)
  if (old === null) return reply.null()
  reply.bulk(old.value)
  const isTheSame = expiry?.type === 'set' && expiry.atWallMs === old.expiresAtWallMs
  if (expiry !== null && !isTheSame) space.put(key, old.value, expiry)
}

const getRange: Run = (space, args, reply) => {
  const [first, last] = [integer(args, 2), integer(args, 3)]
  const value = bytesOf(space, keyAt(args, 1))
  const { length } = value
  if (first < 0 && last < 0 && first > last) return reply.bulk(EMPTY)
  const start = Math.max(0, first < 0 ? length + first : first)
  const end = Math.min(length - 1, Math.max(0, last < 0 ? length + last : last))
  reply.bulk(start > end || length === 0 ? EMPTY : value.subarray(start, end + 1))
}

const getAll: Run = (space, args, reply) => {
  reply.array(args.count - 1)
  for (let i = 1; i < args.count; i++) {
    const value = space.item(keyAt(args, i))?.value ?? null
    reply.bulkOrNull(value !== null && isRoot(value) ? null : value)
  }
}

const showValue = (found: Versioned | null, reply: ReplyWriter) => reply.bulkOrNull(found?.value ?? null)
const showLength = (found: Versioned | null, reply: ReplyWriter) => reply.integer(found?.value.length ?? 0)

export const STRING_COMMANDS: readonly Command[] = [
  { ...READ, name: 'get', arity: 2, summary: 'Reads a value.', show: showValue },
  { ...READ, name: 'strlen', arity: 2, summary: 'Length of a value.', show: showLength },
  { ...READ, name: 'mget', arity: -2, keys: ALL_KEYS, summary: 'Reads values at one moment.', run: getAll },
  { ...RANGE, name: 'getrange', run: getRange },
  { ...RANGE, name: 'substr', run: getRange },
  { ...WRITE, name: 'set', arity: -3, summary: 'Sets a value.', plan: set },
  { ...FAST, name: 'setnx', arity: 3, summary: 'Sets a value if there is none.', plan: setIfAbsent },
  setWithTime('setex', 1000),
  setWithTime('psetex', 1),
  {
    ...FAST,
    name: 'getset',
    arity: 3,
    summary: 'Sets a value and reads the one before.',
    plan: (args) => replace(args, args.bytes(2)),
  },
  {
    ...TAKE,
    name: 'getdel',
    arity: 2,
    summary: 'Reads a value and deletes it.',
    plan: (args) => replace(args, null),
  },
  { ...TAKE, name: 'getex', arity: -2, summary: 'Reads a value, sets its expiry.', run: getWithExpiry },
  { ...WRITE, name: 'mset', arity: -3, keys: PAIRS, summary: 'Sets several values at once.', plan: setAll },
  {
    ...WRITE,
    name: 'msetnx',
    arity: -3,
    keys: PAIRS,
    summary: 'Sets several values if none of them exists.',
    plan: setAllIfAbsent,
  },
  { ...FAST, name: 'append', arity: 3, summary: 'Adds to the end of a value.', plan: append },
  { ...WRITE, name: 'setrange', arity: 4, summary: 'Overwrites a part of a value.', run: setRange },
]
