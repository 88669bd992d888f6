/**
 * A connection with CLIENT TRACKING gets the invalidations of its writes and watches in the order of Redis.
 *
 * Semicolons separate requests, and also replies. As in RESP3, `+OK` is a status, `:2` an integer and `_`
 * null. `invalidate b` is the pushed invalidation of the key b, and `invalidate _` is that of all keys. The
 * feed is the stream of committed changes from which a server learns what to invalidate.
 */
import { Socket } from 'node:net'
import { createClient, WatchError } from 'redis'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { asKey } from '../../../protocol/ids.ts'
import type { WriteCallback } from '../../../server/redis/routing/redis-store.ts'
import { MovingCluster, WAIT_OPTIONS, wordsOf } from '../../support/moving-cluster.ts'
import { encodeRequest, type RedisWire } from '../../support/redis-wire.ts'

const SET_UNDECLARED = 'EVAL return(redis.call("SET","b","2"))'
const CONNECTION_LOST = { type: 'failure', code: 'CONNECTION_LOST', message: 'lost' } as const

let cluster: MovingCluster
let other: RedisWire

// The first chain owns the keys `b` and `c`, and the second owns `a` and `d`.
beforeEach(async () => {
  cluster = await MovingCluster.start(
    [
      [['n1', 'n2'], [[0, 8191]]],
      [['n3', 'n2'], [[8192, 16_383]]],
    ],
    'proxy',
  )
  other = await cluster.connect('n1')
  for (const key of ['a', 'b']) await other.ask('SET', key, '1')
})
afterEach(async () => {
  vi.restoreAllMocks()
  await cluster.close()
})

const proxyOf = (id: string) => cluster.node(id).listeners.proxy
const textOf = (bytes: string) => wordsOf(bytes).join(' ')

/** Sends a pipeline, and returns all that arrives before the reply to a PING at its end. */
async function send(wire: RedisWire, requests: string): Promise<string> {
  wire.send(Buffer.concat(`${requests}; PING`.split('; ').map((one) => encodeRequest(one.trim().split(' ')))))
  const received: string[] = []
  while (received.at(-1) !== '+PONG' && !wire.closed) received.push(textOf(await wire.reply()))
  return received.slice(0, -1).join('; ')
}

/** Opens a connection that has cached `a` and `b`. No timer of the server invalidates anything. */
async function openTrackingClient(id: string, mode = '', protocol = 3): Promise<RedisWire> {
  const { changes, tracking } = proxyOf(id)
  vi.spyOn(tracking, 'onTick').mockReturnValue()
  const wire = await cluster.connect(id)
  await send(wire, `HELLO ${protocol}; CLIENT TRACKING ON ${mode}`)
  // Wait until the server follows the feeds of both chains.
  await vi.waitUntil(() => !['a', 'b'].some((key) => changes.hasPassed(asKey(key), Infinity)), WAIT_OPTIONS)
  await send(wire, mode === 'OPTIN' ? 'CLIENT CACHING YES; MGET a b' : 'MGET a b')
  return wire
}

/** Hides all changes from the tracking of a server, as if its feed were far behind. */
const stopFeed = (id: string) => vi.spyOn(proxyOf(id).tracking, 'onChanges').mockReturnValue()

/** Returns a function that waits until the feed has reported this many changes from now on. */
function countChanges(id: string): (count: number) => Promise<unknown> {
  const { mock } = vi.spyOn(proxyOf(id).tracking, 'onChanges')
  return (count) => vi.waitUntil(() => mock.calls.flat(2).length >= count, WAIT_OPTIONS)
}

/** Passes the results of the next connection's writes to `intercept`. */
function interceptResults(id: string, intercept: (done: WriteCallback) => WriteCallback): void {
  const { store } = proxyOf(id)
  const lane = store.openLane()
  vi.spyOn(store, 'openLane').mockReturnValueOnce({
    mayFollow: (chain) => lane.mayFollow(chain),
    write: (chain, command, done) => lane.write(chain, command, intercept(done)),
  })
}

