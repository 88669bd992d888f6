/** Reads of a key that was absent when it was watched. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { RedisWire } from '../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'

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

async function exec(): Promise<string> {
  await watcher.ask('MULTI')
  await watcher.ask('SET', 'copy', 'v')
  return watcher.ask('EXEC')
}

test.each([
  [['SET', 'k', 'v'], ['GET', 'k'], '$1\r\nv\r\n'],
  [['SET', 'k', 'v'], ['MGET', 'none', 'k'], '*2\r\n$-1\r\n$1\r\nv\r\n'],
  [['HSET', 'k', 'f', 'v'], ['HVALS', 'k'], '*1\r\n$1\r\nv\r\n'],
])('EXEC does nothing after %j, %j by the watcher, and a deletion', async (write, read, reply) => {
  await watcher.ask('WATCH', 'k')
  await other.ask(...write)
  expect(await watcher.ask(...read)).toBe(reply)
  await other.ask('DEL', 'k')
  expect(await exec()).toBe('*-1\r\n')
})

test('EXEC runs if the read has found the key absent', async () => {
  await watcher.ask('WATCH', 'k')
  expect(await watcher.ask('GET', 'k')).toBe('$-1\r\n')
  expect(await exec()).toBe('*1\r\n+OK\r\n')
})
