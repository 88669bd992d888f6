import { expect, test } from 'vitest'
import { createMemoryNetwork } from '../support/memory-network.ts'
import { EventRecorder, numbered, numberOf } from './fabrics.ts'

function pair() {
  const network = createMemoryNetwork({ delivery: 'manual' })
  const recorders = { a: new EventRecorder(), b: new EventRecorder() }
  return { network, recorders, a: network.open('a', recorders.a), b: network.open('b', recorders.b) }
}

test('a pump delivers what is queued, not what the handlers send meanwhile', () => {
  const network = createMemoryNetwork({ delivery: 'manual' })
  const echo = network.open('echo', {
    onPayload: (from, payload) => echo.send(from, payload),
    onDown: () => {},
  })
  const recorder = new EventRecorder()
  network.open('a', recorder).send('echo', numbered(1))
  network.pump()
  expect(recorder.payloads.length).toBe(0)
  network.pump()
  expect(recorder.payloads.map(({ from, payload }) => [from, numberOf(payload)])).toEqual([['echo', 1]])
  expect(network.pump()).toBe(0)
})

test('a break loses what is in flight both ways, and the link works again once it is healed', () => {
  const { network, recorders, a, b } = pair()
  a.send('b', numbered(1))
  network.pump()

  a.send('b', numbered(2))
  b.send('a', numbered(3))
  network.break('a', 'b')
  network.pump()
  expect(recorders.b.payloads.length).toBe(1)
  expect(recorders.a.payloads.length).toBe(0)
  expect(recorders.a.downs).toHaveLength(1)
  expect(recorders.b.downs).toHaveLength(1)

  expect(a.send('b', numbered(4))).toBe(true)
  network.pump()
  expect(recorders.a.downs.length).toBe(2)

  network.heal('a', 'b')
  a.send('b', numbered(5))
  network.pump()
  expect(recorders.b.payloads.map(({ payload }) => numberOf(payload))).toEqual([1, 5])
})

test('a received payload does not change with the sender’s buffer', () => {
  const { network, recorders, a } = pair()
  const payload = numbered(1)
  a.send('b', payload)
  payload.fill(9)
  network.pump()
  expect(numberOf(recorders.b.payloads[0]?.payload ?? numbered(0))).toBe(1)
})

test('two nodes that answer each other for ever leave the event loop alive', async () => {
  const network = createMemoryNetwork()
  let answers = 0
  const a = network.open('a', {
    onPayload: (from, payload) => {
      if (a.send(from, payload)) answers++
    },
    onDown: () => {},
  })
  const b = network.open('b', { onPayload: (from, payload) => b.send(from, payload), onDown: () => {} })
  a.send('b', numbered(0))
  // Polling needs timers, which fire only if the event loop is alive.
  await expect.poll(() => answers, { interval: 5 }).toBeGreaterThan(100)
  await new Promise((resolve) => setTimeout(resolve, 5))
  await Promise.all([a.close(), b.close()])
})
