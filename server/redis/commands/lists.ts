/** Commands on lists. None of them blocks to wait for an item. */

import { type ListEnd, openList, openOrCreateList, type RedisList } from '../collections/list.ts'
import {
  definePausableCommand,
  KEY_SPEC_FIRST_ARGUMENT,
  KEY_SPEC_FIRST_TWO_ARGUMENTS,
  type KeyspaceCommandHandler,
  type PausableCommandHandler,
  type RedisCommand,
  readKeyArgument,
} from '../command.ts'
import { changeEvent, deletionOf, type EventRule } from '../programs/command-events.ts'
import type { ChangedKey } from '../programs/key-changes.ts'
import type { ProgramKeyspace } from '../programs/program-keyspace.ts'
import { parseIntegerArgument } from '../resp/numbers.ts'
import { ERR_NO_SUCH_KEY, ReplyError, throwSyntaxError, wrongArityMessage } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import { parseCountArgument } from './collection-handlers.ts'

const LIST = { group: 'list', keys: KEY_SPEC_FIRST_ARGUMENT } as const
const READ = { ...LIST, flags: ['readonly'] } as const
const ADD = { ...LIST, flags: ['write', 'denyoom', 'fast'] } as const
const CHANGE = { ...LIST, flags: ['write', 'denyoom'] } as const

const PUSH_EVENTS = { left: 'lpush', right: 'rpush' } as const
const POP_EVENTS = { left: 'lpop', right: 'rpop' } as const

/** The ends at which LMOVE takes an item from its source, and adds it to its destination. */
interface MoveEnds {
  readonly popAt: ListEnd
  readonly pushAt: ListEnd
}

const RPOPLPUSH_ENDS: MoveEnds = { popAt: 'right', pushAt: 'left' }

const openStoredList = (keyspace: ProgramKeyspace, args: RespRequestArguments): RedisList | null =>
  openList(keyspace, readKeyArgument(args, 1))

/** Implements LPUSH and RPUSH and, with `onlyIfExists`, LPUSHX and RPUSHX. */
const pushCommand = (name: string, end: ListEnd, { onlyIfExists = false } = {}): RedisCommand => ({
  ...ADD,
  name,
  arity: -3,
  summary: 'Adds items at an end.',
  events: changeEvent(PUSH_EVENTS[end]),
  run: (keyspace, args, reply) => {
    const key = readKeyArgument(args, 1)
    const list = onlyIfExists ? openList(keyspace, key) : openOrCreateList(keyspace, key)
    if (list === null) return reply.integer(0)
    const items: Uint8Array[] = []
    for (let i = 2; i < args.count; i++) items.push(args.bytes(i))
    list.push(end, items)
    list.close()
    reply.integer(list.size)
  },
})

/** Implements LPOP and RPOP: key [count]. */
const popCommand = (name: string, end: ListEnd): RedisCommand => ({
  ...LIST,
  name,
  arity: -2,
  flags: ['write', 'fast'],
  summary: 'Takes items from an end.',
  events: changeEvent(name),
  run: (keyspace, args, reply) => {
    if (args.count > 3) throw new ReplyError(wrongArityMessage(name))
    const count = args.count === 3 ? parseCountArgument(args, 2) : null
    const list = openStoredList(keyspace, args)
    if (list === null) return count === null ? reply.null() : reply.nullArray()
    const taken = Math.min(count ?? 1, list.size)
    if (count !== null) reply.array(taken)
    if (taken === 0) return
    for (const item of list.pop(end, taken)) reply.bulk(item)
    list.close()
  },
})

/** Converts a negative index, which counts from the right end, to one that counts from the left end. */
const indexFromLeft = (index: number, list: RedisList): number => (index < 0 ? list.size + index : index)

/** Converts the arguments `start` and `stop` (inclusive) to a range of indices, whose `to` is exclusive. */
function rangeOf(
  start: number,
  stop: number,
  list: RedisList,
): { readonly from: number; readonly to: number } {
  const from = Math.max(0, indexFromLeft(start, list))
  const to = Math.min(list.size, indexFromLeft(stop, list) + 1)
  return from < to ? { from, to } : { from: list.size, to: list.size }
}

