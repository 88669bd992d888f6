/**
 * Tests the coordinator client against fake members of an ensemble, whose replies each test writes by hand. A
 * reply carries the xid, which names its request, and a zxid. `connection.next(type)` fails if the client's
 * next request has another type. A name in parentheses in a title is that of an invariant.
 */

import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type {
  CoordinatorClient,
  CoordinatorOptions,
  CoordinatorState,
} from '../../../client/coordinator/api.ts'
import { coordinator } from '../../../client/coordinator/client.ts'
import { CoordinatorError } from '../../../client/coordinator/errors.ts'
import { createNodePlatform } from '../../../client/coordinator/node-platform.ts'
import { openCoordinatorClient } from '../../../client/coordinator/session-client.ts'
import { acquireLock } from '../../../client/recipes/lock.ts'
import { ZK_ERRORS, type ZkErrorName } from '../../../protocol/zookeeper/errors.ts'
import {
  ACL_PERMISSION_BITS,
  ANY_VERSION,
  CREATE_FLAGS,
  type OpName,
  WATCH_EVENT_TYPES,
  type ZkResponse,
} from '../../../protocol/zookeeper/ops.ts'
import { encodeReply, encodeSessionRefusal } from '../../../protocol/zookeeper/packets.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { bytes, type FakeConnection, FakeMember, PASSWORD, stat, text } from './fake-member.ts'

useCountedTime()

/** ZooKeeper reserves this xid for setting watches again. */
const SET_WATCHES_XID = -8
/** A client sends this session id to ask for a new session. */
const NO_SESSION = 0n
/** A member says that a session has expired by answering the first packet with a timeout of 0 or less. */
const SESSION_EXPIRED = { timeoutMs: 0, sessionId: NO_SESSION }
/** The zxid of every reply for which a test names no other. */
const ZXID = 9

let members: FakeMember[]
let clients: CoordinatorClient[]
beforeEach(async () => {
  members = [await FakeMember.listen()]
  clients = []
})
afterEach(async () => {
  for (const member of members) await member.close()
  for (const client of clients) await client.close()
})

const firstMember = () => members[0] as FakeMember
function open(options: Partial<CoordinatorOptions> = {}): CoordinatorClient {
  const client = coordinator({
    servers: members.map(({ address }) => address),
    sessionTimeoutMs: 4_000,
    ...options,
  })
  clients.push(client)
  return client
}
const untilState = (client: CoordinatorClient, state: CoordinatorState) =>
  new Promise<void>((resolve) => {
    if (client.state === state) resolve()
    const stop = client.onState((newState) => {
      if (newState !== state) return
      stop()
      resolve()
    })
  })
const errorWithCode = (code: string, more: object = {}) => expect.objectContaining({ code, ...more })

/** Answers the client's next request, which must have the type of the response. */
async function replyToNext(connection: FakeConnection, response: ZkResponse, { zxid = ZXID } = {}) {
  const { xid } = await connection.next<OpName>(response.type)
  connection.reply(xid, zxid, response)
}

/** Answers the client's next request, which must have this type, with an error. */
async function failNext(connection: FakeConnection, type: OpName, error: ZkErrorName, { zxid = ZXID } = {}) {
  const { xid } = await connection.next(type)
  connection.fail(xid, zxid, error)
}

const refuseLogin = (connection: FakeConnection) => failNext(connection, 'auth', 'AuthFailed', { zxid: 0 })

test('a client with an invalid address or chroot cannot be opened', () => {
  expect(() => open({ servers: '' })).toThrow(errorWithCode('BAD_ARGUMENTS'))
  expect(() => open({ servers: 'a:b' })).toThrow(errorWithCode('BAD_ARGUMENTS'))
  expect(() => open({ chroot: 'x' })).toThrow(errorWithCode('BAD_ARGUMENTS'))
})

