import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { expect, onTestFinished, test, vi } from 'vitest'
import { UNRESTRICTED_PRINCIPAL } from '../../protocol/access.ts'
import { encodeFrame, encodeHello } from '../../protocol/frame.ts'
import { TRANSPORT_LIMITS } from '../../protocol/transport.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import { IterationFlusher } from '../../transport/iteration-flusher.ts'
import { TcpConnection } from '../../transport/tcp-connection.ts'

const FRAME_BYTES = 64 * 1024
const PAYLOAD_COUNT = 64
/** A connection pauses after 128 KiB, which is two frames. This bound allows twice as many. */
const PAYLOADS_PER_ITERATION_MAX = 4

/** A fake socket whose data is all available at once, like a socket whose kernel buffer is full. */
class FullSocket extends Duplex {
  constructor(chunks: readonly Uint8Array[]) {
    super({ read() {}, readableHighWaterMark: 2 ** 30 })
    for (const chunk of chunks) this.push(chunk)
  }
  setNoDelay() {}
  setKeepAlive() {}
}

/**
 * Returns the largest number of payloads that are read in one iteration of the event loop, if handling each
 * payload takes `handlingMs`.
 */
async function peakPayloadsPerIteration({
  sender,
  handlingMs,
}: {
  sender: 'client' | 'server'
  handlingMs: number
}): Promise<number> {
  let nowMs = 0
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  onTestFinished(() => clock.mockRestore())

  const hello = encodeFrame(
    encodeHello({
      from: 'n1',
      to: 'n2',
      cluster: 'test',
      listens: sender === 'server',
      auth: 'none',
      versions: SUPPORTED_PROTOCOL_VERSIONS,
    }),
  )
  // The frame's header takes 4 bytes.
  const frame = encodeFrame(new Uint8Array(FRAME_BYTES - 4))
  const socket = new FullSocket([hello, ...Array.from({ length: PAYLOAD_COUNT }, () => frame)])

  let payloadCount = 0
  let peak = 0
  await new Promise<void>((resolve) => {
    const connection = new TcpConnection(socket as unknown as Socket, {
      limits: TRANSPORT_LIMITS,
      helloTimeoutMs: 60_000,
      flusher: new IterationFlusher(),
      receiver: {
        onPayload: () => {
          payloadCount++
          nowMs += handlingMs
        },
      },
      events: {
        onHello: () => connection.acceptAsListener('n1', UNRESTRICTED_PRINCIPAL),
        onLoginMessage: () => {},
        onProtocolError: (reason) => expect.unreachable(reason),
        onClosed: () => {},
      },
    })

    let countAtLastSample = 0
    const sampleIteration = () => {
      peak = Math.max(peak, payloadCount - countAtLastSample)
      countAtLastSample = payloadCount
      if (payloadCount < PAYLOAD_COUNT) setImmediate(sampleIteration)
      else {
        connection.drop()
        resolve()
      }
    }
    setImmediate(sampleIteration)
  })
  return peak
}

test('a connection with much to read lets timers and other connections run', async () => {
  expect(await peakPayloadsPerIteration({ sender: 'client', handlingMs: 0 })).toBeLessThanOrEqual(
    PAYLOADS_PER_ITERATION_MAX,
  )
  // A connection from a server pauses only if its payloads have also taken 20 ms.
  expect(await peakPayloadsPerIteration({ sender: 'server', handlingMs: 10 })).toBeLessThanOrEqual(
    PAYLOADS_PER_ITERATION_MAX,
  )
})

test('all payloads of another server are read in one iteration if they are handled quickly', async () => {
  expect(await peakPayloadsPerIteration({ sender: 'server', handlingMs: 0.1 })).toBe(PAYLOAD_COUNT)
})
