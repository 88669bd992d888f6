/** A proxy lets an application that knows only one Redis use two chains. */
import { connect } from 'node:net'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { SCRIPT_WORK_UNITS } from '../../../protocol/limits.ts'
import { MovingCluster, WAIT_OPTIONS, wordsOf } from '../../support/moving-cluster.ts'
import { encodeRequest, type RedisWire } from '../../support/redis-wire.ts'

/** Deletes the keys that match ARGV[1], and returns their number. Applications clear a cache in this way. */
const DELETE_MATCHING_SCRIPT = `local at, count = 0, 0
  repeat
    local page = redis.call('SCAN', at, 'MATCH', ARGV[1])
    at = tonumber(page[1])
    for _, key in pairs(page[2]) do count = count + redis.call('del', key) end
  until at == 0
  return count`

let cluster: MovingCluster
let wire: RedisWire

// The chain c0 (head n1, tail n2) owns the keys `b` and `c`, and the chain c1 (head n3, tail n2) owns `a` and
// `d`. A key with a tag, such as `{a}1`, has the slot of that tag. `wire` talks to the proxy of n1.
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

/** Gives all proxies these settings. */
function configure(settings: { splitMset?: boolean; scriptWork?: number }): void {
  for (const id of ['n1', 'n2', 'n3'])
    cluster.node(id).listeners.proxy.programServices.settings = () => settings
}

/** Creates `count` keys with this prefix. */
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
  // The value of `b` is a line end, which must survive the merging of the replies.
  const [valueOfA, valueOfB] = ['$1\r\n1\r\n', '$2\r\n\r\n\r\n']
  const pipeline = [
    { request: 'SET a 1', reply: '+OK\r\n' },
    { request: 'SET b \r\n', reply: '+OK\r\n' },
    { request: 'MGET a c b a d', reply: `*5\r\n${valueOfA}${none}${valueOfB}${valueOfA}${none}` },
    { request: 'EXISTS a b a c', reply: ':3\r\n' },
    { request: 'TOUCH a b', reply: ':2\r\n' },
    { request: 'DEL a a d b', reply: ':2\r\n' },
    { request: 'UNLINK a b', reply: ':0\r\n' },
    { request: 'GET b', reply: none },
  ]
  wire.send(Buffer.concat(pipeline.map(({ request }) => encodeRequest(request.split(' ')))))
  for (const { request, reply } of pipeline) expect(await wire.reply(), request).toBe(reply)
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
  // The parts run in the order in which the request names their keys. The part for c1, with `a`, is refused.
  expect(await other.ask('MSET', 'a', '1', 'b', '1')).toMatch(/^-TRYAGAIN/)
  expect(await other.ask('MSET', 'b', '2', 'a', '2')).toMatch(/^-UNCERTAIN only some of the keys/)
  expect(await other.ask('MGET', 'a', 'b')).toBe('*2\r\n$-1\r\n$1\r\n2\r\n')
})

/** Sends inline commands in one packet. */
const sendAll = (...commands: string[]) =>
  wire.send(Buffer.concat(commands.map((command) => encodeRequest(command.split(' ')))))

/** Reads so many replies, and returns them without their framing. */
async function readReplies(count: number): Promise<string[]> {
  const replies: string[] = []
  while (replies.length < count) replies.push(wordsOf(await wire.reply()).join(' '))
  return replies
}

test('pipelined transactions are in flight together, and are answered in order', async () => {
  const tail = await cluster.connect('n2')
  const release = cluster.holdAcks('n1')
  const transaction = ['MULTI', 'INCR b', 'GET b', 'EXEC']
  sendAll('SET b 0', ...transaction, ...transaction, 'INCR b')
  await expect.poll(() => tail.ask('GET', 'b'), WAIT_OPTIONS).toBe('$1\r\n3\r\n')
  release()
  const begun = ['+OK', '+QUEUED', '+QUEUED']
  expect(await readReplies(10)).toEqual(['+OK', ...begun, ':1 1', ...begun, ':2 2', ':3'])
})

test.each([
  ['an unknown command', ['NOPE'], [/^-ERR unknown/, /^-EXECABORT/], '2'],
  ['a key of another chain', ['INCR a'], [/QUEUED/, /^-CROSSSLOT/], '2'],
  ['a second MULTI', ['MULTI'], [/nested/, /^:2$/], '3'],
  ['DISCARD', ['DISCARD'], [/OK/, /EXEC without MULTI/], '2'],
  ['a command about the connection', ['ECHO hello'], [/QUEUED/, /^:2 hello$/], '3'],
])('a transaction with %s behind a write ends as it would alone', async (_, commands, replies, last) => {
  sendAll('SET b 1', 'MULTI', 'INCR b', ...commands, 'EXEC', 'INCR b')
  const expected = [
    '+OK',
    '+OK',
    '+QUEUED',
    ...replies.map((reply) => expect.stringMatching(reply)),
    `:${last}`,
  ]
  expect(await readReplies(expected.length)).toEqual(expected)
})

test('a transaction behind a write still checks its watched keys', async () => {
  await wire.ask('WATCH', 'b')
  sendAll('SET b 1', 'MULTI', 'INCR b', 'EXEC', 'INCR b')
  expect(await readReplies(5)).toEqual(['+OK', '+OK', '+QUEUED', '', ':2'])
})

