/**
 * Tests `NetworkEmulator` on real sockets. It passes every connection through a relay process, which adds
 * the delays and bandwidth limits. A busy machine adds delays too, so only lower bounds of times are checked.
 */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { parseNetworkConditions } from '../../../workbench/compare/description/network.ts'
import { NetworkEmulator } from '../../../workbench/compare/links/network-emulator.ts'
import { relaySocketPath } from '../../../workbench/compare/links/relay-dialing.ts'

/** A measured time may be this much too short, because timers and clocks are not exact. */
const TOLERANCE_MS = 1

/**
 * Starts an echo server behind an emulator. A network names its replicas by position, so the tests call the
 * server `n1`, and the emulator must map that position to the server's own name.
 */
async function startEchoServer() {
  const accepted = new Set<Socket>()
  const server = createServer((socket) => accepted.add(socket.on('error', () => {}).pipe(socket)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const emulator = new NetworkEmulator()
  const kill = () => {
    server.close()
    for (const socket of accepted) socket.destroy()
  }
  onTestFinished(() => emulator.close().then(kill))
  await emulator.open({ servers: { echo: [port] }, clients: ['client1'] })
  return {
    kill,
    restart: () => server.listen(port, '127.0.0.1'),
    async dial() {
      const socket = connect(relaySocketPath(emulator.viaOf('client1'), port))
      await once(socket, 'connect')
      return socket.on('error', () => {})
    },
    /** Sets delays and bandwidths in the syntax of `--link`. A call without arguments removes them all. */
    shape: (...texts: string[]) =>
      emulator.setNetwork(
        parseNetworkConditions({
          replicas: 1,
          clients: 1,
          delayMs: 0,
          megabits: null,
          sites: [],
          links: texts,
        }),
        ['echo'],
      ),
  }
}

/** Waits until at least `length` bytes have arrived, and returns them. */
async function read(socket: Socket, length: number): Promise<Buffer> {
  const chunks: Buffer[] = []
  for (let left = length; left > 0;) {
    const chunk: Buffer | null = socket.read()
    if (chunk === null) await once(socket, 'readable')
    else {
      chunks.push(chunk)
      left -= chunk.length
    }
  }
  return Buffer.concat(chunks)
}

/** Sends the bytes, checks their echo, and returns how long it took. */
async function echoMs(socket: Socket, bytes: Buffer): Promise<number> {
  const beganMs = performance.now()
  socket.write(bytes)
  expect((await read(socket, bytes.length)).equals(bytes)).toBe(true)
  return performance.now() - beganMs
}

test('a new delay or bandwidth applies to a connection that is already open', async () => {
  const { dial, shape } = await startEchoServer()
  const socket = await dial()
  await shape('n1=20ms')
  // An echo is delayed by 20 ms in each direction.
  expect(await echoMs(socket, Buffer.from('a'))).toBeGreaterThan(2 * 20 - TOLERANCE_MS)
  await shape('n1=8Mbit')
  // At 8 Mbit/s, 100,000 bytes take 100 ms. The echo returns while they are still being sent.
  expect(await echoMs(socket, Buffer.alloc(100_000, 'abcdefg'))).toBeGreaterThan(100 - TOLERANCE_MS)
})

test('a connection keeps its order when its delay is removed', async () => {
  const { dial, shape } = await startEchoServer()
  const socket = await dial()
  await shape('n1=100ms')
  socket.write('first ')
  await shape()
  socket.write('second')
  expect(String(await read(socket, 'first second'.length))).toBe('first second')
})

test('a narrow link holds its sender back, and another connection gets through', async () => {
  const { dial, shape } = await startEchoServer()
  await shape('n1=100kbit')
  const bulk = (await dial()).resume()
  bulk.write(Buffer.alloc(4_000_000))
  await echoMs(await dial(), Buffer.from('heartbeat'))
  // Without the limit, the relay would take all 4 MB in this time.
  await sleep(500)
  expect(bulk.writableLength).toBeGreaterThan(0)
})

test('a dead server closes its connections, and refuses new ones until it is back', async () => {
  const { dial, shape, kill, restart } = await startEchoServer()
  await shape('n1=5ms')
  const socket = await dial()
  await echoMs(socket, Buffer.from('a'))
  kill()
  await once(socket.resume(), 'close')
  await expect(dial()).rejects.toMatchObject({ code: 'ECONNREFUSED' })
  restart()
  await echoMs(await vi.waitFor(dial, { timeout: 60_000 }), Buffer.from('b'))
})