/** Returns a list that collects the writes to all sockets from now on. */
function recordSocketWrites(): string[] {
  const texts: string[] = []
  const { write } = Socket.prototype
  vi.spyOn(Socket.prototype, 'write').mockImplementation(function (this: Socket, ...args) {
    texts.push(textOf(String(args[0])))
    return write.apply(this, args)
  })
  return texts
}

describe.each([
  ['the head', 'n1', ''],
  ['the tail', 'n2', 'OPTIN'],
  ['a proxy outside the chain', 'n3', 'BCAST'],
])('while the feed is behind at %s (%s %s)', (_, id, mode) => {
  test.each([
    ['SET b 2', '+OK; invalidate b'],
    ['GETDEL b', '1; invalidate b'],
    ['PEXPIREAT b 1', ':1; invalidate b'],
    ['INCR b; INCR a', ':2; invalidate b; :2; invalidate a'],
    ['MULTI; GET b; INCR b; EXEC', '+OK; +QUEUED; +QUEUED; 1 :2; invalidate b'],
    [`${SET_UNDECLARED} 0`, '+OK; invalidate b'],
    ['DEL b a', ':2; invalidate b; invalidate a'],
    ['FLUSHDB', '+OK; invalidate _'],
  ])('%s is followed by its invalidation', async (requests, expected) => {
    const wire = await openTrackingClient(id, mode)
    stopFeed(id)
    expect(await send(wire, requests)).toBe(expected)
  })

  test.each([
    ['INCR b', 'WATCH b', 'invalidate b; +OK'],
    ['DEL b', 'WATCH b', 'invalidate b; +OK'],
    ['DEL b', 'DEL b', 'invalidate b; :0'],
    ['INCR b', 'SET b 3 NX', 'invalidate b; _'],
  ])("another client's %s is reported before the reply to %s", async (change, requests, expected) => {
    const wire = await openTrackingClient(id, mode)
    stopFeed(id)
    await send(other, change)
    expect(await send(wire, requests)).toBe(expected)
  })
})

test('WATCH does not invalidate an unchanged key, and an aborted EXEC invalidates in spite of NOLOOP', async () => {
  const wire = await openTrackingClient('n2', 'NOLOOP')
  stopFeed('n2')
  expect(await send(wire, 'WATCH b')).toBe('+OK')
  await send(other, 'INCR b')
  expect(await send(wire, 'MULTI; INCR b; EXEC')).toBe('+OK; +QUEUED; invalidate b; _')
})

test.each([
  ['SET b 2', 'b'],
  ['DEL b a', 'b'],
  [`${SET_UNDECLARED} 1 c`, '_'],
  ['FLUSHALL', '_'],
])('the UNCERTAIN reply to %s and its invalidation are sent in one socket write', async (request, key) => {
  interceptResults('n2', (done) => () => done(CONNECTION_LOST))
  const wire = await openTrackingClient('n2')
  vi.spyOn(proxyOf('n2').store, 'write').mockImplementation((_chain, _command, done) => done(CONNECTION_LOST))
  stopFeed('n2')
  const written = recordSocketWrites()
  await wire.ask(...request.split(' '))
  expect(written).toContainEqual(expect.stringMatching(`^-UNCERTAIN .* invalidate ${key}$`))
})

test.each([
  ['', ':2; invalidate b'],
  ['BCAST', ':2; invalidate b'],
  ['NOLOOP', ':2'],
  ['BCAST NOLOOP', ':2'],
])(
  'a change by the client itself is recognised although the feed reports it before the result: %s',
  async (mode, expected) => {
    const untilChanges = countChanges('n2')
    interceptResults('n2', (done) => (result) => void untilChanges(1).then(() => done(result)))
    expect(await send(await openTrackingClient('n2', mode), 'INCR b')).toBe(expected)
  },
)

test.each(['n1', 'n2', 'n3'])('NOLOOP hides all writes of a pipeline at %s, and no others', async (id) => {
  const wire = await openTrackingClient(id, 'NOLOOP')
  const untilChanges = countChanges(id)
  expect(await send(wire, 'INCR b; INCR b; INCR b')).toBe(':2; :3; :4')
  await untilChanges(3)
  expect(await send(wire, 'ECHO quiet')).toBe('quiet')
  await send(other, 'INCR b')
  expect(textOf(await wire.reply())).toBe('invalidate b')
})

