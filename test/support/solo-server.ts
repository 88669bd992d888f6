/**
 * One data server in this process, with everything in memory: the real cores and the real Redis listener,
 * without coordinators.
 */

import { randomBytes } from 'node:crypto'
import { toRandomSessionId } from '../../chain/extensions/sessions/opening.ts'
import type { ChainLimits } from '../../chain/limits.ts'
import { TableMemory } from '../../chain/store/byte-table/table-memory.ts'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asServerId,
  type LogPosition,
  type ServerId,
} from '../../protocol/ids.ts'
import { splitSlotsEvenly } from '../../protocol/slots.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import type { LinkAuthentication } from '../../runtime/security/link-authentication.ts'
import type { ForwardingOptions } from '../../server/data/clients/gateway.ts'
import { DataServer } from '../../server/data/data-server.ts'
import type { DataServerEnvironment } from '../../server/data/environment.ts'
import type { ReplicationProtocol } from '../../server/data/hosting/host-options.ts'
import { createMessageSender } from '../../server/data/network/outgoing.ts'
import type { RedisAuthenticator } from '../../server/redis/access/authenticator.ts'
import type { RedisListenerEnvironment } from '../../server/redis/listener/environment.ts'
import { nodeRedisListenerEnvironment } from '../../server/redis/listener/node-environment.ts'
import {
  type NodeRedisListener,
  type NodeRedisListenerOptions,
  openRedisListener,
} from '../../server/redis/listener/node-listener.ts'
import { createProgramRunner } from '../../server/redis/programs/program.ts'
import { SharedProgramServices } from '../../server/redis/programs/program-services.ts'
import { ServerRedisStore } from '../../server/redis/routing/server-store.ts'
import type { DurableStore } from '../../storage/durable-store.ts'
import { nodeTimers } from '../../transport/node-timers.ts'
import { openClientTransport } from '../../transport/open-client.ts'
import { openTcpServerTransport } from '../../transport/tcp.ts'
import { CRAQ } from './protocols.ts'

export interface SoloServer {
  readonly server: DataServer
  readonly listener: NodeRedisListener
  /** Bugs and warnings since the start. */
  readonly bugs: readonly unknown[]
  readonly protocolErrors: { count: number }
  /** Tells native clients to use another port, such as that of a proxy. */
  advertisePort(port: number): void
  close(): Promise<void>
}

interface SoloOptions {
  readonly proxies?: boolean
  /** Default: craq. */
  readonly protocol?: ReplicationProtocol
  /** Number of chains that share the slots. This server leads them all. Default: 1. */
  readonly chains?: number
  readonly limits?: Partial<ChainLimits>
  /** Overrides for the limits of the Redis listener. */
  readonly bounds?: Pick<
    NodeRedisListenerOptions,
    | 'connectionsMax'
    | 'connectionsPerAddressMax'
    | 'unreadBytesMax'
    | 'pendingReplyBytesMax'
    | 'trackedBytesMax'
    | 'unauthenticated'
  >
  /**
   * If set, the server also listens on tcp, for native clients and for servers of the cluster with this name.
   */
  readonly native?: {
    readonly cluster: string
    /** The authentication that a new connection needs. Default: none. */
    readonly proof?: LinkAuthentication | null
    onProtocolError(remote: string, reason: string): void
  }
  /** Another server that is the head of the chains. This server is then its successor. */
  readonly head?: { readonly server: ServerId; readonly redisPort: number }
  /** The random numbers of Redis commands. Default: `Math.random`. */
  readonly rng?: RedisListenerEnvironment['rng']
  /** Replaces some parts of the data server's environment. */
  readonly environment?: Partial<DataServerEnvironment>
  /** Whether the server measures its health, and so notices pauses. Default: false. */
  readonly hasHealthMonitor?: boolean
  /** Decides which users may connect. Default: everybody. */
  readonly access?: RedisAuthenticator
}

const ID = asServerId('n1')
const NEVER_MS = Number.MAX_SAFE_INTEGER

/** Lets a gateway reach a server that listens for the cluster `catenary`, without logins. */
export const SOLO_FORWARDING: ForwardingOptions = {
  environment: nodeRedisListenerEnvironment,
  dial: (self, events) => openClientTransport({ transport: 'tcp', self, cluster: 'catenary', events }),
}

/** A store that needs no disk. */
export class VolatileStore extends MemoryStore {
  flush(): Promise<LogPosition> {
    return Promise.resolve(this.meta.applied)
  }
  close(): Promise<void> {
    return Promise.resolve()
  }
  readonly overlayBytes = 0
  readonly waitingBatchCount = 0
}

/**
 * Returns an environment for a data server that keeps everything in memory.
 *
 * @param sync - stands for a sync of the log. Default: it ends in the next iteration of the event loop.
 */
