/** Commands on lists. None of them blocks to wait for an item. */
import { type Collection, collectionAt, openCollection } from '../collection.ts'
import { type Command, inSteps, keyAt, ONE_KEY, type Run, type Steps, TWO_KEYS } from '../command.ts'
import {
  dropItems,
  type End,
  itemAt,
  itemsBetween,
  itemsFrom,
  push,
  replaceItems,
  setItem,
  take,
} from '../list.ts'
import { integer, textOf } from '../numbers.ts'
import { NO_KEY, ReplyError, syntaxError, wrongArity } from '../reply-error.ts'
import type { ReplyWriter } from '../reply-writer.ts'
import type { Args } from '../request-reader.ts'
import type { Space } from '../space.ts'
import { countAt, size } from './members.ts'

const LIST = { group: 'list', keys: ONE_KEY } as const
const READ = { ...LIST, flags: ['readonly'] } as const
const ADD = { ...LIST, flags: ['write', 'denyoom', 'fast'] } as const
const CHANGE = { ...LIST, flags: ['write', 'denyoom'] } as const

const stored = (space: Space, args: Args): Collection | null => collectionAt(space, keyAt(args, 1), 'list')

/** Implements LPUSH and RPUSH and, with `onlyIfThere`, LPUSHX and RPUSHX. */
const pushing = (name: string, end: End, onlyIfThere = false): Command => ({
  ...ADD,
  name,
  arity: -3,
  summary: 'Adds items at an end.',
  run: (space, args, reply) => {
    const key = keyAt(args, 1)
    const list = onlyIfThere ? collectionAt(space, key, 'list') : openCollection(space, key, 'list')
    if (list === null) return reply.integer(0)
    for (let i = 2; i < args.count; i++) push(list, end, args.bytes(i))
    list.close()
    reply.integer(list.size)
  },
})

/** Implements LPOP and RPOP: key [count]. */
const popping = (name: string, end: End): Command => ({
  ...LIST,
  name,
  arity: -2,
  flags: ['write', 'fast'],
  summary: 'Takes items from an end.',
  run: (space, args, reply) => {
    if (args.count > 3) throw new ReplyError(wrongArity(name))
    const count = args.count === 3 ? countAt(args, 2) : null
    const list = stored(space, args)
    if (list === null) return count === null ? reply.null() : reply.nullArray()
    const taken = Math.min(count ?? 1, list.size)
    if (count !== null) reply.array(taken)
    for (let i = 0; i < taken; i++) reply.bulkOrNull(take(list, end))
    if (taken > 0) list.close()
  },
})

/** Turns an index that may count from the end into one that counts from the beginning. */
const fromStart = (index: number, list: Collection): number => (index < 0 ? list.size + index : index)

/** Converts the start and stop arguments to a range of indices. `to` is exclusive. */
function indicesAt(args: Args, list: Collection): { readonly from: number; readonly to: number } {
  const from = Math.max(0, fromStart(integer(args, 2), list))
  const to = Math.min(list.size, fromStart(integer(args, 3), list) + 1)
  return from < to ? { from, to } : { from: list.size, to: list.size }
}

const range: Steps = function* (space, args, reply) {
  for (const i of [2, 3]) integer(args, i)
  const list = stored(space, args)
  const { from, to } = list === null ? { from: 0, to: 0 } : indicesAt(args, list)
  reply.array(to - from)
  for (const item of list === null ? [] : itemsFrom(list, from, to)) {
    reply.bulk(item)
    yield
  }
}

const trim: Run = (space, args, reply) => {
  for (const i of [2, 3]) integer(args, i)
  const list = stored(space, args)
  if (list !== null) {
    const { from, to } = indicesAt(args, list)
    if (from === to) space.delete(list.key)
    else {
      dropItems(list, 'right', list.size - to)
      dropItems(list, 'left', from)
      list.close()
    }
  }
  reply.ok()
}

const get: Run = (space, args, reply) => {
  const list = stored(space, args)
  reply.bulkOrNull(list === null ? null : itemAt(list, fromStart(integer(args, 2), list)))
}

const set: Run = (space, args, reply) => {
  const list = stored(space, args)
  if (list === null) throw new ReplyError(NO_KEY)
  const index = fromStart(integer(args, 2), list)
  if (index < 0 || index >= list.size) throw new ReplyError('ERR index out of range')
  setItem(list, index, args.bytes(3))
  list.close()
  reply.ok()
}

/** Runs LINSERT key BEFORE|AFTER pivot item. */
const insert: Run = (space, args, reply) => {
  const where = args.upper(2)
  if (where !== 'BEFORE' && where !== 'AFTER') syntaxError()
  const list = stored(space, args)
  if (list === null) return reply.integer(0)
  const [pivot] = indicesOf(list, args.text(3), { isReverse: false, count: 1 })
  if (pivot === undefined) return reply.integer(-1)
  const at = where === 'BEFORE' ? pivot : pivot + 1
  replaceItems(list, { from: at, to: at }, [args.bytes(4)])
  list.close()
  reply.integer(list.size)
}

interface Search {
  /** Whether to begin at the end. */
  readonly isReverse: boolean
  /** The maximum number of indices to return. 0 means all. */
  readonly count: number
  /** The maximum number of items to examine. 0 means all. */
  readonly itemsMax?: number
}

