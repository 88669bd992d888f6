/** Names the keyspace events of a command as Redis 7 does, from the keys that the command has changed. */

import type { Key } from '../../protocol/ids.ts'
import type { KeyEvent } from '../../protocol/key-events.ts'
import { readKeyArgument } from '../command.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import type { ChangedKey } from './key-changes.ts'

/** Returns the events of one changed key. */
type Rule = (changed: ChangedKey, args: RespRequestArguments) => readonly string[]

/** The rule of a command that changes a value. A collection that becomes empty is deleted, too. */
function changes(name: string): Rule {
  const [kept, emptied] = [[name], [name, 'del']]
  return ({ exists }) => (exists ? kept : emptied)
}

/** The rule of a command that either does what its event says, or deletes the key. */
const replaces =
  (name: string): Rule =>
  ({ existed, exists }) =>
    exists ? [name] : existed ? ['del'] : []

const hasOption = (args: RespRequestArguments, from: number, option: RegExp): boolean =>
  args.texts(from).some((word) => option.test(word))

/** A value whose time has passed already is never stored. Redis stores it, and finds it expired later. */
const setWithExpiry: Rule = ({ exists }) => (exists ? ['set', 'expire'] : ['set', 'expire', 'expired'])

const OWN_NAME = `append setrange setbit incrbyfloat hdel hincrby hincrbyfloat lpop rpop lset linsert lrem ltrim
  sadd srem spop zrem zpopmin zpopmax zremrangebyrank zremrangebyscore zremrangebylex persist`
const STORES = 'sinterstore sunionstore sdiffstore zinterstore zunionstore zdiffstore zrangestore'

const RULES_BY_COMMANDS: readonly (readonly [commands: string, rule: Rule])[] = [
  ...OWN_NAME.split(/\s+/).map((name) => [name, changes(name)] as const),
  ...STORES.split(' ').map((name) => [name, replaces(name)] as const),
  ['set', (changed, args) => (hasOption(args, 3, /^[EP]X(AT)?$/i) ? setWithExpiry(changed, args) : ['set'])],
  ['setex psetex', setWithExpiry],
  ['setnx getset', changes('set')],
  ['getex', (changed, args) => replaces(args.upper(2) === 'PERSIST' ? 'persist' : 'expire')(changed, args)],
  ['incr decr incrby decrby', changes('incrby')],
  ['bitfield', changes('setbit')],
  ['bitop', replaces('set')],
  ['del unlink getdel', replaces('del')],
  ['expire pexpire expireat pexpireat', replaces('expire')],
  ['copy', replaces('copy_to')],
  ['restore restore-asking', replaces('restore')],
  ['hset hmset hsetnx', changes('hset')],
  ['lpush lpushx', changes('lpush')],
  ['rpush rpushx', changes('rpush')],
  ['zincrby', changes('zincr')],
  // INCR is an option only in a request with one score and one member.
  ['zadd', (_, args) => [args.count <= 9 && args.texts(2).slice(0, -2).some(isIncr) ? 'zincr' : 'zadd']],
]
const RULES = new Map(
  RULES_BY_COMMANDS.flatMap(([names, rule]) => names.split(' ').map((name) => [name, rule] as const)),
)

const isIncr = (word: string, i: number, words: readonly string[]): boolean =>
  /^incr$/i.test(word) && words.slice(0, i).every((option) => /^(nx|xx|gt|lt|ch)$/i.test(option))

/**
 * Appends the events of a command that has succeeded.
 *
 * @param changed - the keys that it has changed, in that order. There is at least one.
 */
export function addCommandEvents(
  name: string,
  args: RespRequestArguments,
  changed: readonly ChangedKey[],
  events: KeyEvent[],
): void {
  const add = (key: Key, names: readonly string[]) => {
    for (const name of names) events.push({ key, name })
  }
  const rule = RULES.get(name)
  if (rule !== undefined) for (const each of changed) add(each.key, rule(each, args))
  else if (name === 'mset' || name === 'msetnx')
    for (let i = 1; i < args.count; i += 2) add(readKeyArgument(args, i), ['set'])
  else for (const [key, names] of eventsOfMove(name, args, changed)) add(key, names)
}

/** Returns the events of a command that moves something from its first key to its second. */
function eventsOfMove(
  name: string,
  args: RespRequestArguments,
  changed: readonly ChangedKey[],
): (readonly [Key, readonly string[]])[] {
  const [from, to] = [readKeyArgument(args, 1), readKeyArgument(args, 2)]
  const changeOf = (wanted: Key) => changed.find(({ key }) => key === wanted)
  const emptied = changeOf(from)?.exists === false ? ['del'] : []
  if (name.startsWith('rename'))
    return [
      [from, ['rename_from']],
      [to, ['rename_to']],
    ]
  if (name === 'smove')
    return [
      [from, ['srem', ...emptied]],
      [to, changeOf(to) ? ['sadd'] : []],
    ]
  const [popped, pushed] = name === 'lmove' ? [args.lower(3)[0], args.lower(4)[0]] : ['r', 'l']
  return [
    [to, [`${pushed}push`]],
    [from, [`${popped}pop`, ...emptied]],
  ]
}
