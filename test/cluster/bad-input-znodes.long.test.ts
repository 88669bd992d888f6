/** Tests invalid znodes that an operator, or anybody with a ZooKeeper shell, may write by hand. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { StoreProcess } from '../../server/node/local/store-process.ts'
import { until } from '../support/cluster.ts'
import { besideLoad } from './bad-input-raw-client.ts'

/** Returns the shared cluster. Ordinary clients use it meanwhile, and must make progress without errors. */
const world = besideLoad({ sessionTimeoutMs: 10_000 })
const DEEPLY_NESTED_JSON = '['.repeat(500_000)

/**
 * Waits until the log has `text` at least `times` times. To wait for one more occurrence, callers pass
 * `output.split(text).length`, which is the present count plus one.
 */
const untilLogged = (process: StoreProcess, text: string, times = 1) =>
  until(`${process.name} says: ${text}`, () => process.output.split(text).length > times)

const registration = (wrong: object) =>
  JSON.stringify({
    server: 'x',
    incarnation: 1,
    host: '127.0.0.1',
    port: 1,
    httpPort: 1,
    zone: '',
    dataId: 'd',
    holds: {},
    draining: false,
    ...wrong,
  })

test.each([
  ['no JSON', '{{{'],
  ['nothing', ''],
  ['JSON half a million brackets deep', DEEPLY_NESTED_JSON],
  ['a space in its name', registration({ server: 'a b' })],
  ['another’s name', registration({ server: 'n1', port: 9 })],
  ['a port above 65535', registration({ port: 70_000 })],
  ['no host', registration({ host: '' })],
])('a registration with %s is logged and ignored', async (_, data) => {
  const { cluster, coordinator } = world()
  const zk = coordinator()
  const before = cluster.servers.map(
    ({ output }) => output.split('/catenary/servers/x is not a registration').length,
  )
  await zk.create('/catenary/servers/x', data)
  for (const [i, server] of cluster.servers.entries())
    await untilLogged(server, '/catenary/servers/x is not a registration', before[i])
  await zk.delete('/catenary/servers/x')
  expect(await cluster.isWhole()).toBe(true)
})

test('a registration with a malformed list of its data leaves the chain whole', async () => {
  const { cluster, coordinator } = world()
  const zk = coordinator()
  for (const holds of [
    null,
    7,
    { c0: null },
    { c0: { epoch: 'one' } },
    { c0: { epoch: -1, last: 0, commit: 0 } },
  ]) {
    // Mark the fake server as draining. Otherwise the manager would add it to a chain and wait for it.
    await zk.ensurePath('/catenary/drain/x')
    await zk.create('/catenary/servers/x', registration({ holds }))
    await zk.sync()
    await zk.delete('/catenary/servers/x')
  }
  await zk.delete('/catenary/drain/x')
  expect(await cluster.isWhole()).toBe(true)
})

test('a drain marker of an unknown server leaves the chain whole', async () => {
  const { cluster, coordinator } = world()
  const zk = coordinator()
  await zk.ensurePath('/catenary/drain/nobody')
  await zk.ensurePath('/catenary/drain/a b')
  await zk.sync()
  expect(await cluster.isWhole()).toBe(true)
  await zk.delete('/catenary/drain/nobody')
  await zk.delete('/catenary/drain/a b')
})

test('a chain znode without a valid configuration is logged and ignored', async () => {
  const { cluster, coordinator } = world()
  const zk = coordinator()
  await zk.create('/catenary/chains/garbage', DEEPLY_NESTED_JSON)
  for (const server of cluster.servers)
    await untilLogged(server, '/catenary/chains/garbage is not a configuration')
  await untilLogged(cluster.process('coordinator-1'), 'garbage: its znode holds no readable configuration')
  expect(await cluster.isWhole()).toBe(true)
})

test('if the configuration of a chain is malformed, the previous one applies until it is corrected', async () => {
  const { cluster, coordinator, connect } = world()
  const zk = coordinator()
  const client = await connect()
  const path = '/catenary/chains/c0'
  const good = Buffer.from((await zk.getData(path)).data).toString('utf8')
  const config = JSON.parse(good) as { epoch: number; members: { serving: boolean }[] }
  const next = (wrong: object) => JSON.stringify({ ...config, epoch: config.epoch + 1, ...wrong })
  const attempts = [
    '',
    '{{{',
    DEEPLY_NESTED_JSON,
    '{"chain":"c0"}',
    next({ chain: 'c1' }),
    next({ chain: '../../../escaped' }),
    next({ epoch: 1e300 }),
    next({ epoch: -1 }),
    next({ members: [] }),
    next({ members: [...config.members, config.members[0]] }),
    next({ members: config.members.map((member) => ({ ...member, serving: false })) }),
    next({ members: [{ ...config.members[0], server: 'a/b' }] }),
    next({ slots: [[5, 99_999]] }),
    next({ slots: 'all' }),
  ]
  for (const attempt of attempts) {
    const countBefore = cluster.servers.map(
      ({ output }) => output.split(`${path} is not a configuration`).length,
    )
    await zk.setData(path, attempt)
    for (const [i, server] of cluster.servers.entries())
      await untilLogged(server, `${path} is not a configuration`, countBefore[i])
    await client.put('meanwhile', attempt.slice(0, 100))
    expect((await client.get('meanwhile'))?.text()).toBe(attempt.slice(0, 100))
  }
  await untilLogged(cluster.process('coordinator-1'), 'c0: its znode holds no readable configuration')
  expect(existsSync(join(cluster.options.directory, 'escaped'))).toBe(false)
  await zk.setData(path, good)
  expect(await cluster.isWhole()).toBe(true)
})

test('if the options of the cluster are malformed, a starting process says so, and waits for the correction', async () => {
  const { cluster, coordinator } = world()
  const zk = coordinator()
  const path = '/catenary/cluster'
  const good = Buffer.from((await zk.getData(path)).data).toString('utf8')
  const n3 = cluster.process('n3')
  expect(await n3.stop()).toBe(0)
  for (const bad of [DEEPLY_NESTED_JSON, JSON.stringify({ ...JSON.parse(good), chainCount: 1e9 })]) {
    const countBefore = n3.output.split(`${path} has no valid cluster options`).length
    await zk.setData(path, bad)
    n3.start()
    await untilLogged(n3, `${path} has no valid cluster options`, countBefore)
    expect(await n3.stop()).toBe(0) // it also stops cleanly while it waits
  }
  n3.start()
  await zk.setData(path, good)
  await cluster.untilWhole()
})
