/** Tests which `GET`s a server answers from its own replica, and that their logins and limits still hold. */
import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { pino } from 'pino'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Client } from '../../../client/client.ts'
import { connect } from '../../../client/index.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { asChainId, asEpoch, asKey, asServerId } from '../../../protocol/ids.ts'
import { slotOfKey } from '../../../protocol/slots.ts'
import { openHttpListener } from '../../../runtime/http/listener.ts'
import { LoginChecker } from '../../../runtime/security/logins.ts'
import { hashPassword, newPasswordRecord } from '../../../runtime/security/passwords.ts'
import { ClusterSecret } from '../../../runtime/security/secret.ts'
import { LoginTickets } from '../../../runtime/security/tickets.ts'
import { type UserZnode, userToJson } from '../../../runtime/security/user-znode.ts'
import { ClusterUserCache } from '../../../runtime/security/users.ts'
import { HttpActivity } from '../../../server/data/activity/http-activity.ts'
import { ActivityWindow } from '../../../server/data/activity/window.ts'
import { HttpTurns } from '../../../server/data/clients/http-turns.ts'
import type { DataServer } from '../../../server/data/data-server.ts'
import { createKeyGateway } from '../../../server/data/process/key-gateway.ts'
import { KEY_API_LIMITS, KeyApi } from '../../../server/http/key-api.ts'
import { DamageableVolatileStore } from '../../support/damageable-volatile-store.ts'
import { SOLO_FORWARDING, startSoloServer } from '../../support/solo-server.ts'

const CHAIN = asChainId('c0')
const KEY = asKey('ann/1')
/** Fewer iterations than by default keep the logins fast. */
const PBKDF2_ITERATIONS = 4096
/** Ann may read the keys below `ann/`. Her password is 'first', until a test gives her a second one. */
const ANN: UserZnode = {
  grants: [{ role: 'read', prefix: asKey('ann/') }],
  record: await newPasswordRecord('first', PBKDF2_ITERATIONS),
}

/** Starts a server in which `KEY` has the value 'one', and whose clock moves only when the test moves it. */
async function startServer({ chains = 1 } = {}) {
  const clock = { ms: 1, nowMs: () => clock.ms, wallMs: Date.now(), wokeAtMs: Number.NEGATIVE_INFINITY }
  const stores: DamageableVolatileStore[] = []
  const { server, bugs, close } = await startSoloServer({
    chains,
    native: { cluster: 'catenary', onProtocolError: () => {} },
    environment: {
      clock,
      openStore: (_, { onDamage }) => {
        const store = Object.assign(new DamageableVolatileStore(), { onDamage })
        stores.push(store)
        return store
      },
    },
  })
  const client = await connect({ servers: [`127.0.0.1:${server.address?.port}`], timeoutMs: 60_000 })
  onTestFinished(async () => {
    await client.close()
    await close()
    expect(bugs).toEqual([])
  })
  await client.put(KEY, 'one')
  return { server, client, clock, stores, readLocally: vi.fn(new HttpTurns(server).readLocally) }
}

function createLogins() {
  const logger = pino({ level: 'silent' })
  const users = new ClusterUserCache(logger)
  users.isComplete = () => true
  users.learn('ann', userToJson(ANN))
  const tickets = new LoginTickets(new ClusterSecret(Buffer.alloc(32, 'secret')), users)
  const onLogin = vi.fn()
  const logins = new LoginChecker({ users, tickets, onLogin, logger, memberPassword: 'x', refusalMs: 0 })
  return { users, tickets, onLogin, logins }
}

/**
 * Starts a server with an HTTP listener, and reads `KEY` once. All calls of `get` share one connection.
 * `forward` records the reads that the listener leaves to its native client.
 */
async function start({ chains = 1 } = {}) {
  const parts = { ...(await startServer({ chains })), ...createLogins() }
  const { server, readLocally, logins } = parts
  const api = new KeyApi({
    gateway: createKeyGateway(server, SOLO_FORWARDING),
    readLocally,
    onFault: (error) => expect.fail(String(error)),
  })
  const { port, close } = await openHttpListener({
    host: '127.0.0.1',
    port: 0,
    status: () => ({}),
    unhealthy: () => null,
    unready: () => null,
    metrics: { contentType: 'text/plain', text: async () => '' },
    logins,
    keys: new HttpActivity(server.activity).recording(api),
  })
  onTestFinished(close)
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  /** `auth` is `user:password`. The result has no date, so that two answers can be compared. */
  const get = async (key: string = KEY, auth = 'ann:first', headers = {}) => {
    const sent = request({ host: '127.0.0.1', port, path: `/kv/${key}`, auth, headers, agent })
    const [response] = (await once(sent.end(), 'response')) as [IncomingMessage]
    const body = await text(response)
    return { status: response.statusCode, headers: { ...response.headers, date: '' }, body }
  }
  const forward = vi.spyOn(Client.prototype, 'get')
  onTestFinished(() => forward.mockRestore())
  onTestFinished(() => api.close())
  expect(await get()).toMatchObject({ status: 200, body: 'one' })
  return { ...parts, api, get, forward }
}

