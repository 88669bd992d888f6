import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { FrameError } from '../../protocol/frame.ts'
import type { Transport } from '../../protocol/transport.ts'
import { EventRecorder, type Fabric, numbered, numberOf } from '../transport/fabrics.ts'

const KIBIBYTE = 1024
const MEBIBYTE = 1024 * KIBIBYTE

/** Tests the guarantees that every transport must give. */
export function testTransport(name: string, create: () => Promise<Fabric>): void {
  describe(`the ${name} transport`, () => {
    let fabric: Fabric
    beforeEach(async () => {
      fabric = await create()
    })
    afterEach(() => fabric.stop())

    test('delivers 10,000 frames in order, both ways at once', async () => {
      const [recorders, nodes] = await openPair(fabric)
      const count = 10_000
      for (let n = 0; n < count; n++) {
        expect(nodes[0].send('n2', numbered(n))).toBe(true)
        expect(nodes[1].send('n1', numbered(n))).toBe(true)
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
      const [recorders, nodes] = await openPair(fabric)
      const sizes = [0, 1, 64 * KIBIBYTE, 0, 9 * MEBIBYTE, 1, 9 * MEBIBYTE, 64 * KIBIBYTE + 1]
      for (const [index, size] of sizes.entries())
        expect(nodes[0].send('n2', patterned(size, index))).toBe(true)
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
      const [recorders, nodes] = await openPair(fabric)
      nodes[0].send('nobody', numbered(0))
      nodes[0].send('n2', numbered(1))
      await recorders[1].until('the other payload', () => recorders[1].payloads.length === 1)
      expect(recorders[1].payloads.map(({ payload }) => numberOf(payload))).toEqual([1])
    })

    test('a payload above the limit is refused, and the link goes on', async () => {
      const [recorders, nodes] = await openPair(fabric, { frameBytesMax: 1000 })
      expect(nodes[0].send('n2', new Uint8Array(1001))).toBe(false)
      expect(nodes[0].send('n2', new Uint8Array(1000))).toBe(true)
      await recorders[1].until('the legal payload', () => recorders[1].payloads.length === 1)
      expect(recorders[1].payloads[0]?.payload.length).toBe(1000)
      expect(recorders[0].downs).toEqual([])
    })

    test('a payload that its handler rejects as malformed breaks the link only briefly', async () => {
      const recorder = new EventRecorder()
      const sender = await fabric.openServer('n1', new EventRecorder())
      await fabric.openServer('n2', {
        onPayload: (from, payload) => {
          if (numberOf(payload) === 13) throw new FrameError('thirteen')
          recorder.onPayload(from, payload)
        },
        onDown: (peer, reason) => recorder.onDown(peer, reason),
        onProtocolError: (remote, reason) => recorder.onProtocolError(remote, reason),
      })
      for (let n = 0; n < 6000 && recorder.errors.length === 0; n++) {
        sender.send('n2', numbered(13))
        await pause(10)
      }
      expect(recorder.errors[0]?.reason).toMatch(/thirteen/)
      await recorder.until('n2 hears of the break', () => recorder.downs.some(({ peer }) => peer === 'n1'))
      await sendUntilHeard(sender, 'n2', recorder, 14)
    })

    test('a full queue refuses payloads and reports the link as down, and the link recovers later', async () => {
      const [recorders, nodes] = await openPair(fabric, { queueBytesMax: 100_000 })
      let accepted = 0
      while (accepted < 1000 && nodes[0].send('n2', new Uint8Array(1000))) accepted++
      expect(accepted).toBeGreaterThan(50)
      expect(accepted).toBeLessThanOrEqual(100)
      await recorders[0].until('the sender hears of it', () =>
        recorders[0].downs.some(({ peer }) => peer === 'n2'),
      )
      await sendUntilHeard(nodes[0], 'n2', recorders[1])
    })

    test('when a peer restarts, frames may be lost, but none is reordered or repeated', async () => {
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
        for (let n = 0; n < 6000 && recorder.downs.length === downs; n++) {
          sender.send('n2', numbered(next++))
          await pause(10)
        }
        expect(recorder.downs.length).toBeGreaterThan(downs)
        incarnation = listen()
      }
      expect(heard.every((n, index) => index === 0 || n > (heard[index - 1] ?? 0))).toBe(true)
      expect(recorder.downs.every(({ peer }) => peer === 'n2')).toBe(true)
    })

    test('when the network breaks, both ends are notified, nothing is reordered or repeated, and frames flow again', async () => {
      const [recorders, nodes] = await openPair(fabric)
      await sendUntilHeard(nodes[0], 'n2', recorders[1])
      await sendUntilHeard(nodes[1], 'n1', recorders[0])
      const start = 1_000_000
      let next = start
      const burst = () => {
        for (let n = 0; n < 500; n++) nodes[0].send('n2', numbered(next++))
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
      for (let n = 0; n < 6000 && last() < healed; n++) {
        nodes[0].send('n2', numbered(next++))
        await pause(10)
      }
      expect(last()).toBeGreaterThanOrEqual(healed)
      const heard = recorders[1].payloads.map(({ payload }) => numberOf(payload)).filter((n) => n >= start)
      expect(heard.every((n, index) => index === 0 || n > (heard[index - 1] ?? 0))).toBe(true)
    })

    test('close leaves no handle open', async () => {
      const before = handles()
      const [recorders, nodes] = await openPair(fabric)
      await sendUntilHeard(nodes[0], 'n2', recorders[1])
      await sendUntilHeard(nodes[1], 'n1', recorders[0])
      await Promise.all(nodes.map((node) => node.close()))
      for (let n = 0; n < 1000 && handles() > before; n++) await nextIteration()
      expect(handles()).toBeLessThanOrEqual(before)
    })

    test('nothing is heard after close, and send refuses', async () => {
      const [recorders, nodes] = await openPair(fabric)
      await sendUntilHeard(nodes[0], 'n2', recorders[1])
      await nodes[1].close()
      const heard = recorders[1].payloads.length
      expect(nodes[1].send('n1', numbered(0))).toBe(false)
      nodes[0].send('n2', numbered(1))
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
async function sendUntilHeard(
  transport: Transport,
  to: string,
  recorder: EventRecorder,
  number = 0,
): Promise<void> {
  const before = recorder.payloads.length
  for (let n = 0; n < 6000 && recorder.payloads.length === before; n++) {
    transport.send(to, numbered(number))
    await pause(10)
  }
  expect(recorder.payloads.length).toBeGreaterThan(before)
}

/** Sockets, listeners and timers of this process that keep it alive. */
const handles = () =>
  process.getActiveResourcesInfo().filter((name) => /^(TCP|Timeout|Pipe)/.test(name)).length

const nextIteration = () => new Promise((resolve) => setImmediate(resolve))
const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

function patterned(size: number, seed: number): Uint8Array {
  const payload = new Uint8Array(size)
  for (let at = 0; at < size; at++) payload[at] = at * 31 + (at >>> 11) + seed
  return payload
}
