/** A proxy lets an application that knows only one Redis use two chains. */
import { connect } from 'node:net'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { SCRIPT_WORK_UNITS } from '../../../protocol/limits.ts'
import { MovingCluster, WAIT_OPTIONS, wordsOf } from '../../support/moving-cluster.ts'
import { encodeRequest, type RedisWire } from '../../support/redis-wire.ts'

/** Caches flush a group of keys with such a script. */
const DELETE_MATCHING_SCRIPT = `local at, count = 0, 0
  repeat
    local page = redis.call('SCAN', at, 'MATCH', ARGV[1])
    at = tonumber(page[1])
    for _, key in pairs(page[2]) do count = count + redis.call('del', key) end
  until at == 0
  return count`

let cluster: MovingCluster
let wire: RedisWire

// The first chain owns the keys `b` and `c`, and the second owns `a` and `d`. This proxy is in the first.
beforeEach(async () => {
  cluster = await MovingCluster.start(
    [
      [['n1', 'n2'], [[0, 8191]]],
      [['n3', 'n2'], [[8192, 16_383]]],
    ],
    'proxy',
  )
  wire = await cluster.connect('n1')
})
afterEach(() => cluster.close())

function configure(settings: { splitMset?: boolean; scriptWork?: number }): void {
  for (const id of ['n1', 'n2', 'n3'])
    cluster.node(id).listeners.proxy.programServices.settings = () => settings
}

async function fill(prefix: string, count: number): Promise<void> {
  for (let from = 0; from < count; from += 5000) {
    const keys = Array.from({ length: Math.min(5000, count - from) }, (_, i) => `${prefix}${from + i}`)
    expect(await wire.ask('MSET', ...keys.flatMap((key) => [key, 'x'.repeat(200)]))).toBe('+OK\r\n')
  }
}

test.each(['2', '3'])('reads and deletions are split, and keep their order over RESP%s', async (protocol) => {
  await wire.ask('HELLO', protocol)
  await wire.ask('SELECT', '1')
  const none = protocol === '2' ? '$-1\r\n' : '_\r\n'
  const requests =
    'SET a 1; SET b \r\n; MGET a c b a d; EXISTS a b a c; TOUCH a b; DEL a a d b; UNLINK a b; GET b'
  const pipeline = requests.split('; ').map((request) => request.split(' '))
  wire.send(Buffer.concat(pipeline.map(encodeRequest)))
  const replies = []
  for (const _ of pipeline) replies.push(await wire.reply())
  const values = `*5\r\n$1\r\n1\r\n${none}$2\r\n\r\n\r\n$1\r\n1\r\n${none}`
  expect(replies.slice(2)).toEqual([values, ':3\r\n', ':2\r\n', ':2\r\n', ':0\r\n', none])
})

test('MSET is split only if a setting allows it, and MSETNX and transactions never', async () => {
  expect(await wire.ask('MSET', 'a', '1', 'b', '2')).toMatch(/^-CROSSSLOT/)
  configure({ splitMset: true })
  expect(await wire.ask('MSET', 'a', '1', 'b', '2', 'a', '3')).toBe('+OK\r\n')
  expect(wordsOf(await wire.ask('MGET', 'a', 'b'))).toEqual(['3', '2'])
  expect(await wire.ask('MSETNX', 'c', '1', 'd', '2')).toMatch(/^-CROSSSLOT/)
  await wire.ask('MULTI')
  expect(await wire.ask('MGET', 'a', 'b')).toMatch(/^-CROSSSLOT/)
})

test('a split MSET gets TRYAGAIN if its first part fails, and UNCERTAIN if a later part fails', async () => {
  configure({ splitMset: true })
  const { store } = cluster.node('n1').listeners.proxy
  const refusal = { type: 'failure', code: 'OVERLOADED', message: 'busy' } as const
  const lane = store.openLane()
  vi.spyOn(store, 'openLane').mockReturnValue({
    mayFollow: () => false,
    write: (chain, command, done) => (chain === 'c1' ? done(refusal) : lane.write(chain, command, done)),
  })
  const other = await cluster.connect('n1')
  expect(await other.ask('MSET', 'a', '1', 'b', '1')).toMatch(/^-TRYAGAIN/)
  expect(await other.ask('MSET', 'b', '2', 'a', '2')).toMatch(/^-UNCERTAIN only some of the keys/)
  expect(await other.ask('MGET', 'a', 'b')).toBe('*2\r\n$-1\r\n$1\r\n2\r\n')
})