describe('the first packet', () => {
  test.each([
    { answer: 'with', short: false },
    { answer: 'without', short: true },
  ])('asks for a new session, and an answer $answer the read-only flag is understood', async ({ short }) => {
    const client = open()
    const connection = await firstMember().accept({ timeoutMs: 5_000, sessionId: -5n, short })
    const request = await connection.connectRequest
    expect(request).toMatchObject({
      sessionId: NO_SESSION,
      lastZxidSeen: 0,
      timeoutMs: 4_000,
      protocolVersion: 0,
    })
    expect(request.password).toEqual(new Uint8Array(16))
    await untilState(client, 'connected')
    expect(client.session).toEqual({ sessionId: -5n, timeoutMs: 5_000, lastZxid: 0 })
    connection.destroy()
  })

  test('may be answered byte by byte', async () => {
    const client = open()
    const connection = await firstMember().connections.next()
    await connection.connectRequest
    const responseInHex = {
      length: '00000025',
      protocolVersion: '00000000',
      timeoutMs: '00002710',
      sessionId: '01000041ff3d0000',
      passwordLength: '00000010',
      password: '99d117fcb2e514709f845c434b9ac187',
      readOnly: '00',
    }
    const whole = Buffer.from(Object.values(responseInHex).join(''), 'hex')
    for (const byte of whole) connection.write(Uint8Array.of(byte))
    await untilState(client, 'connected')
    expect(client.session.sessionId).toBe(0x01000041ff3d0000n)
  })
})

