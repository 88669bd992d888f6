import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ANYBODY } from '../../protocol/access.ts'
import { encodeFrame, encodeHello } from '../../protocol/frame.ts'
import { TRANSPORT_LIMITS } from '../../protocol/transport.ts'
import { TcpConnection } from '../../transport/tcp-connection.ts'
import { TurnFlusher } from '../../transport/turn-flusher.ts'

const CHUNK_BYTES = 64 * 1024

/** Everything that it gives has come already, as in a socket whose kernel buffer is full. */
class FullSocket extends Duplex {
  constructor(chunks: readonly Uint8Array[]) {
    super({ read() {}, readableHighWaterMark: 2 ** 30 })
    for (const chunk of chunks) this.push(chunk)
  }
  setNoDelay() {}
  setKeepAlive() {}
}

test('a connection with much to read lets timers and others have their turn', async () => {
  const hello = encodeFrame(
    encodeHello({ from: 'n1', to: 'n2', cluster: 'test', listens: true, auth: 'none' }),
  )
  const body = encodeFrame(new Uint8Array(CHUNK_BYTES - 4))
  const count = 64
  const socket = new FullSocket([hello, ...Array.from({ length: count }, () => body)])
  let bodies = 0
  let inOneTurn = 0
  await new Promise<void>((resolve) => {
    const connection = new TcpConnection(socket as unknown as Socket, {
      limits: TRANSPORT_LIMITS,
      helloTimeoutMs: 10_000,
      flusher: new TurnFlusher(),
      receiver: { onBody: () => bodies++ },
      events: {
        onHello: () => connection.accept('n1', ANYBODY),
        onProof: () => {},
        onProtocolError: (reason) => expect.unreachable(reason),
        onClosed: () => {},
      },
    })
    let before = 0
    const look = () => {
      inOneTurn = Math.max(inOneTurn, bodies - before)
      before = bodies
      if (bodies < count) setImmediate(look)
      else {
        connection.drop()
        resolve()
      }
    }
    setImmediate(look)
  })
  expect(inOneTurn).toBeLessThanOrEqual(4)
})

test('many slow connections together let timers have their turn, and none is starved or loses a body', async () => {
  let nowMs = 0
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  onTestFinished(() => clock.mockRestore())
  await nextTurn()
  const hello = encodeHello({ from: 'n1', to: 'n2', cluster: 'test', listens: true, auth: 'none' })
  const heard = Array.from({ length: 10 }, () => {
    const bodies: unknown[] = []
    const socket = new FullSocket([hello, ...[1, 2, 3].map((n) => Uint8Array.of(n))].map(encodeFrame))
    const connection = new TcpConnection(socket as unknown as Socket, {
      ...{ limits: TRANSPORT_LIMITS, helloTimeoutMs: 60_000, flusher: new TurnFlusher() },
      receiver: {
        onBody: (_, [n]) => {
          bodies.push(n)
          nowMs += 30
        },
      },
      events: {
        onHello: () => connection.accept('n1', ANYBODY),
        ...{ onProof: () => {}, onProtocolError: expect.unreachable, onClosed: () => {} },
      },
    })
    onTestFinished(() => connection.drop())
    return bodies
  })
  for (let turn = 0; turn < 30; turn++) {
    const beganMs = nowMs
    await nextTurn()
    expect(nowMs - beganMs).toBeLessThanOrEqual(120)
    if (turn === 12) expect(heard.every(({ length }) => length > 0)).toBe(true)
  }
  expect(heard).toEqual(heard.map(() => [1, 2, 3]))
})
