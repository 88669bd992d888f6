/**
 * Connections of real Redis clients. They must not send a write again that got no answer, because the history
 * would lack that try. So that is turned off in each. A `RecordingClient` can repeat a write itself.
 */
import { Cluster, Redis } from 'ioredis'
import { createSentinel } from 'redis'
import type { Address } from '../../protocol/transport.ts'

const WAIT_TIMEOUT_MS = 3000

export interface RedisConnection {
  readonly isReady: boolean
  /** @throws the error reply, or `NO_REPLY` after a few seconds. */
  call(command: string, ...words: string[]): Promise<unknown>
  close(): Promise<void>
}

export interface CachingRedisConnection extends RedisConnection {
  /** Reads a key from the client's cache, or else from the server. */
  get(key: string): Promise<unknown>
  /** Returns the number of the reads that the cache has answered. */
  hitCount(): number
}

export interface SentinelLogin {
  /** The Redis ports of all nodes. */
  readonly sentinels: readonly Address[]
  readonly username: string
  readonly password: string
  readonly ca: string
}

/** Connects ioredis as a client of Redis Cluster, which reads at all replicas. */
export const connectIoredisCluster = ({
  sentinels,
  username,
  password,
  ca,
}: SentinelLogin): RedisConnection =>
  overIoredis(
    new Cluster([...sentinels], {
      scaleReads: 'all',
      slotsRefreshInterval: 1000,
      enableOfflineQueue: false,
      retryDelayOnFailover: 0,
      retryDelayOnClusterDown: 0,
      // Each node's certificate has its name, so the client must not dial its address instead.
      dnsLookup: (name, done) => done(null, name),
      redisOptions: {
        username,
        password,
        tls: { ca },
        socketTimeout: 2000,
        autoResendUnfulfilledCommands: false,
      },
    }),
  )

/** Connects ioredis through the sentinels, as docs/using/REDIS.md shows it. */
export function connectIoredisSentinel({
  sentinels,
  username,
  password,
  ca,
}: SentinelLogin): RedisConnection {
  return overIoredis(
    new Redis({
      sentinels: [...sentinels],
      name: 'mymaster',
      username,
      password,
      tls: { ca },
      enableTLSForSentinelMode: true,
      sentinelUsername: username,
      sentinelPassword: password,
      sentinelTLS: { ca },
      connectTimeout: 1000,
      sentinelCommandTimeout: 1000,
      socketTimeout: 2000,
      autoResendUnfulfilledCommands: false,
    }),
  )
}

function overIoredis(redis: Redis | Cluster): RedisConnection {
  redis.on('error', () => {}) // ignored, because the affected operations fail too
  return {
    get isReady() {
      return redis.status === 'ready'
    },
    call: (command, ...words) => inTime(redis.call(command.toLowerCase(), ...words)),
    close: async () => redis.disconnect(),
  }
}

/** Connects node-redis through the sentinels, as docs/using/REDIS.md shows it. */
export async function connectNodeRedisSentinel(login: SentinelLogin): Promise<RedisConnection> {
  const redis = createSentinel(nodeRedisOptions(login))
  await redis.on('error', () => {}).connect()
  return {
    // This client looks for a new master when it gets a command.
    isReady: true,
    call: (command, ...words) => inTime(redis.sendCommand(false, [command, ...words])),
    close: () => redis.destroy(),
  }
}

/** Connects node-redis through the sentinels, with a client-side cache whose entries never expire. */
export async function connectCachingNodeRedis(login: SentinelLogin): Promise<CachingRedisConnection> {
  const redis = createSentinel({ ...nodeRedisOptions(login), RESP: 3, clientSideCache: { ttl: 0 } })
  await redis.on('error', () => {}).connect()
  return {
    isReady: true,
    call: (command, ...words) => inTime(redis.sendCommand(false, [command, ...words])),
    get: (key) => inTime(redis.get(key)),
    hitCount: () => redis.clientSideCache?.stats().hitCount ?? 0,
    close: () => redis.destroy(),
  }
}

function nodeRedisOptions({ sentinels, username, password, ca }: SentinelLogin) {
  const socket = { tls: true, ca, connectTimeout: 1000, socketTimeout: 2000 } as const
  const options = { username, password, socket, pingInterval: 1000 }
  return {
    sentinelRootNodes: [...sentinels],
    name: 'mymaster',
    nodeClientOptions: options,
    sentinelClientOptions: options,
    maxCommandRediscovers: 0,
  }
}

const inTime = <Answer>(answer: Promise<Answer>): Promise<Answer> =>
  new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error('NO_REPLY')), WAIT_TIMEOUT_MS)
    answer.then(resolve, reject).finally(() => clearTimeout(timer))
  })