describe('requests', () => {
  test('are pipelined and answered in call order (SessionFifo)', async () => {
    const client = open()
    const done: string[] = []
    const all = [
      client
        .create('/a', 'one', { ephemeral: true, sequential: true })
        .then((path) => done.push(`created ${path}`)),
      client.setData('/b', bytes('two'), 4).then(({ version }) => done.push(`set version ${version}`)),
      client.getData('/b').then(({ data }) => done.push(`get ${text(data)}`)),
      client.exists('/c').then((found) => done.push(`exists ${found}`)),
      client.getChildren('/').then((names) => done.push(`children ${names.join()}`)),
      client.delete('/d').then(() => done.push('deleted')),
      client.sync().then(() => done.push('synced')),
    ]
    const connection = await firstMember().accept()
    const create = await connection.next('create')
    expect(create.request).toMatchObject({
      path: '/a',
      flags: CREATE_FLAGS.ephemeralSequential,
      acl: [{ perms: ACL_PERMISSION_BITS.all }],
    })
    const set = await connection.next('setData')
    expect(set.request).toMatchObject({ path: '/b', version: 4 })
    const get = await connection.next('getData')
    const exists = await connection.next('exists')
    const children = await connection.next('getChildren')
    const remove = await connection.next('delete')
    const sync = await connection.next('sync')
    expect(remove.request.version).toBe(ANY_VERSION)

    // Each write raises the zxid, and each read repeats it.
    const zxidAfter = { create: 10, set: 11, remove: 12 }
    connection.inOnePiece(() => {
      connection.reply(create.xid, zxidAfter.create, { type: 'create', path: '/a0000000007' })
      connection.reply(set.xid, zxidAfter.set, { type: 'setData', stat: stat(5) })
      connection.reply(get.xid, zxidAfter.set, { type: 'getData', data: bytes('two'), stat: stat(5) })
      connection.fail(exists.xid, zxidAfter.set, 'NoNode')
      connection.reply(children.xid, zxidAfter.set, { type: 'getChildren', children: ['a', 'b'] })
      connection.reply(remove.xid, zxidAfter.remove, { type: 'delete' })
      connection.reply(sync.xid, zxidAfter.remove, { type: 'sync', path: '/' })
    })
    await Promise.all(all)
    expect(done).toEqual([
      'created /a0000000007',
      'set version 5',
      'get two',
      'exists null',
      'children a,b',
      'deleted',
      'synced',
    ])
    expect(client.session.lastZxid).toBe(zxidAfter.remove)
  })

  test('fail with named error codes', async () => {
    const client = open()
    const connection = await firstMember().accept()
    for (const [zkError, code] of [
      ['NoNode', 'NO_NODE'],
      ['NodeExists', 'NODE_EXISTS'],
      ['BadVersion', 'BAD_VERSION'],
      ['NotEmpty', 'NOT_EMPTY'],
      ['SessionExpired', 'SESSION_EXPIRED'],
      ['ApiError', 'SERVER_ERROR'],
    ] as const) {
      const failing = client.setData('/x', null)
      await failNext(connection, 'setData', zkError)
      await expect(failing).rejects.toEqual(errorWithCode(code))
      await expect(failing).rejects.toBeInstanceOf(CoordinatorError)
    }
  })

  test('multi returns the result of each step, or the failing step’s code and position', async () => {
    const client = open()
    const connection = await firstMember().accept()
    const good = client.multi([
      { type: 'check', path: '/a', version: 2 },
      { type: 'create', path: '/b', data: 'x', ephemeral: true },
      { type: 'setData', path: '/c', data: 'y' },
      { type: 'delete', path: '/d', version: 1 },
    ])
    const asked = await connection.next('multi')
    expect(asked.request.ops.map((op) => op.type)).toEqual(['check', 'create', 'setData', 'delete'])
    connection.reply(asked.xid, ZXID, {
      type: 'multi',
      results: [
        { type: 'check' },
        { type: 'create', path: '/b' },
        { type: 'setData', stat: stat(3) },
        { type: 'delete' },
      ],
    })
    // A check and a delete have no result.
    expect(await good).toEqual([null, { path: '/b' }, { stat: stat(3) }, null])

    const bad = client.multi([
      { type: 'check', path: '/a', version: 2 },
      { type: 'delete', path: '/d' },
      { type: 'delete', path: '/e' },
    ])
    const badRequest = await connection.next('multi')
    // The second step fails. ZooKeeper reports `RuntimeInconsistency` for each step after it.
    const errors = [ZK_ERRORS.Ok, ZK_ERRORS.BadVersion, ZK_ERRORS.RuntimeInconsistency]
    connection.reply(badRequest.xid, ZXID, {
      type: 'multi',
      results: errors.map((err) => ({ type: 'error', err })),
    })
    await expect(bad).rejects.toEqual(errorWithCode('BAD_VERSION', { index: 1 }))
  })

  test('get the chroot added to their paths, and removed from the paths in replies', async () => {
    const client = coordinator({ servers: `${firstMember().address}/app/` })
    clients.push(client)
    const events: string[] = []
    const created = client.create('/x', null)
    const read = client.getChildren('/', { watch: ({ path, type }) => events.push(`${type} ${path}`) })
    const connection = await firstMember().accept()
    const create = await connection.next('create')
    expect(create.request).toMatchObject({ path: '/app/x', data: null })
    connection.reply(create.xid, ZXID, { type: 'create', path: '/app/x' })
    const children = await connection.next('getChildren')
    expect(children.request).toMatchObject({ path: '/app', watch: true })
    connection.reply(children.xid, ZXID, { type: 'getChildren', children: [] })
    expect(await created).toBe('/x')
    await read
    connection.notify(WATCH_EVENT_TYPES.childrenChanged, '/app')
    await expect.poll(() => events).toEqual(['children-changed /'])
  })

  test('with a relative path or too large a version are refused before there is a session', async () => {
    await expect(open().getData('x')).rejects.toEqual(errorWithCode('BAD_ARGUMENTS'))
    // Truncated to the protocol's signed 32 bits, this number would be -1, which means "any version".
    await expect(open().setData('/x', null, 2 ** 32 - 1)).rejects.toEqual(errorWithCode('BAD_ARGUMENTS'))
  })

  test('with invalid arguments return a rejected promise, and do not throw', async () => {
    const client = open()
    const unknownOption = { unknown: true } as never
    // Each call has a relative path or an unknown option.
    const calls = [
      client.create('x', null),
      client.ensurePath('/x', unknownOption),
      client.delete('x'),
      client.exists('x'),
      client.getData('x'),
      client.setData('x', null),
      client.getChildren('x'),
      client.reconfig(unknownOption),
      client.sync('x'),
      client.multi([{ type: 'delete', path: 'x' }]),
      client.addWatch('x', () => {}),
      client.getAcl('x'),
      client.setAcl('x', []),
      client.whoAmI(unknownOption),
      client.getEphemerals('x'),
      client.getAllChildrenNumber('x'),
    ]
    await Promise.all(calls.map((call) => expect(call).rejects.toEqual(errorWithCode('BAD_ARGUMENTS'))))
  })

  test('name the path without the chroot if an option of a read is invalid', async () => {
    const read = open({ chroot: '/app' }).getData('/x', { unknown: true } as never)
    await expect(read).rejects.toThrow('reading /x: ')
  })
})

