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
const READ = { ...SORTED, flags: ['readonly', 'fast'] } as const
const READ_ALL = { ...SORTED, flags: ['readonly'] } as const
const ADD = { ...SORTED, flags: ['write', 'denyoom', 'fast'] } as const
const REMOVE = { ...SORTED, flags: ['write', 'fast'] } as const

const openStoredSortedSet = (keyspace: ProgramKeyspace, args: RespRequestArguments): SortedSet | null =>
  openSortedSet(keyspace, readKeyArgument(args, 1))

const OPTIONS = ['NX', 'XX', 'GT', 'LT', 'CH', 'INCR'] as const
type Option = (typeof OPTIONS)[number]
const isOption = (text: string): text is Option => (OPTIONS as readonly string[]).includes(text)

interface ZaddArguments {
  readonly options: ReadonlySet<Option>
  readonly pairs: readonly ScoredMember[]
}

/**
 * Parses the arguments of ZADD after the key. `implied` are the options that the command's name implies.
 * @throws {ReplyError} an argument is invalid, or two options conflict.
 */
function parseZaddArguments(args: RespRequestArguments, implied: readonly Option[]): ZaddArguments {
  const options = new Set(implied)
  let at = 2
  for (; at < args.count; at++) {
    const option = args.upper(at)
    if (!isOption(option)) break
    options.add(option)
  }
  const count = args.count - at
  if (count === 0 || count % 2 !== 0) throwSyntaxError()
  const has = (option: Option) => options.has(option)
  if (has('NX') && has('XX'))
    throw new ReplyError('ERR XX and NX options at the same time are not compatible')
  if (Number(has('GT')) + Number(has('LT')) + Number(has('NX')) > 1)
    throw new ReplyError('ERR GT, LT, and/or NX options at the same time are not compatible')
  if (has('INCR') && count > 2)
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
function scoreAfter(old: number | null, score: number, options: ReadonlySet<Option>): number | null {
  if (options.has(old === null ? 'XX' : 'NX')) return null
  if (old === null) return score
  const next = options.has('INCR') ? old + score : score
  if (Number.isNaN(next)) throw new ReplyError('ERR resulting score is not a number (NaN)')
  return (options.has('GT') && next <= old) || (options.has('LT') && next >= old) ? null : next
}

/** Implements ZADD and, with INCR as an implied option, ZINCRBY. */
const add =
  (...implied: readonly Option[]): KeyspaceCommandHandler =>
  (keyspace, args, reply) => {
    const { options, pairs } = parseZaddArguments(args, implied)
    const zset = openStoredSortedSet(keyspace, args) ?? newSortedSet(keyspace, readKeyArgument(args, 1))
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
  const zset = openStoredSortedSet(keyspace, args)
  reply.array(args.count - 2)
  for (const name of args.texts(2)) writeScore(zset?.score(name) ?? null, reply)
}

const remove: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const zset = openStoredSortedSet(keyspace, args)
  const count = zset === null ? 0 : args.texts(2).filter((name) => zset.delete(name)).length
  if (count > 0) zset?.close()
  reply.integer(count)
}

const size: KeyspaceCommandHandler = (keyspace, args, reply) =>
  reply.integer(openStoredSortedSet(keyspace, args)?.size ?? 0)

const rank =
  ({ isReverse }: { isReverse: boolean }): KeyspaceCommandHandler =>
  (keyspace, args, reply) => {
    const zset = openStoredSortedSet(keyspace, args)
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
    const zset = openStoredSortedSet(keyspace, args)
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

/** Writes members, each with its score if wanted. */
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
  for (let i = 2; i < args.count && isOption(args.upper(i)); i++) if (args.upper(i) === 'INCR') return true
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
  { ...READ, name: 'zcard', arity: 2, summary: 'Counts the members.', run: size },
  {
    ...READ,
    name: 'zscore',
    arity: 3,
    summary: 'Reads the score of a member.',
    run: (keyspace, args, reply) =>
      writeScore(openStoredSortedSet(keyspace, args)?.score(args.text(2)) ?? null, reply),
  },
  { ...READ, name: 'zmscore', arity: -3, summary: 'Reads the scores of members.', run: getScores },
  {
    ...READ,
    name: 'zrank',
    arity: 3,
    summary: 'Counts the members before one.',
    run: rank({ isReverse: false }),
  },
  {
    ...READ,
    name: 'zrevrank',
    arity: 3,
    summary: 'Counts the members after one.',
    run: rank({ isReverse: true }),
  },
  {
    ...REMOVE,
    name: 'zpopmin',
    arity: -2,
    summary: 'Takes the members with the least scores.',
    events: changeEvent('zpopmin'),
    run: pop({ isReverse: false }),
  },
  {
    ...REMOVE,
    name: 'zpopmax',
    arity: -2,
    summary: 'Takes the members with the greatest scores.',
    events: changeEvent('zpopmax'),
    run: pop({ isReverse: true }),
  },
  {
    ...READ_ALL,
    name: 'zrandmember',
    arity: -2,
    summary: 'Reads random members.',
    run: randomMembersHandler(SORTED_SET_ADAPTER),
  },
  {
    ...READ_ALL,
    name: 'zscan',
    arity: -3,
    summary: 'Lists some members at a time.',
    run: scanMembersHandler(SORTED_SET_ADAPTER),
  },
]
