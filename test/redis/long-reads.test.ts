/**
 * A long read runs in slices, so that other clients are served in between. The time limit of a slice must
 * also hold on a slow machine. In these tests, the clock advances only when the store reads an item.
 */
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import { asChainId } from '../../protocol/ids.ts'
import { RedisProgram } from '../../redis/programs/program.ts'
import { lookUpCommand } from '../../redis/registry.ts'
import { RespRequestArguments } from '../../redis/resp/request-reader.ts'
import { WORK_UNIT_MS_MAX } from '../../server/scheduler.ts'
import { untimedPorts } from '../support/program-host.ts'
import { encodeRequest, RedisWire } from '../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'

const MEMBERS = 4000
const TOO_MUCH = 'too much at once'
const numbers = (count: number) => Array.from({ length: count }, (_, i) => `${i}`)

let solo: SoloServer
let wire: RedisWire
let other: RedisWire
let [nowMs, msPerItem, longestMs, pieces] = [0, 0, 0, 0]
/**
 * A hook that is called after each slice of a read. The Redis listener gets the slice's result only when the
 * hook's promise has settled.
 */
let afterPiece: () => unknown = () => {}

beforeAll(async () => {
  const timers = { ...untimedPorts.timers, nowMs: () => nowMs }
  solo = await startSoloServer({ clocks: { timers, cpuMs: () => nowMs } })
  wire = await RedisWire.open(solo.listener.port)
  other = await RedisWire.open(solo.listener.port)
  const members = numbers(MEMBERS)
  const pairs = members.flatMap((each) => [each, each])
  await wire.ask('SADD', 'set', ...members)
  // The first items make the chunks so long that each of the later, larger items takes a lookup of its own.
  await wire.ask('RPUSH', 'list', ...numbers(200))
  await wire.ask('RPUSH', 'list', ...members.map((each) => each.padEnd(200)))
  await wire.ask('HSET', 'hash', ...pairs)
  const { scan, get } = MemoryStore.prototype
  MemoryStore.prototype.get = function (key) {
    nowMs += msPerItem
    return get.call(this, key)
  }
  vi.spyOn(MemoryStore.prototype, 'scan').mockImplementation(function (this: MemoryStore, options) {
    const items = scan.call(this, options)
    nowMs += msPerItem * items.length
    return items
  })
  const { local } = solo.server
  const read = local.read.bind(local)
  vi.spyOn(local, 'read').mockImplementation((chain, command, done) => {
    const beganMs = nowMs
    read(chain, command, async (result) => {
      longestMs = Math.max(longestMs, nowMs - beganMs)
      pieces++
      await afterPiece()
      done(result)
    })
  })
  return () => {
    MemoryStore.prototype.get = get
  }
})

beforeEach(() => {
  nowMs += 60_000 // Skip a minute, so that the server has forgotten the reads of earlier tests.
  ;[msPerItem, longestMs, pieces, afterPiece] = [0, 0, 0, () => {}]
})

afterAll(async () => {
  vi.restoreAllMocks()
  for (const each of [wire, other]) each?.close()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

/** Applies a write at the head, between two slices of a read. It resolves when the write has committed. */
function writeNow(...request: string[]): Promise<unknown> {
  const { listener, server } = solo
  const args = RespRequestArguments.of(request)
  const program = new RedisProgram([{ command: lookUpCommand(args), args }], {
    protocol: 2,
    principal: null,
    listener,
  })
  return new Promise((resolve) => server.local.write(asChainId('c0'), program, resolve))
}

test.each([
  ['HGETALL', 'hash'],
  ['HKEYS', 'hash'],
  ['SMEMBERS', 'set'],
  ['LRANGE', 'list', '1', '-2'],
])('%s gives the same answer in several pieces', async (...request) => {
  const whole = await wire.ask(...request)
  expect([whole[0], pieces]).toEqual([expect.stringMatching(/[*:]/), 1])
  msPerItem = 0.05
  expect((await wire.ask(...request)) === whole).toBe(true)
  expect(pieces).toBeGreaterThan(2)
  expect(longestMs).toBeLessThanOrEqual(WORK_UNIT_MS_MAX)
})

test('pipelines of two clients get their answers in order', async () => {
  const requests = [
    ['HKEYS', 'hash'],
    ['SMEMBERS', 'set'],
    ['SCARD', 'set'],
  ]
  const replies: string[] = []
  for (const request of requests) replies.push(await wire.ask(...request))
  msPerItem = 0.05
  for (const each of [wire, other]) each.send(Buffer.concat(requests.map(encodeRequest)))
  for (const each of [wire, other])
    for (const reply of replies) expect((await each.reply()) === reply).toBe(true)
})

test('a read begins again if a member that it has passed is deleted', async () => {
  const whole = await wire.ask('SMEMBERS', 'set')
  const [, , first = ''] = whole.split('\r\n')
  ;[msPerItem, pieces] = [0.05, 0]
  afterPiece = () => pieces === 1 && writeNow('SREM', 'set', first)
  const rest = await wire.ask('SMEMBERS', 'set')
  expect([rest.split('\r\n')[0], rest.includes(`\n${first}\r`)]).toEqual([`*${MEMBERS - 1}`, false])
  await wire.ask('SADD', 'set', first)
  expect((await wire.ask('SMEMBERS', 'set')) === whole).toBe(true)
})

test('a read is refused after a few tries if its collection changes all the time', async () => {
  msPerItem = 0.05
  afterPiece = () => writeNow('HINCRBY', 'hash', '0', '1')
  expect(await wire.ask('HGETALL', 'hash')).toMatch(/^-ERR .* Use HSCAN/)
  expect(pieces).toBeLessThan(20)
})

test('a read that cannot pause is refused when its time is up', async () => {
  msPerItem = 0.007
  const requests = [['MULTI'], ...Array<string[]>(5).fill(['SMEMBERS', 'set']), ['EXEC']]
  wire.send(Buffer.concat(requests.map(encodeRequest)))
  for (let i = 1; i < requests.length; i++) await wire.reply()
  expect((await wire.reply()).slice(0, 100)).toContain(TOO_MUCH)
  expect(longestMs).toBeLessThanOrEqual(WORK_UNIT_MS_MAX)
})

test('a write has less time than a read, because its entry has to be made, too', async () => {
  msPerItem = 0.008
  const keys = numbers(10_000).map((each) => `{k}${each}`)
  expect(await wire.ask('EXISTS', ...keys)).toBe(':0\r\n')
  expect(await wire.ask('MSET', ...keys.flatMap((key) => [key, 'v']))).toContain(TOO_MUCH)
  expect(await wire.ask('EXISTS', '{k}0')).toBe(':0\r\n')
})