describe('connections', () => {
  test('after a break, a sent request is indefinite, and the session resumes at its last zxid (ZxidMonotone)', async () => {
    const client = open()
    const firstConnection = await firstMember().accept({ sessionId: 77n })
    const reading = client.getData('/a')
    await replyToNext(firstConnection, { type: 'getData', data: null, stat: stat() }, { zxid: 42 })
    await reading
    const lost = client.setData('/a', 'x')
    await firstConnection.next('setData')
    firstConnection.destroy()
    await expect(lost).rejects.toEqual(errorWithCode('CONNECTION_LOSS', { outcome: 'indefinite' }))

    const later = client.setData('/a', 'y')
    const secondConnection = await firstMember().accept({ sessionId: 77n })
    expect(await secondConnection.connectRequest).toMatchObject({
      sessionId: 77n,
      lastZxidSeen: 42,
      password: PASSWORD,
    })
    await replyToNext(secondConnection, { type: 'setData', stat: stat(1) }, { zxid: 43 })
    expect((await later).version).toBe(1)
  })

  test('after a break, the watches that have not fired are set again before any other request', async () => {
    const client = open()
    const firstConnection = await firstMember().accept()
    const events: string[] = []
    const watch = ({ type, path }: { type: string; path: string }) => events.push(`${type} ${path}`)
    const asked = [
      client.getData('/data', { watch }),
      client.exists('/there', { watch }),
      client.exists('/missing', { watch }),
      client.getChildren('/dir', { watch }),
    ]
    await replyToNext(firstConnection, { type: 'getData', data: null, stat: stat() })
    await replyToNext(firstConnection, { type: 'exists', stat: stat() })
    await failNext(firstConnection, 'exists', 'NoNode')
    await replyToNext(firstConnection, { type: 'getChildren', children: [] })
    await Promise.all(asked)
    // This watch fires, so it is not set again.
    firstConnection.notify(WATCH_EVENT_TYPES.dataChanged, '/there')
    await expect.poll(() => events).toEqual(['data-changed /there'])

    firstConnection.destroy()
    await untilState(client, 'disconnected')
    const next = client.exists('/later')
    const secondConnection = await firstMember().accept()
    const { xid, request } = await secondConnection.next('setWatches')
    expect(xid).toBe(SET_WATCHES_XID)
    expect(request).toMatchObject({
      relativeZxid: ZXID,
      data: ['/data'],
      exist: ['/missing'],
      child: ['/dir'],
    })

    // A watch that was set again fires, too, and is then left out on the third connection.
    secondConnection.notify(WATCH_EVENT_TYPES.created, '/missing')
    secondConnection.reply(SET_WATCHES_XID, ZXID, { type: 'setWatches' })
    await failNext(secondConnection, 'exists', 'NoNode')
    await next
    expect(events).toEqual(['data-changed /there', 'created /missing'])

    secondConnection.destroy()
    const thirdConnection = await firstMember().accept()
    expect((await thirdConnection.next('setWatches')).request).toMatchObject({
      data: ['/data'],
      exist: [],
      child: ['/dir'],
    })
  })

  test('a watch event comes before the reply that reflects a later state (WatchBeforeRead)', async () => {
    const client = open()
    const connection = await firstMember().accept()
    const order: string[] = []
    const reading = client.getData('/a', { watch: () => order.push('event') })
    await replyToNext(connection, { type: 'getData', data: null, stat: stat() })
    await reading
    const writing = client.setData('/a', 'x').then(() => order.push('reply'))
    const { xid } = await connection.next('setData')
    connection.notify(WATCH_EVENT_TYPES.dataChanged, '/a')
    connection.reply(xid, ZXID, { type: 'setData', stat: stat(1) })
    await writing
    expect(order).toEqual(['event', 'reply'])
  })

  test.each([
    [
      'a reply out of order',
      (xid: number) => encodeReply({ xid: xid + 1, zxid: 1, err: 0 }, { type: 'delete' }),
    ],
    ['a reply with an unknown xid', () => encodeReply({ xid: 999, zxid: 1, err: 0 }, null)],
    [
      'a reply that lacks its fields',
      (xid: number) => encodeReply({ xid, zxid: 1, err: 0 }, { type: 'ping' }),
    ],
    ['an invalid length', () => Uint8Array.of(0xff, 0xff, 0xff, 0)],
  ])('%s ends the connection, and its requests fail with CONNECTION_LOSS', async (_, answer) => {
    const client = open()
    const connection = await firstMember().accept()
    const asked = [client.getData('/a'), client.getData('/b')]
    const settled = Promise.allSettled(asked)
    const { xid } = await connection.next('getData')
    connection.write(answer(xid))
    await connection.closed
    for (const result of await settled)
      expect(result).toMatchObject({ reason: errorWithCode('CONNECTION_LOSS') })
    await firstMember().accept()
    await untilState(client, 'connected')
  })

  test('a request reaches the member that is up, and fails as definite if all members are down', async () => {
    members.push(await FakeMember.listen())
    const [deadMember, livingMember] = members as [FakeMember, FakeMember]
    const servers = [deadMember.address, livingMember.address]
    await deadMember.close()
    const client = open({ servers })
    const waiting = client.delete('/a')
    const connection = await livingMember.accept()
    await replyToNext(connection, { type: 'delete' })
    await waiting
    const gone = members.splice(0)
    for (const member of gone) await member.close()
    await untilState(client, 'disconnected')
    await expect(client.delete('/b')).rejects.toEqual(
      errorWithCode('CONNECTION_LOSS', { outcome: 'definite' }),
    )
  })
})

