/** WATCH must notice that an absent key was created and deleted again, although such a key has no version. */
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

const ABORTED = '*-1\r\n'
const COMMITTED = '*1\r\n+OK\r\n'

/** Runs a transaction with one SET at the watcher. @returns the reply to EXEC. */
async function exec(): Promise<string> {
  await watcher.ask('MULTI')
  await watcher.ask('SET', 'copy', 'v')
  return watcher.ask('EXEC')
}

const SET_AND_DELETE_SCRIPT = "redis.call('set', KEYS[1], 'v') redis.call('del', KEYS[1])"

test.each([
  {
    how: 'SET and DEL',
    requests: [
      ['SET', 'k', 'v'],
      ['DEL', 'k'],
    ],
  },
  {
    how: 'HSET and HDEL',
    requests: [
      ['HSET', 'k', 'f', 'v'],
      ['HDEL', 'k', 'f'],
    ],
  },
  { how: 'one script', requests: [['EVAL', SET_AND_DELETE_SCRIPT, '1', 'k']] },
  { how: 'an expiry in the past', requests: [['SET', 'k', 'v', 'PXAT', '1']] },
])('EXEC is aborted if the key was created and deleted by $how', async ({ requests }) => {
  await watcher.ask('WATCH', 'k')
  for (const request of requests) await other.ask(...request)
  expect(await other.ask('EXISTS', 'k')).toBe(':0\r\n')
  expect(await exec()).toBe(ABORTED)
})

test('a second WATCH does not forget a change since the first', async () => {
  // The key is absent at the first of these, and present at the second.
  for (const value of ['created', 'replaced']) {
    await watcher.ask('WATCH', 'twice')
    await other.ask('SET', 'twice', value)
    await watcher.ask('WATCH', 'twice')
    expect(await exec(), value).toBe(ABORTED)
  }
})

test('EXEC runs if the key has stayed absent', async () => {
  await watcher.ask('WATCH', 'k')
  expect(await watcher.ask('GET', 'k')).toBe('$-1\r\n')
  await other.ask('DEL', 'k')
  expect(await exec()).toBe(COMMITTED)
})

async function createAndDelete(count: number, prefix: string): Promise<void> {
  const keys = Array.from({ length: count }, (_, i) => prefix + i)
  await other.ask('MSET', ...keys.flatMap((key) => [key, 'v']))
  await other.ask('DEL', ...keys)
}

test('the deletions of other keys do not abort EXEC', async () => {
  await watcher.ask('WATCH', ...Array.from({ length: 200 }, (_, i) => `watched${i}`))
  await createAndDelete(1000, 'few')
  expect(await exec()).toBe(COMMITTED)
})

test('EXEC is aborted after more deletions of other keys than the head remembers', async () => {
  await watcher.ask('WATCH', 'k')
  // The head remembers at most 32,768 deleted keys, and these are 33,000.
  for (const prefix of ['a', 'b', 'c']) await createAndDelete(11_000, prefix)
  expect(await exec()).toBe(ABORTED)
})
