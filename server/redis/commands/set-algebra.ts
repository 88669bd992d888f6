/** Unions, intersections and differences of sets and sorted sets. */

import { decodeCollectionRoot } from '../../../protocol/collections.ts'
import type { Key } from '../../../protocol/ids.ts'
import type { PackedCollectionMember } from '../../../protocol/packed-members.ts'
import type { ScoredMember } from '../../../protocol/sorted-set-layout.ts'
import { openHashOrSet, openOrCreateHashOrSet } from '../collections/hash-or-set.ts'
import { EMPTY_MEMBER_VALUE } from '../collections/parts.ts'
import { compareByScore, replaceKeyWithSortedSet, SortedSet } from '../collections/sorted/sorted-set.ts'
import {
  KEY_SPEC_ALL_ARGUMENTS,
  KEY_SPEC_FIRST_ARGUMENT,
  type KeyspaceCommandHandler,
  type RedisCommand,
  readKeyArgument,
  readKeyArguments,
} from '../command.ts'
import { eventOrDel } from '../programs/command-events.ts'
import type { ProgramKeyspace } from '../programs/program-keyspace.ts'
import { parseIntegerArgument, parseScoreOrNaN } from '../resp/numbers.ts'
import { NotFloatError, ReplyError, throwSyntaxError } from '../resp/reply-error.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import { parseCountArgument } from './collection-handlers.ts'
import { replyWithScoredMembers } from './sorted-sets.ts'

type Operation = 'union' | 'inter' | 'diff'
type Aggregate = (a: number, b: number) => number

/** A plain or a sorted set, as the operations read it. */
interface Operand {
  readonly size: number
  /** Returns null if the set has no such member. */
  score(name: string): number | null
  /** @param wanted - how many members the caller expects to take. Default: all. */
  inOrder(wanted?: number): Iterable<ScoredMember>
}

/** The operand at one input key of an operation, with its weight. */
interface Source {
  /** Null if the key is absent, which counts as an empty set. */
  readonly operand: Operand | null
  /** The factor by which each score of this set is multiplied (option WEIGHTS). */
  readonly weight: number
}

/** Replaces NaN by 0. NaN results from adding opposite infinities, or from multiplying an infinity by 0. */
const orZero = (number: number): number => (Number.isNaN(number) ? 0 : number)

const sum: Aggregate = (a, b) => orZero(a + b)
const AGGREGATES: Readonly<Record<string, Aggregate>> = { SUM: sum, MIN: Math.min, MAX: Math.max }

const weightedScore = ({ weight }: Source, score: number): number => orZero(weight * score)

/**
 * Opens a plain set, whose members all have the score 1.
 * @throws {ReplyError} the key holds another type.
 */
function openPlainSet(keyspace: ProgramKeyspace, key: Key): Operand | null {
  const set = openHashOrSet(keyspace, key, 'set')
  return (
    set && {
      size: set.size,
      score: (name) => (set.get(name) === null ? null : 1),
      inOrder: (wanted) => withScoreOne(set.members(0, wanted)),
    }
  )
}

function* withScoreOne(members: Iterable<PackedCollectionMember>): Generator<ScoredMember, void> {
  for (const { name } of members) yield { name, score: 1 }
}

/**
 * Opens a sorted or a plain set.
 * @throws {ReplyError} the key holds another type.
 */
function openOperand(keyspace: ProgramKeyspace, key: Key): Operand | null {
  const found = keyspace.item(key)
  if (found === null) return null
  const root = decodeCollectionRoot(found.value)
  return root?.type === 'zset' ? new SortedSet(keyspace, key, root) : openPlainSet(keyspace, key)
}

type NameAndScore = readonly [name: string, score: number]

/** Computes the union, intersection or difference of the source sets, as a map from member to score. */
function combine(operation: Operation, sources: readonly Source[], aggregate = sum): Map<string, number> {
  if (operation === 'union') return union(sources, aggregate)
  return new Map(operation === 'inter' ? intersection(sources, aggregate) : difference(sources))
}

