import { expect, test } from 'vitest'
import { connectOverTransport } from '../../client/connect.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { FakeCluster, fakeChain, fakeMap, type Intercept } from '../support/fake-server.ts'
import { createMemoryNetwork } from '../support/memory-network.ts'

/** A linear congruential generator: the same faults on every run. */
function rng(seed: number): () => number {
  let state = seed >>> 0
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return state / 0x1_0000_0000
  }
}

/**
 * Errors that guarantee that a write was not applied, so it may be retried. The error for an expired session
 * is not listed, because it leaves the outcome of the write unknown.
 */
const REFUSALS: readonly ErrorCode[] = ['OVERLOADED', 'NOT_SERVING', 'NOT_HEAD', 'STALE_EPOCH']

/**
 * Injects faults. Of ten requests, one is lost, one loses its answer, and one is refused. The client cannot
 * see what happened to a write.
 */
function faulty(draw: () => number): Intercept {
  return (server, message) => {
    const fate = draw()
    if (message.type === 'map-request' || fate > 0.3) return null
    if (fate < 0.1) return 'drop'
    if (fate < 0.2) return 'drop-answer'
    const code = REFUSALS[Math.floor(draw() * REFUSALS.length)] ?? 'OVERLOADED'
    const failure = { type: 'failure', code, message: `${server} is unwell` } as const
    return { type: 'failed', call: message.call, failure, map: null }
  }
}

test.each([1, 2, 3, 4])(
  'every increment happens once and in its order, whatever is lost (seed %i)',
  async (seed) => {
    const draw = rng(seed)
    const network = createMemoryNetwork()
    const cluster = new FakeCluster(
      fakeMap([
        fakeChain({ chain: 'c0', servers: ['n1', 'n2'], share: [0, 2] }),
        fakeChain({ chain: 'c1', servers: ['n2', 'n1'], share: [1, 2] }),
      ]),
    )
    for (const server of ['n1', 'n2']) await cluster.listen(server, (events) => network.open(server, events))
    const limits = {
      tryTimeoutMs: 30,
      backoffFirstMs: 2,
      backoffMaxMs: 20,
      suspectMs: 20,
      mapPauseMs: 5,
      sessionWindowMax: 16,
    }
    const options = { servers: ['n1', 'n2'], transport: 'nats://test', timeoutMs: 60_000, limits }
    const client = await connectOverTransport(options, (events) => network.open('client-1', events))
    cluster.intercept = faulty(draw)
    const keys = ['a', 'b', 'c', 'd']
    const sums = await Promise.all(
      Array.from({ length: 200 }, (_, i) => client.increment(keys[i % keys.length] ?? 'a')),
    )
    // Each of 1 to 50 was returned once by each of the four counters, in the order of the calls.
    expect(sums).toEqual(Array.from({ length: 200 }, (_, i) => Math.floor(i / keys.length) + 1))
    const values = await client.getMany(keys)
    expect(values.map((value) => value?.text())).toEqual(['50', '50', '50', '50'])
    await client.close()
  },
)