describe('liveness', () => {
  test('pings the member while the connection is idle', async () => {
    open({ sessionTimeoutMs: 300 })
    const connection = await firstMember().accept()
    await expect.poll(() => connection.pings).toBeGreaterThan(3)
  })

  test('closes the connection to a silent member, and resumes its session on a new one', async () => {
    const sessionTimeoutMs = 300
    const client = open({ sessionTimeoutMs })
    firstMember().answersPings = false
    const firstConnection = await firstMember().accept({ sessionId: 5n })
    const startedAt = performance.now()
    await firstConnection.closed
    // The client does not give up early: more than half of the session's timeout has passed.
    expect(performance.now() - startedAt).toBeGreaterThan(sessionTimeoutMs / 2)
    expect(firstConnection.pings).toBeGreaterThan(0)
    firstMember().answersPings = true
    const secondConnection = await firstMember().accept({ sessionId: 5n })
    expect((await secondConnection.connectRequest).sessionId).toBe(5n)
    await untilState(client, 'connected')
  })

  test('connects again if a member never answers the first packet', async () => {
    const client = open({ sessionTimeoutMs: 300 })
    const unanswered = await firstMember().connections.next()
    await unanswered.closed
    await firstMember().accept()
    await expect.poll(() => client.state).toBe('connected')
  })
})

describe('an expired session', () => {
  test('fails all requests, and a new session is opened on demand', async () => {
    const client = open()
    const events: string[] = []
    const firstConnection = await firstMember().accept({ sessionId: 8n })
    const watched = client.exists('/x', { watch: () => events.push('fired') })
    await failNext(firstConnection, 'exists', 'NoNode')
    await watched
    firstConnection.destroy()
    await untilState(client, 'disconnected')
    const waiting = client.delete('/a')
    const refused = expect(waiting).rejects.toEqual(errorWithCode('SESSION_EXPIRED', { outcome: 'definite' }))
    await firstMember().accept(SESSION_EXPIRED)
    await refused
    expect(client.state).toBe('expired')
    await expect(client.delete('/a')).rejects.toEqual(errorWithCode('SESSION_EXPIRED'))

    client.renew()
    const later = client.delete('/b')
    const secondConnection = await firstMember().accept({ sessionId: 9n })
    expect(await secondConnection.connectRequest).toMatchObject({ sessionId: NO_SESSION, lastZxidSeen: 0 })
    await replyToNext(secondConnection, { type: 'delete' })
    await later
    expect(events).toEqual([]) // the watch of the old session is not called
  })

  test('is followed by a new one at once with `renewExpired`', async () => {
    const client = open({ renewExpired: true })
    const states: CoordinatorState[] = []
    client.onState((state) => states.push(state))
    const firstConnection = await firstMember().accept()
    firstConnection.destroy()
    await firstMember().accept({ ...SESSION_EXPIRED, timeoutMs: -1 })
    const secondConnection = await firstMember().accept()
    expect((await secondConnection.connectRequest).sessionId).toBe(NO_SESSION)
    await untilState(client, 'connected')
    expect(states).toEqual(['connected', 'disconnected', 'expired', 'connecting', 'connected'])
  })
})

