/** Tests `update` on real replicas while slots move and the head changes. */
import { expect, onTestFinished, test } from 'vitest'
import { connectOverTransport } from '../../client/connect.ts'
import { SLOT_COUNT } from '../../protocol/slots.ts'
import { MovingCluster } from '../support/moving-cluster.ts'

const ALL_SLOTS = [0, SLOT_COUNT - 1] as const
/** This many updates must succeed before and after each fault. */
const UPDATES_BETWEEN_FAULTS = 5

test('updates are applied once each while their slot moves away and back, and the head leaves', async () => {
  // Each row is a chain with its members and slot ranges: c0 has all slots, and c1 has none.
  const cluster = await MovingCluster.start([
    [['n1', 'n2'], [ALL_SLOTS]],
    [['n3'], []],
  ])
  // With the transport `nats`, servers are named by their ids. The memory network replaces the broker.
  const options = { servers: ['n2'], transport: 'nats://test', timeoutMs: 60_000 }
  const clients = await Promise.all(
    ['a', 'b'].map((name) =>
      connectOverTransport(options, (events) => cluster.network.open(`client-${name}`, events)),
    ),
  )
  onTestFinished(async () => {
    await Promise.all(clients.map((client) => client.close()))
    await cluster.close()
  })

  // Both clients keep incrementing one key.
  const sums: (number | null)[] = []
  let isOver = false
  const adding = clients.map(async (client) => {
    while (!isOver) sums.push(await client.view<number>().update('sum', (sum) => (sum ?? 0) + 1))
  })

  const faults = [
    () => cluster.move('c0', 'c1', [ALL_SLOTS]),
    () => cluster.move('c1', 'c0', [ALL_SLOTS]),
    () => cluster.dropMember('c0', 'n1'),
  ]
  async function untilMoreUpdates(): Promise<void> {
    const before = sums.length
    await expect
      .poll(() => sums.length, { interval: 5 })
      .toBeGreaterThanOrEqual(before + UPDATES_BETWEEN_FAULTS)
  }
  for (const fault of faults) {
    await untilMoreUpdates()
    await fault()
  }
  await untilMoreUpdates()
  isOver = true
  await Promise.all(adding)

  // A lost update would repeat a sum, and an update that is applied twice would skip one.
  expect(new Set(sums).size).toBe(sums.length)
  expect(await clients[0]?.view().get('sum')).toBe(sums.length)
})