const range: PausableCommandHandler = function* (keyspace, args, reply) {
  const start = parseIntegerArgument(args, 2)
  const stop = parseIntegerArgument(args, 3)
  const list = openStoredList(keyspace, args)
  if (list === null) return reply.array(0)
  const { from, to } = rangeOf(start, stop, list)
  reply.array(to - from)
  for (let at = from; at < to;) {
    at = list.replyWithChunk(at, to, reply)
    if (at < to) yield
  }
}

const trim: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const start = parseIntegerArgument(args, 2)
  const stop = parseIntegerArgument(args, 3)
  const list = openStoredList(keyspace, args)
  if (list !== null) {
    const { from, to } = rangeOf(start, stop, list)
    if (from === to) keyspace.delete(readKeyArgument(args, 1))
    else {
      list.drop('right', list.size - to)
      list.drop('left', from)
      list.close()
    }
  }
  reply.ok()
}

const get: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const list = openStoredList(keyspace, args)
  if (list === null) return reply.null()
  const index = indexFromLeft(parseIntegerArgument(args, 2), list)
  if (index < 0 || index >= list.size) reply.null()
  else list.replyWithChunk(index, index + 1, reply)
}

const set: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const list = openStoredList(keyspace, args)
  if (list === null) throw new ReplyError(ERR_NO_SUCH_KEY)
  const index = indexFromLeft(parseIntegerArgument(args, 2), list)
  if (index < 0 || index >= list.size) throw new ReplyError('ERR index out of range')
  list.set(index, [args.bytes(3)])
  list.close()
  reply.ok()
}

/** Runs LINSERT key BEFORE|AFTER pivot item. The reply is the new size, or -1 if the pivot is not found. */
const insert: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const where = args.upper(2)
  if (where !== 'BEFORE' && where !== 'AFTER') throwSyntaxError()
  const list = openStoredList(keyspace, args)
  if (list === null) return reply.integer(0)
  const [pivotIndex] = list.indicesOf(args.bytes(3), 'left')
  if (pivotIndex === undefined) return reply.integer(-1)
  list.insert(where === 'BEFORE' ? pivotIndex : pivotIndex + 1, args.bytes(4))
  list.close()
  reply.integer(list.size)
}

/** Skips the first `skipped` indices, and returns the next `count`. A `count` of 0 means all the rest. */
function skipAndTake(
  indices: Iterable<number>,
  { skipped, count }: { skipped: number; count: number },
): number[] {
  const found: number[] = []
  let seen = 0
  for (const index of indices) {
    seen++
    if (seen <= skipped) continue
    found.push(index)
    if (found.length === count) break
  }
  return found
}

/** Runs LREM key count item. A negative count searches from the right end, and 0 removes all matches. */
const remove: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const count = parseIntegerArgument(args, 2)
  const list = openStoredList(keyspace, args)
  if (list === null) return reply.integer(0)
  const indices = list.indicesOf(args.bytes(3), count < 0 ? 'right' : 'left')
  const found = skipAndTake(indices, { skipped: 0, count: Math.abs(count) })
  if (found.length > 0) {
    list.remove(count < 0 ? found.reverse() : found)
    list.close()
  }
  reply.integer(found.length)
}

const ERR_RANK_ZERO =
  "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list"

/** Runs LPOS key item [RANK rank] [COUNT count] [MAXLEN items]. */
const position: KeyspaceCommandHandler = (keyspace, args, reply) => {
  let rank = 1
  let itemsMax = 0 // 0 means the whole list
  let count: number | null = null
  for (let i = 3; i < args.count; i += 2) {
    const option = args.upper(i)
    if (i + 1 >= args.count) throwSyntaxError()
    if (option === 'RANK') rank = parseIntegerArgument(args, i + 1)
    else if (option === 'COUNT') count = parseCountArgument(args, i + 1, "ERR COUNT can't be negative")
    else if (option === 'MAXLEN') itemsMax = parseCountArgument(args, i + 1, "ERR MAXLEN can't be negative")
    else throwSyntaxError()
    if (rank === 0) throw new ReplyError(ERR_RANK_ZERO)
  }
  const list = openStoredList(keyspace, args)
  const indices = list?.indicesOf(args.bytes(2), rank < 0 ? 'right' : 'left', itemsMax || list.size) ?? []
  const found = skipAndTake(indices, { skipped: Math.abs(rank) - 1, count: count ?? 1 })
  if (count !== null) {
    reply.array(found.length)
    for (const index of found) reply.integer(index)
  } else if (found[0] === undefined) reply.null()
  else reply.integer(found[0])
}

