/**
 * Redis commands as operations of the checker's key-value model. Strings are the registers of the native
 * clients. Each group of keys also has four collections, each of which the checker sees as one value: a field
 * of a hash, a list whose items are joined, a member of a set, and the score of a member of a sorted set.
 */
import type { KvInput, KvOutput } from '../../workbench/sim/checker/operations.ts'
import type { WorkloadKeyGroup } from '../../workbench/sim/client/key-groups.ts'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'

export interface RedisOperation {
  readonly words: readonly [command: string, ...rest: string[]]
  readonly input: KvInput
  output(reply: unknown): KvOutput
}

/** Copies the value of the first key to the caller, and sets both keys. */
const SCRIPT = `local old = redis.call('GET', KEYS[1])
redis.call('SET', KEYS[1], ARGV[1])
redis.call('SET', KEYS[2], ARGV[1])
return old`

const found = (reply: unknown) => (reply === null ? null : { value: String(reply) })

const read = (words: RedisOperation['words'], toValue = (reply: unknown) => reply): RedisOperation => ({
  words,
  input: { f: 'get', key: words[1] ?? '' },
  output: (reply) => ({ found: found(toValue(reply)) }),
})

const write = (words: RedisOperation['words'], input: KvInput): RedisOperation => ({
  words,
  input,
  output: (reply) => (input.f === 'increment' ? { number: Number(reply) } : {}),
})

const collectionsOf = ({ counter }: WorkloadKeyGroup) => ({
  hash: `${counter}.hash`,
  list: `${counter}.list`,
  set: `${counter}.set`,
  zset: `${counter}.zset`,
})

export const isCollectionKey = (key: string): boolean => /\.(hash|list|set|zset)$/.test(key)

export const allKeysOfGroup = (group: WorkloadKeyGroup): string[] => [
  ...group.registers,
  group.counter,
  ...Object.values(collectionsOf(group)),
]

/** Returns one read for each collection of the group. */
export function collectionReads(group: WorkloadKeyGroup): RedisOperation[] {
  const { hash, list, set, zset } = collectionsOf(group)
  return [
    read(['HGET', hash, 'field']),
    read(['LRANGE', list, '0', '-1'], (items) => (items as string[]).join('') || null),
    read(['SISMEMBER', set, 'member'], (isMember) => isMember || null),
    read(['ZSCORE', zset, 'member']),
  ]
}

/** Returns a read of all strings of the group. */
export function stringsRead({ registers, counter }: WorkloadKeyGroup): RedisOperation {
  const keys = [...registers, counter]
  return {
    words: ['MGET', ...keys],
    input: { f: 'multi-get', keys },
    output: (values) => ({ values: (values as unknown[]).map(found) }),
  }
}

/** @param value - a unique value, which no earlier write has used. */
export function drawRedisOperation(rng: Rng, group: WorkloadKeyGroup, value: string): RedisOperation {
  const { hash, list, set, zset } = collectionsOf(group)
  const [key = '', other = ''] = rng.shuffled(group.registers)
  const script: RedisOperation = {
    words: ['EVAL', SCRIPT, '2', key, other, value],
    input: { f: 'txn', compares: [], reads: [key], writes: [key, other].map((key) => ({ key, value })) },
    output: (old) => ({ applied: true, reads: [found(old)] }),
  }
  if (rng.chance(0.5)) return rng.chance(0.5) ? read(['GET', key]) : rng.pick(collectionReads(group))
  return rng.pick([
    write(['SET', key, value], { f: 'put', key, value }),
    write(['APPEND', key, value], { f: 'append', key, value }),
    write(['HSET', hash, 'field', value], { f: 'put', key: hash, value }),
    write(['RPUSH', list, value], { f: 'append', key: list, value }),
    write(['SADD', set, 'member'], { f: 'put', key: set, value: '1' }),
    write(['SREM', set, 'member'], { f: 'delete', key: set }),
    write(['ZINCRBY', zset, '1', 'member'], { f: 'increment', key: zset, by: 1 }),
    script,
  ])
}
