/** Tests `increment` with an expiry against a real server. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { MILLIS_MAX } from '../../protocol/limits.ts'
import { useCountedTime } from '../support/counted-time.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'

useCountedTime()

const HOUR = { expiresInMs: 3_600_000 }
let solo: SoloServer
let client: Client

beforeAll(async () => {
  solo = await startSoloServer({ chains: 2, native: { cluster: 'catenary', onProtocolError: () => {} } })
  client = await connect({ servers: [`127.0.0.1:${solo.server.address?.port}`] })
})

afterAll(async () => {
  await client?.close()
  await solo?.close()
})

const expiryOf = async (key: string) => (await client.get(key))?.expiresAt

test('only the call that creates the key sets its expiry', async () => {
  expect(await client.increment('hits', 2, HOUR)).toBe(2)
  const expiresAt = await expiryOf('hits')
  expect(expiresAt).toBeInstanceOf(Date)
  const later = { expiresInMs: 2 * HOUR.expiresInMs }
  const sums = [
    client.increment('hits', 1, later),
    client.increment('hits'),
    client.decrement('hits', 5, later),
  ]
  expect(await Promise.all(sums)).toEqual([3, 4, -1])
  expect(await expiryOf('hits')).toEqual(expiresAt)

  await client.put('lasting', '7')
  expect(await client.increment('lasting', 1, HOUR)).toBe(8)
  expect(await expiryOf('lasting')).toBeNull()
})

test.each([0.5, 1, MILLIS_MAX])('a new counter with expiresInMs %d never lacks an expiry', async (ms) => {
  expect(await client.increment(`edge:${ms}`, 1, { expiresInMs: ms })).toBe(1)
  expect(await expiryOf(`edge:${ms}`)).not.toBeNull()
})

test.each([0, -1, Number.NaN, Infinity])('expiresInMs %d creates no key', async (expiresInMs) => {
  await expect(client.increment('bad', 1, { expiresInMs })).rejects.toMatchObject({ code: 'BAD_ARGUMENT' })
  expect(await client.get('bad')).toBeNull()
})

test('a value that is no counter is left alone, and no rounded sum is returned', async () => {
  await client.put('text', 'a')
  await client.hash('hash').set('f', '1')
  await client.put('large', String(Number.MAX_SAFE_INTEGER))
  const errors = ['text', 'hash', 'large'].map((key) =>
    client.increment(key, 2, HOUR).catch((error) => error),
  )
  expect(await Promise.all(errors)).toMatchObject([
    { code: 'NOT_A_NUMBER', outcome: 'definite' },
    { code: 'WRONG_TYPE', outcome: 'definite' },
    { code: 'NOT_A_NUMBER', outcome: 'indefinite' },
  ])
  expect(await expiryOf('text')).toBeNull()
})
