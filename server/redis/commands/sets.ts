/** Commands on sets. Commands that combine several sets are in `set-algebra.ts`. */

import { type HashOrSetCollection, openHashOrSet, openOrCreateHashOrSet } from '../collections/hash-or-set.ts'
import { EMPTY_MEMBER_VALUE } from '../collections/parts.ts'
import {
  definePausableCommand,
  FINISHED_COMMAND_ITERATOR,
  KEY_SPEC_FIRST_ARGUMENT,
  KEY_SPEC_FIRST_TWO_ARGUMENTS,
  type KeyspaceCommandHandler,
  type PausableCommandHandler,
  type RedisCommand,
  readKeyArgument,
} from '../command.ts'
import { changeEvent, deletionOf, type EventRule } from '../programs/command-events.ts'
import type { ProgramKeyspace } from '../programs/program-keyspace.ts'
import { throwSyntaxError } from '../resp/reply-error.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import {
  type CollectionTypeAdapter,
  memberCountHandler,
  memberExistsHandler,
  parseCountArgument,
  randomMembersHandler,
  removeMembersHandler,
  scanMembersHandler,
} from './collection-handlers.ts'

const SET = { group: 'set', keys: KEY_SPEC_FIRST_ARGUMENT } as const
const FAST_READ = { ...SET, flags: ['readonly', 'fast'] } as const
const SLOW_READ = { ...SET, flags: ['readonly'] } as const
const ADD = { ...SET, flags: ['write', 'denyoom', 'fast'] } as const
const REMOVE = { ...SET, flags: ['write', 'fast'] } as const

const openFirstKey = (keyspace: ProgramKeyspace, args: RespRequestArguments): HashOrSetCollection | null =>
  openHashOrSet(keyspace, readKeyArgument(args, 1), 'set')

const add: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const set = openOrCreateHashOrSet(keyspace, readKeyArgument(args, 1), 'set')
  let added = 0
  for (const name of args.texts(2)) if (set.get(name) === null && set.set(name, EMPTY_MEMBER_VALUE)) added++
  if (added > 0) set.close()
  reply.integer(added)
}

const areMembers: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const set = openFirstKey(keyspace, args)
  reply.array(args.count - 2)
  for (const name of args.texts(2)) reply.integer(set?.get(name) ? 1 : 0)
}

const listAll: PausableCommandHandler = (keyspace, args, reply) => {
  const set = openFirstKey(keyspace, args)
  reply.set(set?.size ?? 0)
  return set?.list('names', reply) ?? FINISHED_COMMAND_ITERATOR
}

/** Implements SPOP key [count]. */
const pop: KeyspaceCommandHandler = (keyspace, args, reply) => {
  if (args.count > 3) throwSyntaxError()
  const count = args.count === 3 ? parseCountArgument(args, 2) : 1
  const set = openFirstKey(keyspace, args)
  const popped = set?.draw(count, () => keyspace.random()).map(({ name }) => name) ?? []
  set?.removeAll(popped)
  if (args.count === 3) reply.textSet(popped)
  else reply.textOrNull(popped[0])
}

/** Implements SMOVE source destination member. */
const move: KeyspaceCommandHandler = (keyspace, args, reply) => {
  const from = readKeyArgument(args, 1)
  const to = readKeyArgument(args, 2)
  const name = args.text(3)
  const source = openHashOrSet(keyspace, from, 'set')
  if (source === null) return reply.integer(0)
  const destination = openOrCreateHashOrSet(keyspace, to, 'set')
  const isMember = source.get(name) !== null
  if (isMember && from !== to) {
    source.delete(name)
    source.close()
    if (destination.get(name) === null && destination.set(name, EMPTY_MEMBER_VALUE)) destination.close()
  }
  reply.integer(isMember ? 1 : 0)
}

const SET_ADAPTER: CollectionTypeAdapter = { open: (keyspace, key) => openHashOrSet(keyspace, key, 'set') }

const eventsOfMove: EventRule = (changed, args) => {
  const from = readKeyArgument(args, 1)
  const to = readKeyArgument(args, 2)
  return [
    [from, ['srem', ...deletionOf(from, changed)]],
    [to, changed.some(({ key }) => key === to) ? ['sadd'] : []],
  ]
}

export const SET_COMMANDS: readonly RedisCommand[] = [
  {
    ...SLOW_READ,
    name: 'smembers',
    arity: 2,
    summary: 'Lists all members.',
    ...definePausableCommand(listAll),
  },
  { ...ADD, name: 'sadd', arity: -3, summary: 'Adds members.', events: changeEvent('sadd'), run: add },
  {
    ...REMOVE,
    name: 'srem',
    arity: -3,
    summary: 'Deletes members.',
    events: changeEvent('srem'),
    run: removeMembersHandler('set'),
  },
  { ...FAST_READ, name: 'scard', arity: 2, summary: 'Counts the members.', run: memberCountHandler('set') },
  {
    ...FAST_READ,
    name: 'sismember',
    arity: 3,
    summary: 'Tells whether a set has a member.',
    run: memberExistsHandler('set'),
  },
  {
    ...FAST_READ,
    name: 'smismember',
    arity: -3,
    summary: 'Tells for each given name whether it is a member.',
    run: areMembers,
  },
  {
    ...REMOVE,
    name: 'spop',
    arity: -2,
    summary: 'Removes and returns random members.',
    events: changeEvent('spop'),
    run: pop,
  },
  {
    ...SLOW_READ,
    name: 'srandmember',
    arity: -2,
    summary: 'Reads random members.',
    run: randomMembersHandler(SET_ADAPTER),
  },
  {
    ...SLOW_READ,
    name: 'sscan',
    arity: -3,
    summary: 'Lists the members page by page, with a cursor.',
    run: scanMembersHandler(SET_ADAPTER),
  },
  {
    ...REMOVE,
    name: 'smove',
    arity: 4,
    keys: KEY_SPEC_FIRST_TWO_ARGUMENTS,
    summary: 'Moves a member to another set.',
    events: eventsOfMove,
    run: move,
  },
]
