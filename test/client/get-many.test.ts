/** Counts the work that `getMany` causes in the client and in a real server. */
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest'
import { ClientEngine } from '../../client/engine.ts'
import { type Client, connect } from '../../client/index.ts'
import { ChainFastPath } from '../../server/data/chain-host/fast-path.ts'
import { PendingCalls } from '../../server/data/clients/pending-calls.ts'
import { TcpConnection } from '../../transport/tcp-connection.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'

const KEYS = Array.from({ length: 100 }, (_, i) => `key-${i}`)
let solo: SoloServer
let client: Client

beforeAll(async () => {
  solo = await startSoloServer({ chains: 1, native: { cluster: 'catenary', onProtocolError: () => {} } })
  client = await connect({ servers: [`127.0.0.1:${solo.server.address?.port}`] })
  await client.transaction({ write: KEYS.map((key) => ({ key, value: key })) })
})

afterEach(() => void vi.restoreAllMocks())

afterAll(async () => {
  await client?.close()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

test('a strong getMany of clean keys takes the server’s fast path; an eventual one does not', async () => {
  const fastPath = vi.spyOn(ChainFastPath.prototype, 'find')
  const slowPath = vi.spyOn(PendingCalls.prototype, 'add')
  const values = await client.getMany([...KEYS, 'absent'], { timeoutMs: 60_000 })
  expect(values.map((value) => value?.text() ?? null)).toEqual([...KEYS, null])
  expect(fastPath).toHaveBeenCalled()
  expect(slowPath).not.toHaveBeenCalled()
  await client.getMany(KEYS, { consistency: 'eventual' })
  expect(slowPath).toHaveBeenCalled()
})

test('if there is one chain, getMany does not look up the chain of each key', async () => {
  const chainOf = vi.spyOn(ClientEngine.prototype, 'chainOf')
  const values = await client.getMany(KEYS)
  expect(values.map((value) => value?.text())).toEqual(KEYS)
  expect(chainOf).not.toHaveBeenCalled()
})

test('after a batch of answers, half of the next lists are sent at once, so the server has work meanwhile', async () => {
  const readList = () => client.getMany(KEYS)
  await Promise.all(Array.from({ length: 4 }, readList))
  const flush = vi.spyOn(TcpConnection.prototype, 'flush')
  const reads = []
  const hasFlushed = []
  for (let i = 0; i < 2; i++) {
    reads.push(readList())
    hasFlushed.push(flush.mock.calls.length > 0)
  }
  expect(hasFlushed).toEqual([false, true])
  for (const values of await Promise.all(reads)) expect(values.map((value) => value?.text())).toEqual(KEYS)
})

test('getMany of no keys returns an empty list', async () => {
  expect(await client.getMany([])).toEqual([])
})
