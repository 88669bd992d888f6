import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { FrameError } from '../../protocol/frame.ts'
import type { Transport } from '../../protocol/transport.ts'
import { EventRecorder, type Fabric, numbered, numberOf } from '../transport/fabrics.ts'

const KIBIBYTE = 1024
const MEBIBYTE = 1024 * KIBIBYTE
/** The loops that wait for a link pause 10 ms after each attempt, so they give up after about a minute. */
const ATTEMPTS_MAX = 6000
const MALFORMED = 13

/** Tests the guarantees that every transport must give. */
export function testTransport(name: string, create: () => Promise<Fabric>): void {
  describe(`the ${name} transport`, () => {
    let fabric: Fabric
    beforeEach(async () => {
      fabric = await create()
    })
    afterEach(() => fabric.stop())

    test('delivers 10,000 payloads in order, both ways at once', async () => {
      const [recorders, transports] = await openPair(fabric)
      const count = 10_000
      for (let n = 0; n < count; n++) {
        expect(transports[0].send('n2', numbered(n))).toBe(true)
        expect(transports[1].send('n1', numbered(n))).toBe(true)
        if (n % 500 === 0) await nextIteration()
      }
      const inOrder = Array.from({ length: count }, (_, n) => n)
      for (const [recorder, peer] of [
        [recorders[0], 'n2'],
        [recorders[1], 'n1'],
      ] as const) {
        await recorder.until(`${count} payloads`, () => recorder.payloads.length >= count)
        expect(recorder.payloads.map(({ payload }) => numberOf(payload))).toEqual(inOrder)
        expect(new Set(recorder.payloads.map(({ from }) => from))).toEqual(new Set([peer]))
        expect(recorder.downs).toEqual([])
      }
    })

    test('carries payloads of 0 bytes, 1 byte, 64 KiB and 9 MiB between small ones', async () => {
      const [recorders, transports] = await openPair(fabric)
      const sizes = [0, 1, 64 * KIBIBYTE, 0, 9 * MEBIBYTE, 1, 9 * MEBIBYTE, 64 * KIBIBYTE + 1]
      for (const [index, size] of sizes.entries())
        expect(transports[0].send('n2', patterned(size, index))).toBe(true)
      await recorders[1].until('all payloads', () => recorders[1].payloads.length === sizes.length)
      for (const [index, size] of sizes.entries()) {
        const payload = recorders[1].payloads[index]?.payload ?? new Uint8Array()
        expect(payload.length).toBe(size)
        expect(Buffer.compare(payload, patterned(size, index))).toBe(0)
      }
    })

    test('answers a client that cannot be dialled', async () => {
      const server = new EventRecorder()
      const client = new EventRecorder()
      const n1 = await fabric.openServer('n1', server)
      const c1 = await fabric.openClient('client-1', client)
      for (let n = 0; n < 100; n++) c1.send('n1', numbered(n))
      await server.until('100 requests', () => server.payloads.length === 100)
      expect(server.payloads.every(({ from }) => from === 'client-1')).toBe(true)
      for (let n = 0; n < 100; n++) expect(n1.send('client-1', numbered(n))).toBe(true)
      await client.until('100 replies', () => client.payloads.length === 100)
      expect(client.payloads.map(({ payload }) => numberOf(payload))).toEqual(
        Array.from({ length: 100 }, (_, n) => n),
      )
    })

    test('ignores a payload for an unknown peer', async () => {
      const [recorders, transports] = await openPair(fabric)
      transports[0].send('nobody', numbered(0))
      transports[0].send('n2', numbered(1))
      await recorders[1].until('the other payload', () => recorders[1].payloads.length === 1)
      expect(recorders[1].payloads.map(({ payload }) => numberOf(payload))).toEqual([1])
    })

    test('a payload above the limit is refused, and the link goes on', async () => {
      const [recorders, transports] = await openPair(fabric, { frameBytesMax: 1000 })
      expect(transports[0].send('n2', new Uint8Array(1001))).toBe(false)
      expect(transports[0].send('n2', new Uint8Array(1000))).toBe(true)
      await recorders[1].until('the legal payload', () => recorders[1].payloads.length === 1)
      expect(recorders[1].payloads[0]?.payload.length).toBe(1000)
      expect(recorders[0].downs).toEqual([])
    })

    test('a payload that its handler rejects as malformed breaks the link only briefly', async () => {
      const recorder = new EventRecorder()
      const sender = await fabric.openServer('n1', new EventRecorder())
      await fabric.openServer('n2', {
        onPayload: (from, payload) => {
          if (numberOf(payload) === MALFORMED) throw new FrameError('malformed')
          recorder.onPayload(from, payload)
        },
        onDown: (peer, reason) => recorder.onDown(peer, reason),
        onProtocolError: (remote, reason) => recorder.onProtocolError(remote, reason),
      })
      for (let n = 0; n < ATTEMPTS_MAX && recorder.errors.length === 0; n++) {
        sender.send('n2', numbered(MALFORMED))
        await pause(10)
      }
      expect(recorder.errors[0]?.reason).toMatch(/malformed/)
      await recorder.until('n2 hears of the break', () => recorder.downs.some(({ peer }) => peer === 'n1'))
      await sendUntilHeard(sender, 'n2', recorder)
    })

    test('a full queue refuses payloads and reports the link as down, and the link recovers later', async () => {
      const [recorders, transports] = await openPair(fabric, { queueBytesMax: 100_000 })
      let accepted = 0
      while (accepted < 1000 && transports[0].send('n2', new Uint8Array(1000))) accepted++
      // The queue has room for 100 such payloads, less what their framing needs.
      expect(accepted).toBeGreaterThan(50)
      expect(accepted).toBeLessThanOrEqual(100)
      await recorders[0].until('the sender hears of it', () =>
        recorders[0].downs.some(({ peer }) => peer === 'n2'),
      )
      await sendUntilHeard(transports[0], 'n2', recorders[1])
    })

    test('when a peer restarts, payloads may be lost, but none is reordered or repeated', async () => {
      const heard: number[] = []
      const recorder = new EventRecorder()
      const sender = await fabric.openServer('n1', recorder)
      const listen = () => {
        const receiver = new EventRecorder()
        return {
          receiver,
          events: {
            onPayload: (from: string, payload: Uint8Array) => {
              heard.push(numberOf(payload))
              receiver.onPayload(from, payload)
            },
            onDown: receiver.onDown.bind(receiver),
          },
        }
      }
      let next = 0
      let incarnation = listen()
      for (let restart = 0; restart < 3; restart++) {
        const peer = await fabric.openServer('n2', incarnation.events)
        const { receiver } = incarnation
        for (let round = 0; round < 2000 && receiver.payloads.length < 300; round++) {
          for (let n = 0; n < 20; n++) sender.send('n2', numbered(next++))
          await nextIteration()
          if (receiver.payloads.length === 0) await pause(2) // the sender may still be waiting to connect
        }
        expect(receiver.payloads.length).toBeGreaterThanOrEqual(300)
        const downs = recorder.downs.length
        for (let n = 0; n < 1000; n++) sender.send('n2', numbered(next++))
        await peer.close()
        // The transport notices a lost link at the latest when it sends on that link.
        for (let n = 0; n < ATTEMPTS_MAX && recorder.downs.length === downs; n++) {
          sender.send('n2', numbered(next++))
          await pause(10)
        }
        expect(recorder.downs.length).toBeGreaterThan(downs)
        incarnation = listen()
      }
      expect(isIncreasing(heard)).toBe(true)
      expect(recorder.downs.every(({ peer }) => peer === 'n2')).toBe(true)
    })

    test('a broken network is reported at both ends, and delivery resumes without reordering or repeats', async () => {
      const [recorders, transports] = await openPair(fabric)
      await sendUntilHeard(transports[0], 'n2', recorders[1])
      await sendUntilHeard(transports[1], 'n1', recorders[0])
      const start = 1_000_000
      let next = start
      const burst = () => {
        for (let n = 0; n < 500; n++) transports[0].send('n2', numbered(next++))
      }
      burst()
      const broken = fabric.breakAll()
      for (let n = 0; n < 20; n++) {
        burst()
        await pause(5)
      }
      await broken
      await recorders[0].until('n1 hears of the break', () =>
        recorders[0].downs.some(({ peer }) => peer === 'n2'),
      )
      await recorders[1].until('n2 hears of the break', () =>
        recorders[1].downs.some(({ peer }) => peer === 'n1'),
      )
      const last = () => numberOf(recorders[1].payloads.at(-1)?.payload ?? numbered(0))
      const healed = next
      for (let n = 0; n < ATTEMPTS_MAX && last() < healed; n++) {
        transports[0].send('n2', numbered(next++))
        await pause(10)
      }
      expect(last()).toBeGreaterThanOrEqual(healed)
      const heard = recorders[1].payloads.map(({ payload }) => numberOf(payload)).filter((n) => n >= start)
      expect(isIncreasing(heard)).toBe(true)
    })

    test('close leaves no handle open', async () => {
      const before = countHandles()
      const [recorders, transports] = await openPair(fabric)
      await sendUntilHeard(transports[0], 'n2', recorders[1])
      await sendUntilHeard(transports[1], 'n1', recorders[0])
      await Promise.all(transports.map((transport) => transport.close()))
      for (let n = 0; n < 1000 && countHandles() > before; n++) await nextIteration()
      expect(countHandles()).toBeLessThanOrEqual(before)
    })

    test('nothing is heard after close, and send refuses', async () => {
      const [recorders, transports] = await openPair(fabric)
      await sendUntilHeard(transports[0], 'n2', recorders[1])
      await transports[1].close()
      const heard = recorders[1].payloads.length
      expect(transports[1].send('n1', numbered(0))).toBe(false)
      transports[0].send('n2', numbered(1))
      await nextIteration()
      await pause(20)
      expect(recorders[1].payloads.length).toBe(heard)
      expect(recorders[1].downs).toEqual([])
    })
  })
}

