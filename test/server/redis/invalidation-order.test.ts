/**
 * A connection with CLIENT TRACKING gets the invalidations of its writes and watches in the order of Redis.
 *
 * Semicolons separate requests, and also replies. As in RESP3, `+OK` is a status, `:2` an integer and `_`
 * null. A string has no mark, and spaces separate the elements of an array. `invalidate b` is the pushed
 * invalidation of the key b, and `invalidate _` is that of all keys. The feed is the stream of committed
 * changes from which a server learns what to invalidate.
 *
 * Each test begins with the value 1 in the keys `a` and `b`.
 */
import { Socket } from 'node:net'
import { createClient, WatchError } from 'redis'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { asKey } from '../../../protocol/ids.ts'
import type { WriteCallback } from '../../../server/data/clients/write-lane.ts'
import { MovingCluster, WAIT_OPTIONS, wordsOf } from '../../support/moving-cluster.ts'
import { encodeRequest, type RedisWire } from '../../support/redis-wire.ts'

/** A script that sets `b` without naming it in KEYS. The number of its KEYS must follow. */
const SET_UNDECLARED = 'EVAL return(redis.call("SET","b","2"))'
const CONNECTION_LOST = { type: 'failure', code: 'CONNECTION_LOST', message: 'lost' } as const

// The servers are named by their role in the first chain, which owns the keys `b` and `c`. The second chain
// owns `a` and `d`.
const HEAD = 'n1'
const TAIL = 'n2'
const OUTSIDER = 'n3'
const SERVERS = [HEAD, TAIL, OUTSIDER]
const SECOND_CHAIN = 'c1'

let cluster: MovingCluster
/** Another client, which tracks nothing. */
let other: RedisWire

beforeEach(async () => {
  cluster = await MovingCluster.start(
    [
      [[HEAD, TAIL], [[0, 8191]]],
      [[OUTSIDER, TAIL], [[8192, 16_383]]],
    ],
    'proxy',
  )
  other = await cluster.connect(HEAD)
  for (const key of ['a', 'b']) await other.ask('SET', key, '1')
})
afterEach(async () => {
  vi.restoreAllMocks()
  await cluster.close()
})

/** Returns the Redis listener of a server. */
const listenerOf = (id: string) => cluster.node(id).listeners.proxy
const textOf = (bytes: string) => wordsOf(bytes).join(' ')

/** Sends a pipeline, and returns all that arrives before the reply to a PING at its end. */
async function send(wire: RedisWire, requests: string): Promise<string> {
  wire.send(Buffer.concat(`${requests}; PING`.split('; ').map((one) => encodeRequest(one.trim().split(' ')))))
  const received: string[] = []
  while (received.at(-1) !== '+PONG' && !wire.closed) received.push(textOf(await wire.reply()))
  return received.slice(0, -1).join('; ')
}

/**
 * Opens a connection to the server `id` that has cached `a` and `b`. No timer of that server invalidates
 * anything. `mode` holds the options of CLIENT TRACKING ON, and `protocol` is the version of RESP.
 */
async function openTrackingClient(id: string, mode = '', { protocol = 3 } = {}): Promise<RedisWire> {
  const { changes, tracking } = listenerOf(id)
  vi.spyOn(tracking, 'onTick').mockReturnValue()
  const wire = await cluster.connect(id)
  await send(wire, `HELLO ${protocol}; CLIENT TRACKING ON ${mode}`)
  // Wait until the server follows the feeds of both chains. Until then, every version counts as passed.
  await vi.waitUntil(() => !['a', 'b'].some((key) => changes.hasPassed(asKey(key), Infinity)), WAIT_OPTIONS)
  await send(wire, mode === 'OPTIN' ? 'CLIENT CACHING YES; MGET a b' : 'MGET a b')
  return wire
}

/** Hides all changes from the tracking of a server, as if its feed were far behind. */
const stopFeed = (id: string) => vi.spyOn(listenerOf(id).tracking, 'onChanges').mockReturnValue()

/** Returns a function that waits until the feed has reported this many changes from now on. */
function countChanges(id: string): (count: number) => Promise<unknown> {
  const { mock } = vi.spyOn(listenerOf(id).tracking, 'onChanges')
  return (count) => vi.waitUntil(() => mock.calls.flat(2).length >= count, WAIT_OPTIONS)
}

