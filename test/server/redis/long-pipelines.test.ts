/** One packet of pipelined requests can hold hours of work. Other clients must be served meanwhile. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { encodeRequest, RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

let solo: SoloServer

beforeAll(async () => {
  solo = await startSoloServer()
})

afterAll(async () => {
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

const PIPELINE_LENGTH = 20

test('a pipeline of slow requests does not block another client', async () => {
  const [greedy, other] = await Promise.all([
    RedisWire.open(solo.listener.port),
    RedisWire.open(solo.listener.port),
  ])
  // LCS takes quadratic time. These two values of 1,500 bytes have a common subsequence of 1,499.
  await other.ask('SET', '{k}a', 'ab'.repeat(750))
  await other.ask('SET', '{k}b', 'ba'.repeat(750))
  greedy.send(Buffer.concat(Array(PIPELINE_LENGTH).fill(encodeRequest(['LCS', '{k}a', '{k}b', 'LEN']))))
  const replies = [await greedy.reply()]
  const rest = (async () => {
    while (replies.length < PIPELINE_LENGTH) replies.push(await greedy.reply())
  })()
  expect(await other.ask('PING')).toBe('+PONG\r\n')
  expect(replies.length).toBeLessThan(PIPELINE_LENGTH / 2)
  await rest
  expect(new Set(replies)).toEqual(new Set([':1499\r\n']))
  greedy.close()
  other.close()
})