async function openPair(
  fabric: Fabric,
  limits: { frameBytesMax?: number; queueBytesMax?: number } = {},
): Promise<[[EventRecorder, EventRecorder], [Transport, Transport]]> {
  const recorders: [EventRecorder, EventRecorder] = [new EventRecorder(), new EventRecorder()]
  const n1 = await fabric.openServer('n1', recorders[0], limits)
  const n2 = await fabric.openServer('n2', recorders[1], limits)
  return [recorders, [n1, n2]]
}

/** Sends until a payload arrives, because the first payloads after a broken link may be lost. */
async function sendUntilHeard(transport: Transport, to: string, recorder: EventRecorder): Promise<void> {
  const before = recorder.payloads.length
  for (let n = 0; n < ATTEMPTS_MAX && recorder.payloads.length === before; n++) {
    transport.send(to, numbered(0))
    await pause(10)
  }
  expect(recorder.payloads.length).toBeGreaterThan(before)
}

const isIncreasing = (numbers: readonly number[]) =>
  numbers.every((n, index) => index === 0 || n > (numbers[index - 1] ?? 0))

/** Counts the sockets, listeners and timers that keep this process alive. */
const countHandles = () =>
  process.getActiveResourcesInfo().filter((name) => /^(TCP|Timeout|Pipe)/.test(name)).length

const nextIteration = () => new Promise((resolve) => setImmediate(resolve))
const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

function patterned(size: number, seed: number): Uint8Array {
  const payload = new Uint8Array(size)
  for (let at = 0; at < size; at++) payload[at] = at * 31 + (at >>> 11) + seed
  return payload
}
