/** One packet of pipelined requests can hold hours of work. Other clients must be served meanwhile. */
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import type { SessionCommand } from '../../../server/redis/connection/session.ts'
import { REDIS_COMMANDS_BY_NAME } from '../../../server/redis/registry.ts'
import { wordsOf } from '../../support/moving-cluster.ts'
import { encodeRequest, RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

let solo: SoloServer

beforeAll(async () => {
  solo = await startSoloServer()
})

afterAll(async () => {
  await solo?.close()
  vi.restoreAllMocks()
  expect(solo.bugs).toEqual([])
})

const PIPELINE_LENGTH = 20
/** One request takes longer than the scheduler gives to all clients in one iteration of the event loop. */
const REQUEST_MS = 50

test('a pipeline of slow requests does not block another client', async () => {
  const greedy = await RedisWire.open(solo.listener.port)
  const other = await RedisWire.open(solo.listener.port)
  // Each ECHO advances the server's clock, so that it counts as slow on any machine.
  const echo = REDIS_COMMANDS_BY_NAME.get('echo') as Required<SessionCommand>
  const realNow = performance.now.bind(performance)
  const slowEcho = vi.spyOn(echo, 'serve')
  vi.spyOn(performance, 'now').mockImplementation(() => realNow() + slowEcho.mock.calls.length * REQUEST_MS)
  await other.ask('PING')

  const texts = Array.from({ length: PIPELINE_LENGTH }, (_, i) => `${i}`)
  greedy.send(Buffer.concat(texts.map((text) => encodeRequest(['ECHO', text]))))
  const replies = [await greedy.reply()]
  expect(await other.ask('PING')).toBe('+PONG\r\n')
  expect(slowEcho.mock.calls.length, 'requests that ran before the PING').toBeLessThan(PIPELINE_LENGTH / 2)

  while (replies.length < PIPELINE_LENGTH) replies.push(await greedy.reply())
  expect(replies.flatMap(wordsOf)).toEqual(texts)
  expect(slowEcho).toHaveBeenCalledTimes(PIPELINE_LENGTH)
  greedy.close()
  other.close()
})
