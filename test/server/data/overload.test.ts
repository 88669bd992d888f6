/**
 * Every port refuses a request that has waited too long behind other clients, and no other request. The tests
 * move the server's clock and end its iterations by hand.
 */

import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { connect } from '../../../client/index.ts'
import { UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import { FORWARDER_NAME, formatClientId } from '../../../protocol/client-id.ts'
import type { ClientToServerMessage } from '../../../protocol/client-messages.ts'
import { STRONG_READ_OPTIONS } from '../../../protocol/commands.ts'
import { OVERDUE_MESSAGE } from '../../../protocol/errors.ts'
import { asChainId, asKey } from '../../../protocol/ids.ts'
import { openHttpListener } from '../../../runtime/http/listener.ts'
import { HttpTurns } from '../../../server/data/clients/http-turns.ts'
import { BEHIND_OTHERS_MS_MAX } from '../../../server/data/scheduler.ts'
import { gatewayOverClient } from '../../../server/http/gateway.ts'
import { KeyApi } from '../../../server/http/key-api.ts'
import { encodeRequest, RedisWire } from '../../support/redis-wire.ts'
import { startSoloServer } from '../../support/solo-server.ts'

const TRYAGAIN = `-TRYAGAIN ${OVERDUE_MESSAGE}\r\n`
const [OK, NULL] = ['+OK\r\n', '$-1\r\n']
const PIECE_MS = 100
const TOO_LONG_MS = BEHIND_OTHERS_MS_MAX + 3 * PIECE_MS
const PATIENT = { timeout: 60_000, interval: 1 }

async function start() {
  const clock = { ms: 1, nowMs: () => clock.ms, wallMs: Date.now(), wokeAtMs: Number.NEGATIVE_INFINITY }
  /** The ends of iterations that wait for the test, or null while they run by themselves. */
  let heldEnds: (() => void)[] | null = null
  const catchUp = () => {
    const ends = heldEnds ?? []
    heldEnds = null
    for (const end of ends) end()
  }
  const solo = await startSoloServer({
    native: { cluster: 'catenary', onProtocolError: () => {} },
    environment: { clock, atIterationEnd: (end) => void (heldEnds?.push(end) ?? setImmediate(end)) },
  })
  onTestFinished(async () => {
    catchUp()
    await solo.close()
    expect(solo.bugs).toEqual([])
  })
  const { scheduler } = solo.server
  const iterate = () => {
    for (const end of heldEnds?.splice(0) ?? []) end()
  }
  const other = scheduler.queue()
  const runOther = () =>
    other.add(() => {
      clock.ms += PIECE_MS
    })

  /** Lets the server fall behind, so that requests wait from now on. */
  const fallBehind = async () => {
    for (let i = 0; i < 3; i++) await nextIteration()
    heldEnds = []
    await nextIteration() // a tick may have asked for an end that is not held
    runOther()
    runOther()
    iterate()
    expect(scheduler.isBehind).toBe(true)
  }
  /** Lets time pass in which the waiting requests get no turn. */
  const wait = (ms: number) => {
    for (let passedMs = 0; passedMs < ms; passedMs += PIECE_MS) {
      clock.ms += PIECE_MS
      scheduler.backlogMs()
    }
  }
  return { ...solo, clock, iterate, fallBehind, wait, catchUp }
}

describe('Redis', () => {
  async function startWithWire() {
    const world = await start()
    const wire = await RedisWire.open(world.listener.port)
    onTestFinished(() => wire.close())
    const { statistics } = world.listener
    /** Sends commands, and waits until the server has read them. */
    const send = async (...commands: string[]) => {
      const bytes = Buffer.concat(commands.map((command) => encodeRequest(command.split(' '))))
      const expected = statistics.inputBytes + bytes.length
      wire.send(bytes)
      await vi.waitFor(() => expect(statistics.inputBytes).toBe(expected), PATIENT)
    }
    const replies = async (count: number) => {
      const all = []
      for (let i = 0; i < count; i++) all.push(await wire.reply())
      return all
    }
    /** Returns the replies to commands that have waited for this long. */
    const afterWaiting = async (ms: number, ...commands: string[]) => {
      await world.fallBehind()
      await send(...commands)
      world.wait(ms)
      world.catchUp()
      return replies(commands.length)
    }
    return { ...world, wire, send, replies, afterWaiting }
  }

  test('a request is refused only after the limit, without effect, and the connection goes on', async () => {
    const { wire, afterWaiting } = await startWithWire()
    expect(await afterWaiting(BEHIND_OTHERS_MS_MAX / 2, 'SET a 1', 'GET b')).toEqual([OK, NULL])
    const commands = ['GET a', 'SET b 1', 'DEL a', 'PUBLISH c m', 'EVAL return 0', 'KEYS *', 'FLUSHALL']
    expect(await afterWaiting(TOO_LONG_MS, ...commands)).toEqual(commands.map(() => TRYAGAIN))
    expect(await wire.ask('GET', 'a')).toBe('$1\r\n1\r\n')
    expect(await wire.ask('GET', 'b')).toBe(NULL)
  })

  test('commands about the connection or the server are not refused', async () => {
    const { afterWaiting } = await startWithWire()
    const commands = [
      'READONLY',
      'CLIENT SETNAME x',
      'WATCH a',
      'UNWATCH',
      'MULTI',
      'DISCARD',
      'PING',
      'INFO',
    ]
    const replies = await afterWaiting(TOO_LONG_MS, ...commands, 'GET a', 'SUBSCRIBE c')
    expect(replies.filter((reply) => reply.startsWith('-'))).toEqual([TRYAGAIN])
  })

  test('a refusal inside MULTI aborts EXEC', async () => {
    const { wire, afterWaiting } = await startWithWire()
    await wire.ask('MULTI')
    await wire.ask('SET', 'a', '1')
    expect(await afterWaiting(TOO_LONG_MS, 'SET a 2', 'EXEC')).toEqual([
      TRYAGAIN,
      expect.stringMatching(/^-EXECABORT/),
    ])
    expect(await wire.ask('EXISTS', 'a')).toBe(':0\r\n')
  })

  test.each([
    { first: 'SET a 1', second: TRYAGAIN },
    { first: 'GET a', second: OK },
  ])('a fresh write behind a refused $first does not overtake a retry', async ({ first, second }) => {
    const { fallBehind, send, wait, catchUp, replies } = await startWithWire()
    await fallBehind()
    await send(first)
    wait(TOO_LONG_MS)
    await send('SET a 2')
    catchUp()
    expect(await replies(2)).toEqual([TRYAGAIN, second])
  })

  test('a write is executed if its client would not see the refusal', async () => {
    const { wire, fallBehind, send, wait, catchUp, replies } = await startWithWire()
    await fallBehind()
    await send('CLIENT REPLY SKIP', 'SET a 1', 'PING')
    wait(TOO_LONG_MS)
    catchUp()
    await replies(1)
    expect(await wire.ask('EXISTS', 'a')).toBe(':1\r\n')
  })

  test('a pause of the process does not count', async () => {
    const { clock, fallBehind, send, catchUp, replies } = await startWithWire()
    await fallBehind()
    await send('SET a 1')
    clock.ms += 2 * TOO_LONG_MS
    catchUp()
    expect(await replies(1)).toEqual([OK])
  })

  test.each([
    { roundTrips: 1, eachMs: 3 * TOO_LONG_MS, last: '$1\r\n1\r\n' },
    { roundTrips: 30, eachMs: PIECE_MS, last: '$1\r\n1\r\n' },
    { roundTrips: 4, eachMs: 1000, last: TRYAGAIN },
  ])(
    'at a busy server, after $roundTrips own round trips of $eachMs ms',
    async ({ roundTrips, eachMs, last }) => {
      const { server, fallBehind, send, wait, catchUp, iterate, replies } = await startWithWire()
      // The test decides when each write gets its outcome.
      const outcomes: (() => void)[] = []
      const write = server.local.write.bind(server.local)
      vi.spyOn(server.local, 'write').mockImplementation((chain, command, done) =>
        write(chain, command, (result) => outcomes.push(() => done(result))),
      )
      // This queue keeps the server behind. It uses up each budget, and lets no time pass.
      let isBusy = true
      const busy = server.scheduler.queue(() => {
        server.scheduler.spendMs(20)
        if (isBusy) busy.wake()
      })
      await fallBehind()
      busy.wake()
      // Each PING waits for the write before it.
      await send(...Array.from({ length: roundTrips }, () => ['SET a 1', 'PING']).flat(), 'GET a')
      for (let i = 0; i < roundTrips; i++) {
        await vi.waitFor(() => {
          iterate()
          expect(outcomes).toHaveLength(1)
        }, PATIENT)
        wait(eachMs)
        outcomes.pop()?.()
      }
      isBusy = false
      catchUp()
      expect((await replies(2 * roundTrips + 1)).at(-1)).toBe(last)
    },
  )
})

describe('native clients', () => {
  const [chain, key] = [asChainId('c0'), asKey('k')]
  const read = (call: number): ClientToServerMessage => ({
    type: 'read',
    call,
    chain,
    command: { type: 'get', keys: [key] },
    options: STRONG_READ_OPTIONS,
  })

  async function startWithSpy() {
    const world = await start()
    const { server } = world
    const refuse = vi.spyOn(server.native, 'refuseOverdue')
    const send = (client: string, messages: ClientToServerMessage[]) =>
      server.incoming.onBatch(client, { type: 'client', messages }, UNRESTRICTED_PRINCIPAL)
    /** Makes each request take `PIECE_MS`, and runs them all. */
    const runSlowly = (clients: string[], count: number) => {
      vi.spyOn(server.native, 'onMessage').mockImplementation(() => {
        world.clock.ms += PIECE_MS
      })
      for (const client of clients) for (let i = 0; i < count; i++) send(client, [read(i)])
      for (let i = 0; i < 2 * clients.length * count; i++) world.iterate()
      expect(server.scheduler.isBehind).toBe(false)
    }
    return { ...world, send, runSlowly, refused: () => refuse.mock.calls.map(([, { call }]) => call) }
  }

  test('reads and writes are refused, but no request for the status, the map or a session', async () => {
    const { fallBehind, send, wait, iterate, refused } = await startWithSpy()
    const write = { type: 'write', chain, identity: null } as const
    await fallBehind()
    send('a', [
      read(1),
      { ...write, call: 2, command: { type: 'delete', key, condition: null } },
      { ...write, call: 3, command: { type: 'open-session' } },
      { type: 'status-request', call: 4 },
      { type: 'map-request', call: 5 },
    ])
    wait(TOO_LONG_MS)
    for (let i = 0; i < 5; i++) iterate()
    expect(refused()).toEqual([1, 2])
  })

  test.each([
    { clients: 1, count: 80, isRefused: false },
    { clients: 3, count: 30, isRefused: false },
    { clients: 40, count: 2, isRefused: true },
  ])(
    '$clients clients with $count slow requests each: refused is $isRefused',
    async ({ clients, count, isRefused }) => {
      const { fallBehind, runSlowly, refused } = await startWithSpy()
      await fallBehind()
      runSlowly(
        Array.from({ length: clients }, (_, i) => `client${i}`),
        count,
      )
      expect(refused().length > 0).toBe(isRefused)
    },
  )

  test('the requests of a forwarder wait behind each other as those of different clients', async () => {
    const { fallBehind, runSlowly, refused } = await startWithSpy()
    await fallBehind()
    runSlowly([formatClientId({ randomHex: '0123456789abcdef', name: FORWARDER_NAME })], 80)
    expect(refused().length).toBeGreaterThan(50)
  })
})

test.each(['GET /kv/a', 'PUT /kv/a', 'DELETE /kv/a', 'GET /kv'])(
  'HTTP answers %s with 503 and Retry-After, without effect, and keeps the connection',
  async (line) => {
    const { server, fallBehind, wait, catchUp } = await start()
    const client = await connect({ servers: [`127.0.0.1:${server.address?.port}`], timeoutMs: 60_000 })
    onTestFinished(() => client.close())
    await client.put('a', 'old')
    const turns = new HttpTurns(server)
    const [readLocally, awaitTurn] = [vi.fn(turns.readLocally), vi.fn(turns.awaitTurn)]
    const onFault = (error: unknown) => expect.fail(String(error))
    const { port, close } = await openHttpListener({
      host: '127.0.0.1',
      port: 0,
      status: () => ({}),
      unhealthy: () => null,
      unready: () => null,
      metrics: { contentType: 'text/plain', text: async () => '' },
      keys: new KeyApi({ gateway: gatewayOverClient(async () => client), readLocally, awaitTurn, onFault }),
    })
    onTestFinished(close)
    const agent = new Agent({ keepAlive: true, maxSockets: 1 })
    const ask = async (methodAndPath: string, sender: Agent | false = agent) => {
      const [method, path] = methodAndPath.split(' ')
      const sent = request({ host: '127.0.0.1', port, method, path, agent: sender })
      const [response] = (await once(sent.end(method === 'PUT' ? 'new' : undefined), 'response')) as [
        IncomingMessage,
      ]
      await once(response.resume(), 'end')
      return {
        status: response.statusCode,
        retryAfter: response.headers['retry-after'],
        isReused: sent.reusedSocket,
      }
    }

    await fallBehind()
    const answer = ask(line)
    await vi.waitFor(
      () => expect(readLocally.mock.calls.length + awaitTurn.mock.calls.length).toBe(1),
      PATIENT,
    )
    wait(TOO_LONG_MS)
    expect(await ask('GET /healthz', false), 'a probe takes no turn').toMatchObject({ status: 200 })
    catchUp()
    expect(await answer).toMatchObject({ status: 503, retryAfter: '1' })
    expect(await ask('GET /kv/a')).toMatchObject({ status: 200, isReused: true })
    expect((await client.get('a'))?.text()).toBe('old')
  },
)

test('HTTP serves the newest request first if its queue does not drain, and otherwise the oldest', async () => {
  const { server, fallBehind, wait, catchUp } = await start()
  const turns = new HttpTurns(server)
  const orderAfter = async (ms: number) => {
    await fallBehind()
    const order: string[] = []
    const served = ['old', 'new'].map((name) => turns.awaitTurn()?.then(() => order.push(name)))
    wait(ms)
    catchUp()
    await Promise.all(served)
    return order
  }
  expect(await orderAfter(0)).toEqual(['old', 'new'])
  expect(await orderAfter(5 * PIECE_MS)).toEqual(['new', 'old'])
})
