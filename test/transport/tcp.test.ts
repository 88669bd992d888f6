/**
 * Tests the tcp transport without logins or TLS. Each end of a connection begins with a *hello*, a frame that
 * names its sender, its cluster and its protocol versions. Every later frame carries one payload.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { type AddressInfo, connect, createServer, type Server, Socket } from 'node:net'
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { formatClientId, nameInClientId } from '../../protocol/client-id.ts'
import { encodeFrame, encodeHello, FrameSplitter, type Hello } from '../../protocol/frame.ts'
import type { Transport } from '../../protocol/transport.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import { reconnectBackoffMs } from '../../transport/backoff.ts'
import {
  type ListeningTransport,
  openTcpServerTransport,
  type TcpServerTransportOptions,
} from '../../transport/tcp.ts'
import { openTcpClientTransport } from '../../transport/tcp-outbound.ts'
import { TUNNEL_ID_PREFIX } from '../../transport/tunnel.ts'
import { copyGlobalTimersToModule } from '../support/fake-timeouts.ts'
import { EventRecorder, numbered, numberOf, PATIENT_HANDSHAKE } from './fabrics.ts'

const open: (Transport | { close(): unknown })[] = []
afterEach(async () => {
  await Promise.all(open.splice(0).map((closable) => closable.close()))
})

async function listen(
  self: string,
  recorder: EventRecorder,
  more: Partial<TcpServerTransportOptions> = {},
): Promise<ListeningTransport> {
  const options = {
    self,
    cluster: 'test',
    host: '127.0.0.1',
    port: 0,
    events: recorder,
    ...PATIENT_HANDSHAKE,
    ...more,
  }
  const transport = await openTcpServerTransport(options)
  open.push(transport)
  return transport
}

function openClient(
  self: string,
  recorder: EventRecorder,
  more: { cluster?: string; connectTimeoutMs?: number } = {},
): Transport {
  const transport = openTcpClientTransport({
    self,
    cluster: 'test',
    events: recorder,
    ...PATIENT_HANDSHAKE,
    ...more,
  })
  open.push(transport)
  return transport
}

/** Opens a connection without a transport. */
function openRawSocket(to: ListeningTransport): { socket: Socket; closed: Promise<void> } {
  const socket = connect({ ...to.address })
  open.push({ close: () => socket.destroy() })
  socket.on('error', () => {})
  const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()))
  return { socket, closed }
}

const helloFrame = (from: string, overrides: Partial<Hello> = {}) =>
  encodeFrame(
    encodeHello({
      from,
      to: 'n1',
      cluster: 'test',
      listens: false,
      auth: 'none',
      versions: SUPPORTED_PROTOCOL_VERSIONS,
      ...overrides,
    }),
  )

/** Starts a plain tcp server. It sends nothing, unless `onSocket` does. */
async function startRawServer(onSocket: (socket: Socket) => void = () => {}) {
  const sockets = new Set<Socket>()
  const server: Server = createServer((socket) => {
    sockets.add(socket)
    socket.on('error', () => {})
    onSocket(socket)
  })
  await new Promise<void>((resolve) => server.listen({ host: '127.0.0.1', port: 0 }, resolve))
  open.push({
    close: () => {
      for (const socket of sockets) socket.destroy()
      return new Promise<void>((resolve) => server.close(() => resolve()))
    },
  })
  return { host: '127.0.0.1', port: (server.address() as AddressInfo).port }
}

/** Starts a server that sends n1's hello, and counts the bytes that it receives. */
async function startCountingServer() {
  const received = { bytes: 0 }
  const address = await startRawServer((socket) => {
    socket.write(helloFrame('n1', { to: '', listens: true }))
    socket.on('data', (chunk: Buffer) => {
      received.bytes += chunk.length
    })
  })
  return { address, received }
}

