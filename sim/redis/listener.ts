/** The real Redis listener of a simulated data server, with or without the proxy. */

import { MEMBER } from '../../protocol/access.ts'
import type { ServerMessage } from '../../protocol/client-messages.ts'
import { encodeServerBatch } from '../../protocol/codec/client-codec.ts'
import type { Transport, TransportEvents } from '../../protocol/transport.ts'
import { VERSIONS } from '../../protocol/versions.ts'
import { Listener } from '../../redis/listener/listener.ts'
import { programRunnerOf } from '../../redis/programs/program.ts'
import { ProgramHost } from '../../redis/programs/program-host.ts'
import { LocalStore } from '../../redis/routing/local-store.ts'
import { ProxyStore } from '../../redis/routing/proxy-store.ts'
import type { DataServer } from '../../server/data-server.ts'
import { SimIncarnation, type SimSite } from '../control/session-platform.ts'
import { SimTransport } from '../kernel/transport.ts'
import type { ServerExtension } from '../server/extension.ts'
import { STORE_LISTENER } from '../server/sim-data-server.ts'
import { simRedisPorts } from './ports.ts'
import { SimSocket } from './socket.ts'

export const PORT = 6379
export const REPLICA_PORT = 16_379
const PROXY = 'proxy-'

/** Makes the Redis parts of one incarnation of a server. */
export function redisExtension(site: SimSite, proxies: boolean): ServerExtension {
  site.process.usesPromises = true
  const programs = new ProgramHost(simRedisPorts(site))
  // Simulated work takes no time, so the server would never seem busy. To make requests queue, this stopwatch
  // jumps ahead by `msPerLook` each time that it is read.
  const msPerLook = site.process.rng.fork('stopwatch').pick([0, 0, 0.5, 3])
  let looks = 0
  return {
    stopwatchMs: () => site.process.nowMs() + ++looks * msPerLook,
    programRunner: programRunnerOf(programs),
    registration: { redisPort: PORT, redisReplicaPort: REPLICA_PORT },
    isMember: (client) => client.startsWith(PROXY),
    open: (server) => listen(site, server, programs, proxies),
  }
}

function listen(site: SimSite, server: DataServer, programs: ProgramHost, proxies: boolean): void {
  const { network, process } = site
  const { ports } = programs
  const local = new LocalStore(server)
  const dial = (self: string, events: TransportEvents) => proxyTransport(site, PROXY + self, events)
  const listener = new Listener({
    store: proxies ? new ProxyStore({ local, ports, address: null, dial }) : local,
    programs,
    host: process.name,
    proxies,
    version: 'simulated',
    onProtocolError: (remote, reason) => process.note('redis closes', () => `${remote}: ${reason}`),
    onBug: new SimIncarnation(site).onBug,
  })
  listener.port = PORT
  for (const port of [PORT, REPLICA_PORT])
    network.listen(process, `${port}`, (link) => {
      const socket = new SimSocket(link, ports.nextIteration)
      return {
        onOpen: () => listener.accept(socket, port === REPLICA_PORT),
        onReceive: (payload) => socket.onReceive(payload),
        onDown: () => socket.onDown(),
      }
    })
}

/**
 * Creates the transport over which a Redis proxy forwards requests to other servers. It carries bytes, and
 * finds servers by their names.
 */
function proxyTransport(site: SimSite, self: string, events: TransportEvents): Transport {
  const bytesOf = (payload: unknown) =>
    payload instanceof Uint8Array
      ? payload
      : encodeServerBatch((payload as { messages: ServerMessage[] }).messages)
  const transport = new SimTransport({
    ...site,
    self,
    listener: STORE_LISTENER,
    listens: false,
    events: {
      onPayload: (from, payload) => events.onPayload(from, bytesOf(payload), MEMBER),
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
    versionOf: () => VERSIONS.newest,
    flush: () => {},
    setAddress: (peer, address) => {
      if (address === null) transport.hangUp(peer)
    },
    close: () => Promise.resolve(transport.hangUpAll()),
  }
}
