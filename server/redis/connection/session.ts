/** The interfaces through which a Redis command uses its client's session and the listener. */

import type { Principal } from '../../../protocol/access.ts'
import type { ChainId, Key, Version } from '../../../protocol/ids.ts'
import type { AnyKey } from '../../../protocol/key-bytes.ts'
import type { ProgramSideEffects, WatchedKeyVersions } from '../../../protocol/programs.ts'
import type { WorkQueue } from '../../data/scheduler.ts'
import type { RedisAuthenticator } from '../access/authenticator.ts'
import { fullCommandName, type RedisCommand, type RedisRequest } from '../command.ts'
import type { ScanCursorTable } from '../keys/scan-cursors.ts'
import type { RedisListenerEnvironment } from '../listener/environment.ts'
import type { PendingReplyMemory } from '../listener/reply-memory.ts'
import type { RedisConfigValues } from '../listener/settings.ts'
import type { RedisStatistics, RefusedWork } from '../listener/statistics.ts'
import type { UnauthenticatedClientLimiter } from '../listener/unauthenticated-clients.ts'
import type { PeerRequests } from '../peers/peer-requests.ts'
import type { Sentinel } from '../peers/sentinel.ts'
import type { SharedProgramServices } from '../programs/program-services.ts'
import type { ChangeFollower } from '../pubsub/change-follower.ts'
import type { PubSubChannels } from '../pubsub/channels.ts'
import type { ClientCacheTracking } from '../pubsub/tracking.ts'
import { ReplyError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import type { RedisStore } from '../routing/redis-store.ts'
import type { RedisChainRoute, RedisClusterTopology } from '../routing/topology.ts'
import type { RedisClientState } from './client-state.ts'
import type { MultiState } from './multi-state.ts'
import type { WritesInFlight } from './writes-in-flight.ts'

/** Writes the reply of an asynchronous command that has ended. */
export type AsyncReply = (reply: ReplyWriter) => void

/**
 * Executes a command that concerns the connection or the server. It writes the reply, or throws a
 * `ReplyError`. If it has to wait, it returns a promise of its reply. In a transaction `mayWait` is false,
 * and it must not wait.
 */
export type SessionCommandHandler = SessionHandler<void> | SessionHandler<Promise<AsyncReply>>
type SessionHandler<Result> = (
  session: RedisSession,
  args: RespRequestArguments,
  reply: ReplyWriter,
  mayWait: boolean,
) => Result

/**
 * A Redis command as a connection sees it. The connection itself executes a command that has `serve`. A
 * command that has `message` publishes that message. Any other command is on keys, and goes to a replica.
 */
export type SessionCommand = RedisCommand & {
  readonly serve?: SessionCommandHandler
  /**
   * Encodes the message that the request publishes.
   * @throws {ReplyError} the message is refused.
   */
  readonly message?: (listener: RedisListenerServices, args: RespRequestArguments) => Uint8Array
  /** Whether the command may be part of a transaction. Default: true. */
  readonly isAllowedInTransaction?: (listener: RedisListenerServices) => boolean
}

/**
 * The outcome of a batch of requests that was executed. Individual requests may still have failed, each with
 * its own error reply.
 */
export interface ExecutedBatchResult extends ProgramSideEffects {
  readonly type: 'done'
  /**
   * The number of replies. It may be less than the number of requests, because a batch of independent reads
   * can stop early.
   */
  readonly count: number
  /** The commit point (a seq of the chain's log) whose state the replies show. */
  readonly at: Version
  /** Writes the reply to one of the requests. Throws `ReplyError` if that is an error. */
  writeReply(index: number, reply: ReplyWriter): void
}

/**
 * Commands on keys that run atomically and have one combined reply, such as the queued commands of an EXEC,
 * or a WATCH. A single PUBLISH is a transaction with one message and no commands.
 */
export interface RedisTransaction {
  /** The command name under which the transaction appears in the list of slow requests. */
  readonly operation: string
  readonly requests: readonly RedisRequest[]
  /** The keys of WATCH with their versions. The commands run only if none of these keys has changed. */
  readonly watched: WatchedKeyVersions
  /** True if the client may cache what these commands read. */
  readonly isTracked: boolean
  /** True if it may be in flight together with other writes. Default: false. */
  readonly isPipelined?: boolean
  /** The messages to publish after the commands have been executed. Default: none. */
  readonly messages?: readonly Uint8Array[]
  /**
   * Writes the combined reply. It is called only if the commands were executed.
   *
   * @param receivers - the number of receivers of each of `messages`.
   */
  writeReply(executed: ExecutedBatchResult, reply: ReplyWriter, receivers: readonly number[]): void
}

/** One client's connection, as a command sees it. It is not a session of a coordinator or a chain. */
export interface RedisSession extends RedisClientState {
  readonly id: number
  readonly isEncrypted: boolean
  /** Whether the connection is closed, or the client has closed its side and no request is waiting. */
  readonly hasLeft: boolean
  /** Whether the client may never learn of a refusal: it has switched replies off, or has closed its side. */
  readonly isUnheard: boolean
  /** The address and port of this server that the client has connected to. */
  readonly localAddress: string
  readonly openedMs: number
  readonly lastCommand: string
  readonly lastActiveMs: number
  /** The bytes of requests that have arrived and still wait in this connection. */
  readonly inputBytes: number
  /** The bytes of replies that the socket holds, because the client has not read them. */
  readonly heldBytes: number
  readonly multi: MultiState<SessionCommand>
  readonly pipeline: {
    addTransaction(transaction: RedisTransaction): void
    addTransactionBehindWrites(transaction: RedisTransaction): boolean
    addStatus(text: string, reply: ReplyWriter): void
  }
  readonly listener: RedisListenerServices
  /** Gives this connection its share of the server's time. */
  readonly queue: WorkQueue
  /**
   * Records that this connection uses keys or channels. The sentinel counts such connections, so that it goes
   * on naming this proxy as the master to their clients.
   */
  noteUseOfData(): void
  /** Switches replies on or off, for CLIENT REPLY. */
  setReplyMode(mode: 'all' | 'none' | 'skip-next'): void
  /** Returns to the state of a new connection. */
  reset(): void
  /** Sends the replies that are already written, and then closes the connection. */
  end(): void
  /** Closes the connection immediately. */
  kill(): void
}

/** The parts of the listener that all its connections and commands share. */
export interface RedisListenerServices {
  readonly environment: RedisListenerEnvironment
  readonly programServices: SharedProgramServices
  readonly store: RedisStore
  readonly topology: RedisClusterTopology
  readonly access: RedisAuthenticator
  readonly statistics: RedisStatistics
  readonly refusedWork: RefusedWork
  /** Counts the keys of each database. See `DatabaseKeyCounts.get`. */
  readonly keyCounts: {
    get(session: RedisSession, mayRunFullCount: boolean): Promise<ReadonlyMap<string, number> | null>
  }
  /** The number of passwords that were accepted without TLS. */
  plainLogins: number
  readonly unauthenticated: UnauthenticatedClientLimiter
  readonly settings: RedisConfigValues
  /** The version of Catenary. */
  readonly version: string
  /** True if the listener forwards requests for keys of other servers. */
  readonly proxies: boolean
  /** True if clients may ask the sentinel without a login. */
  readonly hasOpenSentinel: boolean
  readonly port: number
  readonly sessions: Iterable<RedisSession>
  readonly connectionCount: number
  readonly connectionsMax: number
  /**
   * Returns a user's SCAN cursors. They are kept per user, so that one user's scans cannot evict those of
   * another.
   */
  cursorsOf(principal: Principal): ScanCursorTable
  readonly commands: ReadonlyMap<string, SessionCommand>
  readonly channels: PubSubChannels
  readonly peerRequests: PeerRequests
  readonly sentinel: Sentinel
  readonly pendingReplyMemory: PendingReplyMemory
  readonly writesInFlight: WritesInFlight
  /** `classes` is the setting `notify-keyspace-events`, with one letter for each enabled class of events. */
  readonly events: { classes: string }
  readonly tracking: ClientCacheTracking
  /** Follows the change feed, for keyspace events and invalidations. */
  readonly changes: ChangeFollower
  /** Called with an error that is a bug of ours. */
  readonly onBug: (error: unknown) => void
  wallMs(): number
  /** Returns the chain of a key, or null if `routeFor` would refuse a read of that key. */
  chainForRead(client: { readOnly: boolean }, key: AnyKey): ChainId | null
  /** The client whose replies are being written, if any. `refuse` counts its error for this client. */
  replyingTo: RedisClientState | null
  /** Writes an error reply, and counts it. */
  refuse(reply: ReplyWriter, text: string): void
  /**
   * Calls `write`, which writes one reply. If it throws a `ReplyError`, an error reply replaces whatever it
   * has written so far.
   */
  writeReplyOrError(reply: ReplyWriter, write: () => void): void
  /**
   * Finds the chain of these keys.
   * @throws {ReplyError} another server has to answer, or no server can.
   */
  routeFor(
    client: { readOnly: boolean },
    command: Pick<RedisCommand, 'flags'>,
    keys: readonly Key[],
  ): RedisChainRoute
}

/**
 * Whether this server reports the Redis role of a replica instead of a master. It does so at the replica
 * port, and also if it is neither a proxy nor the head of a chain.
 */
export const reportsRedisReplicaRole = ({
  listener,
  isReplicaPort,
}: Pick<RedisSession, 'listener' | 'isReplicaPort'>): boolean =>
  isReplicaPort || (!listener.proxies && !listener.topology.isHeadOfAny)

/**
 * Returns the mode that this server reports to clients. A proxy reports `standalone`: it answers for all
 * keys, so its clients must not switch to their cluster mode.
 */
export const reportedRedisMode = ({ proxies }: RedisListenerServices): string =>
  proxies ? 'standalone' : 'cluster'

/** Whether this is a proxy in a cluster that has other servers. */
export const isProxyWithPeers = ({ proxies, store }: RedisListenerServices): boolean =>
  proxies && store.peers.list().length > 0

/** @throws {ReplyError} this is a proxy, which refuses cluster commands as a standalone server does. */
export function requireClusterMode({ proxies }: RedisListenerServices): void {
  if (proxies) throw new ReplyError('ERR This instance has cluster support disabled')
}

/**
 * Refuses most commands while a RESP2 client is subscribed, because that client cannot distinguish a reply
 * from a message.
 */
export function checkCommandAllowedWhileSubscribed(
  session: RedisSession,
  command: RedisCommand,
  args: RespRequestArguments,
): void {
  if (session.protocol === 3 || !session.isSubscribed) return
  if (/^([ps]?(un)?subscribe|ping|quit|reset)$/.test(command.name)) return
  throw new ReplyError(
    `ERR Can't execute '${fullCommandName(command, args)}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
  )
}
