/** Compares the data of two servers. Both are read through the Redis protocol. */
import { Redis } from 'ioredis'

const READS: Readonly<Record<string, readonly string[]>> = {
  string: ['GET'],
  list: ['LRANGE', '0', '-1'],
  set: ['SMEMBERS'],
  hash: ['HGETALL'],
  zset: ['ZRANGE', '0', '-1', 'WITHSCORES'],
}

interface KeyState {
  readonly type: string
  /** Milliseconds since 1970, or -1 if the key does not expire. */
  readonly expiresAt: number
  readonly contents: readonly string[]
}

/** Reads all keys of all 16 databases. Each is named by the number of its database, a space and its name. */
export async function stateAt(port: number): Promise<Record<string, KeyState>> {
  const redis = new Redis(port, '127.0.0.1', { protocol: 2 })
  const state: Record<string, KeyState> = {}
  try {
    for (let database = 0; database < 16; database++) {
      await redis.select(database)
      for (const key of await redis.keysBuffer('*'))
        state[`${database} ${key.toString('latin1')}`] = await stateOf(redis, key)
    }
    return state
  } finally {
    redis.disconnect()
  }
}

async function stateOf(redis: Redis, key: Buffer): Promise<KeyState> {
  const type = await redis.type(key)
  const [command = '', ...options] = READS[type] ?? []
  const reply = (await redis.callBuffer(command, key, ...options)) as Buffer | Buffer[]
  const texts = [reply].flat().map((bytes) => bytes.toString('latin1'))
  const contents =
    type === 'hash' ? texts.flatMap((name, i) => (i % 2 ? [] : `${name}=${texts[i + 1]}`)) : texts
  if (type === 'hash' || type === 'set') contents.sort()
  return { type, expiresAt: await redis.pexpiretime(key), contents }
}
