import { expect, onTestFinished, test } from 'vitest'
import { connectOverTransport } from '../../client/connect.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { FakeCluster, fakeChain, fakeMap } from '../support/fake-server.ts'
import { createMemoryNetwork } from '../support/memory-network.ts'

const KEYS = ['a', 'b', 'c', 'd']
const INCREMENTS_PER_KEY = 50

/**
 * Errors that guarantee that a write was not applied, so it may be retried. The error for an expired session
 * is not listed, because it leaves the outcome of the write unknown.
 */
const REFUSALS: readonly ErrorCode[] = ['OVERLOADED', 'NOT_SERVING', 'NOT_HEAD', 'STALE_EPOCH']

/**
 * Injects random faults, and counts them. A tenth of the requests is lost, a tenth loses its answer, and a
 * tenth is refused. Requests for the map are spared.
 */
function injectFaults(cluster: FakeCluster, rng: Rng) {
  const counts = { lostRequests: 0, lostAnswers: 0, refusals: 0 }
  cluster.intercept = (server, message) => {
    const draw = rng.fraction()
    if (message.type === 'map-request' || draw > 0.3) return null
    if (draw < 0.1) {
      counts.lostRequests++
      return 'drop'
    }
    if (draw < 0.2) {
      counts.lostAnswers++
      return 'drop-answer'
    }
    counts.refusals++
    const code = REFUSALS[rng.below(REFUSALS.length)] ?? 'OVERLOADED'
    const failure = { type: 'failure', code, message: `${server} refuses` } as const
    return { type: 'failed', call: message.call, failure, map: null }
  }
  return counts
}

test.each([1, 2, 3, 4])(
  'every increment happens once and in order, although messages are lost or refused (seed %i)',
  async (seed) => {
    const network = createMemoryNetwork()
    const cluster = new FakeCluster(
      fakeMap([
        fakeChain({ chain: 'c0', servers: ['n1', 'n2'], share: [0, 2] }),
        fakeChain({ chain: 'c1', servers: ['n2', 'n1'], share: [1, 2] }),
      ]),
    )
    for (const server of ['n1', 'n2']) await cluster.listen(server, (events) => network.open(server, events))
    // Short pauses keep the many retries fast. The small window makes writes wait for a request number.
    const limits = {
      tryTimeoutMs: 30,
      backoffFirstMs: 2,
      backoffMaxMs: 20,
      suspectMs: 20,
      mapPauseMs: 5,
      sessionWindowMax: 16,
    }
    // With the transport `nats`, servers are named by their ids. The memory network replaces the broker.
    const options = { servers: ['n1', 'n2'], transport: 'nats://test', timeoutMs: 60_000, limits }
    const client = await connectOverTransport(options, (events) => network.open('client-1', events))
    onTestFinished(() => client.close())
    const faultCounts = injectFaults(cluster, new Rng(seed))

    const expectedSums = Array.from({ length: INCREMENTS_PER_KEY }, (_, i) => i + 1)
    // Each round increments every key once. All calls are made without waiting for an answer.
    const rounds = expectedSums.map(() => Promise.all(KEYS.map((key) => client.increment(key))))

    expect(await Promise.all(rounds)).toEqual(expectedSums.map((sum) => KEYS.map(() => sum)))
    const values = await client.getMany(KEYS)
    expect(values.map((value) => value?.text())).toEqual(KEYS.map(() => `${INCREMENTS_PER_KEY}`))
    for (const [fault, count] of Object.entries(faultCounts)) expect(count, fault).toBeGreaterThan(0)
  },
)
