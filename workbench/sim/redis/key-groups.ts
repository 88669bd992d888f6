import { PACKED_COLLECTION_MEMBERS_MAX } from '../../../protocol/collections.ts'
import { asKey, type Key } from '../../../protocol/ids.ts'
import { databaseKeyPrefix } from '../../../server/redis/keys/databases.ts'
import { sha1 } from '../../../server/redis/programs/sha1.ts'
import { REDIS_COMMANDS_BY_NAME } from '../../../server/redis/registry.ts'
import type { Rng } from '../kernel/rng.ts'
import type { CodedTtl, DrawnRedisCommand, RedisOperation } from './operation.ts'
import { COMMAND_TEMPLATES_BY_KEY_TYPE, LUA_SCRIPT_TEMPLATES } from './templates.ts'

/** Keys whose history is checked together. They have two hash tags, so they may be in two chains. */
export interface RedisKeyGroup {
  readonly database: number
  readonly type: keyof typeof COMMAND_TEMPLATES_BY_KEY_TYPE
  readonly tags: readonly [string, string]
  readonly operations: RedisOperation[]
}

/**
 * Selects the keys for a random command: their database and their hash tags. If there are several hash tags,
 * each key gets a random one.
 */
export interface DrawTarget {
  readonly database: number
  readonly tags: readonly string[]
}

/** One word of a command, and the key or the time to live that it stands for. */
interface FilledToken {
  readonly word: string
  /** The word that the reference model gets instead, if that differs. */
  readonly modelWord?: string
  readonly key?: Key
  readonly timeToLive?: CodedTtl
}

/**
 * A group of keys is replaced by a new one after this many operations, because the cost of the
 * linearizability check grows fast.
 */
const OPERATIONS_MAX = 80
/**
 * A group of keys is also replaced when this many of its operations are unanswered, because the checker would
 * have to try too many orders of them.
 */
const OPEN_OPERATIONS_MAX = 7
/** An underscore in a template, except in a command name such as `eval_ro`. */
const WORD_SEPARATOR = /_(?!ro$)/
/** The names of a group's keys, after the hash tag. templates.ts says what each one holds. */
const KEY_NAMES = ['a', 'b', 's', 'n']
const TYPES = Object.keys(COMMAND_TEMPLATES_BY_KEY_TYPE) as (keyof typeof COMMAND_TEMPLATES_BY_KEY_TYPE)[]
/**
 * The clock of the reference model stands still, so the model replaces each short time to live with a unique
 * number of seconds, its code (see `CodedTtl`). This is the first code. It is far above the run's real
 * times to live, but a key with it still expires before the year 2100.
 */
const FIRST_TTL_CODE = 1_000_000

/** The keys that the Redis clients of a run use, and the commands on them. */
export class RedisKeyGroupPool {
  readonly all: RedisKeyGroup[] = []
  readonly #current = new Map<number, RedisKeyGroup>()
  readonly #rng: Rng
  readonly #dump: string
  #nextUniqueNumber = 0

  /** @param dump - a serialized value, as DUMP returns it. Clients use it in RESTORE commands. */
  constructor(rng: Rng, dump: string) {
    this.#rng = rng
    this.#dump = dump
  }

  get inUse(): RedisKeyGroup[] {
    return [...this.#current.values()]
  }

  /**
   * Returns the group of keys for the next operation on this Redis database. If the current group is full, or
   * there is none, it draws a new one.
   */
  groupWithRoom(database: number): RedisKeyGroup {
    const group = this.#current.get(database)
    if (group !== undefined && hasRoom(group)) return group
    const tag = (letter: string) => `{${letter}${this.all.length}.${this.#rng.below(100)}}`
    const next: RedisKeyGroup = {
      database,
      type: this.#rng.pick(TYPES),
      tags: [tag('x'), tag('y')],
      operations: [],
    }
    this.#current.set(database, next)
    this.all.push(next)
    return next
  }

  /** Fills in a template. templates.ts describes the syntax. */
  draw(rng: Rng, template: string, target: DrawTarget): DrawnRedisCommand {
    const tokens = template
      .split(' ')
      .flatMap((choice) => rng.pick(choice.split('|')).split(WORD_SEPARATOR))
      .flatMap((token) => (token.startsWith('$many') ? manyWords(rng, token) : token))
    const filled = tokens.filter((token) => token !== '').map((token) => this.#fill(rng, token, target))
    return {
      writes: REDIS_COMMANDS_BY_NAME.get(tokens[0] ?? '')?.flags.includes('write') === true,
      words: filled.map(({ word }) => word),
      modelWords: filled.map(({ word, modelWord }) => modelWord ?? word),
      keys: filled.flatMap(({ key }) => key ?? []),
      timesToLive: filled.flatMap(({ timeToLive }) => timeToLive ?? []),
    }
  }

  #fill(rng: Rng, token: string, { database, tags }: DrawTarget): FilledToken {
    const name = token.slice(1)
    const script = LUA_SCRIPT_TEMPLATES[name] ?? ''
    if (token.startsWith('@')) return { word: script }
    // The model loads no scripts, so it runs EVAL with the text in place of EVALSHA with the hash.
    if (token.startsWith('#')) return { word: sha1(script), modelWord: script }
    if (token.startsWith('evalsha')) return { word: token, modelWord: token.replace('sha', '') }
    if (!token.startsWith('$')) return { word: token }
    if (name === 'ms' || name === 'seconds') return this.#drawTimeToLive(rng, name)
    if (name !== 'k' && !KEY_NAMES.includes(name)) return { word: this.#plainWord(rng, name) }
    const word = rng.pick(tags) + (name === 'k' ? rng.pick(KEY_NAMES) : name)
    return { word, key: asKey(databaseKeyPrefix(database) + word) }
  }

  #drawTimeToLive(rng: Rng, unit: 'ms' | 'seconds'): FilledToken {
    const code = FIRST_TTL_CODE + this.#nextUniqueNumber++
    const codeMs = code * 1000
    if (unit === 'seconds') return { word: '1', modelWord: `${code}`, timeToLive: { ms: 1000, codeMs } }
    const ms = rng.scale(5, 2000)
    return { word: `${ms}`, modelWord: `${codeMs}`, timeToLive: { ms, codeMs } }
  }

  #plainWord(rng: Rng, name: string): string {
    if (name === 'v') return `v${this.#nextUniqueNumber++}`
    if (name === 'm') return `m${rng.between(1, 4)}`
    if (name === 'i') return `${rng.between(-2, 3)}`
    if (name === 'c') return `${rng.between(1, 3)}`
    if (name === 'dump') return this.#dump
    throw new RangeError(`a template has the unknown word $${name}`)
  }
}

const hasRoom = ({ operations }: RedisKeyGroup): boolean =>
  operations.length < OPERATIONS_MAX &&
  operations.filter(({ outcome }) => outcome === 'open').length < OPEN_OPERATIONS_MAX

/**
 * Returns almost as many members as a packed collection can have, or a few more. So this command or a later
 * one unpacks the collection.
 */
function manyWords(rng: Rng, token: string): string[] {
  const count = PACKED_COLLECTION_MEMBERS_MAX + rng.between(-3, 1)
  const names = Array.from({ length: count }, (_, i) => `f${i}`)
  if (token === '$manyScores') return names.flatMap((name) => ['0', name])
  return token === '$many' ? names : names.flatMap((name) => [name, '1'])
}