function union(sources: readonly Source[], aggregate: Aggregate): Map<string, number> {
  const scores = new Map<string, number>()
  for (const source of sources)
    for (const { name, score: unweighted } of source.operand?.inOrder() ?? []) {
      const score = weightedScore(source, unweighted)
      const earlier = scores.get(name)
      scores.set(name, earlier === undefined ? score : aggregate(earlier, score))
    }
  return scores
}

/**
 * Yields the common members. It reads the smallest set, and looks up its members in the others.
 * @param wanted - how many members the caller expects to take. It is a hint, and not a limit.
 */
function* intersection(
  sources: readonly Source[],
  aggregate: Aggregate,
  wanted = Infinity,
): Generator<NameAndScore, void> {
  const [smallest, ...others] = [...sources].sort((a, b) => sizeOf(a) - sizeOf(b))
  if (smallest === undefined) return
  for (const { name, score: unweighted } of smallest.operand?.inOrder(wanted) ?? []) {
    const score = aggregateIfCommon(name, weightedScore(smallest, unweighted), others, aggregate)
    if (score !== null) yield [name, score]
  }
}

/** Aggregates `firstScore` with a member's scores in the other sets. Returns null if one of them lacks it. */
function aggregateIfCommon(
  name: string,
  firstScore: number,
  others: readonly Source[],
  aggregate: Aggregate,
): number | null {
  let score = firstScore
  for (const other of others) {
    const otherScore = other.operand?.score(name) ?? null
    if (otherScore === null) return null
    score = aggregate(score, weightedScore(other, otherScore))
  }
  return score
}

/** Counts the common members, and stops at `limit`. */
function countCommon(sources: readonly Source[], limit: number): number {
  let count = 0
  for (const _ of intersection(sources, sum, limit)) if (++count === limit) break
  return count
}

/**
 * Yields the members that only the first set has, with their scores. Each other set is read whole, unless it
 * is larger than the first. In a larger set, it costs less to look up the members of the first.
 */
function* difference([first, ...others]: readonly Source[]): Generator<NameAndScore, void> {
  if (first === undefined) return
  const larger = others.filter((other) => sizeOf(other) > sizeOf(first))
  const inSmaller = union(
    others.filter((other) => sizeOf(other) <= sizeOf(first)),
    sum,
  )
  for (const { name, score: unweighted } of first.operand?.inOrder() ?? [])
    if (!inSmaller.has(name) && larger.every(({ operand }) => operand?.score(name) === null))
      yield [name, weightedScore(first, unweighted)]
}

const sizeOf = ({ operand }: Source): number => operand?.size ?? 0

/**
 * Reads a count of keys at argument `at`, and the keys after it.
 * @throws {ReplyError} the count is invalid.
 */
function readCountedKeys(args: RespRequestArguments, at: number): Key[] {
  const count = parseIntegerArgument(args, at)
  if (count < 1) throw new ReplyError(`ERR at least 1 input key is needed for '${args.lower(0)}' command`)
  if (count > args.count - at - 1) throwSyntaxError()
  return readKeyArguments(args, at + 1, count)
}

interface Options {
  readonly weights: readonly number[]
  readonly aggregate: Aggregate
  readonly withScores: boolean
  /** SINTERCARD and ZINTERCARD stop counting at this number. */
  readonly limit: number
}

type OptionName = 'WEIGHTS' | 'AGGREGATE' | 'WITHSCORES' | 'LIMIT'

/**
 * Reads the options from `at` on.
 * @throws {ReplyError} an option is invalid, or is not one of `allowed`.
 */
function parseOptions(
  args: RespRequestArguments,
  at: number,
  keyCount: number,
  allowed: readonly OptionName[],
): Options {
  let weights: number[] = []
  let aggregate = sum
  let withScores = false
  let limit = 0
  for (let i = at; i < args.count; i++) {
    const option = allowed.find((each) => each === args.upper(i))
    const remaining = args.count - i - 1
    if (option === 'WITHSCORES') withScores = true
    else if (option === 'WEIGHTS' && remaining >= keyCount) {
      weights = parseWeights(args, i + 1, keyCount)
      i += keyCount
    } else if (option === 'AGGREGATE' && remaining >= 1)
      aggregate = AGGREGATES[args.upper(++i)] ?? throwSyntaxError()
    else if (option === 'LIMIT' && remaining >= 1)
      limit = parseCountArgument(args, ++i, "ERR LIMIT can't be negative")
    else throwSyntaxError()
  }
  // LIMIT 0 means that there is no limit.
  return { weights, aggregate, withScores, limit: limit === 0 ? Infinity : limit }
}

