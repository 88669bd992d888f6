/** Peers agree on a version of the protocol, or refuse each other and say why. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { connect } from '../../client/index.ts'
import type { Transport } from '../../protocol/transport.ts'
import { type ProtocolVersionRange, SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import { openClientTransport } from '../../transport/open-client.ts'
import { openServerTransport } from '../../transport/open-server.ts'
import { type NatsServer, startNatsServer } from '../support/nats-server.ts'
import { EventRecorder, numbered } from './fabrics.ts'

let broker: NatsServer
beforeAll(async () => {
  broker = await startNatsServer()
})
afterAll(() => broker?.dispose())

const open: Transport[] = []
afterEach(async () => {
  await Promise.all(open.splice(0).map((transport) => transport.close()))
})

describe.each(['tcp', 'nats'])('over %s', (kind) => {
  const optionsOf = (self: string, versions: ProtocolVersionRange) => ({
    transport: kind === 'tcp' ? 'tcp' : broker.url,
    self,
    cluster: 'catenary',
    versions,
    events: new EventRecorder(),
  })

  async function openServer(self: string, versions: ProtocolVersionRange) {
    const options = optionsOf(self, versions)
    const opened = await openServerTransport({ ...options, listen: { host: '127.0.0.1', port: 0 } })
    open.push(opened.transport)
    return { ...opened, recorder: options.events }
  }

  async function openClient(self: string, versions: ProtocolVersionRange) {
    const options = optionsOf(self, versions)
    const transport = await openClientTransport(options)
    open.push(transport)
    return { transport, address: null, recorder: options.events }
  }

  test.each([
    ['server', openServer],
    ['client', openClient],
  ])('a %s and a server exchange payloads if they have a version in common', async (_, openDialler) => {
    const a = await openDialler('a', { oldest: 7, newest: 9 })
    const b = await openServer('b', { oldest: 6, newest: 8 })
    a.transport.setAddress('b', b.address)
    // A client has no address. A server answers it over the client's own connection.
    if (a.address !== null) b.transport.setAddress('a', a.address)
    a.transport.send('b', numbered(1))
    await b.recorder.until('the request', () => b.recorder.payloads.length === 1)
    b.transport.send('a', numbered(2))
    await a.recorder.until('the reply', () => a.recorder.payloads.length === 1)
    expect([...a.recorder.errors, ...b.recorder.errors]).toEqual([])
  })

  test('without a common version, no payload passes, and both sides say who must be upgraded', async () => {
    const a = await openServer('a', { oldest: 8, newest: 9 })
    const b = await openServer('b', { oldest: 7, newest: 7 })
    a.transport.setAddress('b', b.address)
    a.transport.send('b', numbered(1))
    await a.recorder.until('the link is down', () => a.recorder.downs.length > 0)
    await b.recorder.until('the report', () => b.recorder.errors.length > 0)
    expect(a.recorder.refusals.map(({ reason }) => reason)).toEqual([
      'no common protocol version: "b" speaks version 7, and this process speaks versions 8 to 9. ' +
        'Upgrade "b", as "Upgrading" in docs/operating/UPGRADING.md says',
    ])
    expect(b.recorder.errors.map(({ reason }) => reason)).toEqual([
      'no common protocol version: "a" speaks versions 8 to 9, and this process speaks version 7. ' +
        'Upgrade this process, as "Upgrading" in docs/operating/UPGRADING.md says',
    ])
    expect(b.recorder.payloads).toEqual([])
  })

  test('`connect` fails with INCOMPATIBLE_VERSION if there is no common version', async () => {
    const { address } = await openServer('n1', {
      oldest: SUPPORTED_PROTOCOL_VERSIONS.newest + 1,
      newest: SUPPORTED_PROTOCOL_VERSIONS.newest + 1,
    })
    // Over NATS, a server has no address, and is reached by its name.
    const options =
      address === null
        ? { servers: ['n1'], transport: broker.url }
        : { servers: [`${address.host}:${address.port}`] }
    await expect(connect(options)).rejects.toMatchObject({
      code: 'INCOMPATIBLE_VERSION',
      message: expect.stringMatching(/^connect: no common protocol version: "n1" speaks/),
    })
  })
})
