/** Implements a few Redis commands on a Map, to test scripts without a server. Its clock never advances. */

import { ReplyWriter } from '../../../../server/redis/resp/reply-writer.ts'
import type { RespRequestArguments } from '../../../../server/redis/resp/request-reader.ts'

type Value = string | Map<string, string>
type Command = (store: SmallStore, args: readonly string[], reply: ReplyWriter) => void

const WRONG_TYPE = 'WRONGTYPE Operation against a key holding the wrong kind of value'
const NOT_INTEGER = 'ERR value is not an integer or out of range'

export class SmallStore {
  readonly values = new Map<string, Value>()
  readonly expiries = new Map<string, number>()
  readonly #reply = new ReplyWriter()

  call(args: RespRequestArguments, protocol: 2 | 3): Uint8Array {
    const reply = this.#reply
    reply.reset(false)
    reply.protocol = protocol
    const [name = '', ...rest] = args.texts(0)
    const known = COMMANDS[name.toLowerCase()]
    if (known === undefined) reply.error('ERR Unknown Redis command called from script')
    else if (rest.length < known[0] || rest.length > known[1])
      reply.error('ERR Wrong number of args calling Redis command from script')
    else known[2](this, rest, reply)
    return reply.written
  }

  text(key: string): string | undefined {
    const value = this.values.get(key)
    return typeof value === 'string' ? value : undefined
  }

  /** The map of a hash or sorted set. */
  map(key: string): Map<string, string> {
    const value = this.values.get(key)
    if (value instanceof Map) return value
    const map = new Map<string, string>()
    this.values.set(key, map)
    return map
  }

  delete(key: string): boolean {
    this.expiries.delete(key)
    return this.values.delete(key)
  }
}

const textOrNull = (reply: ReplyWriter, text: string | undefined) =>
  text === undefined ? reply.null() : reply.text(text)

function add(by: (args: readonly string[]) => number): Command {
  return (store, args, reply) => {
    const [key = ''] = args
    const value = store.values.get(key) ?? '0'
    if (typeof value !== 'string') return reply.error(WRONG_TYPE)
    if (!/^-?\d+$/.test(value)) return reply.error(NOT_INTEGER)
    const sum = Number(value) + by(args)
    store.values.set(key, String(sum))
    reply.integer(sum)
  }
}

const set: Command = (store, [key = '', value = '', ...options], reply) => {
  const words = options.map((option) => option.toUpperCase())
  const exists = store.values.has(key)
  if ((words.includes('NX') && exists) || (words.includes('XX') && !exists)) return reply.null()
  store.delete(key)
  store.values.set(key, value)
  const px = words.indexOf('PX')
  const ex = words.indexOf('EX')
  if (px >= 0) store.expiries.set(key, Number(options[px + 1]))
  if (ex >= 0) store.expiries.set(key, 1000 * Number(options[ex + 1]))
  reply.ok()
}

function expire(unitMs: number): Command {
  return (store, [key = '', time], reply) => {
    const exists = store.values.has(key)
    if (exists) store.expiries.set(key, unitMs * Number(time))
    reply.integer(exists ? 1 : 0)
  }
}

function timeLeft(unitMs: number): Command {
  return (store, [key = ''], reply) => {
    const none = store.values.has(key) ? -1 : -2
    const ms = store.expiries.get(key)
    reply.integer(ms === undefined ? none : Math.round(ms / unitMs))
  }
}

const hashSet: Command = (store, [key = '', ...fields], reply) => {
  const map = store.map(key)
  const before = map.size
  for (let i = 0; i < fields.length; i += 2) map.set(fields[i] ?? '', fields[i + 1] ?? '')
  reply.integer(map.size - before)
}

const hashGetAll: Command = (store, [key = ''], reply) => {
  const map = store.map(key)
  reply.map(map.size)
  for (const text of [...map].flat()) reply.text(text)
}

const sortedAdd: Command = (store, [key = '', score = '', member = ''], reply) => {
  const map = store.map(key)
  reply.integer(map.has(member) ? 0 : 1)
  map.set(member, score)
}

const sortedRemoveByScore: Command = (store, [key = '', least = '', greatest = ''], reply) => {
  const bound = (text: string) => Number(text.replace('inf', 'Infinity'))
  const map = store.map(key)
  const gone = [...map].filter(
    ([, score]) => Number(score) >= bound(least) && Number(score) <= bound(greatest),
  )
  for (const [member] of gone) map.delete(member)
  reply.integer(gone.length)
}

const remove: Command = (store, [key = '', member = ''], reply) =>
  reply.integer(store.map(key).delete(member) ? 1 : 0)

/** Maps each command to its minimum and maximum number of arguments, and its implementation. */
const COMMANDS: Readonly<Record<string, readonly [number, number, Command]>> = {
  get: [
    1,
    1,
    (store, [key = ''], reply) => {
      if (store.values.get(key) instanceof Map) reply.error(WRONG_TYPE)
      else textOrNull(reply, store.text(key))
    },
  ],
  set: [2, 9, set],
  mget: [
    1,
    99,
    (store, keys, reply) => {
      reply.array(keys.length)
      for (const key of keys) textOrNull(reply, store.text(key))
    },
  ],
  del: [1, 99, (store, keys, reply) => reply.integer(keys.filter((key) => store.delete(key)).length)],
  exists: [1, 99, (store, keys, reply) => reply.integer(keys.filter((key) => store.values.has(key)).length)],
  incr: [1, 1, add(() => 1)],
  decr: [1, 1, add(() => -1)],
  incrby: [2, 2, add(([, by]) => Number(by))],
  expire: [2, 3, expire(1000)],
  pexpire: [2, 3, expire(1)],
  ttl: [1, 1, timeLeft(1000)],
  pttl: [1, 1, timeLeft(1)],
  echo: [1, 1, (_, [text = ''], reply) => reply.text(text)],
  hset: [3, 99, hashSet],
  hget: [2, 2, (store, [key = '', field = ''], reply) => textOrNull(reply, store.map(key).get(field))],
  hgetall: [1, 1, hashGetAll],
  zadd: [3, 3, sortedAdd],
  zcard: [1, 1, (store, [key = ''], reply) => reply.integer(store.map(key).size)],
  zscore: [2, 2, (store, [key = '', member = ''], reply) => textOrNull(reply, store.map(key).get(member))],
  zrem: [2, 2, remove],
  zremrangebyscore: [3, 3, sortedRemoveByScore],
}
