/** Published messages use the same links as replication, and must not break them. */
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { asIncarnation, asServerId } from '../../../protocol/ids.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

const MESSAGES = 20
let solo: SoloServer
const sockets: Socket[] = []
/** A server that reads nothing from its connections for a while. */
const busy = createServer((socket) => void sockets.push(socket.pause()))

beforeAll(async () => {
  solo = await startSoloServer({ native: { cluster: 'links', onProtocolError: () => {} } })
  await new Promise<void>((resolve) => busy.listen(0, '127.0.0.1', resolve))
  solo.server.learnServer({
    server: asServerId('n2'),
    incarnation: asIncarnation(1),
    dataId: 'n2',
    holds: {},
    draining: false,
    host: '127.0.0.1',
    port: (busy.address() as AddressInfo).port,
    httpPort: 1,
    redisPort: 1,
    zone: '',
  })
})

afterAll(async () => {
  for (const socket of sockets) socket.destroy()
  busy.close()
  await solo?.close()
})

test('a client that publishes faster than another server reads does not break the link to that server', async () => {
  const onDown = vi.spyOn(solo.server, 'onDown')
  const message = new Uint8Array(8 * 1024 * 1024)
  for (let i = 0; i < MESSAGES; i++) solo.server.peers.tell(message)
  await new Promise((resolve) => setTimeout(resolve, 100))
  expect(onDown).not.toHaveBeenCalled()
})
