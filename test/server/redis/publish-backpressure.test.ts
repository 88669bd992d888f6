/** Published messages use the same links as replication, and must not break them. */
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { asIncarnation, asServerId } from '../../../protocol/ids.ts'
import { TRANSPORT_LIMITS } from '../../../protocol/transport.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

const MESSAGE_BYTES = 8 * 1024 * 1024
/** This many messages would fill the queue of a link twice. A full queue breaks the link. */
const MESSAGE_COUNT = (2 * TRANSPORT_LIMITS.queueBytesMax) / MESSAGE_BYTES

let solo: SoloServer
const sockets: Socket[] = []
/** A server that accepts connections, and reads nothing from them. */
const stalledServer = createServer((socket) => void sockets.push(socket.pause()))

beforeAll(async () => {
  solo = await startSoloServer({ native: { cluster: 'links', onProtocolError: () => {} } })
  await new Promise<void>((resolve) => stalledServer.listen(0, '127.0.0.1', resolve))
  solo.server.learnServer({
    server: asServerId('n2'),
    incarnation: asIncarnation(1),
    dataId: 'n2',
    holds: {},
    draining: false,
    host: '127.0.0.1',
    port: (stalledServer.address() as AddressInfo).port,
    httpPort: 1,
    redisPort: 1,
    zone: '',
  })
})

afterAll(async () => {
  for (const socket of sockets) socket.destroy()
  stalledServer.close()
  await solo?.close()
})

test('messages that come faster than another server reads them do not break the link to it', async () => {
  const onDown = vi.spyOn(solo.server, 'onDown')
  const { sender } = solo.server.outgoing
  const message = new Uint8Array(MESSAGE_BYTES)

  for (let i = 0; i < MESSAGE_COUNT; i++) solo.server.peers.sendToRedisListeners(message)

  // The first messages are queued, and the others were dropped.
  expect(sender.waitingBytes?.('n2')).toBeGreaterThan(MESSAGE_BYTES)
  expect(sender.waitingBytes?.('n2')).toBeLessThan(TRANSPORT_LIMITS.queueBytesMax / 2)
  // The transport would report a broken link before this iteration of the event loop ends.
  await nextIteration()
  expect(onDown).not.toHaveBeenCalled()
})