/**
 * A client with NOLOOP writes `b`, and another client changes `b` while the result of that write is held
 * back.
 */
async function changeKeyDuringWrite() {
  const heldResults: (() => void)[] = []
  interceptResults('n2', (done) => (result) => void heldResults.push(() => done(result)))
  const wire = await openTrackingClient('n2', 'NOLOOP')
  const untilChanges = countChanges('n2')
  const nextMessage = wire.ask('SETNX', 'b', '5').then(textOf)
  const releaseResult = await vi.waitUntil(() => heldResults[0], WAIT_OPTIONS)
  await send(other, 'INCR b')
  await untilChanges(1)
  return { nextMessage, releaseResult }
}

test("another client's change of a key is reported when the client's own write of that key ends", async () => {
  const { nextMessage, releaseResult } = await changeKeyDuringWrite()
  releaseResult()
  expect(await nextMessage).toBe('invalidate b')
})

test("another client's change of a key is reported after a second if the client's own write stalls", async () => {
  const { nextMessage } = await changeKeyDuringWrite()
  const { changes, tracking } = proxyOf('n2')
  // The feed must not count as silent, because that would invalidate all keys.
  vi.spyOn(changes, 'unconfirmedMs').mockReturnValue(0)
  vi.mocked(tracking.onTick).mockRestore()
  cluster.skip(1000)
  expect(await nextMessage).toBe('invalidate b')
})

test('a key that changes between the parts of an MGET is invalidated after the whole reply', async () => {
  const wire = await openTrackingClient('n2')
  const untilChanges = countChanges('n2')
  const { store } = proxyOf('n2')
  const read = store.read.bind(store)
  vi.spyOn(store, 'read').mockImplementation((chain, command, done) =>
    read(chain, command, async (result) => {
      if (chain === 'c1' && command.type === 'call')
        await Promise.all([send(other, 'SET c 1'), untilChanges(1)])
      done(result)
    }),
  )
  expect(await send(wire, 'MGET c d')).toBe('_ _; invalidate c')
})

test('a redirected invalidation is sent before the reply, and again after a reply with an old value', async () => {
  const target = await cluster.connect('n1')
  const clientId = (await target.ask('CLIENT', 'ID')).slice(1, -2)
  await target.ask('SUBSCRIBE', '__redis__:invalidate')
  const wire = await openTrackingClient('n1', `REDIRECT ${clientId}`, 2)
  await target.ask('PING')
  stopFeed('n1')
  const written = recordSocketWrites()
  const message = 'message __redis__:invalidate b'

  await wire.ask('INCR', 'b')
  expect(written.slice(0, 3)).toEqual(['INCR b', message, ':2'])

  // The reply to this transaction, `2 :3`, has the value from before its own write.
  await send(wire, 'MULTI; GET b; INCR b; EXEC')
  await expect
    .poll(() => written.join('; '), WAIT_OPTIONS)
    .toMatch(new RegExp(`${message}; .*2 :3.*; ${message}$`))
})

test('node-redis loses no increment with its cache, alone or under WATCH', async () => {
  const rounds = 30
  let committedCount = 0
  const incrementAt = async (id: string) => {
    const url = `redis://127.0.0.1:${proxyOf(id).port}`
    const client = await createClient({ url, RESP: 3, clientSideCache: {} }).connect()
    const readPlusOne = async (key: string) => Number(await client.get(key)) + 1
    // Only this client writes its own key, but all three compete for the key `c`.
    for (let i = 0; i < rounds; i++) await client.set(`own-${id}`, await readPlusOne(`own-${id}`))
    for (let i = 0; i < rounds; i++) {
      await client.watch('c')
      const transaction = client.multi().set('c', await readPlusOne('c'))
      await transaction.exec().then(
        () => committedCount++,
        (error: unknown) => expect(error).toBeInstanceOf(WatchError),
      )
    }
    client.destroy()
  }

  await Promise.all(['n1', 'n2', 'n3'].map(incrementAt))

  expect(await send(other, 'MGET own-n1 own-n2 own-n3')).toBe(`${rounds} ${rounds} ${rounds}`)
  expect(await send(other, 'GET c')).toBe(`${committedCount}`)
})
