/** Tests the record of what clients do, which `catenary top`, `SLOWLOG` and the metrics show. */
import { describe, expect, onTestFinished, test } from 'vitest'
import { connect } from '../../../client/connect.ts'
import { type Principal, UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import { ACTIVITY_LIMITS } from '../../../protocol/activity.ts'
import { FORWARDER_NAME, formatClientId } from '../../../protocol/client-id.ts'
import { STRONG_READ_OPTIONS } from '../../../protocol/commands.ts'
import { StoreError } from '../../../protocol/errors.ts'
import { asChainId, asKey } from '../../../protocol/ids.ts'
import { askEventSourceToRetry } from '../../../runtime/http/event-stream.ts'
import { openHttpListener } from '../../../runtime/http/listener.ts'
import type { Caller } from '../../../server/data/activity/caller.ts'
import { ConnectedCallers } from '../../../server/data/activity/connected-callers.ts'
import { HttpActivity } from '../../../server/data/activity/http-activity.ts'
import { ActivityWindow } from '../../../server/data/activity/window.ts'
import { UNRESTRICTED_AUTHENTICATOR } from '../../../server/redis/access/authenticator.ts'
import { RedisWire } from '../../support/redis-wire.ts'
import { startSoloServer } from '../../support/solo-server.ts'

const ANN: Principal = { name: 'ann', member: false, grants: [{ role: 'write', prefix: asKey('ann/') }] }

const CHAIN = asChainId('c0')

/** Returns a native request. Its keys must share a slot, which the hash tag `{k}` does with the key `k`. */
const strongRead = (...keys: string[]) =>
  ({
    type: 'read',
    call: 1,
    chain: CHAIN,
    command: { type: 'get', keys: keys.map((key) => asKey(key)) },
    options: STRONG_READ_OPTIONS,
  }) as const

const caller = (fields: Partial<Caller> = {}): Caller => ({
  listenerName: 'redis',
  remote: '10.0.0.9:4000',
  name: '',
  principal: ANN,
  ...fields,
})

/**
 * Starts a server that counts its requests, and whose clock moves only when the test moves it. `AUTH` logs
 * in as Ann. `counts` returns the rates as if one second had passed, so each rate is a plain count.
 */
async function startCountingServer() {
  const clock = { ms: 0, nowMs: () => clock.ms, wallMs: Date.now(), wokeAtMs: Number.NEGATIVE_INFINITY }
  const solo = await startSoloServer({
    proxies: true,
    native: { cluster: 'catenary', onProtocolError: () => {} },
    access: { ...UNRESTRICTED_AUTHENTICATOR, login: async () => ANN },
    environment: { clock },
  })
  const redis = await RedisWire.open(solo.listener.port)
  onTestFinished(async () => {
    redis.close()
    await solo.close()
  })
  await expect.poll(() => redis.ask('SET', 'k', 'v')).toBe('+OK\r\n')
  const { server } = solo
  const window = new ActivityWindow(Math.random)
  server.activity.window = window
  const connectAs = async (name: string) => {
    const client = await connect({ servers: [`127.0.0.1:${server.address?.port}`], name })
    onTestFinished(() => client.close())
    return client
  }
  return { server, clock, redis, connectAs, counts: () => window.rates(1) }
}

describe('the listeners', () => {
  test('count each Redis request once, on both fast paths and in the pipeline', async () => {
    const { redis, counts } = await startCountingServer()
    // GET has a fast path of its own, STRLEN takes that of short reads, and the others take the pipeline.
    for (const read of ['GET', 'STRLEN', 'DUMP']) await redis.ask(read, 'k')
    expect(await redis.ask('INCR', 'k')).toMatch(/^-ERR/) // the value is not a number
    expect(counts().clients).toMatchObject([{ requestsPerSecond: 4, writesPerSecond: 1, errorsPerSecond: 1 }])
    expect(counts().keys).toMatchObject([{ key: 'k', readsPerSecond: 3, writesPerSecond: 1 }])
  })

  test('count a native client under its name, and leave out a forwarder', async () => {
    const { connectAs, counts } = await startCountingServer()
    // A forwarder is a client through which a server passes on the requests of its Redis and HTTP callers.
    for (const name of ['checkout-7', FORWARDER_NAME]) await (await connectAs(name)).get('k')
    const client = {
      listener: 'native',
      name: 'checkout-7',
      address: expect.stringMatching(/^127\.0\.0\.1:/),
    }
    expect(counts().keys).toMatchObject([{ key: 'k', clients: [{ client }] }])
  })

  test('count a user who takes the name of a forwarder', async () => {
    const { server, counts } = await startCountingServer()
    const id = formatClientId({ randomHex: '0123456789abcdef', name: FORWARDER_NAME })
    server.native.activity.onConnected(id, { remote: '10.0.0.9:4000', principal: ANN })
    server.native.activity.onError(id, 'FORBIDDEN')
    expect(counts().clients).toMatchObject([{ client: { user: 'ann' }, errorsPerSecond: 1 }])
  })

  test('count an overdue request with its key, and as an error', async () => {
    const { server, counts } = await startCountingServer()
    server.native.refuseOverdue('late', strongRead('k'))
    expect(counts().clients).toMatchObject([{ requestsPerSecond: 1, errorsPerSecond: 1 }])
    expect(counts().keys).toMatchObject([{ key: 'k', readsPerSecond: 1 }])
  })

  test('count the strong reads of a key that the replica reports as dirty', async () => {
    const { server, redis, counts } = await startCountingServer()
    // A sole server is the tail, at which no key is dirty. The fast path would decline a dirty key.
    const withDirtyKey = { isDirty: (key: string) => key === 'k', fastPath: undefined }
    Object.assign(server.replicas.get(CHAIN) ?? {}, withDirtyKey)
    server.native.onMessage('reader', strongRead('k', '{k}clean'), UNRESTRICTED_PRINCIPAL)
    await redis.ask('WATCH', 'k')
    // The native read and the WATCH have each read k once.
    expect(counts().keys).toMatchObject([
      { key: 'k', dirtyReadsPerSecond: 2 },
      { key: '{k}clean', dirtyReadsPerSecond: 0 },
    ])
  })

  test('count HTTP requests, and the failure that an EventSource gets with status 200', async () => {
    const { server, counts } = await startCountingServer()
    const http = await openHttpListener({
      host: '127.0.0.1',
      port: 0,
      status: () => ({}),
      unhealthy: () => null,
      unready: () => null,
      metrics: { contentType: 'text/plain', text: async () => '' },
      keys: new HttpActivity(server.activity).recording({
        serves: () => true,
        // This handler fails the EventSource at `/changes` with NOT_SERVING, and finds no key at `/kv/`.
        answer: async (_request, response, _target, logIn) => {
          await logIn()
          if (!askEventSourceToRetry(response, new StoreError('NOT_SERVING', 'it is cut off')))
            response.writeHead(404).end()
        },
      }),
    })
    onTestFinished(() => http.close())
    const headers = { 'user-agent': 'web', accept: 'text/event-stream' }
    for (const path of ['/kv/a%20b', '/changes'])
      await (await fetch(`http://127.0.0.1:${http.port}${path}`, { headers })).text()
    await expect
      .poll(() => counts().clients)
      .toMatchObject([{ client: { listener: 'http', name: 'web' }, requestsPerSecond: 2 }])
    expect(counts().keys).toMatchObject([{ key: 'a b', readsPerSecond: 1 }])
    // `/changes` was answered with status 200, but counts under the status of NOT_SERVING.
    expect([...server.activity.http.errorsByCode]).toEqual([['503', 1]])
  })

  test('count the error of a script as ERR, not under the code that the script has chosen', async () => {
    const { server, redis } = await startCountingServer()
    server.activity.redis.errorsByCode.clear()
    // The first word of a Redis error is its code, here SECRET.
    await redis.ask('EVAL', "return redis.error_reply('SECRET value')", '0')
    expect([...server.activity.redis.errorsByCode]).toEqual([['ERR', 1]])
  })
})

test('connect refuses a client name that contains a space', async () => {
  await expect(connect({ name: 'two words' })).rejects.toMatchObject({ code: 'BAD_ARGUMENT' })
})

describe('SLOWLOG', () => {
  /** Parses the reply to SLOWLOG GET, in which each entry is an array of six fields (`*6`). */
  function parseEntries(reply: string) {
    const [, ...entries] = reply.split('*6\r\n')
    return entries.map((entry) => {
      // A line that begins with `$` or `*` only gives a length. One that begins with `:` is a number.
      const fields = entry.split('\r\n').filter((line) => !/^[$*]/.test(line))
      const [_id, _time, microseconds, command, key, address, clientName] = fields
      return { durationMs: Number(microseconds?.slice(1)) / 1000, command, key, address, clientName }
    })
  }

  test('has slow writes without their values, even while no window counts requests', async () => {
    const { server, clock, redis, connectAs } = await startCountingServer()
    const native = await connectAs('checkout')
    server.activity.window = null
    server.activity.nowMs = () => clock.ms + ACTIVITY_LIMITS.slowMs // every request ends this late
    await native.put('a', 'secret')
    await redis.ask('SET', 'b', 'secret')
    const reply = await redis.ask('SLOWLOG', 'GET', '2')
    const address = expect.stringMatching(/^127\.0\.0\.1:\d+$/)
    // The newest entry comes first.
    expect(parseEntries(reply)).toMatchObject([
      { command: 'set', key: 'b', address, durationMs: ACTIVITY_LIMITS.slowMs },
      { command: 'put', key: 'a', address, clientName: 'checkout' },
    ])
    expect(reply).not.toContain('secret')
  })

  test('includes the time for which a connection has waited in the scheduler', async () => {
    const { server, clock } = await startCountingServer()
    const waiting = server.scheduler.queue(() =>
      server.native.onMessage('waiting', strongRead('k', '{k}other'), UNRESTRICTED_PRINCIPAL),
    )
    // This work takes `slowMs`, and the read in the other queue must wait until it has ended.
    const busy = server.scheduler.queue(() => {
      waiting.run()
      clock.ms += ACTIVITY_LIMITS.slowMs
    })
    busy.run()
    await expect
      .poll(() => server.activity.slowRequests)
      .toMatchObject([{ operation: 'get', durationMs: ACTIVITY_LIMITS.slowMs }])
  })

  test('lists WATCH and EXEC under their own names', async () => {
    const { server, clock, redis } = await startCountingServer()
    server.activity.nowMs = () => clock.ms + ACTIVITY_LIMITS.slowMs // every request ends this late
    await redis.ask('WATCH', 'k')
    await redis.ask('MULTI')
    await redis.ask('EXEC')
    const requestsForKey = server.activity.slowRequests.filter(({ key }) => key === 'k')
    expect(requestsForKey.map(({ operation }) => operation)).toEqual(['exec', 'watch']) // the newest first
  })

  test('shows users only their own requests for keys that they may read, and refuses RESET', async () => {
    const { server, redis } = await startCountingServer()
    const add = (principal: Principal, key: string) =>
      server.activity.addSlowRequest(caller({ principal }), { operation: 'set', key, durationMs: 60 })
    add(ANN, 'ann/own')
    add(ANN, 'not-granted')
    add(UNRESTRICTED_PRINCIPAL, 'ann/by-another')
    // Before AUTH, the connection has no restrictions, and sees all three.
    expect(await redis.ask('SLOWLOG', 'LEN')).toBe(':3\r\n')
    await redis.ask('AUTH', 'ann', 'any')
    const all = '-1'
    expect(parseEntries(await redis.ask('SLOWLOG', 'GET', all))).toMatchObject([{ key: 'ann/own' }])
    expect(await redis.ask('SLOWLOG', 'RESET')).toMatch(/^-NOPERM/)
  })

  test('keeps a bounded number of requests until it is reset', async () => {
    const { server, redis } = await startCountingServer()
    for (let i = 0; i <= ACTIVITY_LIMITS.slowRequestsMax; i++)
      server.activity.addSlowRequest(caller(), { operation: 'set', key: 'k', durationMs: 60 })
    expect(await redis.ask('SLOWLOG', 'LEN')).toBe(`:${ACTIVITY_LIMITS.slowRequestsMax}\r\n`)
    await redis.ask('SLOWLOG', 'RESET')
    expect(await redis.ask('SLOWLOG', 'LEN')).toBe(':0\r\n')
  })
})

describe('an ActivityWindow', () => {
  test('finds a hot key and its client among far more keys and clients than it can hold', () => {
    const window = new ActivityWindow(Math.random)
    const rounds = 50_000
    for (let i = 0; i < rounds; i++) {
      window.countRequest(caller({ name: `quiet-${i}` }), 'read', ['hot', `cold-${i}`])
      window.countRequest(caller({ name: 'busy-client' }), 'read', ['hot'])
    }
    // Each round counts as a second, and has two reads of the hot key. The window only estimates the rate.
    const { clients, keys } = window.rates(rounds)
    expect(keys).toHaveLength(ACTIVITY_LIMITS.rowsMax)
    expect(keys[0]).toMatchObject({ key: 'hot', readsPerSecond: expect.closeTo(2, 0) })
    expect(keys[0]?.clients[0]?.client.name).toBe('busy-client')
    expect(clients[0]?.client.name).toBe('busy-client')
  })

  test('adds up the connections of a client, and names the busiest', () => {
    const window = new ActivityWindow(Math.random)
    for (const port of [1, 2, 2, 2, 3]) window.countRequest(caller({ remote: `host:${port}` }), 'read', [])
    expect(window.rates(1).clients).toMatchObject([{ client: { address: 'host:2' }, requestsPerSecond: 5 }])
  })
})

test('a client with an old password is listed while it is connected, and for a while after it has left', () => {
  let nowMs = 0
  const connections = new ConnectedCallers(() => nowMs)
  const principal = { ...ANN, usesOldPassword: false }
  const idleClient = caller({ principal })
  connections.onOpened(idleClient)
  expect(connections.withOldPassword()).toEqual([])
  principal.usesOldPassword = true
  expect(connections.withOldPassword()).toMatchObject([{ client: { user: 'ann' }, openConnections: 1 }])
  connections.onClosed(idleClient)
  nowMs = ACTIVITY_LIMITS.closedClientMs
  expect(connections.withOldPassword()).toMatchObject([{ openConnections: 0, lastSeenMsAgo: nowMs }])
  nowMs++
  expect(connections.withOldPassword()).toEqual([])
})