describe('subscriptions', () => {
  test('watchData follows a znode through absence, creation, change, a lost connection and a lost session', async () => {
    const client = open({ renewExpired: true })
    const seen: (string | null)[] = []
    const stop = client.watchData('/a', (znode) => seen.push(znode && text(znode.data)))
    const firstConnection = await firstMember().accept()
    // A failed `getData` sets no watch, so the client waits for the znode with `exists`.
    await failNext(firstConnection, 'getData', 'NoNode')
    await failNext(firstConnection, 'exists', 'NoNode')
    await expect.poll(() => seen).toEqual([null])

    firstConnection.notify(WATCH_EVENT_TYPES.created, '/a')
    await replyToNext(firstConnection, { type: 'getData', data: bytes('v1'), stat: stat() })
    await expect.poll(() => seen).toEqual([null, 'v1'])

    // The connection breaks before the read that follows a change is answered.
    firstConnection.notify(WATCH_EVENT_TYPES.dataChanged, '/a')
    await firstConnection.next('getData')
    firstConnection.destroy()
    const secondConnection = await firstMember().accept()
    await replyToNext(secondConnection, { type: 'getData', data: bytes('v2'), stat: stat() })
    await expect.poll(() => seen).toEqual([null, 'v1', 'v2'])

    // The session expires, and the client reads again in its new one.
    secondConnection.destroy()
    await firstMember().accept(SESSION_EXPIRED)
    const thirdConnection = await firstMember().accept()
    await replyToNext(thirdConnection, { type: 'getData', data: bytes('v3'), stat: stat() })
    await expect.poll(() => seen).toEqual([null, 'v1', 'v2', 'v3'])

    // After the stop, an event causes no read: the next request is the sync.
    stop()
    thirdConnection.notify(WATCH_EVENT_TYPES.dataChanged, '/a')
    const synced = client.sync()
    await replyToNext(thirdConnection, { type: 'sync', path: '/' })
    await synced
    expect(seen).toEqual([null, 'v1', 'v2', 'v3'])
  })

  test('watchChildren reads again after each change, and reports the names in sorted order', async () => {
    const client = open()
    const seen: (readonly string[] | null)[] = []
    client.watchChildren('/d', (names) => seen.push(names))
    const connection = await firstMember().accept()
    await replyToNext(connection, { type: 'getChildren', children: ['b', 'a'] })
    await expect.poll(() => seen).toEqual([['a', 'b']])

    connection.notify(WATCH_EVENT_TYPES.childrenChanged, '/d')
    await replyToNext(connection, { type: 'getChildren', children: ['c'] })
    connection.notify(WATCH_EVENT_TYPES.childrenChanged, '/d')
    await replyToNext(connection, { type: 'getChildren', children: [] })
    await expect.poll(() => seen).toEqual([['a', 'b'], ['c'], []])
  })

  test('an exception in a callback is passed to `onBug` of the platform', async () => {
    const bugs: unknown[] = []
    const client = openCoordinatorClient(
      { servers: firstMember().address },
      { ...createNodePlatform(null), onBug: (error) => bugs.push(error) },
    )
    clients.push(client)
    const connection = await firstMember().accept()
    const error = new Error('thrown by the application')
    client.watchChildren('/d', () => {
      throw error
    })
    await replyToNext(connection, { type: 'getChildren', children: [] })
    await expect.poll(() => bugs).toEqual([error])
  })
})

