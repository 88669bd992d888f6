import { expect, test } from 'vitest'
import { createMemoryNetwork } from '../support/memory-network.ts'
import { Ear, numbered, numberOf } from './fabrics.ts'

function pair() {
  const network = createMemoryNetwork({ delivery: 'manual' })
  const ears = { a: new Ear(), b: new Ear() }
  return { network, ears, a: network.open('a', ears.a), b: network.open('b', ears.b) }
}

test('a pump delivers what is queued, not what the handlers send meanwhile', () => {
  const network = createMemoryNetwork({ delivery: 'manual' })
  const echo = network.open('echo', {
    onPayload: (from, payload) => echo.send(from, payload),
    onDown: () => {},
  })
  const ear = new Ear()
  network.open('a', ear).send('echo', numbered(1))
  network.pump()
  expect(ear.payloads.length).toBe(0)
  network.pump()
  expect(ear.payloads.map(({ from, payload }) => [from, numberOf(payload)])).toEqual([['echo', 1]])
  expect(network.pump()).toBe(0)
})

test('a break loses what is in flight both ways, also in the middle of a pump', () => {
  const { network, ears, a, b } = pair()
  a.send('b', numbered(1))
  network.pump()
  a.send('b', numbered(2))
  b.send('a', numbered(3))
  network.break('a', 'b')
  network.pump()
  expect(ears.b.payloads.length).toBe(1)
  expect(ears.a.payloads.length).toBe(0)
  expect(ears.a.downs).toHaveLength(1)
  expect(ears.b.downs).toHaveLength(1)
  expect(a.send('b', numbered(4))).toBe(true)
  network.pump()
  expect(ears.a.downs.length).toBe(2)
  network.heal('a', 'b')
  a.send('b', numbered(5))
  network.pump()
  expect(ears.b.payloads.map(({ payload }) => numberOf(payload))).toEqual([1, 5])
})

test('a received payload does not change with the sender’s buffer', () => {
  const { network, ears, a } = pair()
  const payload = numbered(1)
  a.send('b', payload)
  payload.fill(9)
  network.pump()
  expect(numberOf(ears.b.payloads[0]?.payload ?? numbered(0))).toBe(1)
})

test('two nodes that answer each other for ever leave the event loop alive', async () => {
  const network = createMemoryNetwork()
  let answers = 0
  const a = network.open('a', {
    onPayload: (from, payload) => a.send(from, payload) && answers++,
    onDown: () => {},
  })
  const b = network.open('b', { onPayload: (from, payload) => b.send(from, payload), onDown: () => {} })
  a.send('b', numbered(0))
  // Polling needs timers, which fire only if the event loop is alive.
  await expect.poll(() => answers, { interval: 5 }).toBeGreaterThan(100)
  await new Promise((resolve) => setTimeout(resolve, 5))
  await Promise.all([a.close(), b.close()])
})
