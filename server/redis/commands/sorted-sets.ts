/** Commands on the members of sorted sets. Commands on ranges are in `sorted-ranges.ts`. */

import type { ScoredMember } from '../../../protocol/sorted-set-layout.ts'
import {
  newSortedSet,
  openSortedSet,
  parseStoredScore,
  type RankRange,
  type SortedSet,
} from '../collections/sorted/sorted-set.ts'
import {
  KEY_SPEC_FIRST_ARGUMENT,
  type KeyspaceCommandHandler,
  type RedisCommand,
  readKeyArgument,
} from '../command.ts'
import { changeEvent, eventsPerKey } from '../programs/command-events.ts'
import type { ProgramKeyspace } from '../programs/program-keyspace.ts'
import { encodeLatin1 } from '../resp/latin1.ts'
import { formatDouble, parseScoreOrNaN } from '../resp/numbers.ts'
import { ERR_NOT_FLOAT, NotFloatError, ReplyError, throwSyntaxError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import {
  type CollectionTypeAdapter,
  parseCountArgument,
  randomMembersHandler,
  scanMembersHandler,
} from './collection-handlers.ts'

const SORTED = { group: 'sorted-set', keys: KEY_SPEC_FIRST_ARGUMENT } as const
const FAST_READ = { ...SORTED, flags: ['readonly', 'fast'] } as const
const SLOW_READ = { ...SORTED, flags: ['readonly'] } as const
const ADD = { ...SORTED, flags: ['write', 'denyoom', 'fast'] } as const
const REMOVE = { ...SORTED, flags: ['write', 'fast'] } as const

const openFirstKey = (keyspace: ProgramKeyspace, args: RespRequestArguments): SortedSet | null =>
  openSortedSet(keyspace, readKeyArgument(args, 1))

const ZADD_OPTIONS = ['NX', 'XX', 'GT', 'LT', 'CH', 'INCR'] as const
type ZaddOption = (typeof ZADD_OPTIONS)[number]
const isZaddOption = (text: string): text is ZaddOption => ZADD_OPTIONS.some((option) => option === text)

interface ZaddArguments {
  readonly options: ReadonlySet<ZaddOption>
  readonly pairs: readonly ScoredMember[]
}

/**
 * Parses the arguments of ZADD after the key. `implied` are the options that the command's name implies.
 * @throws {ReplyError} an argument is invalid, or two options conflict.
 */
function parseZaddArguments(args: RespRequestArguments, implied: readonly ZaddOption[]): ZaddArguments {
  const options = new Set(implied)
  let at = 2
  for (; at < args.count; at++) {
    const option = args.upper(at)
    if (!isZaddOption(option)) break
    options.add(option)
  }
  const remaining = args.count - at
  if (remaining === 0 || remaining % 2 !== 0) throwSyntaxError()
  const has = (option: ZaddOption) => options.has(option)
  if (has('NX') && has('XX'))
    throw new ReplyError('ERR XX and NX options at the same time are not compatible')
  if (Number(has('GT')) + Number(has('LT')) + Number(has('NX')) > 1)
    throw new ReplyError('ERR GT, LT, and/or NX options at the same time are not compatible')
  if (has('INCR') && remaining > 2)
    throw new ReplyError('ERR INCR option supports a single increment-element pair')
  const pairs: ScoredMember[] = []
  for (; at < args.count; at += 2) pairs.push({ score: parseScore(args.text(at)), name: args.text(at + 1) })
  return { options, pairs }
}

function parseScore(text: string): number {
  const score = parseScoreOrNaN(text)
  if (Number.isNaN(score)) throw new NotFloatError(ERR_NOT_FLOAT)
  return score
}

/** Returns a member's new score after ZADD, or null if the options forbid the change. */
function scoreAfter(old: number | null, score: number, options: ReadonlySet<ZaddOption>): number | null {
  if (options.has(old === null ? 'XX' : 'NX')) return null
  if (old === null) return score
  const next = options.has('INCR') ? old + score : score
  if (Number.isNaN(next)) throw new ReplyError('ERR resulting score is not a number (NaN)')
  return (options.has('GT') && next <= old) || (options.has('LT') && next >= old) ? null : next
}

/** Implements ZADD and, with INCR as an implied option, ZINCRBY. */
const add =
  (...implied: readonly ZaddOption[]): KeyspaceCommandHandler =>
  (keyspace, args, reply) => {
    const { options, pairs } = parseZaddArguments(args, implied)
    const zset = openFirstKey(keyspace, args) ?? newSortedSet(keyspace, readKeyArgument(args, 1))
    // Check all names first, so that a name that is too long changes nothing. XX adds no new member.
    if (!options.has('XX')) for (const { name } of pairs) zset.checkName(name)
    let added = 0
    let changed = 0
    let newScore: number | null = null
    for (const { name, score } of pairs) {
      const old = zset.score(name)
      newScore = scoreAfter(old, score, options)
      if (newScore === null || newScore === old) continue
      zset.set(name, newScore, old)
      if (old === null) added++
      else changed++
    }
    if (added + changed > 0) zset.close()
    if (!options.has('INCR')) reply.integer(options.has('CH') ? added + changed : added)
    else if (newScore === null) reply.null()
    else reply.double(newScore)
  }

const writeScore = (score: number | null, reply: ReplyWriter): void =>
  score === null ? reply.null() : reply.double(score)

const getScores: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const zset = openFirstKey(keyspace, args)
  reply.array(args.count - 2)
  for (const name of args.texts(2)) writeScore(zset?.score(name) ?? null, reply)
}