export function environmentWithoutDisk(
  onBug: (error: unknown) => void,
  sync: (onDurable: () => void) => void = setImmediate,
): DataServerEnvironment {
  const logger = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} }
  let position = 0
  return {
    drawSessionId: () => toRandomSessionId(randomBytes(7).toString('hex').slice(1)),
    // These servers get one lease, which nobody renews. So a step of the wall clock must not end it.
    clock: {
      nowMs: () => performance.now(),
      get wallMs() {
        return Date.now()
      },
      wokeAtMs: Number.NEGATIVE_INFINITY,
    },
    timers: nodeTimers,
    logger,
    atIterationEnd: setImmediate,
    onBug,
    openWal: (events) => {
      let written = 0
      const wal = {
        get durablePosition() {
          return written
        },
        get syncedPosition() {
          return written
        },
        get lastPosition() {
          return position
        },
        append: () => ++position,
        appendHint: () => ++position,
        write: () => {
          if (written === position) return
          written = position
          sync(() => events.onDurable())
        },
        writeHints: () => {},
        dropBefore: () => {},
        close: () => Promise.resolve(),
      }
      return { wal, writer: wal, records: [] }
    },
    storedChains: () => [],
    deleteStore: () => {},
    tableMemory: new TableMemory({ budgetBytes: 2 ** 26, seed: [1, 2] }),
    openStore: (_chain, { table }): DurableStore => Object.assign(new VolatileStore(), { table }),
    resources: () => ({ residentBytes: 0, uptimeMs: 0 }),
  }
}

export async function startSoloServer(options: SoloOptions = {}): Promise<SoloServer> {
  const bugs: unknown[] = []
  const protocolErrors = { count: 0 }
  const onBug = (error: unknown) => void bugs.push(error)
  const { rng = nodeRedisListenerEnvironment.rng } = options
  const programs = new SharedProgramServices({ ...nodeRedisListenerEnvironment, rng }, onBug)
  const server = new DataServer(
    {
      id: ID,
      incarnation: asIncarnation(1),
      clusterId: 'solo',
      fsync: 'never',
      programRunner: createProgramRunner(programs),
      onReport: () => {},
      onStorageFailed: onBug,
      ...(options.hasHealthMonitor && { onHealth: () => true }),
      protocol: options.protocol ?? CRAQ,
      limits: options.limits ?? {},
    },
    { ...environmentWithoutDisk(onBug), ...options.environment },
  )
  if (options.native === undefined) server.listen(DEAF_CARRIER, null)
  else await listenOverTcp(server, options.native)
  const listener = await openRedisListener({
    programs,
    store: new ServerRedisStore(server),
    host: '127.0.0.1',
    port: 0,
    proxies: options.proxies ?? false,
    ...(options.access !== undefined && { access: options.access }),
    version: 'test',
    onProtocolError: () => void protocolErrors.count++,
    onBug,
    ...options.bounds,
  })
  server.setRegistrationState('connected')
  server.renewLease(NEVER_MS)
  register(server, ID, listener.port)
  if (options.head !== undefined) register(server, options.head.server, options.head.redisPort)
  for (const [i, slots] of splitSlotsEvenly(options.chains ?? 1).entries())
    await server.learnConfig(configOf(i, slots, options.head?.server ?? null))
  return {
    server,
    listener,
    bugs,
    protocolErrors,
    advertisePort: (port) => register(server, ID, listener.port, port),
    close: async () => {
      await listener.close()
      await server.stop()
    },
  }
}

/** Drops all messages, because there is no other server. */
const DEAF_CARRIER = {
  toServer: () => {},
  toClient: () => true,
  flush: () => {},
  setAddress: () => {},
  close: () => Promise.resolve(),
}

async function listenOverTcp(
  server: DataServer,
  { cluster, proof, onProtocolError }: NonNullable<SoloOptions['native']>,
): Promise<void> {
  const transport = await openTcpServerTransport({
    self: server.id,
    cluster,
    host: '127.0.0.1',
    port: 0,
    ...proof,
    events: {
      onPayload: server.incoming.onPayload,
      onUp: (peer, origin) => origin && server.native.activity.onConnected(peer, origin),
      onDown: (peer) => server.onDown(peer),
      onProtocolError,
    },
  })
  server.listen(createMessageSender(transport, { messages: 0, payloads: 0, bytes: 0 }), transport.address)
}

function configOf(number: number, slots: ChainConfig['slots'][number], head: ServerId | null): ChainConfig {
  const member = (server: ServerId) => ({
    server,
    incarnation: asIncarnation(1),
    serving: true,
    leaving: false,
  })
  return {
    chain: asChainId(`c${number}`),
    epoch: asEpoch(1),
    members: head === null ? [member(ID)] : [member(head), member(ID)],
    joining: null,
    slots: [slots],
    protocolVersion: SUPPORTED_PROTOCOL_VERSIONS.newest,
  }
}

function register(
  server: DataServer,
  id: ServerId,
  redisPort: number,
  port = server.address?.port ?? 1,
): void {
  server.learnServer({
    server: id,
    incarnation: asIncarnation(1),
    host: '127.0.0.1',
    port,
    httpPort: 1,
    redisPort,
    zone: '',
    dataId: id,
    holds: {},
    draining: false,
  })
}