function reconfigure(server: DataServer, change: (config: ChainConfig) => Partial<ChainConfig>) {
  const config = server.view.config(CHAIN) ?? expect.fail()
  return server.learnConfig({ ...config, ...change(config), epoch: asEpoch(config.epoch + 1) })
}

describe('a GET of a clean key', () => {
  test('is not forwarded, whichever chain has the key, and its password is not tried as a ticket', async () => {
    const { client, get, forward, tickets } = await start({ chains: 3 })
    const checkTicket = vi.spyOn(tickets, 'holderOf')
    for (const name of 'abcdef') {
      expect((await get(`ann/${name}`)).status).toBe(404)
      await client.put(`ann/${name}`, name)
      expect((await get(`ann/${name}`)).body).toBe(name)
    }
    expect(forward).not.toHaveBeenCalled()
    expect(checkTicket).not.toHaveBeenCalled()
  })

  test('gets the same answer as one that is forwarded', async () => {
    const { client, get, forward, readLocally } = await start()
    await client.put('ann/expiring', 'soon', { expiresInMs: 3_600_000 })
    await client.put('ann/empty', '')
    await client.hash('ann/hash').set({ field: 'value' })
    const { etag } = (await get()).headers
    const cases = [
      { key: 'ann/expiring', status: 200 },
      { key: 'ann/empty', status: 200 },
      { key: 'ann/absent', status: 404 },
      { key: 'ann/hash', status: 409 },
      { key: KEY, headers: { 'if-none-match': etag }, status: 304 },
      { key: KEY, headers: { 'if-match': etag }, status: 200 },
      { key: KEY, headers: { 'if-match': '"other-1"' }, status: 412 },
    ]
    const getAll = () => Promise.all(cases.map(({ key, headers }) => get(key, 'ann:first', headers)))
    const local = await getAll()
    expect(local.map(({ status }) => status)).toEqual(cases.map(({ status }) => status))
    expect(forward).not.toHaveBeenCalled()

    readLocally.mockResolvedValue(undefined) // from now on, every read is forwarded
    expect(await getAll()).toEqual(local)
    expect(forward).toHaveBeenCalledTimes(local.length)
  })

  test('finds nothing once the key has expired', async () => {
    const { client, clock, get } = await start()
    await client.put(KEY, 'soon', { expiresInMs: 100 })
    expect((await get()).status).toBe(200)
    clock.ms += 200
    clock.wallMs += 200
    expect((await get()).status).toBe(404)
  })

  test('counts once in `catenary top` and in the metrics, and not as a Redis request', async () => {
    const { server, get, onLogin } = await start()
    const window = new ActivityWindow(() => 0)
    server.activity.window = window
    await get()
    // The totals also count the GET of `start`. The window was opened after it.
    await expect.poll(() => server.activity.http.latencies.summary.count).toBe(2)
    const windowSeconds = 1
    expect(window.rates(windowSeconds)).toMatchObject({
      clients: [{ client: { listener: 'http', user: 'ann' }, requestsPerSecond: 1 }],
      keys: [{ key: KEY, readsPerSecond: 1 }],
    })
    // A local read is counted under `native`, as a forwarded one would be.
    const reads = server.status().requests.filter(({ operation }) => operation === 'get')
    expect(reads).toMatchObject([{ listener: 'native', count: 2 }])
    expect(onLogin).toHaveBeenCalledTimes(2)
  })

  test('is refused beyond the quota of its user, which is half of the limit', async () => {
    const { bytes } = KEY_API_LIMITS
    onTestFinished(() => void Object.assign(KEY_API_LIMITS, { bytes }))
    KEY_API_LIMITS.bytes = 100_000
    const { client, get } = await start()
    // The first 16 KiB of a call do not count. Both values fit the limit, but only the first fits the quota.
    await client.put(KEY, Buffer.alloc(50_000))
    // Each answer releases its bytes, or else the second read would exceed the quota.
    for (let i = 0; i < 3; i++) expect((await get()).status).toBe(200)
    await client.put(KEY, Buffer.alloc(100_000))
    expect((await get()).status).toBe(429)
  })

  test('is refused by a server that is cut off', async () => {
    const { server, get, readLocally } = await start()
    Object.defineProperty(server.health, 'cutOff', { get: () => 'n1 is cut off', set: () => {} })
    expect((await get()).status).toBe(503)
    expect(await readLocally(KEY)).toBeUndefined()
  })

  test('is refused by a server that stops', async () => {
    const { api, get } = await start()
    await api.close()
    expect((await get()).status).toBe(503)
  })
})