function parseWeights(args: RespRequestArguments, first: number, count: number): number[] {
  const weights = Array.from({ length: count }, (_, i) => parseScoreOrNaN(args.text(first + i)))
  if (weights.some(Number.isNaN)) throw new NotFloatError('ERR weight value is not a float')
  return weights
}

const sortByScore = (scores: ReadonlyMap<string, number>): ScoredMember[] =>
  Array.from(scores, ([name, score]) => ({ name, score })).sort(compareByScore)

/** The units of work that are counted for sorting and returning one member of the result. */
const COST_PER_RESULT_MEMBER = 2

/**
 * Opens the sorted or plain sets of a request, and reads its options. The argument at index `at` is the
 * number of sets.
 */
function openSortedSources(
  keyspace: ProgramKeyspace,
  args: RespRequestArguments,
  { at, allowed }: { at: number; allowed: readonly OptionName[] },
): { readonly sources: readonly Source[]; readonly options: Options } {
  const keys = readCountedKeys(args, at)
  const operands = keys.map((key) => openOperand(keyspace, key))
  const options = parseOptions(args, at + 1 + keys.length, keys.length, allowed)
  return { sources: operands.map((operand, i) => ({ operand, weight: options.weights[i] ?? 1 })), options }
}

/** Computes the union, intersection or difference of the sets that `openSortedSources` opens. */
function combineSorted(
  keyspace: ProgramKeyspace,
  args: RespRequestArguments,
  { operation, ...syntax }: { operation: Operation; at: number; allowed: readonly OptionName[] },
): { readonly scores: Map<string, number>; readonly options: Options } {
  const { sources, options } = openSortedSources(keyspace, args, syntax)
  const scores = combine(operation, sources, options.aggregate)
  keyspace.spend(scores.size * COST_PER_RESULT_MEMBER)
  return { scores, options }
}

const OPERATION_NOUNS = { union: 'union', inter: 'intersection', diff: 'difference' } as const
const SCORE_OPTIONS: readonly OptionName[] = ['WEIGHTS', 'AGGREGATE']

/** Implements ZUNION, ZINTER or ZDIFF. */
const sortedSetCommand = (operation: Operation): RedisCommand => ({
  name: `z${operation}`,
  arity: -3,
  flags: ['readonly'],
  group: 'sorted-set',
  keysOf: (args) => readCountedKeys(args, 1),
  summary: `Returns the ${OPERATION_NOUNS[operation]} of sorted sets.`,
  run: (keyspace, args, reply) => {
    const allowed: readonly OptionName[] =
      operation === 'diff' ? ['WITHSCORES'] : [...SCORE_OPTIONS, 'WITHSCORES']
    const { scores, options } = combineSorted(keyspace, args, { operation, at: 1, allowed })
    replyWithScoredMembers(sortByScore(scores), reply, options)
  },
})

/** Implements ZUNIONSTORE, ZINTERSTORE or ZDIFFSTORE. */
const sortedSetStoreCommand = (operation: Operation): RedisCommand => ({
  name: `z${operation}store`,
  arity: -4,
  flags: ['write', 'denyoom'],
  group: 'sorted-set',
  keys: KEY_SPEC_FIRST_ARGUMENT,
  keysOf: (args) => [readKeyArgument(args, 1), ...readCountedKeys(args, 2)],
  summary: `Stores the ${OPERATION_NOUNS[operation]} of sorted sets under a key.`,
  events: eventOrDel(`z${operation}store`),
  run: (keyspace, args, reply) => {
    const allowed = operation === 'diff' ? [] : SCORE_OPTIONS
    const { scores } = combineSorted(keyspace, args, { operation, at: 2, allowed })
    replaceKeyWithSortedSet(keyspace, readKeyArgument(args, 1), sortByScore(scores))
    reply.integer(scores.size)
  },
})