/** Finds an item. @returns its indices, in the order of the search. */
function indicesOf(list: Collection, item: string, { isReverse, count, itemsMax = 0 }: Search): number[] {
  const looked = itemsMax === 0 ? list.size : Math.min(itemsMax, list.size)
  const from = isReverse ? list.size - looked : 0
  const found: number[] = []
  itemsBetween(list, from, from + looked).forEach((each, i) => {
    if (textOf(each) === item) found.push(from + i)
  })
  if (isReverse) found.reverse()
  return count === 0 ? found : found.slice(0, count)
}

/** Runs LREM key count item. A negative count begins at the end. */
const remove: Run = (space, args, reply) => {
  const count = integer(args, 2)
  const list = stored(space, args)
  if (list === null) return reply.integer(0)
  const found = indicesOf(list, args.text(3), { isReverse: count < 0, count: Math.abs(count) })
  if (found.length > 0) {
    const gone = new Set(found)
    const ends = [found[0] ?? 0, found.at(-1) ?? 0]
    const [from, to] = [Math.min(...ends), Math.max(...ends) + 1]
    const kept = itemsBetween(list, from, to).filter((_, i) => !gone.has(from + i))
    replaceItems(list, { from, to }, kept)
    list.close()
  }
  reply.integer(found.length)
}

const RANK_ZERO =
  "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list"

/** Runs LPOS key item [RANK rank] [COUNT count] [MAXLEN items]. */
const position: Run = (space, args, reply) => {
  let [rank, itemsMax]: [number, number] = [1, 0]
  let count: number | null = null
  for (let i = 3; i < args.count; i += 2) {
    const option = args.upper(i)
    if (i + 1 >= args.count) syntaxError()
    if (option === 'RANK') rank = integer(args, i + 1)
    else if (option === 'COUNT') count = countAt(args, i + 1, "ERR COUNT can't be negative")
    else if (option === 'MAXLEN') itemsMax = countAt(args, i + 1, "ERR MAXLEN can't be negative")
    else syntaxError()
    if (rank === 0) throw new ReplyError(RANK_ZERO)
  }
  const list = stored(space, args)
  const all = list === null ? [] : indicesOf(list, args.text(2), { isReverse: rank < 0, count: 0, itemsMax })
  const found = all.slice(Math.abs(rank) - 1)
  if (count !== null) {
    const shown = count === 0 ? found : found.slice(0, count)
    reply.array(shown.length)
    for (const index of shown) reply.integer(index)
  } else if (found[0] === undefined) reply.null()
  else reply.integer(found[0])
}

function endAt(args: Args, index: number): End {
  const end = args.lower(index)
  return end === 'left' || end === 'right' ? end : syntaxError()
}

/** Runs LMOVE and RPOPLPUSH: source destination. */
function move(space: Space, args: Args, reply: ReplyWriter, [from, to]: readonly [End, End]): void {
  const source = stored(space, args)
  if (source === null) return reply.null()
  const isSame = keyAt(args, 1) === keyAt(args, 2)
  const target = isSame ? source : openCollection(space, keyAt(args, 2), 'list')
  const item = take(source, from)
  if (item === null) return reply.null()
  push(target, to, item)
  if (!isSame) source.close()
  target.close()
  reply.bulk(item)
}

export const LIST_COMMANDS: readonly Command[] = [
  pushing('lpush', 'left'),
  pushing('rpush', 'right'),
  pushing('lpushx', 'left', true),
  pushing('rpushx', 'right', true),
  popping('lpop', 'left'),
  popping('rpop', 'right'),
  {
    ...READ,
    name: 'llen',
    arity: 2,
    flags: ['readonly', 'fast'],
    summary: 'Counts the items.',
    run: size('list'),
  },
  { ...READ, name: 'lrange', arity: 4, summary: 'Reads a range of items.', ...inSteps(range) },
  { ...READ, name: 'lindex', arity: 3, summary: 'Reads the item at an index.', run: get },
  { ...READ, name: 'lpos', arity: -3, summary: 'Finds an item.', run: position },
  { ...CHANGE, name: 'lset', arity: 4, summary: 'Replaces the item at an index.', run: set },
  { ...CHANGE, name: 'linsert', arity: 5, summary: 'Adds an item next to another one.', run: insert },
  { ...LIST, name: 'lrem', arity: 4, flags: ['write'], summary: 'Deletes items by value.', run: remove },
  { ...LIST, name: 'ltrim', arity: 4, flags: ['write'], summary: 'Keeps a range of items.', run: trim },
  {
    ...CHANGE,
    name: 'lmove',
    arity: 5,
    keys: TWO_KEYS,
    summary: 'Moves an item to an end of another list.',
    run: (space, args, reply) => move(space, args, reply, [endAt(args, 3), endAt(args, 4)]),
  },
  {
    ...CHANGE,
    name: 'rpoplpush',
    arity: 3,
    keys: TWO_KEYS,
    summary: 'Moves the last item to the beginning of another list.',
    run: (space, args, reply) => move(space, args, reply, ['right', 'left']),
  },
]
