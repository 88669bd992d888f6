/** Callers in JavaScript can pass anything. A call with an unknown or invalid option must change nothing. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { coordinator } from '../../client/coordinator/client.ts'
import { type Client, connect } from '../../client/index.ts'
import * as recipes from '../../client/recipes/index.ts'
import { useCountedTime } from '../support/counted-time.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'

useCountedTime()

type Call = [method: string, ...args: unknown[]]

/** Calls a method without type checks. A generator starts its work only when its first item is requested. */
async function run(target: object, [method, ...args]: Call): Promise<unknown> {
  const result: { next?: () => unknown } | undefined = Reflect.apply(
    Reflect.get(target, method),
    target,
    args,
  )
  return typeof result?.next === 'function' ? result.next() : result
}

/** Wraps each call in a row of its own, so that `test.each` passes it as one argument. */
const cases = (...calls: Call[]) => calls.map((call) => [call] as const)

describe('the client of the store', () => {
  let solo: SoloServer
  let client: Client
  let servers: string[]
  const storedData = async () => [await client.get('lock'), await client.hash('h').getAll()]

  beforeAll(async () => {
    solo = await startSoloServer({ chains: 1, native: { cluster: 'catenary', onProtocolError: () => {} } })
    servers = [`127.0.0.1:${solo.server.address?.port}`]
    client = await connect({ servers })
    await client.put('lock', '1', { expiresInMs: 3_600_000 })
    await client.hash('h').set('f', '1')
  })

  afterAll(async () => {
    await client?.close()
    await solo?.close()
  })

  // Many of these calls would overwrite or delete the key `lock` if the client ignored their mistake.
  const write = [{ key: 'lock', value: 'thief' }]
  test.each(
    cases(
      // The method has no option or field of this name.
      ['put', 'lock', 'thief', { NX: true }],
      ['put', 'lock', 'thief', { constructor: 1 }],
      ['delete', 'lock', { ifValue: 'other' }],
      ['compareAndSet', 'lock', '1', '2', { ttl: 5 }],
      ['getAndSet', 'lock', '2', { ifAbsent: true }],
      ['append', 'lock', '2', { ifVersion: 99 }],
      ['prepend', 'lock', '2', { ifVersion: 99 }],
      ['increment', 'lock', 1, { expiresAt: 5 }],
      ['increment', 'lock', 1, { expiresInMs: 5, ttl: 5 }],
      ['decrement', 'lock', 1, { min: 1 }],
      ['expire', 'lock', { seconds: 60 }],
      ['transaction', { compares: [{ key: 'lock', ifAbsent: true }], write }],
      ['transaction', { compare: [{ key: 'lock', ifPresent: true, value: '2' }], write }],
      ['transaction', { write: [{ key: 'lock', value: 'thief', ifAbsent: true }] }],
      ['transaction', { write: [{ key: 'lock', value: null, ifVersion: 99 }] }],
      ['transaction', { write }, { ifAbsent: true }],
      ['script', 'return 1', { keys: ['lock'], arguments: ['1'] }],
      ['get', 'lock', { consistent: true }],
      ['getMany', ['lock'], { limit: 1 }],
      ['scan', { match: 'x*' }],
      ['members', 'h', 'hash', { count: 1 }],
      ['watch', '', { from: 1 }],
      ['status', { timeout: 5 }],
      // An argument or an option has the wrong type or value.
      ['put', 'lock', 'thief', 'NX'],
      ['put', 'lock', 'thief', null],
      ['put', 'lock', 'thief', new Map([['ifAbsent', true]])],
      ['put', 'lock', 'thief', { ifPresent: 'no' }],
      ['put', 'lock', 'thief', { expiresInMs: '100' }],
      ['delete', 'lock', 'second key'],
      ['expire', 'lock', 60],
      ['transaction', { write: [null] }],
      ['transaction', { read: 'lock' }],
      ['script', 'return 1', ['lock']],
      ['getMany', 'lock'],
      ['scan', 'prefix'],
      ['members', 'h', 'stream'],
      // A condition is undefined, as in `{ ifVersion: seen?.version }`.
      ['put', 'lock', 'thief', { ifVersion: undefined }],
      ['put', 'lock', 'thief', { ifAbsent: undefined }],
      ['put', 'lock', 'thief', { ifPresent: undefined }],
      ['put', 'lock', 'thief', { ifAbsent: false, ifVersion: undefined }],
      ['delete', 'lock', { ifVersion: undefined }],
      ['compareAndSet', 'lock', undefined, 'thief'],
      ['transaction', { compare: [{ key: 'lock', ifVersion: undefined }], write }],
      ['transaction', { compare: undefined, write }],
      // A required option is missing, or the arguments contradict each other.
      ['compareAndSet', 'lock', '1', null, { expiresInMs: 5 }],
      ['expire', 'lock', { inMs: undefined }],
      ['expire', 'lock', { inMs: 5, at: 5 }],
      ['get', 'lock', { consistency: { maxAgeMs: 5, maxVersions: 1 } }],
    ),
  )('refuses %j', async (call) => {
    const before = await storedData()
    await expect(run(client, call)).rejects.toMatchObject({ code: 'BAD_ARGUMENT', outcome: 'definite' })
    expect(await storedData()).toEqual(before)
  })

  test.each(
    cases(
      ['set', 'f', '2', { ifAbsent: true }],
      ['set', ['f2', 'g3']], // strings in place of pairs
      ['set', { f: '2' }, { expiresInMs: 5 }],
      ['replace', { f: '2' }, { keepExpiry: true }],
      ['delete', 'f', 'g'], // several fields must be given as an array
      ['increment', 'f', 1, { max: 1 }],
      ['get', 'f', { stale: true }],
    ),
  )('refuses %j of a hash', async (call) => {
    const before = await storedData()
    await expect(run(client.hash('h'), call)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' })
    expect(await storedData()).toEqual(before)
  })

  test.each([
    { username: 'ann' },
    { exactlyOnce: 'false' },
    { cache: { maxKeys: 5 } },
    { limits: { outstanding: 5 } },
    { limits: { outstandingMax: 0 } },
    { tls: { rejectUnauthorized: false } },
    { tls: { fingerprint: undefined } },
    { tls: { ca: undefined } },
    { servers: 'localhost:7001' }, // it must be an array
  ])('refuses to connect with %j', (options) =>
    expect(run({ connect }, ['connect', { servers, ...options }])).rejects.toMatchObject({
      code: 'BAD_ARGUMENT',
    }),
  )

  test.each(
    cases(['put', 'lock', 2, { ifVersion: undefined }], ['delete', 'lock', { ifVersion: undefined }]),
  )('refuses %j of a view', async (call) => {
    await expect(run(client.view(), call)).rejects.toThrow('the condition ifVersion is undefined')
    expect(String(await client.get('lock'))).toBe('1')
  })

  test('accepts an undefined condition beside one that is given', async () => {
    const put = () => run(client, ['put', 'new', 'v', { ifVersion: undefined, ifAbsent: true }])
    expect([await put(), await put()]).toMatchObject([{ applied: true }, { applied: false }])
  })

  test('names the options that it knows, and treats an undefined option as absent', async () => {
    await expect(run(client, ['put', 'k', 'v', { NX: true }])).rejects.toThrow(/no option "NX".*ifAbsent/)
    expect(await run(client, ['put', 'k', 'v', { timeoutMs: undefined }])).toMatchObject({ applied: true })
  })
})

describe('the client of the coordinators', () => {
  // No server listens on this port, so a request that passes the client's checks would hang.
  const client = coordinator({ servers: '127.0.0.1:1' })
  afterAll(() => client.close())
  const refusal = { code: 'BAD_ARGUMENTS' } // ZooKeeper's code, unlike the store's, is a plural

  test.each(
    cases(
      ['create', '/a', null, { mode: 'EPHEMERAL' }],
      ['create', '/a', { ephemeral: true }], // options in place of the data
      ['getData', '/a', { watcher: () => {} }],
      ['exists', '/a', () => {}], // a callback in place of the options
      ['getChildren', '/a', { watch: true }],
      ['addWatch', '/a', () => {}, { deep: true }],
      ['reconfig', { add: 'server.4' }],
      ['multi', [{ type: 'delete', path: '/a', ifVersion: 1 }]],
      ['multi', [{ type: 'remove', path: '/a' }]],
      // A guard is undefined, as `stat?.version` may be.
      ['delete', '/a', undefined],
      ['delete', '/a', null],
      ['setData', '/a', 'x', undefined, {}],
      ['setAcl', '/a', [], undefined],
      ['multi', [{ type: 'delete', path: '/a', version: undefined }]],
      ['multi', [{ type: 'setData', path: '/a', data: 'x', version: undefined }]],
      ['reconfig', { leaving: '3', version: undefined }],
      ['create', '/a', 'secret', { acl: undefined }],
    ),
  )('refuses %j', (call) => expect(run(client, call)).rejects.toMatchObject(refusal))

  test.each([
    'acquireLock',
    'acquireSimpleLock',
    'acquireReadLock',
    'acquireWriteLock',
    'becomeLeader',
    'joinGroup',
    'meet',
    'openRendezvous',
    'readWithReady',
  ])('%s refuses an unknown option', (recipe) =>
    expect(run(recipes, [recipe, client, '/a', { timeoutMs: 5 }])).rejects.toMatchObject(refusal),
  )

  test.each([{ timeout: 5 }, { chroot: undefined }, { acl: undefined }])(
    'refuses to open a session with %o',
    (option) =>
      expect(
        run({ coordinator }, ['coordinator', { servers: '127.0.0.1:1', ...option }]),
      ).rejects.toMatchObject(refusal),
  )
})
