/** The real Redis listener of a simulated data server, with or without the proxy. */

import { CLUSTER_MEMBER_PRINCIPAL } from '../../../protocol/access.ts'
import type { ServerToClientMessage } from '../../../protocol/client-messages.ts'
import { encodeServerToClientBatch } from '../../../protocol/codec/client-codec.ts'
import type { Transport, TransportEvents } from '../../../protocol/transport.ts'
import type { DataServer } from '../../../server/data/data-server.ts'
import { RedisListenerCore } from '../../../server/redis/listener/listener.ts'
import { createProgramRunner } from '../../../server/redis/programs/program.ts'
import { SharedProgramServices } from '../../../server/redis/programs/program-services.ts'
import { ServerRedisStore } from '../../../server/redis/routing/server-store.ts'
import { AcceptQueueMark } from '../../../transport/accept-queue.ts'
import type { SimProcessAndNetwork } from '../control/session-environment.ts'
import { SimIncarnation } from '../control/session-environment.ts'
import { SimTransport } from '../kernel/transport.ts'
import type { SimServerExtension } from '../server/extension.ts'
import { DATA_SERVER_LISTENER_NAME } from '../server/sim-data-server.ts'
import { createSimRedisListenerEnvironment } from './environment.ts'
import { SimRedisServerSocket } from './socket.ts'
import { SimProxyStore } from './store.ts'

export const SIM_REDIS_PORT = 6379
export const SIM_REDIS_REPLICA_PORT = 16_379
const PROXY_NAME_PREFIX = 'proxy-'
/**
 * The times that a unit of a program's work may take. They imitate a warmed-up server, one with a quarter of
 * a core, and a cold one with even less CPU. The last time is drawn twice as often as the others.
 */
const US_PER_WORK_UNIT = [1, 4, 40, 40]
/**
 * Work outside of programs takes no virtual time. So that requests still queue up, a server's stopwatch
 * jumps ahead by one of these times whenever it is read.
 */
const MS_PER_STOPWATCH_READING = [0, 0, 0.5, 3]

/** Makes the Redis parts of one incarnation of a server. */
export function createSimRedisServerExtension(
  processAndNetwork: SimProcessAndNetwork,
  isProxy: boolean,
): SimServerExtension {
  processAndNetwork.process.usesPromises = true
  const programs = new SharedProgramServices(createSimRedisListenerEnvironment(processAndNetwork))
  const { process } = processAndNetwork
  const usPerUnit = process.rng.fork('work').pick(US_PER_WORK_UNIT)
  programs.readSliceUnits = 1 // A long read pauses after each page.
  const msPerReading = process.rng.fork('stopwatch').pick(MS_PER_STOPWATCH_READING)
  let readingCount = 0
  return {
    stopwatchMs: () => process.nowMs() + process.busyForUs / 1000 + ++readingCount * msPerReading,
    programRunner: createProgramRunner(programs),
    registration: {
      redisPort: SIM_REDIS_PORT,
      redisReplicaPort: SIM_REDIS_REPLICA_PORT,
      isRedisProxy: isProxy,
    },
    isClusterProcess: (client) => client.startsWith(PROXY_NAME_PREFIX),
    open: (server) => {
      programs.onWork = (units) => {
        process.occupy(Math.round(units * usPerUnit))
        server.work.advance(units)
      }
      listen(processAndNetwork, server, programs, isProxy)
    },
  }
}

function listen(
  processAndNetwork: SimProcessAndNetwork,
  server: DataServer,
  programs: SharedProgramServices,
  isProxy: boolean,
): void {
  const { network, process } = processAndNetwork
  const { environment } = programs
  const dial = (self: string, events: TransportEvents) =>
    proxyTransport(processAndNetwork, PROXY_NAME_PREFIX + self, events)
  const listener = new RedisListenerCore({
    store: isProxy ? new SimProxyStore(server, { environment, dial }) : new ServerRedisStore(server),
    programs,
    host: process.name,
    proxies: isProxy,
    version: 'simulated',
    onProtocolError: (remote, reason) => process.note('redis closes', () => `${remote}: ${reason}`),
    onBug: new SimIncarnation(processAndNetwork).onBug,
  })
  listener.port = SIM_REDIS_PORT
  for (const port of [SIM_REDIS_PORT, SIM_REDIS_REPLICA_PORT]) {
    const acceptQueue = new AcceptQueueMark(environment)
    server.interruptions.listen(() => acceptQueue.mark())
    network.listen(process, `${port}`, (endpoint) => {
      const socket = new SimRedisServerSocket(endpoint, environment.nextIteration)
      return {
        onOpen: () => {
          const wasQueued = acceptQueue.onAccepted()
          if (wasQueued) socket.destroy()
          else listener.accept(socket, port === SIM_REDIS_REPLICA_PORT)
        },
        onReceive: (payload) => socket.onReceive(payload),
        onDown: () => socket.onDown(),
      }
    })
  }
}

/**
 * Creates the transport over which a Redis proxy forwards requests to other servers. It carries bytes, and
 * finds servers by their names.
 */
function proxyTransport(
  processAndNetwork: SimProcessAndNetwork,
  self: string,
  events: TransportEvents,
): Transport {
  const bytesOf = (payload: unknown) =>
    payload instanceof Uint8Array
      ? payload
      : encodeServerToClientBatch((payload as { messages: ServerToClientMessage[] }).messages)
  const transport = new SimTransport({
    ...processAndNetwork,
    self,
    listener: DATA_SERVER_LISTENER_NAME,
    listens: false,
    events: {
      onPayload: (from, payload) => events.onPayload(from, bytesOf(payload), CLUSTER_MEMBER_PRINCIPAL),
      onDown: events.onDown,
    },
  })
  return {
    self,
    send: (to, payload) => {
      transport.send(to, payload)
      return true
    },
    waitingBytes: () => 0,
    flush: () => {},
    setAddress: (peer, address) => {
      if (address === null) transport.hangUp(peer)
    },
    release: (alias) => transport.hangUp(alias),
    close: () => Promise.resolve(transport.hangUpAll()),
  }
}