/** Resolves with the listener's end of the next connection that this process accepts. */
function nextAcceptedSocket(): Promise<Socket> {
  return new Promise((resolve) => {
    const onAccepted = (message: unknown) => resolve((message as { socket: Socket }).socket)
    subscribe('net.server.socket', onAccepted)
    onTestFinished(() => void unsubscribe('net.server.socket', onAccepted))
  })
}

const nextImmediate = () => new Promise((resolve) => setImmediate(resolve))

/** Reads `count` frames from a raw socket, and returns their payloads. The first one is the hello. */
function readPayloads(socket: Socket, count: number): Promise<Uint8Array[]> {
  const splitter = new FrameSplitter(1024)
  const payloads: Uint8Array[] = []
  return new Promise((resolve) => {
    socket.on('data', (chunk: Buffer) => {
      splitter.push(chunk)
      for (let payload = splitter.next(); payload !== null; payload = splitter.next()) payloads.push(payload)
      if (payloads.length === count) resolve(payloads)
    })
  })
}

// The good client is a real transport. Each test adds a raw socket, which must not disturb that client.
describe('a tcp listener with a client that misbehaves or is slow', () => {
  const HELLO_TIMEOUT_MS = 150
  let recorder: EventRecorder
  let n1: ListeningTransport
  let client: Transport
  let clientRecorder: EventRecorder
  beforeEach(async () => {
    // The short timeout of the hello runs only where a test advances the clock.
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    copyGlobalTimersToModule()
    recorder = new EventRecorder()
    clientRecorder = new EventRecorder()
    n1 = await listen('n1', recorder, { helloTimeoutMs: HELLO_TIMEOUT_MS, limits: { frameBytesMax: 1000 } })
    client = openClient('client-1', clientRecorder)
    client.setAddress('n1', n1.address)
    client.send('n1', numbered(1))
    await recorder.until('the good client is heard', () => recorder.payloads.length === 1)
  })
  // After each test, the good client must still be served.
  afterEach(async () => {
    vi.useRealTimers()
    copyGlobalTimersToModule()
    const heard = recorder.payloads.length
    client.send('n1', numbered(2))
    await recorder.until('the good client is still heard', () => recorder.payloads.length > heard)
    expect(clientRecorder.downs).toEqual([])
  })

  const cases: Record<string, { bytes: Uint8Array; reason: RegExp }> = {
    // The listener reads the four bytes of "GET " as the length of a huge frame.
    'http instead of a hello': { bytes: Buffer.from('GET / HTTP/1.1\r\n\r\n'), reason: /frame of \d+ bytes/ },
    'a short frame that is not a hello': { bytes: encodeFrame(numbered(7)), reason: /not a hello/ },
    'an outdated protocol version': {
      bytes: helloFrame('x', { to: '', versions: { oldest: 4, newest: 4 } }),
      reason: /no common protocol version: "x" speaks version 4/,
    },
    'another cluster': { bytes: helloFrame('x', { cluster: 'other' }), reason: /cluster "other"/ },
    'a hello for another node': { bytes: helloFrame('x', { to: 'n7' }), reason: /wants to connect to "n7"/ },
    'a hello without a usable id': { bytes: helloFrame('a b'), reason: /sent an invalid id/ },
    'a frame above the limit after a good hello': {
      bytes: Buffer.concat([helloFrame('x'), encodeFrame(new Uint8Array(1024))]),
      reason: /frame of 1024 bytes; at most 1000/,
    },
  }
  for (const [name, { bytes, reason }] of Object.entries(cases)) {
    test(`${name} is reported once, and the connection is closed`, async () => {
      const { socket, closed } = openRawSocket(n1)
      socket.resume()
      socket.write(bytes)
      await closed
      expect(recorder.errors.length).toBe(1)
      expect(recorder.errors[0]?.reason).toMatch(reason)
      expect(recorder.payloads.length, 'only the good client is heard').toBe(1)
    })
  }

  test('a client that sends only a part of its hello is disconnected at the timeout', async () => {
    const accepted = nextAcceptedSocket()
    const { socket, closed } = openRawSocket(n1)
    socket.write(helloFrame('x').subarray(0, 7))
    const socketAtListener = await accepted

    // When the timer fires, the listener first reads its sockets once more, and closes in an immediate.
    vi.advanceTimersByTime(HELLO_TIMEOUT_MS - 1)
    await nextImmediate()
    expect(socketAtListener.destroyed, 'just before the timeout').toBe(false)

    vi.advanceTimersByTime(1)
    await nextImmediate()
    expect(socketAtListener.destroyed, 'at the timeout').toBe(true)
    await closed
    expect(recorder.payloads.length, 'only the good client is heard').toBe(1)
    expect(recorder.downs).toEqual([])
  })

  test('a hello and a payload that are sent byte by byte are understood', async () => {
    const { socket } = openRawSocket(n1)
    socket.setNoDelay(true)
    const bytes = Buffer.concat([helloFrame('slow'), encodeFrame(numbered(5))])
    for (const byte of bytes) {
      socket.write(Uint8Array.of(byte))
      await nextImmediate()
    }
    await recorder.until('its payload', () => recorder.payloads.some(({ from }) => from === 'slow'))
    expect(numberOf(recorder.payloads.at(-1)?.payload ?? numbered(0))).toBe(5)
  })
})

