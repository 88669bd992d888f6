/** Commands on the members of sorted sets. `sorted-ranges.ts` has those on ranges. */
import type { Key } from '../../protocol/ids.ts'
import { type Collection, collectionAt, openCollection } from '../collection.ts'
import { type Command, inSteps, keyAt, ONE_KEY, type Run, type Steps } from '../command.ts'
import { latin1, printNumber, toScore } from '../numbers.ts'
import { NOT_FLOAT, ReplyError, syntaxError } from '../reply-error.ts'
import type { ReplyWriter } from '../reply-writer.ts'
import type { Args } from '../request-reader.ts'
import { membersIn } from '../sorted-range.ts'
import {
  inOrder,
  removeMembers,
  removeScored,
  type Scored,
  scoreAt,
  scoreOf,
  setScore,
} from '../sorted-set.ts'
import type { Space } from '../space.ts'
import { countAt, type Look, pick, remove, scan, size } from './members.ts'

const SORTED = { group: 'sorted-set', keys: ONE_KEY } as const
const READ = { ...SORTED, flags: ['readonly', 'fast'] } as const
const READ_ALL = { ...SORTED, flags: ['readonly'] } as const
const ADD = { ...SORTED, flags: ['write', 'denyoom', 'fast'] } as const
const REMOVE = { ...SORTED, flags: ['write', 'fast'] } as const

const stored = (space: Space, args: Args): Collection | null => collectionAt(space, keyAt(args, 1), 'zset')
const opened = (space: Space, args: Args): Collection => openCollection(space, keyAt(args, 1), 'zset')

const OPTIONS = ['NX', 'XX', 'GT', 'LT', 'CH', 'INCR'] as const
type Option = (typeof OPTIONS)[number]
const isOption = (text: string): text is Option => (OPTIONS as readonly string[]).includes(text)

interface Addition {
  readonly options: ReadonlySet<Option>
  readonly pairs: readonly Scored[]
}

/** Reads the arguments of ZADD from the third on. @throws {ReplyError} they contradict each other. */
function additionIn(args: Args, given: readonly Option[]): Addition {
  const options = new Set(given)
  let at = 2
  for (let option = args.upper(at); at < args.count && isOption(option); option = args.upper(++at))
    options.add(option)
  const count = args.count - at
  if (count === 0 || count % 2 !== 0) syntaxError()
  const has = (option: Option) => options.has(option)
  if (has('NX') && has('XX'))
    throw new ReplyError('ERR XX and NX options at the same time are not compatible')
  if (Number(has('GT')) + Number(has('LT')) + Number(has('NX')) > 1)
    throw new ReplyError('ERR GT, LT, and/or NX options at the same time are not compatible')
  if (has('INCR') && count > 2)
    throw new ReplyError('ERR INCR option supports a single increment-element pair')
  const pairs: Scored[] = []
  for (; at < args.count; at += 2) pairs.push({ score: scoreIn(args.text(at)), name: args.text(at + 1) })
  return { options, pairs }
}

