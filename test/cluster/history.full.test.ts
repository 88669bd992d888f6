/** Tests `catenary history` and `catenary revert` on three real nodes, with writes through every port. */
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { Client } from '../../client/client.ts'
import { ClientEngine } from '../../client/engine.ts'
import { connect } from '../../client/index.ts'
import { asChainId, asKey, asMillis, asServerId } from '../../protocol/ids.ts'
import type { LocalNode } from '../../server/node/local/local-node.ts'
import { type LocalNodes, startLocalNodes } from '../../server/node/local/local-nodes.ts'
import { builtEntry } from '../support/cluster.ts'

const PASSWORD = 'a-long-password-for-bob'
const SLOW = { timeout: 240_000 }
const directory = mkdtempSync(join(tmpdir(), 'catenary-history-'))
let cluster: LocalNodes
let app: Client
let bob: Client

beforeAll(async () => {
  cluster = await startLocalNodes({ directory, entry: builtEntry(), count: 3 })
  await cluster.untilWhole()
  writeFileSync(join(directory, 'password'), PASSWORD, { mode: 0o600 })
  await cluster.command('user', 'add', 'bob', 'write:', '--password-file', join(directory, 'password'))
  app = await connect(cluster.connectOptions)
  bob = await connect({ ...cluster.connectOptions, user: 'bob', password: PASSWORD })
  for (let n = 0; n < 20; n++) await app.put(`perm:${n}`, `role ${n}`)
  await cluster.command('settings', '--history', 'perm:,port:')
  await cluster.until('the head has marked the setting', async () =>
    (await cluster.command('history', 'port:', '--prefix')).includes('complete since'),
  )
}, 300_000)

afterAll(async () => {
  await Promise.all([app?.close(), bob?.close()])
  await cluster?.kill()
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
})

async function historyOf(prefix: string): Promise<{ user: string; key: string; time: string }[]> {
  const lines = (await cluster.command('history', prefix, '--prefix', '--json')).split('\n')
  return lines.filter((line) => line.startsWith('{')).map((line) => JSON.parse(line))
}

/** Returns a time between the writes so far and all later ones. */
async function timeNow(): Promise<string> {
  await sleep(50)
  const time = new Date().toISOString()
  await sleep(50)
  return time
}

function redisAt({ options }: LocalNode): Redis {
  const redis = new Redis({
    host: options.host,
    port: options.ports['redis-port'],
    username: 'bob',
    password: PASSWORD,
    tls: cluster.connectOptions.tls,
  })
  onTestFinished(() => redis.disconnect())
  return redis
}

async function httpAt(node: LocalNode, method: 'PUT' | 'DELETE', key: string): Promise<void> {
  const sent = request(`https://${node.addressOf('http-port')}/kv/${key}`, {
    method,
    auth: `bob:${PASSWORD}`,
    ca: cluster.logins.ca,
    agent: false,
  })
  const [response] = (await once(sent.end(method === 'PUT' ? 'x' : undefined), 'response')) as [
    IncomingMessage,
  ]
  expect(response.resume().statusCode).toBe(200)
}

test(
  'a write through any port of any node names its user, and a client cannot name another',
  SLOW,
  async () => {
    for (const node of cluster.nodes) {
      const redis = redisAt(node)
      await redis.set(`port:by-bob:${node.name}`, 'x')
      await redis
        .multi()
        .append(`port:by-bob:${node.name}`, 'y')
        .hset(`port:by-bob:hash`, node.name, 'x')
        .exec()
      await httpAt(node, 'PUT', `port:by-bob:${node.name}`)
      await httpAt(node, 'DELETE', `port:by-bob:${node.name}`)
    }
    // Bob's client claims to forward a write for the admin.
    const { submit } = ClientEngine.prototype
    const forge = vi.spyOn(ClientEngine.prototype, 'submit').mockImplementationOnce(function (
      this: ClientEngine,
      operation,
      callbacks,
    ) {
      submit.call(this, Object.assign(operation, { author: 'admin' }), callbacks)
    })
    await bob.put('port:by-bob:forged', 'x')
    expect(forge.mock.calls).toMatchObject([[{ type: 'write', author: 'admin' }, {}]])
    forge.mockRestore()
    expect((await historyOf('port:by-bob:')).map(({ user }) => user)).toEqual(Array(16).fill('bob'))

    const command = {
      type: 'changes',
      prefix: asKey('port:'),
      after: null,
      limit: 1,
      waitMs: asMillis(0),
      withHistory: true,
    } as const
    await expect(
      Client.bulkCallsOf(bob).readChangesAt(asServerId('n1'), asChainId('c0'), command),
    ).rejects.toMatchObject({ code: 'FORBIDDEN' })
  },
)

