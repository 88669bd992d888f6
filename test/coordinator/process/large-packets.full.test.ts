import { expect, test } from 'vitest'
import { coordinator } from '../../../client/coordinator/client.ts'
import { retryOnConnectionLoss } from '../../../client/recipes/retry-and-wait.ts'
import { CONFIGURABLE_PACKET_BYTES_MAX } from '../../../protocol/zookeeper/packet-splitter.ts'
import { Ensemble } from './ensemble.ts'

test('the largest packet that --jute-max-buffer allows goes from a follower to all members', async () => {
  const ensemble = await Ensemble.start(3, { packetBytesMax: CONFIGURABLE_PACKET_BYTES_MAX, tickMs: 100 })
  try {
    const follower = await ensemble.follower()
    // Each member gets one client.
    const clients = ensemble.numbers.map((number) => {
      const { host, port } = ensemble.addressOf(number)
      return coordinator({ servers: `${host}:${port}`, sessionTimeoutMs: 20_000 })
    })
    // The rest of the request needs less than 100 bytes.
    const data = new Uint8Array(CONFIGURABLE_PACKET_BYTES_MAX - 100).fill(7)
    const writer = clients[follower - 1] ?? expect.fail('the follower has no client')
    // On a busy machine there may be an election meanwhile. The interrupted write may have been applied.
    await retryOnConnectionLoss(async () => {
      if ((await writer.exists('/large')) === null) await writer.create('/large', data)
    })
    for (const client of clients) {
      await client.sync()
      const found = await client.getData('/large')
      expect(Buffer.compare(found.data, data)).toBe(0)
    }
    for (const client of clients) await client.close()
  } finally {
    await ensemble.stop()
  }
})