function parseListEnd(args: RespRequestArguments, index: number): ListEnd {
  const end = args.lower(index)
  return end === 'left' || end === 'right' ? end : throwSyntaxError()
}

const parseMoveEnds = (args: RespRequestArguments): MoveEnds => ({
  popAt: parseListEnd(args, 3),
  pushAt: parseListEnd(args, 4),
})

/** Runs LMOVE and RPOPLPUSH: source destination. */
function move(
  keyspace: ProgramKeyspace,
  args: RespRequestArguments,
  reply: ReplyWriter,
  { popAt, pushAt }: MoveEnds,
): void {
  const source = openStoredList(keyspace, args)
  if (source === null) return reply.null()
  const isSameList = readKeyArgument(args, 1) === readKeyArgument(args, 2)
  const destination = isSameList ? source : openOrCreateList(keyspace, readKeyArgument(args, 2))
  const items = source.pop(popAt, 1)
  destination.push(pushAt, items)
  if (!isSameList) source.close()
  destination.close()
  reply.bulkOrNull(items[0] ?? null)
}

function eventsOfMove(
  changed: readonly ChangedKey[],
  args: RespRequestArguments,
  { popAt, pushAt }: MoveEnds,
): ReturnType<EventRule> {
  const source = readKeyArgument(args, 1)
  const destination = readKeyArgument(args, 2)
  return [
    [destination, [PUSH_EVENTS[pushAt]]],
    [source, [POP_EVENTS[popAt], ...deletionOf(source, changed)]],
  ]
}

export const LIST_COMMANDS: readonly RedisCommand[] = [
  pushCommand('lpush', 'left'),
  pushCommand('rpush', 'right'),
  pushCommand('lpushx', 'left', { onlyIfExists: true }),
  pushCommand('rpushx', 'right', { onlyIfExists: true }),
  popCommand('lpop', 'left'),
  popCommand('rpop', 'right'),
  {
    ...READ,
    name: 'llen',
    arity: 2,
    flags: ['readonly', 'fast'],
    summary: 'Counts the items.',
    run: (keyspace, args, reply) => reply.integer(openStoredList(keyspace, args)?.size ?? 0),
  },
  { ...READ, name: 'lrange', arity: 4, summary: 'Reads a range of items.', ...definePausableCommand(range) },
  { ...READ, name: 'lindex', arity: 3, summary: 'Reads the item at an index.', run: get },
  { ...READ, name: 'lpos', arity: -3, summary: 'Finds an item.', run: position },
  {
    ...CHANGE,
    name: 'lset',
    arity: 4,
    summary: 'Replaces the item at an index.',
    events: changeEvent('lset'),
    run: set,
  },
  {
    ...CHANGE,
    name: 'linsert',
    arity: 5,
    summary: 'Adds an item next to another one.',
    events: changeEvent('linsert'),
    run: insert,
  },
  {
    ...LIST,
    name: 'lrem',
    arity: 4,
    flags: ['write'],
    summary: 'Deletes items by value.',
    events: changeEvent('lrem'),
    run: remove,
  },
  {
    ...LIST,
    name: 'ltrim',
    arity: 4,
    flags: ['write'],
    summary: 'Keeps a range of items.',
    events: changeEvent('ltrim'),
    run: trim,
  },
  {
    ...CHANGE,
    name: 'lmove',
    arity: 5,
    keys: KEY_SPEC_FIRST_TWO_ARGUMENTS,
    summary: 'Moves an item to an end of another list.',
    events: (changed, args) => eventsOfMove(changed, args, parseMoveEnds(args)),
    run: (keyspace, args, reply) => move(keyspace, args, reply, parseMoveEnds(args)),
  },
  {
    ...CHANGE,
    name: 'rpoplpush',
    arity: 3,
    keys: KEY_SPEC_FIRST_TWO_ARGUMENTS,
    summary: 'Moves the last item to the beginning of another list.',
    events: (changed, args) => eventsOfMove(changed, args, RPOPLPUSH_ENDS),
    run: (keyspace, args, reply) => move(keyspace, args, reply, RPOPLPUSH_ENDS),
  },
]