/** Lets `intercept` replace the callback of each write of the next connection to the server `id`. */
function interceptResults(id: string, intercept: (done: WriteCallback) => WriteCallback): void {
  const { store } = listenerOf(id)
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
  { where: 'the head', id: HEAD, mode: '' },
  { where: 'the tail', id: TAIL, mode: 'OPTIN' },
  { where: 'a server outside the chain', id: OUTSIDER, mode: 'BCAST' },
])('while the feed is behind at $where, with the tracking mode $mode', ({ id, mode }) => {
  test.each([
    { requests: 'SET b 2', expected: '+OK; invalidate b' },
    { requests: 'GETDEL b', expected: '1; invalidate b' },
    { requests: 'PEXPIREAT b 1', expected: ':1; invalidate b' },
    { requests: 'INCR b; INCR a', expected: ':2; invalidate b; :2; invalidate a' },
    { requests: 'MULTI; GET b; INCR b; EXEC', expected: '+OK; +QUEUED; +QUEUED; 1 :2; invalidate b' },
    { requests: `${SET_UNDECLARED} 0`, expected: '+OK; invalidate b' },
    { requests: 'DEL b a', expected: ':2; invalidate b; invalidate a' },
    { requests: 'FLUSHDB', expected: '+OK; invalidate _' },
  ])('$requests is followed by its invalidation', async ({ requests, expected }) => {
    const wire = await openTrackingClient(id, mode)
    stopFeed(id)
    expect(await send(wire, requests)).toBe(expected)
  })

  test.each([
    { change: 'INCR b', request: 'WATCH b', expected: 'invalidate b; +OK' },
    { change: 'DEL b', request: 'WATCH b', expected: 'invalidate b; +OK' },
    { change: 'DEL b', request: 'DEL b', expected: 'invalidate b; :0' },
    { change: 'INCR b', request: 'SET b 3 NX', expected: 'invalidate b; _' },
  ])("another client's $change is reported before the reply to $request", async (row) => {
    const wire = await openTrackingClient(id, mode)
    stopFeed(id)
    await send(other, row.change)
    expect(await send(wire, row.request)).toBe(row.expected)
  })
})

test('WATCH does not invalidate an unchanged key, and an aborted EXEC invalidates in spite of NOLOOP', async () => {
  const wire = await openTrackingClient(TAIL, 'NOLOOP')
  stopFeed(TAIL)
  expect(await send(wire, 'WATCH b')).toBe('+OK')
  await send(other, 'INCR b')
  expect(await send(wire, 'MULTI; INCR b; EXEC')).toBe('+OK; +QUEUED; invalidate b; _')
})

// The connection to the chain is lost during each write, so the write may have happened: the reply is
// UNCERTAIN. If the server cannot know which keys the request has changed, it invalidates all.
test.each([
  { request: 'SET b 2', invalidated: 'b' },
  { request: 'DEL b a', invalidated: 'b' }, // the part for `a` is never sent
  { request: `${SET_UNDECLARED} 1 c`, invalidated: '_' },
  { request: 'FLUSHALL', invalidated: '_' },
])('the UNCERTAIN reply to $request and its invalidation are sent in one socket write', async (row) => {
  interceptResults(TAIL, (done) => () => done(CONNECTION_LOST))
  const wire = await openTrackingClient(TAIL)
  interceptResults(TAIL, (done) => () => done(CONNECTION_LOST)) // FLUSHALL has a lane of its own
  stopFeed(TAIL)
  const written = recordSocketWrites()
  await wire.ask(...row.request.split(' '))
  expect(written).toContainEqual(expect.stringMatching(`^-UNCERTAIN .* invalidate ${row.invalidated}$`))
})

// With NOLOOP, a client gets no invalidations for its own changes.
test.each([
  { mode: '', expected: ':2; invalidate b' },
  { mode: 'BCAST', expected: ':2; invalidate b' },
  { mode: 'NOLOOP', expected: ':2' },
  { mode: 'BCAST NOLOOP', expected: ':2' },
])(
  "the client's own change is recognised although the feed reports it before the result: $mode",
  async ({ mode, expected }) => {
    const untilChanges = countChanges(TAIL)
    // The result of the write waits until the feed has reported its change.
    interceptResults(TAIL, (done) => (result) => void untilChanges(1).then(() => done(result)))
    expect(await send(await openTrackingClient(TAIL, mode), 'INCR b')).toBe(expected)
  },
)