const remove: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const zset = openFirstKey(keyspace, args)
  const count = zset === null ? 0 : args.texts(2).filter((name) => zset.delete(name)).length
  if (count > 0) zset?.close()
  reply.integer(count)
}

const size: KeyspaceCommandHandler = (keyspace, args, reply) =>
  reply.integer(openFirstKey(keyspace, args)?.size ?? 0)

/** Implements ZRANK and ZREVRANK. */
const rank =
  ({ isReverse }: { isReverse: boolean }): KeyspaceCommandHandler =>
  (keyspace, args, reply) => {
    const zset = openFirstKey(keyspace, args)
    const name = args.text(2)
    const score = zset?.score(name) ?? null
    if (zset === null || score === null) return reply.null()
    const before = zset.countBelow(score, name)
    reply.integer(isReverse ? zset.size - 1 - before : before)
  }

/** Implements ZPOPMIN and ZPOPMAX: key [count]. */
const pop =
  ({ isReverse }: { isReverse: boolean }): KeyspaceCommandHandler =>
  (keyspace, args, reply) => {
    if (args.count > 3) throwSyntaxError()
    const hasCount = args.count === 3
    const count = hasCount ? parseCountArgument(args, 2) : 1
    const zset = openFirstKey(keyspace, args)
    if (zset === null) return reply.array(0)
    const from = isReverse ? Math.max(0, zset.size - count) : 0
    const ranks = { from, to: Math.min(zset.size, from + count) }
    replyWithRankRange(zset, ranks, reply, { withScores: true, isReverse, isFlat: !hasCount })
    zset.removeRanks(ranks, isReverse)
  }

interface MemberReplyOptions {
  readonly withScores: boolean
  /** Set if names and scores alternate in one array even in RESP3, where each pair is otherwise an array. */
  readonly isFlat?: boolean
}

/** Writes an array of members, with or without their scores. */
export function replyWithScoredMembers(
  members: readonly ScoredMember[],
  reply: ReplyWriter,
  { withScores, isFlat }: MemberReplyOptions,
): void {
  const isNested = reply.protocol === 3 && !isFlat
  reply.array(withScores && !isNested ? 2 * members.length : members.length)
  for (const { name, score } of members) {
    if (withScores && isNested) reply.array(2)
    reply.text(name)
    if (withScores) reply.double(score)
  }
}

