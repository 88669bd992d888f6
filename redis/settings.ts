/** Limits of this listener, and the settings that CONFIG GET shows because tools ask for them. */
import { VALUE_BYTES_MAX } from '../protocol/limits.ts'
import { DATABASES } from './databases.ts'

export type Settings = ReadonlyMap<string, string>

/** The version of Redis whose commands, replies and errors this listener has. */
export const REDIS_VERSION = '7.0.15'

export const LIMITS = {
  connectionsMax: 10_000,
  /** One address cannot take all connections. */
  connectionsPerAddressMax: 5_000,
  /** Connections that have not logged in yet. One more closes the oldest of them. */
  unauthenticatedMax: 1_000,
  /** Time from connecting to a successful login. */
  loginTimeoutMs: 10_000,
  bulkBytesMax: VALUE_BYTES_MAX,
  requestBytesMax: 64 * 1024 * 1024,
  /** Incomplete and waiting requests of all connections together. */
  inputBytesMax: 256 * 1024 * 1024,
  /** Unread replies of all connections together. Beyond it the connection with the most is closed. */
  unreadBytesMax: 256 * 1024 * 1024,
  /** Values read for replies, and replies that wait for a commit, of all connections together. */
  heldRepliesBytesMax: 256 * 1024 * 1024,
  trackedBytesMax: 256 * 1024 * 1024,
  /** A connection sends its replies once it has so many bytes of them, before it writes further ones. */
  flushBytes: 64 * 1024,
  /** A socket is not read further while so many bytes of its requests wait. */
  inputPauseBytes: 64 * 1024,
  /**
   * This limit applies instead while the client does not read its replies. Some clients send a whole pipeline
   * before they read the first reply; with a small limit, the client and the listener would wait for each
   * other.
   */
  pipelineBytesMax: 64 * 1024 * 1024,
  /** A client above that limit is disconnected if it reads nothing for so long. */
  deadlockMs: 30_000,
  /** The requests of a connection wait while it has so many unread bytes of replies. */
  outputPauseBytes: 1024 * 1024,
  /** A subscriber with so many unread bytes of messages is disconnected. */
  outputBytesMax: 64 * 1024 * 1024,
  /** Writes of one connection that are on their way through the chain at a time. */
  writesMax: 1024,
  /** Writes of one user that are on their way at a time: a quarter of those that may wait in a chain. */
  writesOfUserMax: 16_384,
  /** Reads in a row that may follow a connection's write down the chain. More are cheaper if they wait. */
  readsBehindWriteMax: 64,
  /** The greatest value of such a read. It stays in memory until the writes before it have committed. */
  bytesBehindWriteMax: 16 * 1024,
  /** Keys in one snapshot, which consecutive reads of a connection share. */
  readKeysMax: 256,
  /** Keys in the first snapshot, when the length of the values is not known yet. */
  readKeysFirst: 16,
  /** If the replies from one snapshot have more bytes, the next snapshot has fewer keys. */
  readBytesWanted: 256 * 1024,
  queuedBytesMax: 16 * 1024 * 1024,
  /** Commands in one transaction. */
  queuedMax: 32_768,
  /** Arguments of one command, and of all commands in a transaction. */
  argumentsMax: 131_072,
  /** A longer command is read, and then refused. There is room for two of the longest values. */
  commandBytesMax: 17 * 1024 * 1024,
} as const

export function settingsOf(listener: {
  host: string
  port: number
  proxies: boolean
  events: string
}): Settings {
  return new Map<string, string>([
    ['appendonly', 'yes'],
    ['appendfsync', 'always'],
    ['bind', listener.host],
    [
      'client-output-buffer-limit',
      `normal ${LIMITS.outputBytesMax} 0 0 slave 0 0 0 pubsub ${LIMITS.outputBytesMax} 0 0`,
    ],
    ['client-query-buffer-limit', String(LIMITS.requestBytesMax)],
    ['cluster-enabled', listener.proxies ? 'no' : 'yes'],
    ['databases', String(listener.proxies ? DATABASES : 1)],
    ['lfu-log-factor', '10'],
    ['maxclients', String(LIMITS.connectionsMax)],
    ['maxmemory', '0'],
    ['maxmemory-policy', 'noeviction'],
    ['notify-keyspace-events', listener.events],
    ['port', String(listener.port)],
    ['proto-max-bulk-len', String(LIMITS.bulkBytesMax)],
    ['save', ''],
    ['slowlog-log-slower-than', '-1'],
    ['slowlog-max-len', '0'],
    ['timeout', '0'],
    ['tls-port', '0'],
  ])
}
