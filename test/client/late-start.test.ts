/** Tests `connect` with `waitForServers: false`. The client reaches a real server through a proxy that is cut. */
import { once } from 'node:events'
import { expect, onTestFinished, test, vi } from 'vitest'
import { type ConnectOptions, connect } from '../../client/index.ts'
import { startSoloServer } from '../support/solo-server.ts'
import { startTcpProxy } from '../support/tcp-proxy.ts'

const NEVER_MS = 1_800_000
const BRIEF = { timeoutMs: 30 }

async function start(options: Partial<ConnectOptions> = {}) {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  const solo = await startSoloServer({
    chains: 2,
    native: { cluster: 'catenary', onProtocolError: () => {} },
  })
  const port = solo.server.address?.port ?? 0
  const proxy = await startTcpProxy(port)
  proxy.cut = true
  const writer = await connect({ servers: [`127.0.0.1:${port}`], connectTimeoutMs: NEVER_MS })
  await Promise.all(['a', 'b', 'c', 'd'].map((key) => writer.put(`k:${key}`, '1')))
  const servers = [`127.0.0.1:${proxy.port}`]
  const times = { timeoutMs: NEVER_MS, connectTimeoutMs: 50 }
  const client = await connect({ servers, waitForServers: false, ...times, ...options })
  onTestFinished(async () => {
    await Promise.all([client.close({ timeoutMs: 0 }), writer.close()])
    await proxy.close()
    await solo.close()
    warn.mockRestore()
  })
  const endOutage = () => {
    proxy.cut = false
  }
  return { client, writer, endOutage, warn, servers }
}

async function keysOf(items: AsyncIterable<{ key: string }>, count = Infinity): Promise<string> {
  const keys: string[] = []
  for await (const { key } of items) if (keys.push(key) === count) break
  return keys.sort().join()
}

test('calls of every kind wait for the cluster, and writes keep their order', async () => {
  const { client, writer, endOutage } = await start()
  const results = Promise.all([
    client.getMany(['k:a', 'k:b', 'k:c', 'k:d']).then(String),
    keysOf(client.scan({ prefix: 'k:' })),
    keysOf(client.watch('k:', { snapshot: true }), 4),
    client.status().then(({ length }) => length),
    client.lock('lock').then(({ signal }) => signal.aborted),
    ...['x', 'y', 'z'].map((letter) => client.append('log', letter).then(() => letter)),
  ])
  const watch = client.watch('new')
  const ready = watch.ready()
  await expect(client.get('k:a', BRIEF)).rejects.toMatchObject({ code: 'TIMEOUT' })
  endOutage()
  const all = 'k:a,k:b,k:c,k:d'
  expect(await results).toEqual(['1,1,1,1', all, all, 1, false, 'x', 'y', 'z'])
  expect(String(await writer.get('log'))).toBe('xyz')
  await ready
  await writer.put('new', '1')
  expect(await keysOf(watch, 1)).toBe('new')
})

test('a client that finds no cluster warns once, with the address and the reason', async () => {
  const { client, endOutage, warn, servers } = await start()
  await expect(client.tryLock('lock', { timeoutMs: 700 })).rejects.toMatchObject({ code: 'TIMEOUT' })
  await vi.waitUntil(() => warn.mock.calls.length > 0, { timeout: 60_000 })
  endOutage()
  await client.get('k:a')
  const message = expect.stringMatching(new RegExp(`${servers[0]}.* has reported any chain`))
  expect(warn.mock.calls).toEqual([[message, 'CatenaryWarning']])
})

test('an early transaction over two chains is refused, and writes nothing', async () => {
  const { client, writer, endOutage } = await start()
  const keys = ['a', 'b', 'c', 'd']
  expect(new Set(keys.map((key) => writer.chainOf(key))).size).toBe(2)
  const transaction = client.transaction({ write: keys.map((key) => ({ key, value: '1' })) })
  endOutage()
  await expect(transaction).rejects.toMatchObject({ code: 'CROSS_CHAIN', outcome: 'definite' })
  expect(await writer.getMany(keys)).toEqual([null, null, null, null])
})

test('no call takes the missing cluster for an empty one', async () => {
  const { client } = await start()
  for (const call of [
    () => client.put('k', 'v', BRIEF),
    () => keysOf(client.scan(BRIEF)),
    () => client.status(BRIEF),
  ]) {
    const message = expect.stringContaining('has reported any chain yet')
    await expect(call()).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'definite', message })
  }
  expect(client.watch('', { fromSeq: { c0: 7 } }).positions).toEqual({ c0: 7 })

  const watch = client.watch('')
  const waiting = [watch.ready(), watch.caughtUp(), watch.next(), keysOf(client.scan()), client.get('k')]
  const outcomes = Promise.all(waiting.map((call) => call.catch((error) => error.code)))
  await client.close()
  expect(await outcomes).toEqual(waiting.map(() => 'CLOSED'))
})

test('a mirror opens without a copy, and gets one by itself', async () => {
  const { client, endOutage } = await start()
  const mirror = await client.view('k:').mirror()
  expect(mirror.status).toMatchObject({ state: 'no-copy', error: { code: 'TIMEOUT' } })
  expect(() => mirror.peek('a')).toThrow(mirror.status.error)
  expect(() => mirror.keys()).toThrow(mirror.status.error)
  for (const read of [() => mirror.get('a', BRIEF), () => mirror.entries({ ...BRIEF, ageMsMax: NEVER_MS })])
    await expect(read()).rejects.toMatchObject({ code: 'TIMEOUT' })

  endOutage()
  await once(mirror, 'reset')
  expect(mirror.keys()).toEqual(['a', 'b', 'c', 'd'])
  expect(mirror.status).toMatchObject({ state: 'current', error: null })
})

test('a mirror opens with its copy if the first attempt finds the cluster', async () => {
  const { client, endOutage } = await start({ connectTimeoutMs: NEVER_MS })
  const opening = client.view('k:').mirror()
  endOutage()
  expect((await opening).peek('a')).toBe(1)
})

test('close lets a write finish that was called before the cluster was found', async () => {
  const { client, writer, endOutage } = await start()
  const closed = Promise.all([client.put('late', '1'), client.close({ timeoutMs: NEVER_MS })])
  endOutage()
  await closed
  expect(String(await writer.get('late'))).toBe('1')
})

test.each([
  ['UNAUTHENTICATED', { user: 'ann', password: 'wrong' }],
  ['OTHER_CLUSTER', { clusterId: 'another' }],
])('calls fail with %s while the servers refuse the client', async (code, options) => {
  const { client, endOutage } = await start({ ...options, connectTimeoutMs: NEVER_MS })
  const calls = () => [client.get('k'), client.put('k', 'v'), keysOf(client.scan()), client.watch().next()]
  const codes = () => Promise.all(calls().map((call) => call.catch((error) => error.code)))
  const waiting = codes()
  endOutage()
  expect([...(await waiting), ...(await codes())]).toEqual(Array(8).fill(code))
  const mirror = await client.view('k:').mirror()
  expect(mirror.status).toMatchObject({ state: 'no-copy', error: { code } })
  await expect(mirror.sync()).rejects.toMatchObject({ code })
})
