import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../../client/index.ts'
import { REPLICATION_PROTOCOL_NAMES } from '../../../protocol/replication.ts'
import { protocolOf } from '../../support/protocols.ts'
import { environmentWithoutDisk, startSoloServer } from '../../support/solo-server.ts'

/** This is far above `largeWriteBytes`. A head holds such a write back while earlier ones are uncommitted. */
const VALUE_BYTES = 600_000
const SYNC_MS = 50

function unexpected(error: unknown): never {
  throw error
}

test.each(REPLICATION_PROTOCOL_NAMES)('%s: concurrent large writes are all answered', async (name) => {
  const solo = await startSoloServer({
    protocol: protocolOf(name),
    native: { cluster: 'catenary', onProtocolError: () => {} },
    // The syncs are slow, so that the writes arrive before the first has committed.
    environment: environmentWithoutDisk(unexpected, (onDurable) => setTimeout(onDurable, SYNC_MS)),
  })
  onTestFinished(() => solo.close())
  const client = await connect({ servers: [`127.0.0.1:${solo.server.address?.port}`], timeoutMs: 60_000 })
  onTestFinished(() => client.close())
  const keys = Array.from({ length: 16 }, (_, n) => `large:${n}`)
  await Promise.all(keys.map((key) => client.put(key, new Uint8Array(VALUE_BYTES))))
  for (const key of keys) expect((await client.get(key))?.value.length).toBe(VALUE_BYTES)
})