test.each(SERVERS)('NOLOOP hides all writes of a pipeline at %s, and no others', async (id) => {
  const wire = await openTrackingClient(id, 'NOLOOP')
  const untilChanges = countChanges(id)
  expect(await send(wire, 'INCR b; INCR b; INCR b')).toBe(':2; :3; :4')
  await untilChanges(3)
  expect(await send(wire, 'ECHO quiet')).toBe('quiet') // no invalidation has arrived before this reply
  await send(other, 'INCR b')
  expect(textOf(await wire.reply())).toBe('invalidate b')
})

/**
 * A client with NOLOOP sends a SETNX of `b`, which changes nothing because `b` exists. Another client changes
 * `b` while the result of the SETNX is held back. Until that result, the change could be the client's own.
 *
 * @returns the next message that the client gets, and a function that releases the result.
 */
async function changeKeyDuringWrite() {
  const heldResults: (() => void)[] = []
  interceptResults(TAIL, (done) => (result) => void heldResults.push(() => done(result)))
  const wire = await openTrackingClient(TAIL, 'NOLOOP')
  const untilChanges = countChanges(TAIL)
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
  const { changes, tracking } = listenerOf(TAIL)
  // The feed must not count as silent, because that would invalidate all keys.
  vi.spyOn(changes, 'unconfirmedMs').mockReturnValue(0)
  vi.mocked(tracking.onTick).mockRestore()
  cluster.skip(1000)
  expect(await nextMessage).toBe('invalidate b')
})

test('a key that changes between the parts of an MGET is invalidated after the whole reply', async () => {
  const wire = await openTrackingClient(TAIL)
  const untilChanges = countChanges(TAIL)
  const { store } = listenerOf(TAIL)
  const read = store.read.bind(store)
  // The part for `c` is read first. Hold back the part for `d` until a change of `c` is reported.
  vi.spyOn(store, 'read').mockImplementation((chain, command, done) =>
    read(chain, command, async (result) => {
      if (chain === SECOND_CHAIN && command.type === 'call')
        await Promise.all([send(other, 'SET c 1'), untilChanges(1)])
      done(result)
    }),
  )
  expect(await send(wire, 'MGET c d')).toBe('_ _; invalidate c')
})

test('a redirected invalidation is sent before the reply, and again after a reply with an old value', async () => {
  // `target` is the connection that receives the invalidations of `wire`.
  const target = await cluster.connect(HEAD)
  const clientId = (await target.ask('CLIENT', 'ID')).slice(1, -2) // without `:` and the line end
  await target.ask('SUBSCRIBE', '__redis__:invalidate')
  const wire = await openTrackingClient(HEAD, `REDIRECT ${clientId}`, { protocol: 2 })
  await target.ask('PING')
  stopFeed(HEAD)
  const written = recordSocketWrites()
  const invalidation = 'message __redis__:invalidate b'

  await wire.ask('INCR', 'b')
  const [request, afterRequest, reply] = written
  expect({ request, afterRequest, reply }).toEqual({
    request: 'INCR b',
    afterRequest: invalidation,
    reply: ':2',
  })

  // The reply to this transaction, `2 :3`, has the value from before its own write.
  await send(wire, 'MULTI; GET b; INCR b; EXEC')
  await expect
    .poll(() => written.join('; '), WAIT_OPTIONS)
    .toMatch(new RegExp(`${invalidation}; .*2 :3.*; ${invalidation}$`))
})

test('node-redis loses no increment with its cache, alone or under WATCH', async () => {
  const rounds = 30
  let committedCount = 0
  const incrementAt = async (id: string) => {
    const url = `redis://127.0.0.1:${listenerOf(id).port}`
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

  await Promise.all(SERVERS.map(incrementAt))

  for (const id of SERVERS) expect(await send(other, `GET own-${id}`), id).toBe(`${rounds}`)
  expect(await send(other, 'GET c')).toBe(`${committedCount}`)
})