describe('tcp connections', () => {
  test('a client that does not read its replies is cut off when its queue is full', async () => {
    const recorder = new EventRecorder()
    const n1 = await listen('n1', recorder, { limits: { queueBytesMax: 1_000_000 } })
    const { socket } = openRawSocket(n1)
    socket.write(helloFrame('lazy'))
    await recorder.until('it is there', () => recorder.ups.includes('lazy'))

    socket.pause()
    let sentBytes = 0
    const payload = new Uint8Array(100_000)
    // `send` must fail long before this, as soon as the kernel's buffers and the listener's queue are full.
    const giveUpBytes = 100_000_000
    while (sentBytes < giveUpBytes && n1.send('lazy', payload)) {
      sentBytes += payload.length
      n1.flush()
    }
    expect(sentBytes).toBeLessThan(giveUpBytes)
    await recorder.until('it is cut off', () => recorder.downs.some(({ peer }) => peer === 'lazy'))
    expect(recorder.downs[0]?.reason).toMatch(/reads too slowly/)
    expect(n1.send('lazy', payload)).toBe(false)
  })

  test('a new connection of the same client replaces the older', async () => {
    const recorder = new EventRecorder()
    const n1 = await listen('n1', recorder)
    const first = openRawSocket(n1)
    first.socket.resume()
    first.socket.write(helloFrame('twin'))
    await recorder.until('the first', () => recorder.ups.length === 1)

    const second = openRawSocket(n1)
    second.socket.write(helloFrame('twin'))
    await first.closed
    await recorder.until('the second', () => recorder.ups.length === 2)
    expect(recorder.downs).toEqual([{ peer: 'twin', reason: 'replaced by a newer connection' }])

    const answered = readPayloads(second.socket, 2)
    expect(n1.send('twin', numbered(3))).toBe(true)
    const [_hello, answer] = await answered
    expect(answer && numberOf(answer)).toBe(3)
  })

  // An alias is a name that begins with `@`. A client uses one for an address whose server it does not know.
  test('an alias reaches any server at its address, and an id reaches only its owner', async () => {
    const n1 = await listen('n1', new EventRecorder())
    const recorder = new EventRecorder()
    const client = openClient('client-1', recorder)
    client.setAddress('@seed', n1.address)
    client.send('@seed', numbered(0))
    await recorder.until('the alias answers', () => recorder.ups.includes('@seed'))
    client.setAddress('n2', n1.address)
    client.send('n2', numbered(0))
    await recorder.until('n2 is not there', () => recorder.downs.some(({ peer }) => peer === 'n2'))
    expect(recorder.errors.map(({ reason }) => reason)).toContain('is "n1", not "n2"')
  })

  test('a connection to an alias does not replace the one to the same server under its id', async () => {
    const [atServer, atClient] = [new EventRecorder(), new EventRecorder()]
    const n1 = await listen('n1', atServer)
    const client = openClient('client-1', atClient)
    for (const [index, peer] of ['n1', '@seed', '@other-name'].entries()) {
      client.setAddress(peer, n1.address)
      client.send(peer, numbered(index))
      await atServer.until(`${peer} is connected`, () => atServer.ups.length > index)
    }
    expect(atServer.downs).toEqual([])
  })

  // The server would not drop the first connection for one with another id, so payloads could be reordered.
  test('a released connection is not used for a server that was dialled before', async () => {
    const [atServer, atClient] = [new EventRecorder(), new EventRecorder()]
    const n1 = await listen('n1', atServer)
    const client = openClient('client-1', atClient)
    for (const peer of ['n1', '@seed']) {
      client.setAddress(peer, n1.address)
      client.send(peer, numbered(0))
      await atClient.until(`${peer} is connected`, () => atClient.ups.includes(peer))
    }
    client.release?.('@seed')
    client.send('n1', numbered(1))
    await atServer.until('it arrives', () => atServer.payloads.some(({ payload }) => numberOf(payload) === 1))
    expect(atServer.payloads.find(({ payload }) => numberOf(payload) === 1)?.from).toBe('client-1')
    await atServer.until('the other is closed', () => atServer.downs.length === 1)
    expect(atClient.downs).toEqual([])
  })

  // A connection to an alias gets a new id, made from the client's. Servers recognise a tunnel by the prefix.
  test('a client id of the maximum length keeps its prefix on a connection to an alias', async () => {
    const idLengthMax = 64
    const atServer = new EventRecorder()
    const n1 = await listen('n1', atServer)
    const client = openClient(TUNNEL_ID_PREFIX.padEnd(idLengthMax, 'x'), new EventRecorder())
    client.setAddress('@seed', n1.address)
    client.send('@seed', numbered(0))
    await atServer.until('the client is connected', () => atServer.ups.length > 0)
    expect(atServer.ups[0]?.startsWith(TUNNEL_ID_PREFIX)).toBe(true)
  })

  test.for([undefined, 'checkout-7'])(
    'a connection to an alias keeps the client’s name: %s',
    async (name) => {
      const atServer = new EventRecorder()
      const n1 = await listen('n1', atServer)
      const client = openClient(formatClientId({ randomHex: '0'.repeat(16), name }), new EventRecorder())
      client.setAddress('@seed', n1.address)
      client.send('@seed', numbered(0))
      await atServer.until('the client is connected', () => atServer.ups.length > 0)
      expect(atServer.ups.map(nameInClientId)).toEqual([name ?? ''])
    },
  )

  test('a dial times out if the server sends no hello, but the server is not reported absent', async () => {
    const silent = await startRawServer()
    const recorder = new EventRecorder()
    const client = openClient('client-1', recorder, { connectTimeoutMs: 500 })
    client.setAddress('n1', silent)
    expect(client.send('n1', numbered(0))).toBe(true)
    await recorder.until('a timeout', () =>
      recorder.downs.some(({ reason }) => /no hello within 500 ms/.test(reason)),
    )
    expect(recorder.absent, 'a timeout does not show that nobody listens').toEqual([])
  })

  test('a handshake’s timeout doubles after each failure, up to four times its first value', async () => {
    const recorder = new EventRecorder()
    const client = openClient('client-1', recorder, { connectTimeoutMs: 50 })
    client.setAddress('n1', await startRawServer())
    for (const [attempt, timeoutMs] of [50, 100, 200, 200].entries()) {
      client.send('n1', numbered(attempt))
      await recorder.until('a timeout', () => recorder.downs.length > attempt)
      expect(recorder.downs[attempt]?.reason).toContain(`no hello within ${timeoutMs} ms`)
    }
  })

  test('each send to a closed port causes a dial, whose failure is reported', async () => {
    const closedAddress = await startRawServer()
    await open.pop()?.close() // stops that server, and leaves its port unused
    const recorder = new EventRecorder()
    const client = openClient('client-1', recorder)
    client.setAddress('n1', closedAddress)
    client.send('n1', numbered(0))
    await recorder.until('the first failure', () => recorder.downs.length === 1)
    client.send('n1', numbered(1))
    await recorder.until('the second failure', () => recorder.downs.length === 2)
    const refusal = { peer: 'n1', reason: expect.stringContaining('ECONNREFUSED') }
    expect(recorder.downs).toEqual([refusal, refusal])
    expect(recorder.absent).toEqual(['n1', 'n1'])
  })

  test('removing a peer’s address closes its connection, and later payloads are refused', async () => {
    const serverRecorder = new EventRecorder()
    const n1 = await listen('n1', serverRecorder)
    const recorder = new EventRecorder()
    const client = openClient('client-1', recorder)
    client.setAddress('n1', n1.address)
    client.send('n1', numbered(0))
    await recorder.until('the connection', () => recorder.ups.length === 1)
    client.setAddress('n1', null)
    expect(client.send('n1', numbered(1))).toBe(false)
    await recorder.until('the loss is reported', () => recorder.downs.length === 1)
    await serverRecorder.until('the other end, too', () => serverRecorder.downs.length === 1)
  })

  test('a node name or cluster name with a special character of NATS is refused', () => {
    expect(() => openClient('a.b', new EventRecorder())).toThrow(/node name "a.b"/)
    expect(() => openClient('n1', new EventRecorder(), { cluster: 'a>b' })).toThrow(/cluster name/)
  })

  test('the payloads of one iteration share one write to the socket', async () => {
    const { address, received } = await startCountingServer()
    const helloBytes = helloFrame('client-1').length
    const recorder = new EventRecorder()
    const client = openClient('client-1', recorder)
    client.setAddress('n1', address)
    const frameBytes = encodeFrame(numbered(0)).length
    const waitForFrames = (count: number) =>
      expect
        .poll(() => received.bytes, { interval: 5, timeout: 60_000 })
        .toBeGreaterThanOrEqual(helloBytes + count * frameBytes)
    client.send('n1', numbered(0))
    await waitForFrames(1)

    // The server has sent its hello and writes nothing more, so every write from now on is the client's.
    const write = vi.spyOn(Socket.prototype, 'write')
    onTestFinished(() => write.mockRestore())
    const payloadCount = 500
    for (let n = 0; n < payloadCount; n++) client.send('n1', numbered(n))
    await waitForFrames(1 + payloadCount)
    const writtenBytes = write.mock.calls.map(([chunk]) => chunk.length)
    expect(writtenBytes).toEqual([payloadCount * frameBytes])
  })
})

// Before a reconnection, the backoff doubles from 50 ms up to 1 s. A random draw shortens it by up to half.
test.each([
  { failures: 0, fullMs: 0 },
  { failures: 1, fullMs: 50 },
  { failures: 2, fullMs: 100 },
  { failures: 5, fullMs: 800 },
  { failures: 6, fullMs: 1000 },
  { failures: 100, fullMs: 1000 },
])(
  'after $failures failures, the backoff is between half of $fullMs ms and all of it',
  ({ failures, fullMs }) => {
    const [lowestDraw, highestDraw] = [0, 0.999]
    expect(reconnectBackoffMs(failures, lowestDraw)).toBe(fullMs / 2)
    expect(reconnectBackoffMs(failures, highestDraw)).toBeGreaterThanOrEqual(0.95 * fullMs)
    expect(reconnectBackoffMs(failures, highestDraw)).toBeLessThanOrEqual(fullMs)
  },
)