/** Writes a range of ranks like `replyWithScoredMembers`, but copies the names from the tree's leaves. */
export function replyWithRankRange(
  zset: SortedSet,
  ranks: RankRange,
  reply: ReplyWriter,
  { withScores, isFlat, isReverse }: MemberReplyOptions & { readonly isReverse: boolean },
): void {
  const isNested = reply.protocol === 3 && !isFlat
  reply.array((ranks.to - ranks.from) * (withScores && !isNested ? 2 : 1))
  zset.visit(ranks, isReverse, (leaf, first, end) => {
    for (let i = first; i < end; i++) {
      const index = isReverse ? first + end - 1 - i : i
      if (withScores && isNested) reply.array(2)
      reply.bulkOf(leaf.memory, leaf.nameStart(index), leaf.nameEnd(index))
      if (withScores) reply.double(leaf.score(index))
    }
  })
}

const SORTED_SET_ADAPTER: CollectionTypeAdapter = {
  open: openSortedSet,
  withValuesOption: 'WITHSCORES',
  writeValue: (value, reply) => reply.double(parseStoredScore(value)),
  formatForScan: (value) => encodeLatin1(formatDouble(parseStoredScore(value))),
}

/** Whether a ZADD has the option INCR. The options end at the first score. */
function hasIncrOption(args: RespRequestArguments): boolean {
  for (let i = 2; i < args.count && isZaddOption(args.upper(i)); i++)
    if (args.upper(i) === 'INCR') return true
  return false
}

const eventsOfAdd = eventsPerKey((_, args) => [hasIncrOption(args) ? 'zincr' : 'zadd'])

export const SORTED_SET_COMMANDS: readonly RedisCommand[] = [
  { ...ADD, name: 'zadd', arity: -4, summary: 'Gives members a score.', events: eventsOfAdd, run: add() },
  {
    ...ADD,
    name: 'zincrby',
    arity: 4,
    summary: 'Adds to the score of a member.',
    events: changeEvent('zincr'),
    run: add('INCR'),
  },
  {
    ...REMOVE,
    name: 'zrem',
    arity: -3,
    summary: 'Deletes members.',
    events: changeEvent('zrem'),
    run: remove,
  },
  { ...FAST_READ, name: 'zcard', arity: 2, summary: 'Counts the members.', run: size },
  {
    ...FAST_READ,
    name: 'zscore',
    arity: 3,
    summary: 'Reads the score of a member.',
    run: (keyspace, args, reply) =>
      writeScore(openFirstKey(keyspace, args)?.score(args.text(2)) ?? null, reply),
  },
  { ...FAST_READ, name: 'zmscore', arity: -3, summary: 'Reads the scores of members.', run: getScores },
  {
    ...FAST_READ,
    name: 'zrank',
    arity: 3,
    summary: 'Returns the rank of a member, counted from the lowest score.',
    run: rank({ isReverse: false }),
  },
  {
    ...FAST_READ,
    name: 'zrevrank',
    arity: 3,
    summary: 'Returns the rank of a member, counted from the highest score.',
    run: rank({ isReverse: true }),
  },
  {
    ...REMOVE,
    name: 'zpopmin',
    arity: -2,
    summary: 'Removes and returns the members with the lowest scores.',
    events: changeEvent('zpopmin'),
    run: pop({ isReverse: false }),
  },
  {
    ...REMOVE,
    name: 'zpopmax',
    arity: -2,
    summary: 'Removes and returns the members with the highest scores.',
    events: changeEvent('zpopmax'),
    run: pop({ isReverse: true }),
  },
  {
    ...SLOW_READ,
    name: 'zrandmember',
    arity: -2,
    summary: 'Reads random members.',
    run: randomMembersHandler(SORTED_SET_ADAPTER),
  },
  {
    ...SLOW_READ,
    name: 'zscan',
    arity: -3,
    summary: 'Lists the members page by page, with a cursor.',
    run: scanMembersHandler(SORTED_SET_ADAPTER),
  },
]
