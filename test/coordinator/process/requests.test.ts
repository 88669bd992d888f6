import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { OPEN_ACL } from '../../../coordinator/znodes/acl.ts'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import { CREATE_FLAGS, WATCH_EVENT_TYPES, ZK_OPERATIONS } from '../../../protocol/zookeeper/ops.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { Ensemble, eventually } from './ensemble.ts'
import { RawClient, textOf, utf8 } from './raw-client.ts'

useCountedTime()

const WITH_WATCH = true
const WRONG_VERSION = 7
const UNKNOWN_OPCODE = 4711

describe.each([1, 3])('an ensemble of %i', (size) => {
  let ensemble: Ensemble
  let client: RawClient

  beforeAll(async () => {
    ensemble = await Ensemble.start(size)
    // Use a follower if there is one, so that the writes are forwarded to the leader.
    client = await ensemble.connect(size === 1 ? 1 : await ensemble.follower())
  })
  afterAll(() => ensemble.stop())

  test('serves create, get, set, exists, children and delete', async () => {
    expect((await client.create('/a', 'one')).response).toEqual({ type: 'create', path: '/a' })
    expect(await client.get('/a')).toBe('one')
    // Both writes expect the data version 0, so only the first succeeds.
    expect((await client.set('/a', 'two', 0)).err).toBe(ZK_ERRORS.Ok)
    expect((await client.set('/a', 'three', 0)).err).toBe(ZK_ERRORS.BadVersion)
    expect(await client.stat('/a')).toMatchObject({ version: 1, dataLength: 'two'.length, numChildren: 0 })
    await client.create('/a/b')
    expect(await client.children('/a')).toEqual(['b'])
    expect((await client.remove('/a')).err).toBe(ZK_ERRORS.NotEmpty)
    expect((await client.remove('/a/b')).err).toBe(ZK_ERRORS.Ok)
    expect((await client.remove('/a')).err).toBe(ZK_ERRORS.Ok)
    expect(await client.stat('/a')).toBeNull()
  })

  test('sequential names get rising numbers', async () => {
    await client.create('/queue')
    const replies = await Promise.all(
      [0, 1, 2].map(() => client.create('/queue/n-', '', CREATE_FLAGS.sequential)),
    )
    expect(replies.map(({ response }) => response?.path)).toEqual([
      '/queue/n-0000000000',
      '/queue/n-0000000001',
      '/queue/n-0000000002',
    ])
  })

  test('a multi is all or nothing', async () => {
    await client.create('/m', 'x')
    const create = {
      type: 'create',
      path: '/m/n',
      data: utf8('y'),
      acl: OPEN_ACL,
      flags: CREATE_FLAGS.persistent,
    } as const
    const failed = await client.request<'multi'>({
      type: 'multi',
      ops: [create, { type: 'check', path: '/m', version: WRONG_VERSION }],
    })
    // ZooKeeper reports the failure in the results, and not in the header. An operation that was undone has
    // the error code Ok.
    expect(failed.err).toBe(ZK_ERRORS.Ok)
    expect(failed.response?.results).toEqual([
      { type: 'error', err: ZK_ERRORS.Ok },
      { type: 'error', err: ZK_ERRORS.BadVersion },
    ])
    expect(await client.stat('/m/n')).toBeNull()
    await client.request<'multi'>({
      type: 'multi',
      ops: [create, { type: 'setData', path: '/m', data: utf8('z'), version: 0 }],
    })
    expect(await client.get('/m')).toBe('z')
    expect(await client.get('/m/n')).toBe('y')
  })

  test('a watch event arrives before the reply of the write that caused it, and once', async () => {
    await client.create('/watched', 'old')
    await client.getReply('/watched', WITH_WATCH)
    client.arrivals.length = 0
    await Promise.all([client.set('/watched', 'new'), client.set('/watched', 'newer')])
    expect(client.arrivals).toMatchObject([
      { type: WATCH_EVENT_TYPES.dataChanged, path: '/watched' },
      { err: ZK_ERRORS.Ok, response: { type: 'setData' } },
      { err: ZK_ERRORS.Ok, response: { type: 'setData' } },
    ])
  })

  test('a write of another client fires watches', async () => {
    const other = await ensemble.connect(await ensemble.leader())
    await client.children('/', WITH_WATCH)
    await client.stat('/announced', WITH_WATCH)
    client.events.length = 0
    await other.create('/announced')
    await eventually('two events', () => client.events.length >= 2)
    expect(client.events).toMatchObject([
      { type: WATCH_EVENT_TYPES.created, path: '/announced' },
      { type: WATCH_EVENT_TYPES.childrenChanged, path: '/' },
    ])
    await other.close()
  })

  test('in a thousand pipelined pairs of a write and a read, each read sees its pair’s write', async () => {
    await client.create('/pipe', '-')
    const replies: Promise<string>[] = []
    for (let n = 0; n < 1000; n += 1) {
      void client.set('/pipe', String(n))
      replies.push(client.getReply('/pipe').then(({ response }) => textOf(response?.data)))
    }
    expect(await Promise.all(replies)).toEqual(Array.from({ length: 1000 }, (_, n) => String(n)))
  })

  test('a read after sync sees what the leader has acknowledged to another client', async () => {
    const other = await ensemble.connect(await ensemble.leader())
    for (let n = 0; n < 20; n += 1) {
      await other.create(`/synced-${n}`)
      const [synced, stat] = await Promise.all([client.sync('/'), client.stat(`/synced-${n}`)])
      expect(synced.err).toBe(ZK_ERRORS.Ok)
      expect(stat).not.toBeNull()
    }
    await other.close()
  })

  test('a ConnectRequest with or without `readOnly` gets a session timeout of 1 to 40 s', async () => {
    const address = ensemble.addressOf(1)
    // Old clients do not send that field, which `null` stands for.
    const short = await RawClient.connect(address, { timeoutMs: 1, readOnly: null })
    const long = await RawClient.connect(address, { timeoutMs: 999_999, readOnly: false })
    expect(short.timeoutMs).toBe(1_000)
    expect(long.timeoutMs).toBe(40_000)
    expect(short.session.id).not.toBe(long.session.id)
    await short.close()
    await long.close()
  })

  test('a malformed request is refused in order, and an unknown one ends the connection', async () => {
    const other = await ensemble.connect(1)
    const withoutPath = Uint8Array.of(0xff)
    // `sendRaw` takes a request id, an opcode and the encoded fields of the request.
    const replies = await Promise.all([
      other.create('/before'),
      other.sendRaw(77, ZK_OPERATIONS.getData.code, withoutPath),
      other.ping(),
    ])
    expect(replies.map(({ err }) => err)).toEqual([ZK_ERRORS.Ok, ZK_ERRORS.MarshallingError, ZK_ERRORS.Ok])
    expect((await other.sendRaw(78, UNKNOWN_OPCODE, withoutPath)).err).toBe(ZK_ERRORS.Unimplemented)
    await other.closed
  })
})
