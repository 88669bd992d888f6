/** Tests ranges of keys in scans, views and mirrors, against a real server with two chains. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { KEY_BYTES_MAX } from '../../protocol/limits.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'

let solo: SoloServer
let client: Client
let writer: Client

beforeAll(async () => {
  solo = await startSoloServer({ chains: 2, native: { cluster: 'catenary', onProtocolError: () => {} } })
  const servers = [`127.0.0.1:${solo.server.address?.port}`]
  client = await connect({ servers })
  writer = await connect({ servers })
})

afterAll(async () => {
  await client?.close()
  await writer?.close()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

const compare = (a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b))
const between = (keys, start, end) =>
  keys.filter((key) => compare(key, start) >= 0 && (end === undefined || compare(key, end) < 0))

test('a scan has exactly the keys from start to before end, whatever their bytes are', async () => {
  const longest = 'r:a'.padEnd(KEY_BYTES_MAX, '\xff')
  const texts = ['\0', '\x01', 'r:', 'r:\0', 'r:a', 'r:a\0', longest, 'r:b', 'r:\xff', '\xff', '\xff\xff']
  const keys = texts.map((text) => Buffer.from(text, 'latin1'))
  await Promise.all(keys.map((key) => client.put(key, '1')))
  expect(new Set(keys.map((key) => client.chainOf(key))).size).toBe(2)
  const scan = (options) => Array.fromAsync(client.scan(options), ({ keyBytes }) => Buffer.from(keyBytes))
  const bounds = [...keys, '', 'r:aa', 'z']
  for (const start of bounds)
    for (const end of [...bounds, undefined])
      expect(await scan({ start, end, pageSize: 2 })).toEqual(between(keys, start, end))
  expect(await scan({ prefix: 'r:', start: 'a', end: 'z', limit: 3 })).toEqual(keys.slice(2, 5))
  expect(await scan({ start: 'r:', after: keys[6], limit: 1 })).toEqual([keys[7]])
  expect(await scan({ limit: 0 })).toEqual([])
  for (const limit of [-1, 1.5, Number.NaN, '1'])
    await expect(scan({ limit })).rejects.toMatchObject({ code: 'BAD_ARGUMENT' })
})

test('a view and its mirror give the same ranges, in the order of bytes and not of UTF-16', async () => {
  const keys = ['', 'a', 'ab', 'b', 'é', '\uffee', '😀']
  const view = client.view('v:')
  await Promise.all([...keys.map((key) => view.put(key, key)), client.put('v;', '1'), client.put('v', '1')])
  await using mirror = await view.mirror()
  const entriesOf = (some) => some.map((key) => [key, key])
  const bounds = [...keys, 'aa', '😁']
  for (const start of bounds) {
    const found = entriesOf(keys).findLast(([key]) => compare(key, start) <= 0)
    expect([await mirror.atOrBefore(start), mirror.peekAtOrBefore(start)]).toEqual([found, found])
    for (const end of [...bounds, undefined]) {
      const expected = between(keys, start, end)
      expect(await Array.fromAsync(view.scan({ start, end }), ({ key }) => key)).toEqual(expected)
      expect(await mirror.entries({ start, end })).toEqual(entriesOf(expected))
      const lastTwo = expected.toReversed().slice(0, 2)
      expect(mirror.keys({ start, end, reverse: true, limit: 2 })).toEqual(lastTwo)
      expect(mirror.peekEntries({ start, end, reverse: true, limit: 2 })).toEqual(entriesOf(lastTwo))
    }
  }
  expect(mirror.keys({ prefix: 'a', reverse: true })).toEqual(['ab', 'a'])
  expect(mirror.keys({ after: 'a', limit: 1 })).toEqual(['ab'])
})

test('a lookup sees each acknowledged write, and only a bad value in its result fails it', async () => {
  const view = writer.view('l:')
  await using mirror = await client.view('l:').mirror()
  expect(await mirror.atOrBefore('5')).toBeNull()
  await writer.put('l:9', 'no JSON')
  await view.put('1', 1)
  for (let round = 0; round < 10; round++) {
    await view.put('3', round)
    expect(await mirror.atOrBefore('5')).toEqual(['3', round])
    await view.delete('3')
    expect(await mirror.entries({ end: '5', reverse: true })).toEqual([['1', 1]])
  }
  await view.put('4', 4, { expiresInMs: 1 })
  await expect.poll(() => writer.get('l:4')).toBeNull()
  expect(await mirror.atOrBefore('5')).toEqual(['1', 1])
  await expect(mirror.atOrBefore('9')).rejects.toMatchObject({ code: 'UNDECODABLE' })
})
