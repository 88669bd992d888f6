/** Commands on sets. Commands that combine several sets are in `set-algebra.ts`. */

import { type Collection, collectionAt, openCollection } from '../collections/hash-or-set.ts'
import { NO_VALUE } from '../collections/parts.ts'
import {
  type Command,
  inSteps,
  keyAt,
  NO_STEPS,
  ONE_KEY,
  type Run,
  type Steps,
  TWO_KEYS,
} from '../command.ts'
import type { Space } from '../programs/program-keyspace.ts'
import { syntaxError } from '../resp/reply-error.ts'
import type { Args } from '../resp/request-reader.ts'
import { countAt, has, type Look, pick, remove, scan, size } from './members.ts'

const SET = { group: 'set', keys: ONE_KEY } as const
const READ = { ...SET, flags: ['readonly', 'fast'] } as const
const READ_ALL = { ...SET, flags: ['readonly'] } as const
const ADD = { ...SET, flags: ['write', 'denyoom', 'fast'] } as const
const REMOVE = { ...SET, flags: ['write', 'fast'] } as const

const stored = (space: Space, args: Args): Collection | null => collectionAt(space, keyAt(args, 1), 'set')

const add: Run = (space, args, reply) => {
  const set = openCollection(space, keyAt(args, 1), 'set')
  let added = 0
  for (const name of args.texts(2)) if (set.get(name) === null && set.set(name, NO_VALUE)) added++
  if (added > 0) set.close()
  reply.integer(added)
}

const haveMembers: Run = (space, args, reply) => {
  const set = stored(space, args)
  reply.array(args.count - 2)
  for (const name of args.texts(2)) reply.integer(set?.get(name) ? 1 : 0)
}

const listAll: Steps = (space, args, reply) => {
  const set = stored(space, args)
  reply.set(set?.size ?? 0)
  return set?.list('names', reply) ?? NO_STEPS
}

/** Runs SPOP key [count]. */
const pop: Run = (space, args, reply) => {
  if (args.count > 3) syntaxError()
  const count = args.count === 3 ? countAt(args, 2) : 1
  const set = stored(space, args)
  const popped = set?.draw(count, () => space.random()).map(({ name }) => name) ?? []
  set?.removeAll(popped)
  if (args.count === 3) reply.textSet(popped)
  else reply.textOrNull(popped[0])
}

/** Runs SMOVE source destination member. */
const move: Run = (space, args, reply) => {
  const [from, to] = [keyAt(args, 1), keyAt(args, 2)]
  const name = args.text(3)
  const source = collectionAt(space, from, 'set')
  if (source === null) return reply.integer(0)
  const target = openCollection(space, to, 'set')
  const isThere = source.get(name) !== null
  if (isThere && from !== to) {
    source.delete(name)
    source.close()
    target.set(name, NO_VALUE)
    target.close()
  }
  reply.integer(isThere ? 1 : 0)
}

const LOOK: Look = { open: (space, key) => collectionAt(space, key, 'set') }

export const SET_COMMANDS: readonly Command[] = [
  { ...READ_ALL, name: 'smembers', arity: 2, summary: 'Lists all members.', ...inSteps(listAll) },
  { ...ADD, name: 'sadd', arity: -3, summary: 'Adds members.', run: add },
  { ...REMOVE, name: 'srem', arity: -3, summary: 'Deletes members.', run: remove('set') },
  { ...READ, name: 'scard', arity: 2, summary: 'Counts the members.', run: size('set') },
  { ...READ, name: 'sismember', arity: 3, summary: 'Tells whether a set has a member.', run: has('set') },
  { ...READ, name: 'smismember', arity: -3, summary: 'Tells which members a set has.', run: haveMembers },
  { ...REMOVE, name: 'spop', arity: -2, summary: 'Takes random members.', run: pop },
  {
    ...READ_ALL,
    name: 'srandmember',
    arity: -2,
    summary: 'Reads random members.',
    run: pick(LOOK),
  },
  {
    ...READ_ALL,
    name: 'sscan',
    arity: -3,
    summary: 'Lists some members at a time.',
    run: scan(LOOK),
  },
  {
    ...REMOVE,
    name: 'smove',
    arity: 4,
    keys: TWO_KEYS,
    summary: 'Moves a member to another set.',
    run: move,
  },
]
