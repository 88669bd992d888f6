/** Tests what a data server accepts from peers that address a different cluster. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { connect } from '../../../client/index.ts'
import { encodePeerPayloads } from '../../../protocol/codec/peer-codec.ts'
import { asChainId, asEpoch, asIncarnation, asServerId } from '../../../protocol/ids.ts'
import { openTcpClientTransport } from '../../../transport/tcp-outbound.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

useCountedTime()

/** Both clusters have this name, and differ only in their ids. `startSoloServer` chooses the id of ours. */
const cluster = 'same-name'
const OUR_ID = 'solo'
const THEIR_ID = 'theirs'
const C0 = asChainId('c0')
const protocolErrors: string[] = []
let solo: SoloServer

beforeAll(async () => {
  solo = await startSoloServer({
    native: { cluster, onProtocolError: (_, reason) => void protocolErrors.push(reason) },
  })
})
afterAll(() => solo.close())

const address = () => solo.server.address ?? expect.fail('the server does not listen')
const servers = () => [`${address().host}:${address().port}`]

test('OneCluster: a client of another cluster cannot connect, and is told why', async () => {
  // A client that demands no cluster id, or the right one, is served.
  const own = await connect({ servers: servers(), cluster })
  expect(own.clusterId).toBe(OUR_ID)
  await own.put('k', 'ours')
  const pinned = await connect({ servers: servers(), cluster, clusterId: OUR_ID })
  expect((await pinned.get('k'))?.text()).toBe('ours')

  const connecting = connect({ servers: servers(), cluster, clusterId: THEIR_ID, connectTimeoutMs: 200 })
  await expect(connecting).rejects.toMatchObject({ code: 'OTHER_CLUSTER', outcome: 'definite' })
  await expect(connecting).rejects.toThrow(/belongs to cluster "solo".*first connected to "theirs"/)
  await Promise.all([own.close(), pinned.close()])
})

test('OneCluster: a configuration from a server of another cluster changes nothing', async () => {
  const config = solo.server.view.config(C0)
  if (config === null) throw new Error('the server does not know c0')
  const newer = { ...config, epoch: asEpoch(config.epoch + 1), members: [] }
  const [payload = new Uint8Array()] = encodePeerPayloads(
    [{ chain: C0, message: { type: 'config', epoch: newer.epoch, config: newer } }],
    THEIR_ID,
  )

  // The sender calls itself n2. Our cluster has a server of that name too, so the name alone would pass.
  solo.server.learnServer({
    server: asServerId('n2'),
    incarnation: asIncarnation(1),
    host: '127.0.0.1',
    port: 1,
    httpPort: 0,
    zone: '',
    dataId: '',
    holds: {},
    draining: false,
  })

  // Send the configuration, and wait until the server closes the connection.
  await new Promise<void>((resolve) => {
    const peer = openTcpClientTransport({
      self: 'n2',
      cluster,
      events: { onPayload: () => {}, onDown: () => void peer.close().then(resolve) },
    })
    peer.setAddress(solo.server.id, address())
    peer.send(solo.server.id, payload)
  })

  expect(solo.server.view.config(C0)).toEqual(config)
  expect(protocolErrors.join()).toContain('it connects to cluster "theirs"; this server belongs to "solo"')
})
