import { afterAll, beforeAll, expect, test } from 'vitest'
import { type NatsServer, startNatsServer } from '../../support/nats-server.ts'
import { Ensemble } from './ensemble.ts'

const WRITE_COUNT = 200

let nats: NatsServer
let ensemble: Ensemble
beforeAll(async () => {
  nats = await startNatsServer()
  ensemble = await Ensemble.start(3, { transport: nats.url })
})
afterAll(async () => {
  await ensemble.stop()
  await nats.dispose()
})

test('three members over NATS elect a leader, replicate, and survive a stop of the leader', async () => {
  const leader = await ensemble.leader()
  const client = await ensemble.connect(await ensemble.follower())
  await client.create('/over-nats', 'a')
  const replies = await Promise.all(
    Array.from({ length: WRITE_COUNT }, (_, n) => client.set('/over-nats', String(n))),
  )
  expect(replies.filter(({ err }) => err !== 0)).toEqual([])
  await ensemble.down(leader)
  const other = await ensemble.connect(await ensemble.leader())
  await other.sync()
  expect(await other.get('/over-nats')).toBe(String(WRITE_COUNT - 1))
})
