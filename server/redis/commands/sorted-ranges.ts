/** Commands on ranges of sorted sets. */

import {
  LINEAR_SEARCH_MEMBERS_MAX,
  parseRangeArguments,
  type RangeDirectionAndLimit,
  readSelectedMembers,
  type SortedSetRange,
  type SortedSetRangeType,
  selectSortedSetRange,
} from '../collections/sorted/sorted-range.ts'
import { openSortedSet, replaceKeyWithSortedSet } from '../collections/sorted/sorted-set.ts'
import {
  KEY_SPEC_FIRST_ARGUMENT,
  KEY_SPEC_FIRST_TWO_ARGUMENTS,
  type KeyspaceCommandHandler,
  type RedisCommand,
  readKeyArgument,
} from '../command.ts'
import { changeEvent, eventOrDel } from '../programs/command-events.ts'
import { parseIntegerArgument } from '../resp/numbers.ts'
import { ReplyError, throwSyntaxError } from '../resp/reply-error.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import { replyWithRankRange, replyWithScoredMembers } from './sorted-sets.ts'

const SORTED = { group: 'sorted-set', keys: KEY_SPEC_FIRST_ARGUMENT } as const

/**
 * The kind of range that a command's name implies. ZRANGE and ZRANGESTORE take it from their options instead.
 */
interface Form {
  readonly type?: SortedSetRangeType
  readonly isReverse?: boolean
  /** The index of the argument that names the sorted set to read. */
  readonly source: 1 | 2
}

interface Query extends RangeDirectionAndLimit {
  readonly range: SortedSetRange
  readonly withScores: boolean
}

const NO_LIMIT = -1
const RANGE_TYPE_BY_OPTION: Readonly<Record<string, SortedSetRangeType>> = { BYSCORE: 'score', BYLEX: 'name' }

/**
 * Parses the arguments after the key.
 * @throws {ReplyError} they are invalid.
 */
function parseRangeQuery(args: RespRequestArguments, form: Form): Query {
  let { type, isReverse } = form
  let withScores = false
  let offset = 0
  let count = NO_LIMIT
  for (let i = form.source + 3; i < args.count; i++) {
    const option = args.upper(i)
    if (option === 'WITHSCORES' && form.source === 1) withScores = true
    else if (option === 'LIMIT' && i + 2 < args.count) {
      offset = parseIntegerArgument(args, i + 1)
      count = parseIntegerArgument(args, i + 2)
      i += 2
    } else if (option === 'REV' && form.isReverse === undefined) isReverse = true
    else if (RANGE_TYPE_BY_OPTION[option] !== undefined && type === undefined)
      type = RANGE_TYPE_BY_OPTION[option]
    else throwSyntaxError()
  }
  type ??= 'rank'
  isReverse ??= false
  if (count !== NO_LIMIT && type === 'rank')
    throw new ReplyError(
      'ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX',
    )
  if (withScores && type === 'name')
    throw new ReplyError('ERR syntax error, WITHSCORES not supported in combination with BYLEX')
  const first = form.source + 1
  const second = form.source + 2
  const isSwapped = isReverse && type !== 'rank'
  const range = parseRangeArguments(
    args,
    type,
    isSwapped ? { min: second, max: first } : { min: first, max: second },
  )
  return { range, isReverse, withScores, offset, count }
}

const store: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const query = parseRangeQuery(args, { source: 2 })
  const zset = openSortedSet(keyspace, readKeyArgument(args, 2))
  const found =
    zset === null
      ? []
      : readSelectedMembers(zset, selectSortedSetRange(zset, query.range, query), query.isReverse)
  replaceKeyWithSortedSet(keyspace, readKeyArgument(args, 1), found)
  reply.integer(found.length)
}

/** The units of work for printing a score. */
const COST_OF_SCORE = 0.6

function readRangeCommand(name: string, implied: Omit<Form, 'source'> = {}): RedisCommand {
  const form: Form = { source: 1, ...implied }
  return {
    ...SORTED,
    name,
    arity: -4,
    flags: ['readonly'],
    summary: 'Reads a range of members.',
    run: (keyspace, args, reply) => {
      const query = parseRangeQuery(args, form)
      const zset = openSortedSet(keyspace, readKeyArgument(args, 1))
      if (zset === null) return reply.array(0)
      const selection = selectSortedSetRange(zset, query.range, query)
      if (query.withScores) keyspace.spend((selection.to - selection.from) * COST_OF_SCORE)
      if (selection.admits === undefined) replyWithRankRange(zset, selection, reply, query)
      else replyWithScoredMembers(readSelectedMembers(zset, selection, query.isReverse), reply, query)
    },
  }
}

const countRangeCommand = (name: string, type: SortedSetRangeType): RedisCommand => ({
  ...SORTED,
  name,
  arity: 4,
  flags: ['readonly', 'fast'],
  summary: 'Counts the members in a range.',
  run: (keyspace, args, reply) => {
    const range = parseRangeArguments(args, type, { min: 2, max: 3 })
    const zset = openSortedSet(keyspace, readKeyArgument(args, 1))
    if (zset === null) return reply.integer(0)
    const selection = selectSortedSetRange(zset, range)
    const testsEachMember = selection.admits !== undefined && zset.size <= LINEAR_SEARCH_MEMBERS_MAX
    reply.integer(
      testsEachMember ? readSelectedMembers(zset, selection).length : selection.to - selection.from,
    )
  },
})

const removeRangeCommand = (name: string, type: SortedSetRangeType): RedisCommand => ({
  ...SORTED,
  name,
  arity: 4,
  flags: ['write'],
  summary: 'Deletes a range of members.',
  events: changeEvent(name),
  run: (keyspace, args, reply) => {
    const range = parseRangeArguments(args, type, { min: 2, max: 3 })
    const zset = openSortedSet(keyspace, readKeyArgument(args, 1))
    if (zset === null) return reply.integer(0)
    const selection = selectSortedSetRange(zset, range)
    const rankCount = selection.to - selection.from
    const admitted = selection.admits === undefined ? null : readSelectedMembers(zset, selection)
    if (admitted === null || admitted.length === rankCount) zset.removeRanks(selection)
    else if (admitted.filter(({ name }) => zset.delete(name)).length > 0) zset.close()
    reply.integer(admitted?.length ?? rankCount)
  },
})

export const SORTED_RANGE_COMMANDS: readonly RedisCommand[] = [
  readRangeCommand('zrange'),
  readRangeCommand('zrevrange', { type: 'rank', isReverse: true }),
  readRangeCommand('zrangebyscore', { type: 'score', isReverse: false }),
  readRangeCommand('zrevrangebyscore', { type: 'score', isReverse: true }),
  readRangeCommand('zrangebylex', { type: 'name', isReverse: false }),
  readRangeCommand('zrevrangebylex', { type: 'name', isReverse: true }),
  countRangeCommand('zcount', 'score'),
  countRangeCommand('zlexcount', 'name'),
  removeRangeCommand('zremrangebyrank', 'rank'),
  removeRangeCommand('zremrangebyscore', 'score'),
  removeRangeCommand('zremrangebylex', 'name'),
  {
    ...SORTED,
    name: 'zrangestore',
    arity: -5,
    flags: ['write', 'denyoom'],
    keys: KEY_SPEC_FIRST_TWO_ARGUMENTS,
    summary: 'Stores a range of members under another key.',
    events: eventOrDel('zrangestore'),
    run: store,
  },
]