test('a bad value with an expiry is undone, and a key that is left alone gives status 1', SLOW, async () => {
  await app.put('port:expiry:role', 'good')
  await app.put('port:expiry:lock', 'good', { expiresInMs: 3_600_000 })
  const good = await timeNow()
  await bob.put('port:expiry:role', 'bad', { expiresInMs: 3_600_000 })
  await bob.put('port:expiry:lock', 'bad')
  await expect(cluster.command('revert', 'port:expiry:', '--to', good, '--yes')).rejects.toThrow(
    '1 key cannot be reverted',
  )
  const [role, lock] = await app.getMany(['port:expiry:role', 'port:expiry:lock'])
  expect([role?.text(), role?.expiresAt, lock?.text()]).toEqual(['good', null, 'bad'])
})

test('one key is reverted alone, after a dry run, and history selects by time and user', SLOW, async () => {
  await bob.put('port:price:1', '10')
  const good = await timeNow()
  await bob.put('port:price:1', '1000')
  await app.put('port:price:10', '20')
  const values = async () => String(await app.getMany(['port:price:1', 'port:price:10']))
  const found = await cluster.command('history', 'port:price:', '--prefix', '--since', good, '--by', 'bob')
  expect(found.match(/\t.*/g)).toEqual(['\tbob\tport:price:1\t10\t1000'])
  const plan = await cluster.command('revert', 'port:price:1', '--to', good, '--dry-run', '--yes')
  expect(plan).toMatch(/2 keys to revert.*add --key/s)
  expect(await values()).toBe('1000,20')
  await cluster.command('revert', '--key', 'port:price:1', '--to', good, '--yes')
  expect(await values()).toBe('10,20')
})

test(
  'the damage of a script is found and undone after the head has died, and that can be undone',
  SLOW,
  async () => {
    const keys = Array.from({ length: 20 }, (_, n) => `perm:${n}`)
    const values = async () => (await app.getMany([...keys, 'perm:new'])).map((found) => found?.text())
    const [before, good] = [await values(), await timeNow()]
    const [head, , tail] = await cluster.members()
    const script =
      "for i, key in ipairs(KEYS) do if i % 2 == 0 then redis.call('del', key) else redis.call('set', key, '?') end end"
    await redisAt(tail as LocalNode).eval(script, keys.length + 1, ...keys, 'perm:new')
    const damaged = await values()
    await head?.kill()

    const history = await cluster.command('history', 'perm:1')
    const [, deletedAt = ''] =
      /(\S+Z)\tbob\tperm:1\trole 1\t\(absent\)\n/.exec(history) ?? expect.fail(history)
    expect(await cluster.command('revert', 'perm:1', '--to', deletedAt)).toContain('exactly that time stays')
    await expect(cluster.command('revert', 'perm:', '--to', '1h', '--yes')).rejects.toThrow(
      'restore FILE --prefix',
    )
    await expect(cluster.command('revert', 'perm:', '--to', good)).rejects.toThrow('--yes')
    expect(await values()).toEqual(damaged)

    expect(await cluster.command('revert', 'perm:*', '--to', good)).toContain('not a pattern')
    const output = await cluster.command('revert', 'perm:', '--to', good, '--yes')
    expect(output).toContain('put\tperm:1\trole 1\tchanges: 1 by bob\n')
    expect(output).toContain('Changes to undo: 21 by bob\n')
    expect(await values()).toEqual(before)
    expect(await cluster.command('revert', 'perm:', '--to', good, '--yes')).toContain('0 keys to revert')

    await cluster.command('revert', 'perm:', '--to', /use --to (\S+)/.exec(output)?.[1] ?? '', '--yes')
    expect(await values()).toEqual(damaged)
    expect(await cluster.command('revert', 'perm:9', '--to', good, '--yes')).toContain('1 key reverted')

    const narrowed = await cluster.command('settings', '--history', 'per')
    expect(narrowed.match(/no longer covers \S+/g)).toEqual(['no longer covers "port:",'])
  },
)
