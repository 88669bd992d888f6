import { expect, test } from 'vitest'
import type { ClientSocket } from '../../../coordinator/zookeeper/client-connection.ts'
import {
  ZookeeperListener,
  type ZookeeperListenerServices,
} from '../../../coordinator/zookeeper/zookeeper-listener.ts'
import { encodeConnectRequest } from '../../../protocol/zookeeper/packets.ts'
import { SILENT_LOGGER } from '../../../runtime/logger.ts'

const CONNECTION_ID = 7
const SESSION_ID = 1n
const TIMEOUT_MS = 4_000
const NO_ERROR = 0

/** Creates a listener whose timers and end-of-iteration callbacks never run, so its replies pile up. */
function newListener(): ZookeeperListener {
  const noop = () => {}
  const timer = { cancel: noop }
  const services: Partial<ZookeeperListenerServices> = {
    step: noop,
    takesClients: () => true,
    isFull: () => false,
    sessionCount: () => 0,
    nextConnection: () => CONNECTION_ID,
    passwordOf: () => new Uint8Array(16),
    scheduleIterationEnd: noop,
  }
  return new ZookeeperListener({
    limits: {
      sessionTimeout: { minMs: 1_000, maxMs: 10_000 },
      maxClientConnections: 1,
      packetBytesMax: 1_000_000,
      fourLetterWords: [],
      slowClientMs: 1_000,
      heldBytesMax: 1024 * 1024 * 1024,
      superDigest: null,
      trusted: [],
      sessionsMax: 10,
      restrictsApplications: false,
      extendedTypesEnabled: true,
    },
    environment: {
      timers: { nowMs: () => 0, after: () => timer, every: () => timer },
      atIterationEnd: noop,
    },
    logger: SILENT_LOGGER,
    services: services as ZookeeperListenerServices,
  })
}

test('a connection with more than 32 MiB of pending replies is closed, and gets no further reply', () => {
  let destroyed = false
  const socket: ClientSocket = {
    remoteAddress: '127.0.0.1',
    write: () => {},
    pause: () => {},
    resume: () => {},
    isPaused: () => false,
    end: () => {},
    destroy: () => {
      destroyed = true
    },
  }
  const listener = newListener()
  const connection = listener.accept(socket)
  connection?.onData(
    encodeConnectRequest({
      protocolVersion: 0,
      lastZxidSeen: 0,
      timeoutMs: TIMEOUT_MS,
      sessionId: 0n,
      password: new Uint8Array(16),
      readOnly: false,
    }),
  )
  listener.connected(CONNECTION_ID, SESSION_ID, TIMEOUT_MS)

  const data = new Uint8Array(1024 * 1024)
  const stat = {
    czxid: 1,
    mzxid: 1,
    ctime: 1,
    mtime: 1,
    version: 0,
    cversion: 0,
    aversion: 0,
    ephemeralOwner: 0n,
    dataLength: data.length,
    numChildren: 0,
    pzxid: 1,
  }
  for (let xid = 1; xid <= 100; xid += 1)
    listener.reply(CONNECTION_ID, xid, stat.mzxid, NO_ERROR, { type: 'getData', data, stat })

  expect(destroyed).toBe(true)
  // 33 packets were sent before the connection was closed: the answer to the ConnectRequest, and 32 replies
  // that together just exceed 32 MiB.
  expect(listener.traffic.sent).toBe(33)
})
