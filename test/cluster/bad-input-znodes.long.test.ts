/** Tests invalid znodes that an operator, or anybody with a ZooKeeper shell, may write by hand. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { StoreProcess } from '../../server/node/local/store-process.ts'
import { until } from '../support/cluster.ts'
import { besideLoad } from './bad-input-raw-client.ts'

/** Returns the shared cluster. Ordinary clients use it meanwhile, and must make progress without errors. */
const sharedCluster = besideLoad({ sessionTimeoutMs: 10_000 })
const DEEPLY_NESTED_JSON = '['.repeat(500_000)

const countInLog = ({ output }: StoreProcess, text: string) => output.split(text).length - 1

const untilLogged = (process: StoreProcess, text: string) =>
  until(`${process.name} logs: ${text}`, () => process.output.includes(text))

/** Runs `action`, and waits until each process has logged `text` more often than before. */
async function expectNewLogLine(
  processes: readonly StoreProcess[],
  text: string,
  action: () => Promise<unknown>,
): Promise<void> {
  const before = processes.map((process) => ({ process, count: countInLog(process, text) }))
  await action()
  for (const { process, count } of before)
    await until(`${process.name} logs: ${text}`, () => countInLog(process, text) > count)
}

/** Returns the JSON with which a server x would register in /catenary/servers, with some fields replaced. */
const registration = (overrides: object) =>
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
    ...overrides,
  })

test.each([
  ['invalid JSON', '{{{'],
  ['no data', ''],
  ['JSON half a million brackets deep', DEEPLY_NESTED_JSON],
  ['a space in its name', registration({ server: 'a b' })],
  ['another server’s name', registration({ server: 'n1', port: 9 })],
  ['a port above 65535', registration({ port: 70_000 })],
  ['no host', registration({ host: '' })],
])('a registration with %s is logged and ignored', async (_, data) => {
  const { cluster, coordinator } = sharedCluster()
  const tree = coordinator()
  await expectNewLogLine(cluster.servers, '/catenary/servers/x is not a registration', () =>
    tree.create('/catenary/servers/x', data),
  )
  await tree.delete('/catenary/servers/x')
  expect(await cluster.isWhole()).toBe(true)
})

// In `holds`, a server reports how far its stored data goes in each chain.
test('a registration with a malformed field `holds` leaves the chain whole', async () => {
  const { cluster, coordinator } = sharedCluster()
  const tree = coordinator()
  for (const holds of [
    null,
    7,
    { c0: null },
    { c0: { epoch: 'one' } },
    { c0: { epoch: -1, last: 0, commit: 0 } },
  ]) {
    // Mark the fake server as draining. Otherwise the manager would add it to a chain and wait for it.
    await tree.ensurePath('/catenary/drain/x')
    await tree.create('/catenary/servers/x', registration({ holds }))
    await tree.sync()
    await tree.delete('/catenary/servers/x')
  }
  await tree.delete('/catenary/drain/x')
  expect(await cluster.isWhole()).toBe(true)
})

test('a drain order for an unknown server leaves the chain whole', async () => {
  const { cluster, coordinator } = sharedCluster()
  const tree = coordinator()
  await tree.ensurePath('/catenary/drain/nobody')
  await tree.ensurePath('/catenary/drain/a b')
  await tree.sync()
  expect(await cluster.isWhole()).toBe(true)
  await tree.delete('/catenary/drain/nobody')
  await tree.delete('/catenary/drain/a b')
})

test('a chain znode without a valid configuration is logged and ignored', async () => {
  const { cluster, coordinator } = sharedCluster()
  const tree = coordinator()
  await tree.create('/catenary/chains/garbage', DEEPLY_NESTED_JSON)
  for (const server of cluster.servers)
    await untilLogged(server, '/catenary/chains/garbage is not a configuration')
  await untilLogged(cluster.process('coordinator-1'), 'garbage: its znode holds no readable configuration')
  expect(await cluster.isWhole()).toBe(true)
})

test('while the configuration of a chain is malformed, the previous one applies', async () => {
  const { cluster, coordinator, connect } = sharedCluster()
  const tree = coordinator()
  const client = await connect()
  const path = '/catenary/chains/c0'
  const original = Buffer.from((await tree.getData(path)).data).toString('utf8')
  const config = JSON.parse(original) as { epoch: number; members: { serving: boolean }[] }
  const nextConfig = (overrides: object) =>
    JSON.stringify({ ...config, epoch: config.epoch + 1, ...overrides })
  const escapingChain = '../../../escaped'
  const { members } = config
  const malformedConfigs = {
    'no data': '',
    'invalid JSON': '{{{',
    'deeply nested JSON': DEEPLY_NESTED_JSON,
    'missing fields': '{"chain":"c0"}',
    'the name of another chain': nextConfig({ chain: 'c1' }),
    'a path as the name': nextConfig({ chain: escapingChain }),
    'a huge epoch': nextConfig({ epoch: 1e300 }),
    'a negative epoch': nextConfig({ epoch: -1 }),
    'no members': nextConfig({ members: [] }),
    'one member twice': nextConfig({ members: [...members, members[0]] }),
    'no serving member': nextConfig({ members: members.map((member) => ({ ...member, serving: false })) }),
    'a slash in the name of a member': nextConfig({ members: [{ ...members[0], server: 'a/b' }] }),
    'slots that do not exist': nextConfig({ slots: [[5, 99_999]] }),
    'a text instead of slots': nextConfig({ slots: 'all' }),
  }
  for (const [name, malformed] of Object.entries(malformedConfigs)) {
    await expectNewLogLine(cluster.servers, `${path} is not a configuration`, () =>
      tree.setData(path, malformed),
    )
    // The chain still takes writes and answers reads.
    await client.put('meanwhile', name)
    expect((await client.get('meanwhile'))?.text()).toBe(name)
  }
  await untilLogged(cluster.process('coordinator-1'), 'c0: its znode holds no readable configuration')
  // The chain name with ".." has not been used as a path.
  for (const { name } of cluster.servers)
    expect(existsSync(join(cluster.dataDirectory(name), 'chains', escapingChain))).toBe(false)
  await tree.setData(path, original)
  expect(await cluster.isWhole()).toBe(true)
})

test('a starting server reports malformed cluster options, and waits for their correction', async () => {
  const { cluster, coordinator } = sharedCluster()
  const tree = coordinator()
  const path = '/catenary/cluster'
  const original = Buffer.from((await tree.getData(path)).data).toString('utf8')
  const n3 = cluster.process('n3')
  expect(await n3.stop()).toBe(0)
  const tooManyChains = JSON.stringify({ ...JSON.parse(original), chainCount: 1e9 })
  for (const malformed of [DEEPLY_NESTED_JSON, tooManyChains]) {
    await expectNewLogLine([n3], `${path} has no valid cluster options`, async () => {
      await tree.setData(path, malformed)
      n3.start()
    })
    expect(await n3.stop()).toBe(0) // it also stops cleanly while it waits
  }
  n3.start()
  await tree.setData(path, original)
  await cluster.untilWhole()
})
