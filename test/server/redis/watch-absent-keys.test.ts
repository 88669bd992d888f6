/** WATCH of a key that is absent. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

let solo: SoloServer
let watcher: RedisWire
let other: RedisWire

beforeAll(async () => {
  solo = await startSoloServer({ proxies: true })
  watcher = await RedisWire.open(solo.listener.port)
  other = await RedisWire.open(solo.listener.port)
})

afterAll(async () => {
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

/** Runs a transaction at the watcher. The reply is the null array, `*-1`, if WATCH has aborted it. */
async function exec(): Promise<string> {
  await watcher.ask('MULTI')
  await watcher.ask('SET', 'copy', 'v')
  return watcher.ask('EXEC')
}

test.each([
  [
    [
      ['SET', 'k', 'v'],
      ['DEL', 'k'],
    ],
  ],
  [
    [
      ['HSET', 'k', 'f', 'v'],
      ['HDEL', 'k', 'f'],
    ],
  ],
  [[['EVAL', "redis.call('set', KEYS[1], 'v') redis.call('del', KEYS[1])", '1', 'k']]],
  [[['SET', 'k', 'v', 'PXAT', '1']]],
])('EXEC does nothing after %j', async (requests) => {
  await watcher.ask('WATCH', 'k')
  for (const request of requests) await other.ask(...request)
  expect(await exec()).toBe('*-1\r\n')
})

test('EXEC runs if the key has stayed absent', async () => {
  await watcher.ask('WATCH', 'k')
  expect(await watcher.ask('GET', 'k')).toBe('$-1\r\n')
  await other.ask('DEL', 'k')
  expect(await exec()).toBe('*1\r\n+OK\r\n')
})

async function createAndDelete(count: number, prefix: string): Promise<void> {
  const keys = Array.from({ length: count }, (_, i) => prefix + i)
  await other.ask('MSET', ...keys.flatMap((key) => [key, 'v']))
  await other.ask('DEL', ...keys)
}

test('the deletions of other keys abort nothing, until there are more than the head remembers', async () => {
  await watcher.ask('WATCH', ...Array.from({ length: 200 }, (_, i) => `watched${i}`))
  await createAndDelete(1000, 'few')
  expect(await exec()).toBe('*1\r\n+OK\r\n')
  await watcher.ask('WATCH', 'k')
  for (const prefix of ['a', 'b', 'c']) await createAndDelete(11_000, prefix)
  expect(await exec()).toBe('*-1\r\n')
})
