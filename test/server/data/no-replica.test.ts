import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../../client/index.ts'
import { asChainId, asEpoch, asIncarnation, asServerId } from '../../../protocol/ids.ts'
import { SLOT_COUNT } from '../../../protocol/slots.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { startSoloServer } from '../../support/solo-server.ts'

useCountedTime()

// A server sends the cluster map at the end of an iteration of its event loop. It must schedule that step
// itself if it has no replica that does.
test('a server without a replica still sends the cluster map, so that a client can connect', async () => {
  const cluster = 'no-replica'
  const solo = await startSoloServer({ native: { cluster, onProtocolError: () => {} }, chains: 0 })
  onTestFinished(() => solo.close())

  // The server under test is n1. The only chain consists of another server.
  const n2 = { server: asServerId('n2'), incarnation: asIncarnation(1), serving: true, leaving: false }
  await solo.server.learnConfig({
    chain: asChainId('c0'),
    epoch: asEpoch(1),
    members: [n2],
    joining: null,
    slots: [[0, SLOT_COUNT - 1]],
  })
  expect(solo.server.hosted(asChainId('c0'))).toBeNull()

  // `connect` returns only when it has a map, which has the cluster's id. A solo server's is 'solo'.
  const { host, port } = solo.server.address ?? expect.fail('the server does not listen')
  const client = await connect({ servers: [`${host}:${port}`], cluster, connectTimeoutMs: 2000 })
  onTestFinished(() => client.close())
  expect(client.clusterId).toBe('solo')
})
