/** A server after a pause, on real sockets. Each pause only moves the clocks, so no timer is due when it ends. */
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { setImmediate } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Client } from '../../../client/client.ts'
import { startClientEngine } from '../../../client/connect.ts'
import type { ClientEngine } from '../../../client/engine.ts'
import { asChainId, asKey } from '../../../protocol/ids.ts'
import { openHttpListener } from '../../../runtime/http/listener.ts'
import { type ForwardingOptions, Gateway } from '../../../server/data/clients/gateway.ts'
import { createKeyGateway } from '../../../server/data/process/key-gateway.ts'
import { KeyApi } from '../../../server/http/key-api.ts'
import { RedisWire } from '../../support/redis-wire.ts'
import { SOLO_FORWARDING, startSoloServer } from '../../support/solo-server.ts'

const PUT = 'PUT /kv/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 7\r\n\r\ngranted'

const clientOver = (engine: ClientEngine) => new Client({ engine, timeoutMs: 60_000, readPolicy: 'spread' })

async function start() {
  let suspendedMs = 0
  let frozenMs = 0
  const clock = {
    nowMs: () => performance.now() + frozenMs,
    get wallMs() {
      return Math.floor(performance.timeOrigin + performance.now() + frozenMs + suspendedMs)
    },
    wokeAtMs: Number.NEGATIVE_INFINITY,
  }
  // The server seems always busy, so that a stall of this machine is no pause.
  const cpuMs = vi.fn(() => performance.now())
  const { server, listener, close } = await startSoloServer({
    native: { cluster: 'catenary', onProtocolError: () => {} },
    environment: { clock, cpuMs },
    hasHealthMonitor: true,
  })
  onTestFinished(close)
  server.learnRegistered(['n1', 'n2'])
  await expect.poll(() => cpuMs.mock.calls.length).toBeGreaterThan(0) // the first tick has passed
  const native = clientOver(await startClientEngine({ servers: [`127.0.0.1:${server.address?.port}`] }))
  onTestFinished(() => native.close({ timeoutMs: 0 }))
  await native.put('k', 'revoked')
  const suspend = (ms = 10_000) => {
    suspendedMs += ms
  }
  /** Lets 2 s pass without CPU time. @returns a function that then uses as much CPU time at once. */
  const freeze = () => {
    frozenMs += 2000
    cpuMs.mockReturnValue(cpuMs.mock.results.at(-1)?.value)
    return () => void cpuMs.mockImplementation(clock.nowMs)
  }
  const expectUnchanged = async () => expect((await native.get('k'))?.text()).toBe('revoked')
  return { server, listener, suspend, freeze, expectUnchanged }
}

async function startWithHttp() {
  const parts = await start()
  const beforeConnect = vi.fn()
  const dial: ForwardingOptions['dial'] = (self, events) => {
    beforeConnect()
    return SOLO_FORWARDING.dial(self, events)
  }
  const gateway = createKeyGateway(parts.server, { ...SOLO_FORWARDING, dial })
  const keys = new KeyApi({ gateway, onFault: (error) => expect.fail(String(error)) })
  onTestFinished(() => keys.close())
  const http = await openHttpListener({
    host: '127.0.0.1',
    port: 0,
    status: () => ({}),
    unhealthy: () => null,
    unready: () => null,
    metrics: { contentType: 'text/plain', text: async () => '' },
    keys,
  })
  onTestFinished(http.close)
  parts.server.interruptions.listen((reason) => {
    http.endConnections(reason)
    keys.endStreams()
  })
  const send = (request: string) => {
    const socket = connect(http.port, '127.0.0.1').on('error', () => {})
    socket.write(request)
    return socket
  }
  return { ...parts, keys, beforeConnect, send }
}

/** Opens connections from another process. This process stands still, so they all wait in the kernel. */
function queueConnections(port: number, request: string): void {
  const program = `for (let i = 0; i < 100; i++) {
    const socket = net.connect(${port}, '127.0.0.1')
    socket.write(${JSON.stringify(request)}, () => socket.unref())
  }`
  execFileSync(process.execPath, ['-e', program])
}

test('no Redis connection that was open or queued writes, and new connections do', async () => {
  const { listener, suspend, expectUnchanged } = await start()
  const open = await RedisWire.open(listener.port)
  await open.ask('MULTI')
  await open.ask('SET', 'k', 'granted')
  const { commands } = listener.statistics
  queueConnections(listener.port, 'SET k granted\r\n')
  suspend()
  expect(await open.ask('EXEC')).toBe('')

  const ping = async () => (await RedisWire.open(listener.port)).ask('PING')
  await expect.poll(ping).toBe('+PONG\r\n')
  expect(listener.statistics.commands).toBe(commands + 1)
  await expectUnchanged()
})

test('a short suspension closes nothing', async () => {
  const { listener, suspend } = await start()
  const open = await RedisWire.open(listener.port)
  suspend(100)
  expect(await open.ask('SET', 'k', 'new')).toBe('+OK\r\n')
})

