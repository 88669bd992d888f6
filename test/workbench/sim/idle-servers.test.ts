/** An idle server ticks less often. This must not delay any work that waits for a tick. */

import { expect, test } from 'vitest'
import { asChainId, asKey, asMillis } from '../../../protocol/ids.ts'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { replicaIn } from '../../support/protocols.ts'

const [chain, key] = [asChainId('c0'), asKey('k')]
/** A key may expire this late: one tick of a server that is not idle (50 ms), and a small margin. */
const EXPIRY_DELAY_MS_MAX = 55

/** Starts a cluster without clients. With `rests`, idle servers tick less often. */
async function startIdleCluster({ rests }: { rests: boolean }) {
  const cluster = new SimCluster({ rng: new Rng(1), shape: { rests, clients: 0, znodeClients: 0 } })
  expect(await cluster.begin()).toBe(true)
  await cluster.runForSeconds(2)
  const server = cluster.members()[0]?.server ?? expect.fail('there is no head')
  return { cluster, server, replica: replicaIn(server, chain) ?? expect.fail('the head has no replica') }
}

test('an idle chain sends fewer heartbeats, and keeps its links', async () => {
  const countHeartbeats = async ({ rests }: { rests: boolean }) => {
    const { cluster, replica } = await startIdleCluster({ rests })
    const link = replica.downstream // from the head to its successor
    // Sample the time of the link's latest message every 50 ms for 10 s. Each new time is a heartbeat.
    const sendTimes = new Set<unknown>()
    for (let i = 0; i < 200; i++) {
      await cluster.runForSeconds(0.05)
      sendTimes.add(link?.sentAt)
    }
    expect(replica.downstream).toBe(link)
    return sendTimes.size
  }
  const withRests = await countHeartbeats({ rests: true })
  const withoutRests = await countHeartbeats({ rests: false })
  expect(withRests).toBeLessThan(0.75 * withoutRests)
})

test('keys of an idle chain still expire on time', async () => {
  const { cluster, server, replica } = await startIdleCluster({ rests: true })
  // The short times end right after the write. The long ones end at various moments between idle ticks.
  for (const ttlMs of [20, 30, 70, 5000, 5070, 5140]) {
    const expiry = { type: 'span', ms: asMillis(ttlMs) } as const
    const { last } = replica.log
    server.tellTime() // an idle server has not read its clock for a while
    server.local.write(
      chain,
      { type: 'put', key, value: Uint8Array.of(1), expiry, condition: null },
      () => {},
    )
    // Soon after the expiry time, the log must have two more entries: the put and the deletion.
    await cluster.runForSeconds((ttlMs + EXPIRY_DELAY_MS_MAX) / 1000)
    expect(replica.log.last, `a time to live of ${ttlMs} ms`).toEqual(last + 2)
    // Let the server become idle again.
    await cluster.runForSeconds(1.03)
  }
})