const zintercard: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const { sources, options } = openSortedSources(keyspace, args, { at: 1, allowed: ['LIMIT'] })
  reply.integer(countCommon(sources, options.limit))
}

const openPlainSources = (keyspace: ProgramKeyspace, keys: readonly Key[]): Source[] =>
  keys.map((key) => ({ operand: openPlainSet(keyspace, key), weight: 1 }))

const combinePlain = (
  keyspace: ProgramKeyspace,
  operation: Operation,
  keys: readonly Key[],
): Map<string, number> => combine(operation, openPlainSources(keyspace, keys))

/** Implements SUNION, SINTER or SDIFF. */
const plainSetCommand = (operation: Operation): RedisCommand => ({
  name: `s${operation}`,
  arity: -2,
  flags: ['readonly'],
  group: 'set',
  keys: KEY_SPEC_ALL_ARGUMENTS,
  summary: `Returns the ${OPERATION_NOUNS[operation]} of sets.`,
  run: (keyspace, args, reply) =>
    reply.textSet([...combinePlain(keyspace, operation, readKeyArguments(args, 1)).keys()]),
})

/** Implements SUNIONSTORE, SINTERSTORE or SDIFFSTORE. */
const plainSetStoreCommand = (operation: Operation): RedisCommand => ({
  name: `s${operation}store`,
  arity: -3,
  flags: ['write', 'denyoom'],
  group: 'set',
  keys: KEY_SPEC_ALL_ARGUMENTS,
  summary: `Stores the ${OPERATION_NOUNS[operation]} of sets under a key.`,
  events: eventOrDel(`s${operation}store`),
  run: (keyspace, args, reply) => {
    const result = combinePlain(keyspace, operation, readKeyArguments(args, 2))
    const key = readKeyArgument(args, 1)
    keyspace.delete(key)
    const set = openOrCreateHashOrSet(keyspace, key, 'set')
    for (const name of result.keys()) set.set(name, EMPTY_MEMBER_VALUE)
    if (result.size > 0) set.close()
    reply.integer(result.size)
  },
})

/** Reads the keys of SINTERCARD, whose errors differ from those of ZINTERCARD. */
function readSintercardKeys(args: RespRequestArguments): Key[] {
  const notPositive = 'ERR numkeys should be greater than 0'
  const count = parseCountArgument(args, 1, notPositive)
  if (count === 0) throw new ReplyError(notPositive)
  if (count > args.count - 2) throw new ReplyError("ERR Number of keys can't be greater than number of args")
  return readKeyArguments(args, 2, count)
}

const sintercard: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const keys = readSintercardKeys(args)
  const { limit } = parseOptions(args, 2 + keys.length, keys.length, ['LIMIT'])
  reply.integer(countCommon(openPlainSources(keyspace, keys), limit))
}

const INTERCARD = { arity: -3, flags: ['readonly'], summary: 'Counts common members.' } as const

export const SET_ALGEBRA_COMMANDS: readonly RedisCommand[] = [
  plainSetCommand('inter'),
  plainSetCommand('union'),
  plainSetCommand('diff'),
  plainSetStoreCommand('inter'),
  plainSetStoreCommand('union'),
  plainSetStoreCommand('diff'),
  { ...INTERCARD, name: 'sintercard', group: 'set', keysOf: readSintercardKeys, run: sintercard },
  sortedSetCommand('inter'),
  sortedSetCommand('union'),
  sortedSetCommand('diff'),
  sortedSetStoreCommand('inter'),
  sortedSetStoreCommand('union'),
  sortedSetStoreCommand('diff'),
  {
    ...INTERCARD,
    name: 'zintercard',
    group: 'sorted-set',
    keysOf: (args) => readCountedKeys(args, 1),
    run: zintercard,
  },
]
