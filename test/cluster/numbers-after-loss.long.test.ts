/** Real nodes lose writes while their clients keep running. No session id or version may come back. */
import { cpSync, renameSync, rmSync } from 'node:fs'
import { request } from 'node:https'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { Client } from '../../client/index.ts'
import { withTemporarySession } from '../../server/node/sessions.ts'
import {
  addressOf,
  caOf,
  clientOf,
  command,
  directory,
  found,
  isCoordinatorRunning,
  node,
  passwordOf,
  REDUNDANT,
  Run,
  root,
  sessionAt,
  tokenOf,
  useNodes,
} from '../support/nodes.ts'

useNodes()

const CLIENT_COUNT = 10
/** A head logs a few entries of its own around a restart. A raise to the time would skip millions. */
const OWN_ENTRIES_MAX = 100
const nowUs = () => Date.now() * 1000

async function stop(name: string, run: Run): Promise<void> {
  await run.end('SIGTERM')
  await expect.poll(() => isCoordinatorRunning(name)).toBe(false)
}

async function start(name: string): Promise<Run> {
  const run = node(name)
  await run.says('is ready')
  return run
}

async function put(client: Client, key: string, value: string): Promise<number> {
  const outcome = await client.put(key, value)
  return outcome.applied ? outcome.version : expect.fail()
}

/** Lets the clients write in turn, and checks that each acknowledged write is there. */
async function writeAndCheck(clients: readonly Client[], prefix: string): Promise<void> {
  for (let round = 0; round < 4; round++)
    for (const [i, client] of clients.entries()) {
      const key = `${prefix}${round}.${i}`
      await client.put(key, key)
      expect((await client.get(key))?.text()).toBe(key)
    }
}

/** Sends a request to the HTTP port, and returns the status and the ETag of the response. */
function http(method: string, path: string, headers: Record<string, string> = {}) {
  const { host, ports } = directory('a').state
  const options = {
    host,
    port: ports['http-port'],
    method,
    path,
    headers,
    auth: `admin:${passwordOf('admin')}`,
  }
  return new Promise<{ status: number | undefined; etag: string }>((resolve, reject) => {
    request({ ...options, ...caOf('a'), agent: false }, (response) => {
      resolve({ status: response.statusCode, etag: response.headers.etag ?? '' })
      response.destroy()
    })
      .on('error', reject)
      .end()
  })
}

test('a node that starts from an older disk loses no later write, and the runbook raises its numbers', async () => {
  let run = await found('a')
  const operator = await clientOf(['a'])
  await operator.put('k', '"first"')
  await stop('a', run)
  cpSync(join(root, 'a'), join(root, 'copy'), { recursive: true })
  run = await start('a')
  expect(await put(operator, 'k', '"lost"'), 'a restart raises nothing').toBeLessThan(OWN_ENTRIES_MAX)
  const lostETag = (await http('GET', '/kv/k')).etag
  const mirror = await operator.view('k').mirror()
  const clients = await Promise.all(Array.from({ length: CLIENT_COUNT }, () => clientOf(['a'])))
  await writeAndCheck(clients, 'before')

  await stop('a', run)
  rmSync(join(root, 'a'), { recursive: true })
  renameSync(join(root, 'copy'), join(root, 'a'))
  run = await start('a')
  // In this order, each client opens its new session at the seq of another client's old one.
  await writeAndCheck(clients.toReversed(), 'unnoticed')

  const floor = nowUs()
  const { state, secretFile } = directory('a')
  const flags = `--coordinator ${state.host}:${state.ports['coordinator-port']} --secret-file ${secretFile}`
  const recovery = new Run(`coordinator recover --from-servers ${addressOf('a')} ${flags}`.split(' '))
  expect(await recovery.status, recovery.output).toBe(0)
  const version = await put(operator, 'other', 'raised')
  expect(version).toBeGreaterThan(floor)
  const zxid = await withTemporarySession(sessionAt('a'), async (tree) => {
    await tree.sync('/')
    return tree.session.lastZxid
  })
  expect(Number(zxid)).toBeGreaterThan(floor)
  await writeAndCheck(clients, 'after')
  await mirror.sync()
  expect(mirror.peek('')).toBe('first')

  await put(operator, 'k', 'new')
  expect(await http('PUT', '/kv/k', { 'if-match': lostETag })).toMatchObject({ status: 412 })
  const { etag } = await http('GET', '/kv/k')
  expect(await http('PUT', '/kv/k', { 'if-match': etag })).toMatchObject({ status: 200 })
  const eventId = `${operator.clusterId.slice(0, 8)},c0:${version}`
  expect(await http('GET', '/changes', { 'last-event-id': eventId })).toMatchObject({ status: 200 })

  const last = await put(operator, 'k', 'before the restart')
  await stop('a', run)
  await start('a')
  expect(await put(operator, 'k', 'after the restart')).toBeLessThan(last + OWN_ENTRIES_MAX)
})

test('a reset raises the versions, and the running clients lose no write', async () => {
  const first = await found('a')
  const second = node('b', { join: await tokenOf('a') })
  await second.says('is ready')
  await node('c', { join: await tokenOf('a') }).says(REDUNDANT)
  const nodes = ['a', 'b', 'c']
  // A chain of two may go on with one member.
  expect(await command('scale --replicas 2 --yes', nodes)).toMatchObject({ status: 0 })
  for (const name of ['n3', 'n2'])
    expect(await command(`chain drain ${name} --force`, nodes)).toMatchObject({ status: 0 })
  await expect.poll(async () => (await command('chain list', nodes)).output).toMatch(/│ n1 +│ 1 of 2/)

  const clients: Client[] = []
  for (let i = 0; i < CLIENT_COUNT; i++) clients.push(await clientOf(nodes))
  await writeAndCheck(clients, 'lost')

  await first.kill()
  const floor = nowUs()
  await expect.poll(async () => (await command('chain reset c0 --to n2 --yes', ['b', 'c'])).status).toBe(0)
  // A read lets each client learn of the new head, so that no write is in doubt.
  for (const client of clients) expect(await client.get('lost0.0')).toBeNull()
  await writeAndCheck(clients.toReversed(), 'kept')
  for (const client of clients)
    expect((await client.get('kept0.0', { consistency: 'eventual' }))?.version).toBeGreaterThan(floor)
})

test('the keys of a restored cluster have versions above those of the old one', async () => {
  await found('a')
  await put(await clientOf(['a']), 'k', 'saved')
  const backup = join(root, 'all.backup')
  expect(await command(`backup ${backup}`, ['a'])).toMatchObject({ status: 0 })
  await found('b')
  const floor = nowUs()
  expect(await command(`restore ${backup}`, ['b'])).toMatchObject({ status: 0 })
  expect(JSON.parse((await command('get k --json', ['b'])).output).version).toBeGreaterThan(floor)
})
