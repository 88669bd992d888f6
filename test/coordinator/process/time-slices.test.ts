import { expect, test } from 'vitest'
import { ClientConnection, type ClientSocket } from '../../../coordinator/zookeeper/client-connection.ts'
import { encodeFrame } from '../../../protocol/frame.ts'
import { BufferMemoryLimit } from '../../../transport/buffer-memory-limit.ts'

test('a client with slow requests yields to others, and then continues in order', () => {
  let nowMs = 0
  let isPaused = false
  const handled: number[] = []
  const iterationEndCallbacks: (() => void)[] = []
  const socket: ClientSocket = {
    write: () => {},
    pause: () => {
      isPaused = true
    },
    resume: () => {
      isPaused = false
    },
    isPaused: () => isPaused,
    end: () => {},
    destroy: () => {},
  }
  const timer = () => ({ cancel: () => {} })
  const connection = new ClientConnection({
    socket,
    initialIdentities: [],
    environment: {
      timers: { nowMs: () => nowMs, after: timer, every: timer },
      atIterationEnd: (run) => void iterationEndCallbacks.push(run),
    },
    events: {
      word: () => {},
      mayHandle: () => true,
      packet: (_, packet) => {
        handled.push(packet[0] ?? 0)
        nowMs += 2
      },
      failed: () => {},
      closed: () => {},
    },
    packetBytesMax: 100,
    memoryLimit: new BufferMemoryLimit(1000),
  })

  // Each packet is one byte: its number, which `handled` records.
  const fivePacketsFrom = (from: number) =>
    Buffer.concat([0, 1, 2, 3, 4].map((n) => encodeFrame(Uint8Array.of(from + n))))
  connection.onData(fivePacketsFrom(0))
  // Each packet takes 2 ms, so the third one uses up the connection's time slice of 5 ms.
  expect({ handled, isPaused }).toEqual({ handled: [0, 1, 2], isPaused: true })

  // More packets arrive although the socket is paused, because they had been read from it before.
  connection.onData(fivePacketsFrom(5))
  expect(handled).toEqual([0, 1, 2])

  while (iterationEndCallbacks.length > 0) iterationEndCallbacks.shift()?.()
  expect({ handled, isPaused }).toEqual({ handled: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9], isPaused: false })
})