test('all parts of a write happen, although its client hangs up at once', async () => {
  for (const key of ['a', 'b']) await wire.ask('SET', key, 'v')
  const release = cluster.holdAcks('n1')
  const { proxy } = cluster.node('n1').listeners
  const socket = connect(proxy.port, '127.0.0.1')
  socket.write(encodeRequest(['DEL', 'b', 'a']))
  const tail = await cluster.connect('n2')
  await expect.poll(() => tail.ask('GET', 'b'), WAIT_OPTIONS).toBe('$-1\r\n')
  socket.resetAndDestroy()
  await vi.waitUntil(() => [...proxy.sessions].some(({ queue }) => queue.isAbandoned), WAIT_OPTIONS)
  release()
  await expect.poll(() => wire.ask('GET', 'a'), WAIT_OPTIONS).toBe('$-1\r\n')
})

test('a caching client is told of the keys of every part', async () => {
  await wire.ask('HELLO', '3')
  await wire.ask('CLIENT', 'TRACKING', 'ON')
  await wire.ask('MGET', 'a', 'b')
  const writer = await cluster.connect('n2')
  for (const key of ['a', 'b']) {
    await writer.ask('SET', key, 'new')
    expect(wordsOf(await wire.reply())).toEqual(['invalidate', key])
  }
})

test('split requests get no error while slots move', async () => {
  configure({ splitMset: true })
  const keys = Array.from({ length: 40 }, (_, i) => `key${i}`)
  let isMoving = true
  const moves = (async () => {
    for (const [from, to] of [
      ['c0', 'c1'],
      ['c1', 'c0'],
      ['c0', 'c1'],
    ] as const)
      await cluster.move(from, to, [[0, 4000]])
    isMoving = false
  })()
  for (let round = 0; isMoving && round < 100_000; round++) {
    expect(await wire.ask('MSET', ...keys.flatMap((key) => [key, `v${round}`]))).toBe('+OK\r\n')
    expect(wordsOf(await wire.ask('MGET', ...keys))).toEqual(keys.map(() => `v${round}`))
    expect(await wire.ask('DEL', ...keys)).toBe(':40\r\n')
  }
  await moves
})

test('a script scans a prefix with a tag in the chain of that tag, and uses no other chain', async () => {
  for (const prefix of ['{a}', '{b}']) await fill(prefix, 30)
  expect(await wire.ask('EVAL', DELETE_MATCHING_SCRIPT, '1', 'b', '{a}*')).toMatch(/^-CROSSSLOT/)
  const both = "redis.call('KEYS', '{b}*') return redis.call('SET', 'a', 1)"
  expect(await wire.ask('EVAL', both, '0')).toMatch(/^-CROSSSLOT/)
  expect(await wire.ask('EVAL', DELETE_MATCHING_SCRIPT, '0', '{a*')).toContain('begins with a {tag}')
  for (const pattern of ['{a}*', '[{]b\\}**'])
    expect(await wire.ask('EVAL', DELETE_MATCHING_SCRIPT, '0', pattern)).toBe(':30\r\n')
  expect(await wire.ask('DBSIZE')).toBe(':0\r\n')
})

test('a script that scans a prefix deletes 15,000 keys, a refusal is counted, and a setting allows more', async () => {
  await fill('{b}wp:1:posts:', 15_000)
  expect(await wire.ask('EVAL', DELETE_MATCHING_SCRIPT, '0', '{b}wp:1:posts:**')).toBe(':15000\r\n')
  await fill('{b}wp:1:posts:', 30_000)
  expect(await wire.ask('EVAL', DELETE_MATCHING_SCRIPT, '0', '{b}wp:1:posts:**')).toContain('--script-work')
  const { refusedWork } = cluster.node('n1').listeners.proxy
  expect(refusedWork.byUser).toEqual([{ user: 'default', count: 1, isRecent: true }])
  configure({ scriptWork: 2 * SCRIPT_WORK_UNITS })
  expect(await wire.ask('EVAL', DELETE_MATCHING_SCRIPT, '0', '{b}wp:1:posts:**')).toBe(':30000\r\n')
})

test('INFO ALL counts large numbered databases, and a plain INFO then repeats that', async () => {
  await fill('{a}', 1500)
  await wire.ask('SELECT', '3')
  await fill('{b}', 2000)
  const counts = /db0:keys=1500,.*\r\ndb3:keys=2000,/
  await expect.poll(() => wire.ask('INFO', 'ALL'), WAIT_OPTIONS).toMatch(counts)
  expect(await wire.ask('INFO')).toMatch(counts)
})
