/** Limits of the Redis listener, and the settings that CONFIG GET shows because tools ask for them. */

import { ACTIVITY_LIMITS } from '../../../protocol/activity.ts'
import { VALUE_BYTES_MAX } from '../../../protocol/limits.ts'
import { DATABASE_COUNT } from '../keys/databases.ts'

export type RedisConfigValues = ReadonlyMap<string, string>

/** The version of Redis whose commands, replies and errors this listener implements. */
export const REDIS_VERSION = '7.0.15'

export const REDIS_LISTENER_LIMITS = {
  /** The default for the maximum number of connections. */
  connectionsMax: 10_000,
  /** The limit for one IP address, so that a single machine cannot take all connections. */
  connectionsPerAddressMax: 9_000,
  /**
   * The maximum number of connections that have not logged in yet. A further one closes the oldest of them.
   */
  unauthenticatedMax: 1_000,
  /** The time that a new connection has to log in. */
  loginTimeoutMs: 10_000,
  /** The maximum size of one argument. */
  bulkBytesMax: VALUE_BYTES_MAX,
  /** A longer request is a protocol error, and closes its connection. */
  requestBytesMax: 64 * 1024 * 1024,
  /** The memory limit for incomplete and waiting requests, for all connections together. */
  inputBytesMax: 256 * 1024 * 1024,
  /**
   * The limit for replies that clients have not read, for all connections together. Above it, the connection
   * with the most unread bytes is closed.
   */
  unreadBytesMax: 256 * 1024 * 1024,
  /** The memory limit for values that were read and not yet written as replies, for all connections. */
  pendingReplyBytesMax: 256 * 1024 * 1024,
  /** The memory limit for remembering which keys the caching clients have read. */
  trackedBytesMax: 256 * 1024 * 1024,
  /** A connection flushes its replies once they reach this size, before it writes more. */
  flushBytes: 64 * 1024,
  /** The listener stops reading from a socket while this many bytes of its requests wait. */
  inputPauseBytes: 64 * 1024,
  /**
   * Replaces `inputPauseBytes` while the client does not read its replies. Some clients send a whole pipeline
   * before they read the first reply. With a small limit, the client and the listener would deadlock.
   */
  pipelineBytesMax: 64 * 1024 * 1024,
  /**
   * A connection is closed after this long without traffic, if it is paused at `pipelineBytesMax`, or if the
   * client has closed its side.
   */
  deadlockMs: 30_000,
  /** The requests of a connection wait while it has this many unread bytes of replies. */
  outputPauseBytes: 1024 * 1024,
  /**
   * A subscriber with more unread bytes is disconnected. This is also the limit for the replies of one
   * transaction, and half of it is the limit for the reply of KEYS.
   */
  outputBytesMax: 64 * 1024 * 1024,
  /** The maximum number of writes in flight on one connection. Pipelined reads and messages count, too. */
  writesMax: 1024,
  /** The maximum number of writes that one user has in flight. It is a quarter of a chain's limit. */
  writesPerUserMax: 16_384,
  /**
   * Up to this many consecutive reads that follow a pipelined write are also sent to the head, so that they
   * need not wait for the write's reply. For more reads, waiting is cheaper.
   */
  readsBehindWriteMax: 64,
  /**
   * A read may be sent to the head behind uncommitted writes only if its value has at most this size. The
   * limit is small, because the value stays in memory until those writes have committed.
   */
  bytesBehindWriteMax: 16 * 1024,
  /** Consecutive reads of a connection are combined into one batch, which reads at most this many keys. */
  readKeysMax: 256,
  /**
   * The maximum number of keys in the first batch of reads that a connection sends to the store. It is small,
   * because the sizes of the values are not known yet.
   */
  firstReadKeysMax: 16,
  /** If the replies to one batch of reads exceed this size, the connection's next batch gets fewer keys. */
  readBatchBytesTarget: 256 * 1024,
  /** A larger transaction runs alone, because its commands stay in memory until it is answered. */
  pipelinedTransactionBytesMax: 64 * 1024,
  /** The maximum size of the commands in one transaction. Its scripts together have the same limit. */
  queuedBytesMax: 16 * 1024 * 1024,
  /** The maximum number of commands in one transaction. */
  queuedMax: 32_768,
  /** The maximum number of arguments of one command, and of all commands in a transaction together. */
  argumentsMax: 131_072,
  /** A longer command is read completely and then refused. The limit fits two values of the maximum size. */
  commandBytesMax: 17 * 1024 * 1024,
} as const

/** Returns the settings that CONFIG GET shows, under their names in Redis. */
export function buildRedisConfigValues(listener: {
  host: string
  port: number
  proxies: boolean
  eventClasses: string
  connectionsMax: number
}): RedisConfigValues {
  return new Map<string, string>([
    ['appendonly', 'yes'],
    ['appendfsync', 'always'],
    ['bind', listener.host],
    [
      'client-output-buffer-limit',
      // For each class of clients: the hard limit, the soft limit and its seconds. 0 means no limit.
      `normal ${REDIS_LISTENER_LIMITS.outputBytesMax} 0 0 slave 0 0 0 pubsub ${REDIS_LISTENER_LIMITS.outputBytesMax} 0 0`,
    ],
    ['client-query-buffer-limit', String(REDIS_LISTENER_LIMITS.requestBytesMax)],
    ['cluster-enabled', listener.proxies ? 'no' : 'yes'],
    ['databases', String(listener.proxies ? DATABASE_COUNT : 1)],
    ['lfu-log-factor', '10'],
    ['maxclients', String(listener.connectionsMax)],
    ['maxmemory', '0'],
    ['maxmemory-policy', 'noeviction'],
    ['notify-keyspace-events', listener.eventClasses],
    ['port', String(listener.port)],
    ['proto-max-bulk-len', String(REDIS_LISTENER_LIMITS.bulkBytesMax)],
    ['save', ''],
    ['slowlog-log-slower-than', String(ACTIVITY_LIMITS.slowMs * 1000)], // microseconds
    ['slowlog-max-len', String(ACTIVITY_LIMITS.slowRequestsMax)],
    ['timeout', '0'],
    ['tls-port', '0'],
  ])
}
