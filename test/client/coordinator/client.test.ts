/**
 * Tests the ZooKeeper client against fake members of an ensemble, whose replies each test writes by hand. In
 * `reply(xid, zxid, ...)` and `fail(xid, zxid, ...)`, the xid names the request. A member says that a
 * session has expired by accepting the connection with a timeout of 0 or less.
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
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import { ANY_VERSION, WATCH_EVENT_TYPES } from '../../../protocol/zookeeper/ops.ts'
import { encodeReply } from '../../../protocol/zookeeper/packets.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { bytes, FakeMember, PASSWORD, stat, text } from './fake-member.ts'

useCountedTime()

/** ZooKeeper reserves this xid for setting watches again. */
const SET_WATCHES_XID = -8
const SESSION_EXPIRED = { timeoutMs: 0, sessionId: 0n }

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

describe('the first packet', () => {
  test.each([
    { answer: 'with', short: false },
    { answer: 'without', short: true },
  ])('asks for a new session, and an answer $answer the read-only flag is understood', async ({ short }) => {
    const client = open()
    const connection = await firstMember().accept({ timeoutMs: 5_000, sessionId: -5n, short })
    const request = await connection.connectRequest
    expect(request).toMatchObject({ sessionId: 0n, lastZxidSeen: 0, timeoutMs: 4_000, protocolVersion: 0 })
    expect(request.password).toEqual(new Uint8Array(16))
    await untilState(client, 'connected')
    expect(client.session).toEqual({ sessionId: -5n, timeoutMs: 5_000, lastZxid: 0 })
    connection.destroy()
  })

  test('may be answered byte by byte', async () => {
    const client = open()
    const connection = await firstMember().connections.next()
    await connection.connectRequest
    // This connect response has a length, a version, a timeout, a session id, a password and a read-only
    // flag.
    const whole = Buffer.from(
      '00000025000000000000271001000041ff3d00000000001099d117fcb2e514709f845c434b9ac18700',
      'hex',
    )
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
      client.create('/a', 'one', { ephemeral: true, sequential: true }).then((path) => done.push(path)),
      client.setData('/b', bytes('two'), 4).then((s) => done.push(`set ${s.version}`)),
      client.getData('/b').then(({ data }) => done.push(`get ${text(data)}`)),
      client.exists('/c').then((s) => done.push(`exists ${s}`)),
      client.getChildren('/').then((names) => done.push(names.join())),
      client.delete('/d').then(() => done.push('deleted')),
      client.sync().then(() => done.push('synced')),
    ]
    const connection = await firstMember().accept()
    const create = await connection.next('create')
    // The flags 3 mean ephemeral and sequential, and 31 is all five permissions.
    expect(create.request).toMatchObject({ path: '/a', flags: 3, acl: [{ perms: 31 }] })
    const set = await connection.next('setData')
    expect(set.request).toMatchObject({ path: '/b', version: 4 })
    const get = await connection.next('getData')
    const exists = await connection.next('exists')
    const children = await connection.next('getChildren')
    const remove = await connection.next('delete')
    const sync = await connection.next('sync')
    expect(remove.request.version).toBe(ANY_VERSION)

    connection.inOnePiece(() => {
      connection.reply(create.xid, 10, { type: 'create', path: '/a0000000007' })
      connection.reply(set.xid, 11, { type: 'setData', stat: stat(5) })
      connection.reply(get.xid, 11, { type: 'getData', data: bytes('two'), stat: stat(5) })
      connection.fail(exists.xid, 11, 'NoNode')
      connection.reply(children.xid, 11, { type: 'getChildren', children: ['a', 'b'] })
      connection.reply(remove.xid, 12, { type: 'delete' })
      connection.reply(sync.xid, 12, { type: 'sync', path: '/' })
    })
    await Promise.all(all)
    expect(done).toEqual(['/a0000000007', 'set 5', 'get two', 'exists null', 'a,b', 'deleted', 'synced'])
    expect(client.session.lastZxid).toBe(12)
  })

  test('fail with named error codes', async () => {
    const client = open()
    const connection = await firstMember().accept()
    for (const [zk, code] of [
      ['NoNode', 'NO_NODE'],
      ['NodeExists', 'NODE_EXISTS'],
      ['BadVersion', 'BAD_VERSION'],
      ['NotEmpty', 'NOT_EMPTY'],
      ['SessionExpired', 'SESSION_EXPIRED'],
      ['ApiError', 'SERVER_ERROR'],
    ] as const) {
      const failing = client.setData('/x', null)
      connection.fail((await connection.next('setData')).xid, 1, zk)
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
    connection.reply(asked.xid, 5, {
      type: 'multi',
      results: [
        { type: 'check' },
        { type: 'create', path: '/b' },
        { type: 'setData', stat: stat(3) },
        { type: 'delete' },
      ],
    })
    expect(await good).toEqual([null, { path: '/b' }, { stat: stat(3) }, null])

    const bad = client.multi([
      { type: 'check', path: '/a', version: 2 },
      { type: 'delete', path: '/d' },
      { type: 'delete', path: '/e' },
    ])
    const badRequest = await connection.next('multi')
    const errors = [ZK_ERRORS.Ok, ZK_ERRORS.BadVersion, ZK_ERRORS.RuntimeInconsistency]
    connection.reply(badRequest.xid, 5, {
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
    connection.reply(create.xid, 1, { type: 'create', path: '/app/x' })
    const children = await connection.next('getChildren')
    expect(children.request).toMatchObject({ path: '/app', watch: true })
    connection.reply(children.xid, 1, { type: 'getChildren', children: [] })
    expect(await created).toBe('/x')
    await read
    connection.notify(WATCH_EVENT_TYPES.childrenChanged, '/app')
    await expect.poll(() => events).toEqual(['children-changed /'])
  })

  test('are refused without a connection if they or the options of the client are invalid', async () => {
    expect(() => open({ servers: '' })).toThrow(errorWithCode('BAD_ARGUMENTS'))
    expect(() => open({ servers: 'a:b' })).toThrow(errorWithCode('BAD_ARGUMENTS'))
    expect(() => open({ chroot: 'x' })).toThrow(errorWithCode('BAD_ARGUMENTS'))
    await expect(open().getData('x')).rejects.toEqual(errorWithCode('BAD_ARGUMENTS'))
    // Truncated to the protocol's signed 32 bits, this number would be -1, which means "any version".
    await expect(open().setData('/x', null, 2 ** 32 - 1)).rejects.toEqual(errorWithCode('BAD_ARGUMENTS'))
  })

  test('with invalid arguments return a rejected promise, and do not throw', async () => {
    const client = open()
    const unknownOption = { unknown: true } as never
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

describe('a broken connection', () => {
  test('makes sent requests indefinite, keeps the session, and reconnects with the last zxid (ZxidMonotone)', async () => {
    const client = open()
    const one = await firstMember().accept({ sessionId: 77n })
    const reading = client.getData('/a')
    one.reply((await one.next('getData')).xid, 42, { type: 'getData', data: null, stat: stat() })
    await reading
    const lost = client.setData('/a', 'x')
    await one.next('setData')
    one.destroy()
    await expect(lost).rejects.toEqual(errorWithCode('CONNECTION_LOSS', { outcome: 'indefinite' }))

    const later = client.setData('/a', 'y')
    const two = await firstMember().accept({ sessionId: 77n })
    expect(await two.connectRequest).toMatchObject({ sessionId: 77n, lastZxidSeen: 42, password: PASSWORD })
    two.reply((await two.next('setData')).xid, 43, { type: 'setData', stat: stat(1) })
    expect((await later).version).toBe(1)
  })

  test('sets the watches again before anything else is asked, and they fire once', async () => {
    const client = open()
    const one = await firstMember().accept()
    const events: string[] = []
    const watch = ({ type, path }: { type: string; path: string }) => events.push(`${type} ${path}`)
    const asked = [
      client.getData('/data', { watch }),
      client.exists('/there', { watch }),
      client.exists('/missing', { watch }),
      client.getChildren('/dir', { watch }),
    ]
    one.reply((await one.next('getData')).xid, 9, { type: 'getData', data: null, stat: stat() })
    one.reply((await one.next('exists')).xid, 9, { type: 'exists', stat: stat() })
    one.fail((await one.next('exists')).xid, 9, 'NoNode')
    one.reply((await one.next('getChildren')).xid, 9, { type: 'getChildren', children: [] })
    await Promise.all(asked)
    one.notify(WATCH_EVENT_TYPES.dataChanged, '/there')
    await expect.poll(() => events).toEqual(['data-changed /there'])

    one.destroy()
    await untilState(client, 'disconnected')
    const next = client.exists('/later')
    const two = await firstMember().accept()
    const { xid, request } = await two.next('setWatches')
    expect(xid).toBe(SET_WATCHES_XID)
    expect(request).toMatchObject({ relativeZxid: 9, data: ['/data'], exist: ['/missing'], child: ['/dir'] })

    two.notify(WATCH_EVENT_TYPES.created, '/missing')
    two.reply(SET_WATCHES_XID, 9, { type: 'setWatches' })
    two.fail((await two.next('exists')).xid, 10, 'NoNode')
    await next
    expect(events).toEqual(['data-changed /there', 'created /missing'])

    two.destroy()
    const three = await firstMember().accept()
    expect((await three.next('setWatches')).request).toMatchObject({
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
    connection.reply((await connection.next('getData')).xid, 1, { type: 'getData', data: null, stat: stat() })
    await reading
    const writing = client.setData('/a', 'x').then(() => order.push('reply'))
    const { xid } = await connection.next('setData')
    connection.notify(WATCH_EVENT_TYPES.dataChanged, '/a')
    connection.reply(xid, 2, { type: 'setData', stat: stat(1) })
    await writing
    expect(order).toEqual(['event', 'reply'])
  })

  test.each([
    [
      'a reply out of order',
      (xid: number) => encodeReply({ xid: xid + 1, zxid: 1, err: 0 }, { type: 'delete' }),
    ],
    ['a reply without a request', () => encodeReply({ xid: 999, zxid: 1, err: 0 }, null)],
    ['a payload that ends early', (xid: number) => encodeReply({ xid, zxid: 1, err: 0 }, { type: 'ping' })],
    ['an invalid length', () => Uint8Array.of(0xff, 0xff, 0xff, 0)],
  ])('%s ends the connection, and the requests on it are lost', async (_, answer) => {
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

  test('is followed by a dial of the next member, and waiting requests fail as definite if all are down', async () => {
    members.push(await FakeMember.listen())
    const dead = firstMember().address
    await firstMember().close()
    const client = open({ servers: [dead, (members[1] as FakeMember).address] })
    const waiting = client.delete('/a')
    const connection = await (members[1] as FakeMember).accept()
    connection.reply((await connection.next('delete')).xid, 1, { type: 'delete' })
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
    const client = open({ sessionTimeoutMs: 300 })
    firstMember().answersPings = false
    const one = await firstMember().accept({ sessionId: 5n })
    const startedAt = performance.now()
    await one.closed
    // The client does not give up early: more than half of the session's timeout has passed.
    expect(performance.now() - startedAt).toBeGreaterThan(300 / 2)
    expect(one.pings).toBeGreaterThan(0)
    firstMember().answersPings = true
    const two = await firstMember().accept({ sessionId: 5n })
    expect((await two.connectRequest).sessionId).toBe(5n)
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
    const one = await firstMember().accept({ sessionId: 8n })
    const watched = client.exists('/x', { watch: () => events.push('fired') })
    one.fail((await one.next('exists')).xid, 30, 'NoNode')
    await watched
    one.destroy()
    await untilState(client, 'disconnected')
    const waiting = client.delete('/a')
    const refused = expect(waiting).rejects.toEqual(errorWithCode('SESSION_EXPIRED', { outcome: 'definite' }))
    await firstMember().accept(SESSION_EXPIRED)
    await refused
    expect(client.state).toBe('expired')
    await expect(client.delete('/a')).rejects.toEqual(errorWithCode('SESSION_EXPIRED'))

    client.renew()
    const later = client.delete('/b')
    const two = await firstMember().accept({ sessionId: 9n })
    expect(await two.connectRequest).toMatchObject({ sessionId: 0n, lastZxidSeen: 0 })
    two.reply((await two.next('delete')).xid, 31, { type: 'delete' })
    await later
    expect(events).toEqual([]) // the watch of the old session is not called
  })

  test('is followed by a new one at once with `renewExpired`', async () => {
    const client = open({ renewExpired: true })
    const states: CoordinatorState[] = []
    client.onState((state) => states.push(state))
    const one = await firstMember().accept()
    one.destroy()
    await firstMember().accept({ timeoutMs: -1, sessionId: 0n })
    const two = await firstMember().accept()
    expect((await two.connectRequest).sessionId).toBe(0n)
    await untilState(client, 'connected')
    expect(states).toEqual(['connected', 'disconnected', 'expired', 'connecting', 'connected'])
  })
})

describe('subscriptions', () => {
  test('watchData follows a znode through absence, creation, change, a lost connection and a lost session', async () => {
    const client = open({ renewExpired: true })
    const seen: (string | null)[] = []
    const stop = client.watchData('/a', (znode) => seen.push(znode && text(znode.data)))
    const one = await firstMember().accept()
    one.fail((await one.next('getData')).xid, 1, 'NoNode')
    one.fail((await one.next('exists')).xid, 1, 'NoNode')
    await expect.poll(() => seen).toEqual([null])

    one.notify(WATCH_EVENT_TYPES.created, '/a')
    one.reply((await one.next('getData')).xid, 2, { type: 'getData', data: bytes('v1'), stat: stat() })
    await expect.poll(() => seen).toEqual([null, 'v1'])

    one.notify(WATCH_EVENT_TYPES.dataChanged, '/a')
    await one.next('getData')
    one.destroy()
    const two = await firstMember().accept()
    two.reply((await two.next('getData')).xid, 4, { type: 'getData', data: bytes('v2'), stat: stat() })
    await expect.poll(() => seen).toEqual([null, 'v1', 'v2'])

    two.destroy()
    await firstMember().accept(SESSION_EXPIRED)
    const three = await firstMember().accept()
    three.reply((await three.next('getData')).xid, 5, { type: 'getData', data: bytes('v3'), stat: stat() })
    await expect.poll(() => seen).toEqual([null, 'v1', 'v2', 'v3'])

    stop()
    three.notify(WATCH_EVENT_TYPES.dataChanged, '/a')
    const synced = client.sync()
    three.reply((await three.next('sync')).xid, 6, { type: 'sync', path: '/' })
    await synced
    expect(seen).toEqual([null, 'v1', 'v2', 'v3'])
  })

  test('watchChildren reads again after each change, one read at a time', async () => {
    const client = open()
    const seen: (readonly string[] | null)[] = []
    client.watchChildren('/d', (names) => seen.push(names))
    const one = await firstMember().accept()
    one.reply((await one.next('getChildren')).xid, 1, { type: 'getChildren', children: ['b', 'a'] })
    await expect.poll(() => seen).toEqual([['a', 'b']])

    one.notify(WATCH_EVENT_TYPES.childrenChanged, '/d')
    const second = await one.next('getChildren')
    one.reply(second.xid, 2, { type: 'getChildren', children: ['c'] })
    one.notify(WATCH_EVENT_TYPES.childrenChanged, '/d')
    one.reply((await one.next('getChildren')).xid, 3, { type: 'getChildren', children: [] })
    await expect.poll(() => seen).toEqual([['a', 'b'], ['c'], []])
  })

  test('an exception in a callback is reported to the owner of the client', async () => {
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
    connection.reply((await connection.next('getChildren')).xid, 1, { type: 'getChildren', children: [] })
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
    connection.reply(xid, 9, { type: 'closeSession' })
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
    { ...createNodePlatform(null), random: () => 0 },
  )
  clients.push(client)
  const foreign = await foreignMember.accept({ sessionId: 0x666n })
  foreign.fail((await foreign.next('auth')).xid, 0, 'AuthFailed')
  foreign.destroy()
  const own = await ownMember.accept()
  expect((await own.connectRequest).sessionId).toBe(0n)
  own.write(encodeReply({ xid: (await own.next('auth')).xid, zxid: 0, err: 0 }, null))
  await untilState(client, 'connected')
})

test('a login fails if both members refuse it', async () => {
  members.push(await FakeMember.listen())
  const login = open().addAuth('digest', 'ann:wrong')
  const refuseLogin = async (member: FakeMember) => {
    const connection = await member.accept()
    connection.fail((await connection.next('auth')).xid, 0, 'AuthFailed')
  }
  await Promise.all([
    expect(login).rejects.toEqual(errorWithCode('AUTH_FAILED')),
    ...members.map(refuseLogin),
  ])
})