describe('close', () => {
  test('leaves the outcome of a sent but unanswered write unknown', async () => {
    const client = open()
    const connection = await firstMember().accept()
    const written = client.setData('/a', 'x')
    const outcome = expect(written).rejects.toEqual(errorWithCode('CLOSED', { outcome: 'indefinite' }))
    await connection.next('setData')
    await client.close()
    await outcome
    await expect(client.setData('/a', 'y')).rejects.toEqual(errorWithCode('CLOSED', { outcome: 'definite' }))
  })

  test('ends the session, and refuses later requests', async () => {
    const client = open()
    const connection = await firstMember().accept()
    await untilState(client, 'connected')
    const closing = client.close()
    const { xid } = await connection.next('closeSession')
    connection.reply(xid, ZXID, { type: 'closeSession' })
    await closing
    await connection.closed
    expect(client.state).toBe('closed')
    await expect(client.getData('/a')).rejects.toEqual(errorWithCode('CLOSED'))
  })

  test('does not wait for a member that has not answered the first packet', async () => {
    const client = open()
    await firstMember().connections.next()
    await client.close()
    expect(client.state).toBe('closed')
  })
})

test('the first attempt at each address times out after a second, and the second round waits longer', async () => {
  // No connection ever opens, and the test fires the timeouts of the attempts by hand.
  const deadlines: { ms: number; fire: () => void }[] = []
  const real = createNodePlatform(null)
  const client = openCoordinatorClient(
    { servers: 'a:1,b:1,c:1', sessionTimeoutMs: 30_000 },
    {
      ...real,
      dial: () => ({ write() {}, destroy() {} }),
      timers: {
        ...real.timers,
        after(ms, fire) {
          deadlines.push({ ms, fire })
          return { cancel() {} }
        },
      },
    },
  )
  const call = client.exists('/').catch((error: unknown) => error)
  for (let i = 0; i < 3; i++) deadlines[i]?.fire()
  // In the second round, each of the three addresses gets a third of the session's timeout.
  expect(deadlines.map(({ ms }) => ms)).toEqual([1000, 1000, 1000, 10_000])
  await client.close()
  expect(await call).toEqual(errorWithCode('CLOSED'))
})

test('if a member of another ensemble refuses the login, the client logs in at the next one with a new session', async () => {
  members.push(await FakeMember.listen())
  const [foreignMember, ownMember] = members as [FakeMember, FakeMember]
  const client = openCoordinatorClient(
    { servers: [foreignMember.address, ownMember.address], auth: [{ scheme: 'digest', auth: 'ann:secret' }] },
    { ...createNodePlatform(null), random: () => 0 }, // the client dials the first address first
  )
  clients.push(client)
  const foreign = await foreignMember.accept({ sessionId: 0x666n })
  await refuseLogin(foreign)
  foreign.destroy()
  const own = await ownMember.accept()
  expect((await own.connectRequest).sessionId).toBe(NO_SESSION)
  own.write(encodeReply({ xid: (await own.next('auth')).xid, zxid: 0, err: 0 }, null))
  await untilState(client, 'connected')
})

test('a login fails if both members refuse it', async () => {
  members.push(await FakeMember.listen())
  const login = open().addAuth('digest', 'ann:wrong')
  await Promise.all([
    expect(login).rejects.toEqual(errorWithCode('AUTH_FAILED')),
    ...members.map(async (member) => refuseLogin(await member.accept())),
  ])
})

test.each([
  ['serves only admins', encodeSessionRefusal()],
  ['speaks TLS', Uint8Array.of(0x15, 3, 3, 0, 2, 2, 70)],
])(
  'a member that %s fails a recipe with the reason, but only before the first session',
  async (reason, refusal) => {
    const refuseNext = async () => (await firstMember().connections.next()).write(refusal)
    const client = open()
    const message = expect.stringMatching(new RegExp(`${reason}.*--zookeeper-apps`))
    await Promise.all([
      expect(acquireLock(client, '/lock')).rejects.toEqual(errorWithCode('AUTH_FAILED', { message })),
      refuseNext(),
    ])
    const connection = await firstMember().accept()
    await untilState(client, 'connected')
    connection.destroy()
    await untilState(client, 'disconnected')
    await Promise.all([
      expect(client.exists('/')).rejects.toEqual(errorWithCode('CONNECTION_LOSS')),
      refuseNext(),
    ])
  },
)
