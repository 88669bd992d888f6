/**
 * The sender of a snapshot pauses between its pages, to leave time for clients. Reads on the fast path
 * lengthen such a pause, but they bypass the step of the replica that would end it. So the server must end
 * the pause by itself.
 */
import { expect, test } from 'vitest'
import { asChainId } from '../../../protocol/ids.ts'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'

const OBSERVED_MS = 1500
/** A pause that ends only with the server's next tick or write would be longer than this. */
const PAUSE_MS_MAX = 15

test('a pause of a snapshot ends on time, although most requests are reads on the fast path', async () => {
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
  await cluster.runForSeconds(4)

  // The head crashes, and the spare joins. Almost no log is retained, so the tail sends a snapshot.
  const head = cluster.members()[0] ?? expect.fail('there is no head')
  head.crash()
  const sender = cluster.members().at(-1) ?? expect.fail('there is no tail')
  const snapshot = () => sender.replicas?.get(chain)?.downstream?.snapshot ?? null

  // The sender gets three reads in each millisecond. It pauses while it is busy with clients (`isBusy`) and
  // has no page in flight (`unconfirmed`). Count those milliseconds before each page.
  const pauseMsByPage = new Map<number, number>()
  for (let ms = 0; ms < OBSERVED_MS; ms++) {
    await cluster.runForSeconds(0.001)
    sender.server?.tellTime()
    for (let i = 0; i < 3; i++) sender.server?.hosted(chain)?.fastPath?.onAnswered()
    const { isBusy = false, unconfirmed = [], nextPage = 0 } = snapshot() ?? {}
    if (isBusy && unconfirmed.length === 0)
      pauseMsByPage.set(nextPage, (pauseMsByPage.get(nextPage) ?? 0) + 1)
  }

  expect(pauseMsByPage.size, 'the number of pauses').toBeGreaterThan(2)
  expect(Math.max(...pauseMsByPage.values())).toBeLessThan(PAUSE_MS_MAX)
})