function scoreIn(text: string): number {
  const score = toScore(text)
  if (Number.isNaN(score)) throw new ReplyError(NOT_FLOAT)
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

/** Implements ZADD and, with INCR as a given option, ZINCRBY. */
const add =
  (...given: readonly Option[]): Run =>
  (space, args, reply) => {
    const { options, pairs } = additionIn(args, given)
    const zset = opened(space, args)
    let [added, changed] = [0, 0]
    let last: number | null = null
    for (const { name, score } of pairs) {
      const old = scoreAt(zset, name)
      last = scoreAfter(old, score, options)
      if (last === null || last === old) continue
      setScore(zset, name, last)
      if (old === null) added++
      else changed++
    }
    if (added + changed > 0) zset.close()
    if (!options.has('INCR')) reply.integer(options.has('CH') ? added + changed : added)
    else if (last === null) reply.null()
    else reply.double(last)
  }

const showScore = (score: number | null, reply: ReplyWriter): void =>
  score === null ? reply.null() : reply.double(score)

const getScores: Run = (space, args, reply) => {
  const zset = stored(space, args)
  reply.array(args.count - 2)
  for (const name of args.texts(2)) showScore(scoreAt(zset, name), reply)
}

const rank = (isReverse: boolean): Steps =>
  function* (space, args, reply) {
    const zset = stored(space, args)
    const name = args.text(2)
    if (zset === null || zset.get(name) === null) return reply.null()
    let before = 0
    for (const member of inOrder(zset)) {
      if (member.name === name) break
      before++
      yield
    }
    reply.integer(isReverse ? zset.size - 1 - before : before)
  }

/** Implements ZPOPMIN and ZPOPMAX: key [count]. */
const pop =
  (isReverse: boolean): Run =>
  (space, args, reply) => {
    if (args.count > 3) syntaxError()
    const hasCount = args.count === 3
    const count = hasCount ? countAt(args, 2) : 1
    const zset = stored(space, args)
    const all = { type: 'rank', first: 0, last: count - 1 } as const
    const popped = zset === null || count === 0 ? [] : membersIn(zset, all, { isReverse, offset: 0, count })
    if (zset !== null) removeMembers(zset, popped)
    showMembers(popped, reply, { withScores: true }, hasCount && reply.protocol === 3)
  }

/** Stores the members as a sorted set, replacing the key's current value. */
export function storeMembers(space: Space, key: Key, members: readonly Scored[]): void {
  space.delete(key)
  if (members.length === 0) return
  const zset = openCollection(space, key, 'zset')
  for (const { name, score } of members) setScore(zset, name, score)
  zset.close()
}

/** Writes members, each with its score if wanted. @param isNested - each pair is an array of its own. */
export function showMembers(
  members: readonly Scored[],
  reply: ReplyWriter,
  { withScores }: { readonly withScores: boolean },
  isNested = reply.protocol === 3,
): void {
  reply.array(withScores && !isNested ? 2 * members.length : members.length)
  for (const { name, score } of members) {
    if (withScores && isNested) reply.array(2)
    reply.text(name)
    if (withScores) reply.double(score)
  }
}

const LOOK: Look = {
  type: 'zset',
  option: 'WITHSCORES',
  show: (value, reply) => reply.double(scoreOf(value)),
  bytes: (value) => latin1(printNumber(scoreOf(value))),
}

export const SORTED_SET_COMMANDS: readonly Command[] = [
  { ...ADD, name: 'zadd', arity: -4, summary: 'Gives members a score.', run: add() },
  { ...ADD, name: 'zincrby', arity: 4, summary: 'Adds to the score of a member.', run: add('INCR') },
  { ...REMOVE, name: 'zrem', arity: -3, summary: 'Deletes members.', run: remove('zset', removeScored) },
  { ...READ, name: 'zcard', arity: 2, summary: 'Counts the members.', run: size('zset') },
  {
    ...READ,
    name: 'zscore',
    arity: 3,
    summary: 'Reads the score of a member.',
    run: (space, args, reply) => showScore(scoreAt(stored(space, args), args.text(2)), reply),
  },
  { ...READ, name: 'zmscore', arity: -3, summary: 'Reads the scores of members.', run: getScores },
  { ...READ, name: 'zrank', arity: 3, summary: 'Counts the members before one.', ...inSteps(rank(false)) },
  { ...READ, name: 'zrevrank', arity: 3, summary: 'Counts the members behind one.', ...inSteps(rank(true)) },
  {
    ...REMOVE,
    name: 'zpopmin',
    arity: -2,
    summary: 'Takes the members with the least scores.',
    run: pop(false),
  },
  {
    ...REMOVE,
    name: 'zpopmax',
    arity: -2,
    summary: 'Takes the members with the greatest scores.',
    run: pop(true),
  },
  { ...READ_ALL, name: 'zrandmember', arity: -2, summary: 'Reads random members.', run: pick(LOOK) },
  { ...READ_ALL, name: 'zscan', arity: -3, summary: 'Lists some members at a time.', run: scan(LOOK) },
]
