/** Tests the in-memory network (test/support/memory-network.ts), which other tests use in place of TCP. */
import { expect, test } from 'vitest'
import { createMemoryNetwork } from '../support/memory-network.ts'
import { EventRecorder, numbered, numberOf } from './fabrics.ts'

/** Returns the numbers of the payloads that a node has received. `numbered(n)` makes such a payload. */
const numbersAt = ({ payloads }: EventRecorder) => payloads.map(({ payload }) => numberOf(payload))

/** Opens the nodes a and b on a network that delivers only when the test calls `pump`. */
function openPair() {
  const network = createMemoryNetwork({ delivery: 'manual' })
  const recorders = { a: new EventRecorder(), b: new EventRecorder() }
  return { network, recorders, a: network.open('a', recorders.a), b: network.open('b', recorders.b) }
}

test('`pump` delivers the queued payloads, but not those that the handlers send meanwhile', () => {
  const network = createMemoryNetwork({ delivery: 'manual' })
  const echo = network.open('echo', {
    onPayload: (from, payload) => echo.send(from, payload),
    onDown: () => {},
  })
  const recorder = new EventRecorder()
  network.open('a', recorder).send('echo', numbered(1))
  network.pump()
  expect(recorder.payloads).toEqual([])
  network.pump()
  expect(recorder.payloads).toMatchObject([{ from: 'echo', payload: numbered(1) }])
  expect(network.pump(), 'nothing is left to deliver').toBe(0)
})

test('a break loses what is in flight both ways, and the link works again once it is healed', () => {
  const { network, recorders, a, b } = openPair()
  a.send('b', numbered(1))
  network.pump()

  // The link breaks while the payloads 2 and 3 are in flight. Both ends are told.
  a.send('b', numbered(2))
  b.send('a', numbered(3))
  network.break('a', 'b')
  network.pump()
  expect(numbersAt(recorders.b)).toEqual([1])
  expect(numbersAt(recorders.a)).toEqual([])
  expect(recorders.a.downs).toHaveLength(1)
  expect(recorders.b.downs).toHaveLength(1)

  // A payload for the broken link is accepted, and then reported as lost.
  expect(a.send('b', numbered(4))).toBe(true)
  network.pump()
  expect(recorders.a.downs).toHaveLength(2)

  network.heal('a', 'b')
  a.send('b', numbered(5))
  network.pump()
  expect(numbersAt(recorders.b)).toEqual([1, 5])
})

test('a received payload does not change with the sender’s buffer', () => {
  const { network, recorders, a } = openPair()
  const payload = numbered(1)
  a.send('b', payload)
  payload.fill(9)
  network.pump()
  expect(numbersAt(recorders.b)).toEqual([1])
})

test('two nodes that answer each other for ever do not block the event loop', async () => {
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
  // Polling needs timers, which fire only if the event loop is not blocked.
  await expect.poll(() => answers, { interval: 5 }).toBeGreaterThan(100)
  await Promise.all([a.close(), b.close()])
})
