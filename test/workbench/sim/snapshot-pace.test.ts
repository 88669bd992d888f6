import { expect, test } from 'vitest'
import { asChainId, asKey } from '../../../protocol/ids.ts'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'

test('a pause of a snapshot ends on time, although reads on the fast path cause no flush', async () => {
  const chain = asChainId('c0')
  const cluster = new SimCluster({
    rng: new Rng(1),
    shape: {
      servers: 4,
      chains: 1,
      clients: 4,
      thinkMs: [200, 400],
      retainedBytesMax: 100,
      retainedLogBytesMax: 0,
    },
    slotsStay: true,
  })
  expect(await cluster.begin()).toBe(true)
  await cluster.seconds(4)
  // The spare replaces the head. Almost no log is retained, so the tail sends it a snapshot. A busy sender
  // pauses between the pages.
  cluster.members()[0]?.crash()
  const sender = cluster.members().at(-1)
  const snapshot = () => sender?.replicas?.get(chain)?.downstream?.snapshot ?? null
  // The sender gets three reads in each millisecond. This counts the milliseconds without a page in flight.
  const pausesMs = new Map<number, number>()
  for (let ms = 0; ms < 1500; ms++) {
    await cluster.seconds(0.001)
    sender?.server?.tellTime()
    for (const key of ['a', 'b', 'c']) sender?.server?.hosted(chain)?.fastPath?.read(asKey(key))
    const { isBusy = false, unconfirmed = [], nextPage = 0 } = snapshot() ?? {}
    if (isBusy && unconfirmed.length === 0) pausesMs.set(nextPage, (pausesMs.get(nextPage) ?? 0) + 1)
  }
  expect(pausesMs.size).toBeGreaterThan(2)
  expect(Math.max(...pausesMs.values())).toBeLessThan(15)
})