test('the only server of a cluster serves its connections after a pause', async () => {
  const { server, listener, suspend, beforeConnect, send } = await startWithHttp()
  server.learnRegistered(['n1'])
  const open = await RedisWire.open(listener.port)
  await open.ask('PING')
  suspend()
  expect(await open.ask('SET', 'k', 'new')).toBe('+OK\r\n')
  beforeConnect.mockImplementationOnce(suspend)
  expect(String(await once(send(PUT), 'data'))).toMatch(/^HTTP\/1.1 200 /)
})

test('a lane from before the pause refuses writes, such as the next part of a split request', async () => {
  const { server, listener, suspend } = await start()
  const local = listener.store
  const proxy = new Gateway(server, SOLO_FORWARDING)
  onTestFinished(() => proxy.close())
  // The proxy forwards a write whose chain it does not know. The key then decides where it goes.
  const lanes = { c0: local.openLane(), c1: proxy.openLane() }
  suspend()
  for (const [chain, lane] of Object.entries(lanes)) {
    const command = { type: 'increment', key: asKey('n'), by: 1 } as const
    const result = await new Promise((done) => lane.write(asChainId(chain), command, done))
    expect(result).toMatchObject({ code: 'OVERLOADED' })
  }
})

test('FLUSHALL deletes no further page', async () => {
  const { listener, suspend, expectUnchanged } = await start()
  const { store } = listener
  const read = store.read.bind(store)
  vi.spyOn(store, 'read').mockImplementation((chain, command, done) =>
    read(chain, command, (page) => {
      done(page)
      suspend()
    }),
  )
  expect(await (await RedisWire.open(listener.port)).ask('FLUSHALL')).toMatch(/^-UNCERTAIN .* was paused/)
  await expectUnchanged()
})

test.for(['queued', 'waiting for a connection'])(
  'a forwarder does not send a write that is %s',
  async (state) => {
    const { server, suspend } = await start()
    const gateway = new Gateway(server, SOLO_FORWARDING)
    onTestFinished(() => gateway.close())
    const engine = await gateway.forwarderForReads(gateway.open())
    const forwarder = clientOver(engine)
    await forwarder.put('other', 'opens the session')
    const id = engine.ownIdAt(server.id)
    const onDown = vi.spyOn(server, 'onDown')
    if (state !== 'queued') {
      engine.setAddress(server.id, null)
      await expect.poll(() => onDown.mock.calls).toEqual([[id]])
      engine.setAddress(server.id, server.address)
      onDown.mockClear()
    }
    const onPayload = vi.spyOn(server.work, 'advance')
    const put = forwarder.put('k', 'granted')
    if (state !== 'queued') await setImmediate()
    suspend()
    await expect(put).rejects.toMatchObject({ code: 'CLOSED' })
    // The first call drops the forwarder's requests, and the second reports the end of its connection.
    await expect.poll(() => onDown.mock.calls.filter(([client]) => client === id).length).toBe(2)
    expect(onPayload).not.toHaveBeenCalled()
  },
)

test('HTTP: idle connections, half-read bodies and streams are closed', async () => {
  const { send, suspend, expectUnchanged } = await startWithHttp()
  const idle = send('GET /kv/k HTTP/1.1\r\nhost: localhost\r\n\r\n')
  const halfRead = send(PUT.slice(0, -3))
  const stream = send('GET /changes HTTP/1.1\r\nhost: localhost\r\n\r\n')
  await Promise.all([once(idle, 'data'), once(stream, 'data')])
  suspend()
  idle.write(PUT)
  halfRead.write(PUT.slice(-3))
  await Promise.all(
    [idle, halfRead, stream].map((socket) => new Promise((end) => socket.resume().on('close', end))),
  )
  await expectUnchanged()
})

test('HTTP: a write that has not begun gets 503, and its connection is closed', async () => {
  const { send, suspend, beforeConnect, expectUnchanged } = await startWithHttp()
  beforeConnect.mockImplementationOnce(suspend)
  const answer = await text(send('DELETE /kv/k HTTP/1.1\r\nhost: localhost\r\n\r\n'))
  expect(answer).toMatch(/^HTTP\/1.1 503 .*Connection: close.*was paused.*"definite"/s)
  await expectUnchanged()
})

test('HTTP: the CPU time of the requests that have waited does not hide the pause', async () => {
  const { keys, send, freeze, beforeConnect, expectUnchanged } = await startWithHttp()
  vi.spyOn(keys, 'serves').mockImplementationOnce(() => {
    beforeConnect.mockImplementationOnce(freeze())
    return true
  })
  const request = 'DELETE /kv/k HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n'
  expect(await text(send(request))).toMatch(/^HTTP\/1.1 503 .*was paused/s)
  await expectUnchanged()
})

test('HTTP: a forwarded write ends as indefinite', async () => {
  const { server, send, suspend, expectUnchanged } = await startWithHttp()
  await once(send('PUT /kv/other HTTP/1.1\r\nhost: localhost\r\ncontent-length: 0\r\n\r\n'), 'data')
  // The pause begins when the write arrives at this server's own head.
  vi.spyOn(server.work, 'advance').mockImplementationOnce(() => suspend())
  expect(await text(send(PUT))).toMatch(/^HTTP\/1.1 503 .*was paused.*"indefinite"/s)
  await expectUnchanged()
})
