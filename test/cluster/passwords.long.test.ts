/** Adds users, and changes their passwords while their clients run. The tests share one cluster. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest'
import type { ClusterActivity } from '../../cli/top/merge-reports.ts'
import { catenary } from '../cli/run-catenary.ts'
import { STORY_TIMEOUT_MS, startTestCluster, type TestCluster } from '../support/cluster.ts'

const WAIT_OPTIONS = { timeout: STORY_TIMEOUT_MS }
const REFUSED = { code: 'UNAUTHENTICATED', outcome: 'definite' }

let testing: TestCluster
let failed = false

beforeAll(async () => {
  const secret = 'the secret of this test'
  testing = await startTestCluster({ coordinators: 1, servers: 1, replication: 1, redis: 'cluster', secret })
}, STORY_TIMEOUT_MS)
afterEach(({ task }) => {
  failed ||= task.result?.state === 'fail'
})
afterAll(() => testing?.close({ failed }))

const pathOf = (name: string) => join(testing.cluster.options.directory, name)

/** Runs a command with the cluster's secret. It must succeed. */
async function run(...words: string[]): Promise<string> {
  const { coordinatorAddresses, secretFile } = testing.cluster
  const env = { CATENARY_SECRET_FILE: secretFile ?? '' }
  const args = [...words, '--coordinator', coordinatorAddresses.join()]
  const { status, stdout, stderr } = await catenary(args, { env })
  expect(status, stderr).toBe(0)
  return stdout
}

function fetchMetrics(user: string, password: string): Promise<Response> {
  const headers = { authorization: `Basic ${btoa(`${user}:${password}`)}` }
  return fetch(`http://127.0.0.1:${testing.cluster.httpPort('n1')}/metrics`, { headers })
}
const httpStatus = async (user: string, password: string) => (await fetchMetrics(user, password)).status

/**
 * Runs `user add` or `user passwd`, and waits until the server accepts the password.
 * @param more - options, or grants such as `write:`, which allows writes of all keys.
 */
async function setPassword(
  command: 'add' | 'passwd',
  user: string,
  password: string,
  ...more: string[]
): Promise<void> {
  writeFileSync(pathOf('password'), password, { mode: 0o600 })
  await run('user', command, user, ...more, '--password-file', pathOf('password'))
  await expect.poll(() => httpStatus(user, password), WAIT_OPTIONS).toBe(200)
}

/** Connects a native client, and a Redis client that never reconnects. */
async function connectClients(user: string, password: string) {
  const options = { username: user, password, retryStrategy: () => null }
  const redis = new Redis(testing.cluster.redisPort('n1'), '127.0.0.1', options)
  onTestFinished(() => redis.disconnect())
  await redis.ping()
  return { redis, native: await testing.connect({ user, password }) }
}

test(
  'both passwords work for native, Redis and HTTP clients until the old one is dropped; a backup has both',
  WAIT_OPTIONS,
  async () => {
    await setPassword('add', 'shop', 'old', 'write:')
    const beforeChange = await connectClients('shop', 'old')

    // Both passwords work, for open connections and for new ones.
    await setPassword('passwd', 'shop', 'new', '--keep-old')
    const withOld = await connectClients('shop', 'old')
    const withNew = await connectClients('shop', 'new')
    for (const { native, redis } of [beforeChange, withOld, withNew]) {
      await native.put('cart', 'full')
      expect(await redis.get('cart')).toBe('full')
    }
    expect(await httpStatus('shop', 'old')).toBe(200)

    // An operator can see who still uses the old one.
    expect(await run('user', 'list')).toContain('shop still has an old password')
    const { oldPasswordClients }: ClusterActivity = JSON.parse(await run('top', '--json'))
    const listeners = new Set(oldPasswordClients.map(({ client }) => client.listener))
    expect(listeners).toEqual(new Set(['native', 'redis', 'http']))
    await run('backup', pathOf('both.backup'))

    // Dropping the old password ends only the connections that have used it.
    await run('user', 'passwd', 'shop', '--drop-old')
    for (const { native, redis } of [beforeChange, withOld]) {
      await expect.poll(() => redis.status, WAIT_OPTIONS).toBe('end')
      await expect(native.get('cart')).rejects.toMatchObject(REFUSED)
      await native.close()
    }
    expect(await httpStatus('shop', 'old')).toBe(401)
    await withNew.native.put('cart', 'empty')
    expect(await withNew.redis.get('cart')).toBe('empty')

    // The metrics and the logs record this. The three Redis logins are those of `connectClients` above.
    const metrics = await (await fetchMetrics('shop', 'new')).text()
    expect(metrics).toContain('catenary_logins_accepted_total{listener="redis"} 3')
    expect(metrics).toMatch(/catenary_logins_refused_total\{listener="native",code="UNAUTHENTICATED"\} [1-9]/)
    const logs = JSON.stringify(testing.cluster.processes.map(({ output }) => output))
    expect(logs).toContain('a new password beside the old one')
    expect(logs).toContain('drop the old password')

    // The backup brings the old password back.
    await run('restore', pathOf('both.backup'), '--tree', '--overwrite')
    await expect.poll(() => httpStatus('shop', 'old'), WAIT_OPTIONS).toBe(200)
    expect(await withNew.redis.get('cart')).toBe('empty')
  },
)

test(
  'requests, watches and mirrors fail while their password is revoked, and go on when it is back',
  WAIT_OPTIONS,
  async () => {
    await setPassword('add', 'ann', 'first', 'write:')
    const client = await testing.connect({ user: 'ann', password: 'first' })
    await client.put('flag:a', '1')
    const mirror = await client.view('flag:').mirror()
    const watch = client.watch('flag:')
    await watch.ready()

    // The password changes, and another client changes the key meanwhile.
    await setPassword('passwd', 'ann', 'second')
    const other = await testing.connect({ user: 'ann', password: 'second' })
    await other.put('flag:a', '2')
    await other.close()
    await expect(client.put('flag:a', '3')).rejects.toMatchObject(REFUSED)
    await expect(mirror.get('a')).rejects.toMatchObject(REFUSED)
    await expect(mirror.sync({ ageMsMax: Infinity })).rejects.toMatchObject(REFUSED)
    await expect(mirror.entries()).rejects.toMatchObject(REFUSED)
    await expect(watch.next()).rejects.toMatchObject(REFUSED)

    // The first password is set again. The mirror and the watch deliver the change that they have missed.
    await setPassword('passwd', 'ann', 'first')
    // The mirror parses values as JSON, so it returns numbers.
    await expect.poll(() => mirror.peek('a'), WAIT_OPTIONS).toBe(2)
    expect(String((await watch.next()).value)).toBe('2')
    await client.put('flag:a', '4')
    expect(await mirror.get('a')).toBe(4)
  },
)

test('a server that has read its users is ready', WAIT_OPTIONS, async () => {
  await setPassword('add', 'web', 'secret', 'read:')
  const url = `http://127.0.0.1:${testing.cluster.httpPort('n1')}`
  for (const check of ['readyz', 'syncedz'])
    await expect.poll(async () => (await fetch(`${url}/${check}`)).status, WAIT_OPTIONS).toBe(200)
})
