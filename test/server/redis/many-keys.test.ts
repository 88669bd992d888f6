/** Commands and transactions are bounded by the bytes of their keys, not by their number. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { encodeRequest, RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

let solo: SoloServer
let wire: RedisWire

beforeAll(async () => {
  solo = await startSoloServer({ proxies: true })
  wire = await RedisWire.open(solo.listener.port)
})

afterAll(async () => {
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

const keysOf = (count: number, bytes = 0) =>
  Array.from({ length: count }, (_, i) => `k${i}`.padEnd(bytes, '.'))
const KEYS = keysOf(1500)
const PAIRS = KEYS.flatMap((key) => [key, 'v'])

test('each multi-key command accepts 1,500 keys', async () => {
  for (const remove of ['DEL', 'UNLINK']) {
    expect(await wire.ask('MSETNX', ...PAIRS)).toBe(':1\r\n')
    expect(await wire.ask('MSET', ...PAIRS)).toBe('+OK\r\n')
    expect(await wire.ask('MGET', ...KEYS)).toBe(`*1500\r\n${'$1\r\nv\r\n'.repeat(1500)}`)
    expect(await wire.ask('EXISTS', ...KEYS)).toBe(':1500\r\n')
    expect(await wire.ask('EVAL', 'return #KEYS', '1500', ...KEYS)).toBe(':1500\r\n')
    expect(await wire.ask(remove, ...KEYS)).toBe(':1500\r\n')
  }
})

test('a transaction can use and watch 1,500 keys', async () => {
  const requests = [['WATCH', ...KEYS], ['MULTI'], ...KEYS.map((key) => ['INCR', key])]
  wire.send(Buffer.concat(requests.map((request) => encodeRequest(request))))
  for (const _ of requests) expect(await wire.reply()).toMatch(/^\+/)
  expect(await wire.ask('EXEC')).toBe(`*1500\r\n${':1\r\n'.repeat(1500)}`)
})

test('keys of more than 4 MiB are refused together, and nothing changes', async () => {
  const long = keysOf(1025, 4096)
  await wire.ask('SET', 'stays', '1')
  expect(await wire.ask('DEL', 'stays', ...long)).toContain('the limit is 4194304')
  expect(await wire.ask('WATCH', ...long)).toContain('at most 4194304 bytes')
  expect(await wire.ask('EXISTS', 'stays', ...long.slice(2))).toBe(':1\r\n')
})

test('a command or transaction that is too large is refused before its keys are looked at', async () => {
  const value = 'v'.repeat(6 * 1024 * 1024)
  expect(await wire.ask('SMISMEMBER', 'set', value, value, value)).toContain('a command has at most')
  const members = Array<string>(70_000).fill('m')
  const request = encodeRequest(['SADD', 'set', ...members])
  wire.send(Buffer.concat([encodeRequest(['MULTI']), request, request]))
  expect([await wire.reply(), await wire.reply()]).toEqual(['+OK\r\n', '+QUEUED\r\n'])
  expect(await wire.reply()).toContain('131072 arguments together')
  expect(await wire.ask('EXEC')).toContain('EXECABORT')
})
