/** Commands on ranges of sorted sets. */

import {
  LINEAR_SEARCH_MEMBERS_MAX,
  parseRangeArguments,
  type RangeDirectionAndLimit,
  readSelectedMembers,
  type SortedSetRange,
  type SortedSetRangeType,
  type SortedSetSelection,
  selectSortedSetRange,
} from '../collections/sorted/sorted-range.ts'
import { openSortedSet, replaceKeyWithSortedSet, type SortedSet } from '../collections/sorted/sorted-set.ts'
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

/** The parts of a query that a command's name implies. ZRANGE and ZRANGESTORE take them from options. */
interface ImpliedOptions {
  readonly type?: SortedSetRangeType
  readonly isReverse?: boolean
  /** Set for ZRANGESTORE, whose first argument is the destination, and which has no WITHSCORES. */
  readonly isStore?: true
}

interface Query extends RangeDirectionAndLimit {
  readonly range: SortedSetRange
  readonly withScores: boolean
}

/** The count of LIMIT that selects all members. */
const NO_LIMIT = -1
const RANGE_TYPE_BY_OPTION: Readonly<Record<string, SortedSetRangeType>> = { BYSCORE: 'score', BYLEX: 'name' }

/**
 * Parses the arguments after the key.
 * @throws {ReplyError} they are invalid.
 */
function parseRangeQuery(args: RespRequestArguments, implied: ImpliedOptions): Query {
  const firstBound = implied.isStore ? 3 : 2
  const secondBound = firstBound + 1
  let { type, isReverse } = implied
  let withScores = false
  let offset = 0
  let count = NO_LIMIT
  for (let i = secondBound + 1; i < args.count; i++) {
    const option = args.upper(i)
    if (option === 'WITHSCORES' && !implied.isStore) withScores = true
    else if (option === 'LIMIT' && i + 2 < args.count) {
      offset = parseIntegerArgument(args, i + 1)
      count = parseIntegerArgument(args, i + 2)
      i += 2
    } else if (option === 'REV' && implied.isReverse === undefined) isReverse = true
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
  // A reverse range of scores or names begins with its maximum. Reverse ranks count from the end instead.
  const isSwapped = isReverse && type !== 'rank'
  const range = parseRangeArguments(
    args,
    type,
    isSwapped ? { min: secondBound, max: firstBound } : { min: firstBound, max: secondBound },
  )
  return { range, isReverse, withScores, offset, count }
}

const storeRange: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const query = parseRangeQuery(args, { isStore: true })
  const zset = openSortedSet(keyspace, readKeyArgument(args, 2))
  const found =
    zset === null
      ? []
      : readSelectedMembers(zset, selectSortedSetRange(zset, query.range, query), query.isReverse)
  replaceKeyWithSortedSet(keyspace, readKeyArgument(args, 1), found)
  reply.integer(found.length)
}

/** The units of work for formatting one score in a reply. */
const COST_PER_SCORE = 0.6

function readRangeCommand(name: string, implied: ImpliedOptions = {}): RedisCommand {
  return {
    ...SORTED,
    name,
    arity: -4,
    flags: ['readonly'],
    summary: 'Reads a range of members.',
    run: (keyspace, args, reply) => {
      const query = parseRangeQuery(args, implied)
      const zset = openSortedSet(keyspace, readKeyArgument(args, 1))
      if (zset === null) return reply.array(0)
      const selection = selectSortedSetRange(zset, query.range, query)
      if (query.withScores) keyspace.spend((selection.to - selection.from) * COST_PER_SCORE)
      // Without the test `admits`, all members within the ranks are selected, and can be copied directly.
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
    // Names are in order only if all scores are equal. Otherwise an exact count of a range of names must test
    // each member. Like Redis, we do so only in a small set, and subtract the ranks in a large one.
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
    reply.integer(removeSelected(zset, selectSortedSetRange(zset, range)))
  },
})

/**
 * Removes the selected members, and returns their number. If they fill the whole range of ranks, it removes
 * that range, which is much faster than removing them one by one.
 */
function removeSelected(zset: SortedSet, selection: SortedSetSelection): number {
  const rankCount = selection.to - selection.from
  const members = selection.admits === undefined ? null : readSelectedMembers(zset, selection)
  if (members === null || members.length === rankCount) {
    zset.removeRanks(selection)
    return rankCount
  }
  for (const { name } of members) zset.delete(name)
  if (members.length > 0) zset.close()
  return members.length
}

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
    run: storeRange,
  },
]