describe('the next request on a connection', () => {
  test('has only the rights of its own Authorization header', async () => {
    const { users, get } = await start()
    // Bob has the same password as Ann, but no grants. Eve does not exist.
    users.learn('bob', userToJson({ ...ANN, grants: [] }))
    expect((await get(KEY, 'bob:first')).status).toBe(403)
    for (const auth of ['', 'ann:wrong', 'eve:first']) {
      expect((await get()).status).toBe(200)
      expect((await get(KEY, auth)).status).toBe(401)
    }
  })

  test('fails once its password or ticket is dropped or changed, or its user is gone', async () => {
    const { users, tickets, get } = await start()
    const ticket = tickets.issue(users.find('ann')?.principal ?? expect.fail())?.password
    /** Stores Ann's znode, and returns the status of a GET with each of her credentials. */
    const statusesAfter = async (znode: string) => {
      users.learn('ann', znode)
      const statuses: Record<string, number | undefined> = {}
      for (const [name, password] of Object.entries({
        ticket,
        first: 'first',
        second: 'second',
        third: 'third',
      }))
        statuses[name] = (await get(KEY, `ann:${password}`)).status
      return statuses
    }
    const second = { ...ANN, record: { ...(await hashPassword('second', ANN.record)), id: 'second' } }
    const third = { ...ANN, record: await newPasswordRecord('third', PBKDF2_ITERATIONS) }
    const allRefused = { ticket: 401, first: 401, second: 401, third: 401 }

    // The first password, and the ticket that was issued with it, work for as long as its record is kept.
    const withBoth = userToJson({ ...second, oldRecord: ANN.record })
    expect(await statusesAfter(withBoth)).toEqual({ ticket: 200, first: 200, second: 200, third: 401 })
    expect(await statusesAfter(userToJson(second))).toEqual({ ...allRefused, second: 200 })
    expect(await statusesAfter(userToJson(third))).toEqual({ ...allRefused, third: 200 })
    expect(await statusesAfter('not a valid znode')).toEqual(allRefused)
  })

  test('fails if its grant is revoked, even while the read waits', async () => {
    const { server, users, get, readLocally } = await start()
    readLocally.mockClear().mockImplementation((key) => {
      users.learn('ann', userToJson({ ...ANN, grants: [] }))
      return new HttpTurns(server).readLocally(key)
    })
    // The grant is revoked during the first read. The second request is refused before it reads.
    expect((await get()).status).toBe(403)
    expect((await get()).status).toBe(403)
    expect(readLocally).toHaveBeenCalledTimes(1)
  })
})

// `readLocally` returns undefined to leave a read to the native client, and null for an absent key.
describe('a read is left to the native client', () => {
  test('if the lease has ended since the last event of the replica', async () => {
    const { server, clock, readLocally } = await startServer()
    server.dropLease()
    server.renewLease(clock.ms + 10_000)
    expect(await readLocally(KEY)).toBeTruthy()
    clock.ms += 10_000
    expect(await readLocally(KEY)).toBeUndefined()
  })

  test('if the key is dirty', async () => {
    const { server, readLocally } = await startServer()
    // The new tail never answers, so no write commits.
    await reconfigure(server, ({ members }) => ({
      members: members.flatMap((head) => [head, { ...head, server: asServerId('silent') }]),
    }))
    expect(await readLocally(KEY), 'a clean key is still read locally').toBeTruthy()
    expect(server.local.write(CHAIN, { type: 'increment', key: asKey('new'), by: 1 }, () => {})).toBe(true)
    expect(await readLocally(asKey('new'))).toBeUndefined()
  })

  test('if the slot of the key is moving', async () => {
    const { server, readLocally } = await startServer()
    const slots = [[slotOfKey(KEY), slotOfKey(KEY)]] as const
    await reconfigure(server, () => ({ moving: { number: 1, from: CHAIN, to: asChainId('c1'), slots } }))
    expect(await readLocally(KEY)).toBeUndefined()
    expect(await readLocally(asKey('other')), 'an absent key of another slot').toBeNull()
  })

  test('if the row is damaged', async () => {
    const { server, stores, readLocally } = await startServer()
    expect(await readLocally(KEY)).toBeTruthy()
    server.hosted(CHAIN)?.store.catchUp()
    stores[0]?.damageRow('item', KEY)
    expect(await readLocally(KEY)).toBeUndefined()
  })
})