test('all parts of a split write happen, although its client hangs up at once', async () => {
  for (const key of ['a', 'b']) await wire.ask('SET', key, 'v')
  // The part with `b` waits for its ack. The client hangs up before the part with `a` is sent.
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

test('a caching client gets invalidations for the keys of every part of a split read', async () => {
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
  const moveBackAndForth = async () => {
    await cluster.move('c0', 'c1', [[0, 4000]])
    await cluster.move('c1', 'c0', [[0, 4000]])
    await cluster.move('c0', 'c1', [[0, 4000]])
  }
  const moves = moveBackAndForth().finally(() => {
    isMoving = false
  })
  for (let round = 0; isMoving; round++) {
    expect(await wire.ask('MSET', ...keys.flatMap((key) => [key, `v${round}`]))).toBe('+OK\r\n')
    expect(wordsOf(await wire.ask('MGET', ...keys))).toEqual(keys.map(() => `v${round}`))
    expect(await wire.ask('DEL', ...keys)).toBe(`:${keys.length}\r\n`)
  }
  await moves
})

test('SCAN reads only the keys that begin like its pattern, also if each page is asked of another server', async () => {
  configure({ splitMset: true })
  for (const prefix of ['a', 'm', 'z']) await fill(prefix, 25)
  const wires = [wire, await cluster.connect('n2'), await cluster.connect('n3')]
  const pages: string[][] = []
  let cursor = '0'
  for (const each of wires) {
    const [next = '', ...keys] = wordsOf(await each.ask('SCAN', cursor, 'MATCH', 'm*'))
    pages.push(keys)
    cursor = next
  }
  expect(cursor).toBe('0')
  expect(pages.flat()).toEqual(Array.from({ length: 25 }, (_, i) => `m${i}`).sort())
})

test('a listing of keys gets no values from the chains, unless it filters by type', async () => {
  await wire.ask('SET', 'a', 'value')
  await wire.ask('SADD', 'b', 'member')
  const { store } = cluster.node('n1').listeners.proxy
  const read = store.read.bind(store)
  let valueBytes = 0
  vi.spyOn(store, 'read').mockImplementation((chain, command, done) =>
    read(chain, command, (result) => {
      if (result.type === 'page') for (const { value } of result.values) valueBytes += value.length
      done(result)
    }),
  )
  expect(wordsOf(await wire.ask('KEYS', '*'))).toEqual(['a', 'b'])
  expect(wordsOf(await wire.ask('SCAN', '0'))).toEqual(['0', 'a', 'b'])
  expect(valueBytes).toBe(0)
  expect(wordsOf(await wire.ask('SCAN', '0', 'TYPE', 'set'))).toEqual(['0', 'b'])
  expect(valueBytes).toBeGreaterThan(0)
})

/** Runs `DELETE_MATCHING_SCRIPT` with these KEYS. @returns the number of deleted keys, or an error. */
const deleteMatching = (pattern: string, keys: readonly string[] = []) =>
  wire.ask('EVAL', DELETE_MATCHING_SCRIPT, `${keys.length}`, ...keys, pattern)

test('a script scans a prefix with a tag in the chain of that tag, also if the tag is escaped', async () => {
  for (const prefix of ['{a}', '{b}']) await fill(prefix, 30)
  // The second pattern means `{b}*`. It escapes one brace with brackets, and the other with a backslash.
  for (const pattern of ['{a}*', '[{]b\\}**']) expect(await deleteMatching(pattern)).toBe(':30\r\n')
  expect(await wire.ask('DBSIZE')).toBe(':0\r\n')
})

test('a script cannot scan one chain and use a key of another', async () => {
  for (const prefix of ['{a}', '{b}']) await fill(prefix, 30)
  expect(await deleteMatching('{a}*', ['b'])).toMatch(/^-CROSSSLOT/)
  const listAndSet = "redis.call('KEYS', '{b}*') return redis.call('SET', 'a', 1)"
  expect(await wire.ask('EVAL', listAndSet, '0')).toMatch(/^-CROSSSLOT/)
  // The refused scripts have neither deleted nor added a key.
  expect(await wire.ask('DBSIZE')).toBe(':60\r\n')
})

test('a script cannot scan a prefix without a complete tag', async () => {
  expect(await deleteMatching('{a*')).toContain('begins with a {tag}')
})

const CACHE_PREFIX = '{b}wp:1:posts:'

test('a script that scans a prefix can delete 15,000 keys', async () => {
  await fill(CACHE_PREFIX, 15_000)
  expect(await deleteMatching(`${CACHE_PREFIX}**`)).toBe(':15000\r\n')
})

test('a script that deletes 30,000 keys is refused and counted, until a setting allows it', async () => {
  await fill(CACHE_PREFIX, 30_000)
  expect(await deleteMatching(`${CACHE_PREFIX}**`)).toContain('--script-work')
  const { refusedWork } = cluster.node('n1').listeners.proxy
  expect(refusedWork.byUser).toEqual([{ user: 'default', count: 1, isRecent: true }])

  configure({ scriptWork: 2 * SCRIPT_WORK_UNITS })
  expect(await deleteMatching(`${CACHE_PREFIX}**`)).toBe(':30000\r\n')
})

test('INFO ALL counts large numbered databases, and a plain INFO then repeats these counts', async () => {
  await fill('{a}', 1500)
  await wire.ask('SELECT', '3')
  await fill('{b}', 2000)
  const counts = /db0:keys=1500,.*\r\ndb3:keys=2000,/
  await expect.poll(() => wire.ask('INFO', 'ALL'), WAIT_OPTIONS).toMatch(counts)
  expect(await wire.ask('INFO')).toMatch(counts)
})
