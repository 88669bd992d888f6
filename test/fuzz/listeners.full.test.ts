import { afterEach, expect, test } from 'vitest'
import { startSoloTarget } from '../support/solo-target.ts'
import { fuzz } from './fuzz.ts'
import type { Target } from './target.ts'

// `fuzz` sends corrupt inputs, whose number is `mutated`. It throws if a server crashes, hangs, leaks or
// answers wrongly. The lower bounds below only prove that the attack took place. In the result, `refused`
// counts the connections that the server rightly closed, and `explained` those of them whose reason was
// logged. `witnessCalls` counts the requests that a well-behaved client made meanwhile.
// `npm run fuzz native`, `fuzz redis` and `fuzz zookeeper` run longer versions of these tests against real
// processes.

let target: Target | null = null
afterEach(() => target?.close())

test('the native, peer and HTTP listeners survive hostile connections, and serve other clients', async () => {
  target = await startSoloTarget({ secret: null })
  // 'native' attacks both the data server's own protocol and the peer listener of the coordinator.
  const native = await fuzz(target, { seed: 7, listeners: 'native', mutated: 1500 })
  expect(native.refused).toBeGreaterThan(100)
  expect(native.explained).toBe(native.refused)
  expect(native.witnessCalls).toBeGreaterThan(5)
  const http = await fuzz(target, { seed: 7, listeners: 'http', mutated: 150 })
  expect(http.refused).toBeGreaterThan(50)
}, 60_000)

test('the Redis and ZooKeeper listeners survive hostile connections, and serve other clients', async () => {
  target = await startSoloTarget({ secret: null })
  for (const listeners of ['redis', 'zookeeper'] as const) {
    const { refused, witnessCalls } = await fuzz(target, { seed: 7, listeners, mutated: 5000 })
    expect(refused).toBeGreaterThan(50)
    expect(witnessCalls).toBeGreaterThan(5)
  }
}, 60_000)

test('a listener that requires a login closes hostile connections, and logs each reason', async () => {
  target = await startSoloTarget({ secret: 'a secret of thirty-two characters' })
  const { refused, explained } = await fuzz(target, { seed: 8, listeners: 'native', mutated: 300 })
  expect(refused).toBeGreaterThan(100)
  expect(explained).toBe(refused)
}, 60_000)
