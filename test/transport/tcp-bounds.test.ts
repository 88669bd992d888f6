/**
 * Tests how a listener that requires no login protects itself: it limits the time of a frame, the buffered
 * bytes and the number of connections, and it refuses a peer with its own id.
 */

import { connect, type Socket } from 'node:net'
import { afterEach, expect, test } from 'vitest'
import { encodeFrame, encodeHello } from '../../protocol/frame.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import {
  type ListeningTransport,
  openTcpServerTransport,
  type TcpServerTransportOptions,
} from '../../transport/tcp.ts'
import { EventRecorder } from './fabrics.ts'

const open: { close(): unknown }[] = []
afterEach(async () => {
  await Promise.all(open.splice(0).map((closable) => closable.close()))
})

async function listen(
  more: Partial<TcpServerTransportOptions>,
): Promise<{ n1: ListeningTransport; recorder: EventRecorder }> {
  const recorder = new EventRecorder()
  const n1 = await openTcpServerTransport({
    self: 'n1',
    cluster: 'test',
    host: '127.0.0.1',
    port: 0,
    events: recorder,
    ...more,
  })
  open.push(n1)
  return { n1, recorder }
}

const reasons = (recorder: EventRecorder): string[] => recorder.errors.map(({ reason }) => reason)

/** Opens a raw socket, which sends only what the test writes, and discards what it receives. */
function dial(to: ListeningTransport): { socket: Socket; closed: Promise<void> } {
  const socket = connect({ ...to.address })
  open.push({ close: () => socket.destroy() })
  socket.on('error', () => {})
  socket.resume()
  return { socket, closed: new Promise((resolve) => socket.once('close', () => resolve())) }
}

const hello = (from: string) =>
  encodeFrame(
    encodeHello({
      from,
      to: 'n1',
      cluster: 'test',
      listens: false,
      auth: 'none',
      versions: SUPPORTED_PROTOCOL_VERSIONS,
    }),
  )

const KIB = 1024
const MIB = 1024 * KIB

/** Builds the header of a frame, which announces the length of its payload. */
function frameHeader(payloadBytes: number): Uint8Array {
  const header = Buffer.alloc(4)
  header.writeUInt32BE(payloadBytes)
  return header
}

test('a frame must end in time, however many bytes of it trickle in', async () => {
  const { n1, recorder } = await listen({ frameTimeoutMs: 80 })
  const { socket, closed } = dial(n1)
  socket.write(hello('slow'))
  socket.write(frameHeader(256))
  // At one byte every 10 ms, the frame would take more than 2 s.
  const trickle = setInterval(() => socket.write(Uint8Array.of(1)), 10)
  await closed
  clearInterval(trickle)
  expect(reasons(recorder)).toEqual(['a frame did not end within 80 ms'])
})

test('at the shared memory limit, only the connection with the largest buffer is closed', async () => {
  const { n1, recorder } = await listen({ heldBytesMax: 3 * MIB })
  // Both frames stay incomplete, so the listener buffers them.
  const small = dial(n1)
  small.socket.write(Buffer.concat([hello('small'), frameHeader(KIB), new Uint8Array(100)]))
  const large = dial(n1)
  large.socket.write(Buffer.concat([hello('large'), frameHeader(4 * MIB), new Uint8Array(3 * MIB)]))
  await large.closed
  expect(reasons(recorder)).toEqual([
    `has the largest buffer, and all connections together may buffer only ${3 * MIB} bytes`,
  ])

  // The other connection is still open, and can complete its frame.
  small.socket.write(new Uint8Array(KIB - 100))
  await recorder.until('the small frame arrives', () => recorder.payloads.length === 1)
})

test('an address at its connection limit is refused, until one of its connections closes', async () => {
  const { n1, recorder } = await listen({ connectionsPerAddressMax: 2 })
  const first = dial(n1)
  dial(n1)
  const third = dial(n1)
  await third.closed
  expect(reasons(recorder)).toEqual(['its address has too many connections'])

  first.socket.destroy()
  const tryHandshake = async (): Promise<boolean> => {
    const { socket, closed } = dial(n1)
    socket.write(hello('late'))
    const answered = new Promise<boolean>((resolve) => socket.once('data', () => resolve(true)))
    return Promise.race([closed.then(() => false), answered])
  }
  // Retry, because the listener may see the new connection before it sees that the first one has closed.
  let isAccepted = false
  for (let tries = 100; tries > 0 && !isAccepted; tries--) isAccepted = await tryHandshake()
  expect(isAccepted).toBe(true)
})

test('if too many connections have not sent a hello, the oldest is closed', async () => {
  const { n1, recorder } = await listen({ unauthenticatedMax: 2 })
  const oldest = dial(n1)
  await new Promise<void>((resolve) => oldest.socket.once('connect', () => resolve()))
  dial(n1)
  dial(n1)
  await oldest.closed
  expect(reasons(recorder)).toEqual(['too many connections have not identified themselves'])
})

test('a listener refuses a peer that uses the listener’s own id', async () => {
  const { n1, recorder } = await listen({})
  const { socket, closed } = dial(n1)
  socket.write(hello('n1'))
  await closed
  expect(reasons(recorder)).toEqual(['uses the same id as this process'])
})
