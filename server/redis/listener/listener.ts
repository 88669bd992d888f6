/**
 * The Redis listener of a data server. It speaks RESP2 and RESP3, and presents the cluster as a Redis
 * Cluster. Its requests to the store take the same path as those of native clients.
 */

import { describeActor, type Principal, sessionOwnerName } from '../../../protocol/access.ts'
import type { ChainId, Key, ServerId } from '../../../protocol/ids.ts'
import type { AnyKey } from '../../../protocol/key-bytes.ts'
import { SLOT_COUNT } from '../../../protocol/slots.ts'
import { BufferMemoryLimit } from '../../../transport/buffer-memory-limit.ts'
import { connectionCountsOf } from '../../../transport/connection-counts.ts'
import { MAIN_CONNECTION_SHARE, UserQuotas } from '../../../transport/user-quotas.ts'
import { type RedisAuthenticator, UNRESTRICTED_AUTHENTICATOR } from '../access/authenticator.ts'
import {
  auditedCommandName,
  findPermissionRefusal,
  isSentinelRequest,
  mayStaySubscribed,
} from '../access/permissions.ts'
import { fullCommandName, isWriteCommand, type RedisCommand } from '../command.ts'
import type { RedisClientState } from '../connection/client-state.ts'
import { RedisClientConnection, type RedisConnectionServices } from '../connection/connection.ts'
import { countedErrorCode } from '../connection/redis-activity.ts'
import { WritesInFlight } from '../connection/writes-in-flight.ts'
import { DatabaseKeyCounts } from '../keys/key-counts.ts'
import { ScanCursorTable } from '../keys/scan-cursors.ts'
import { runTaskHere } from '../peers/listener-tasks.ts'
import { decodeListenerMessage } from '../peers/messages.ts'
import { PeerRequests } from '../peers/peer-requests.ts'
import { Sentinel } from '../peers/sentinel.ts'
import type { SharedProgramServices } from '../programs/program-services.ts'
import { ChangeFollower } from '../pubsub/change-follower.ts'
import { PubSubChannels } from '../pubsub/channels.ts'
import { KeyspaceEventPublisher } from '../pubsub/keyspace-events.ts'
import { ClientCacheTracking } from '../pubsub/tracking.ts'
import { LISTENER_TASKS, REDIS_COMMANDS_BY_NAME } from '../registry.ts'
import { ReplyError, ReplyTooLongError } from '../resp/reply-error.ts'
import { ReplyWriter } from '../resp/reply-writer.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import type { RedisStore } from '../routing/redis-store.ts'
import { type RedisChainRoute, RedisClusterTopology } from '../routing/topology.ts'
import type { ClientSocket, RedisListenerEnvironment } from './environment.ts'
import { ReplyBursts } from './reply-bursts.ts'
import { PendingReplyMemory } from './reply-memory.ts'
import { buildRedisConfigValues, REDIS_LISTENER_LIMITS, type RedisConfigValues } from './settings.ts'
import { RedisStatistics, RefusedWork } from './statistics.ts'
import { UnauthenticatedClientLimiter, type UnauthenticatedClientLimits } from './unauthenticated-clients.ts'

/** Matches the general commands that clients also send to a sentinel. See `hasOpenSentinel`. */
const SENTINEL_CONNECTION_COMMANDS = /^(ping|p?unsubscribe|client\|set(name|info))$/

export interface RedisListenerCoreOptions {
  readonly store: RedisStore
  /** The address to listen on. */
  readonly host: string
  /** The state for running programs, such as the script cache. This server's replicas use it, too. */
  readonly programs: SharedProgramServices
  /** If true, requests for keys of other servers are forwarded. By default the client is redirected. */
  readonly proxies?: boolean
  /** Checks logins. Default: no login is needed, and every request is allowed. */
  readonly access?: RedisAuthenticator
  /** The maximum number of connections. `UserQuotas` divides them among the users. Default: 10,000. */
  readonly connectionsMax?: number
  /**
   * Limits for connections that have not logged in. Default: 1000 connections, with 10 s for each to log in.
   */
  readonly unauthenticated?: UnauthenticatedClientLimits
  /** The bytes of replies that all clients together may leave unread. Default: 256 MiB. */
  readonly unreadBytesMax?: number
  /** The memory limit for values that were read and not yet written as replies. Default: 256 MiB. */
  readonly pendingReplyBytesMax?: number
  /** The memory limit for tracking the keys that caching clients have read. Default: 256 MiB. */
  readonly trackedBytesMax?: number
  /** The version of Catenary. */
  readonly version: string
  /** Called with the reason why a connection is closed by force, or why a port has failed. */
  readonly onProtocolError: (remote: string, reason: string) => void
  /** Receives an audit line whenever an admin runs a command that changes the server or deletes all keys. */
  readonly onAudit?: (line: string) => void
  /** Called with a violated invariant or an error of the store. The server must not go on. */
  readonly onBug: (error: unknown) => void
}

/**
 * The Redis listener, independent of real sockets. node-listener.ts or the simulator passes sockets to
 * `accept`.
 */
export class RedisListenerCore implements RedisConnectionServices {
  readonly environment: RedisListenerEnvironment
  readonly programServices: SharedProgramServices
  /** The port that clients use. The code that opens the socket sets it. */
  port = 0
  readonly store: RedisStore
  readonly topology: RedisClusterTopology
  readonly access: RedisAuthenticator
  readonly statistics = new RedisStatistics()
  /**
   * The number of passwords that were accepted without TLS. Unlike the statistics, no client can reset it.
   */
  plainLogins = 0
  readonly refusedWork: RefusedWork
  readonly writesInFlight = new WritesInFlight()
  readonly version: string
  readonly proxies: boolean
  readonly commands = REDIS_COMMANDS_BY_NAME
  readonly reply = new ReplyWriter()
  readonly bursts: ReplyBursts
  /** The bytes that have arrived at all connections and wait to be handled. */
  inputBytes = 0
  /** The client whose replies are being written, if any. `refuse` counts its error for this client. */
  replyingTo: RedisClientState | null = null
  readonly onProtocolError: (remote: string, reason: string) => void
  readonly onBug: (error: unknown) => void
  /** True if the cluster has no users. Every request is then allowed without a check. */
  readonly #isUnrestricted: boolean
  /** The SCAN cursors by user name, so that a scan can continue with either of a user's two passwords. */
  readonly #cursors = new Map<string, ScanCursorTable>()
  readonly channels: PubSubChannels
  readonly peerRequests: PeerRequests
  readonly keyCounts: DatabaseKeyCounts
  readonly sentinel: Sentinel
  readonly changes: ChangeFollower
  readonly events: KeyspaceEventPublisher
  readonly tracking: ClientCacheTracking
  readonly memoryLimit: BufferMemoryLimit
  readonly unauthenticated: UnauthenticatedClientLimiter
  readonly pendingReplyMemory: PendingReplyMemory
  readonly connectionsMax: number
  readonly #connectionQuotas: UserQuotas
  /** For each logged-in connection, the user whose quota it counts against. */
  readonly #quotaOwners = new Map<RedisClientConnection, string>()
  readonly #options: RedisListenerCoreOptions
  readonly #connections = new Map<number, RedisClientConnection>()
  /** Connection ids count up from a random number, so that two servers rarely give out the same id. */
  #nextId: number
  /** Becomes true once this server knows the chain of every slot. It never becomes false again. */
  #knowsCluster = false

  constructor(options: RedisListenerCoreOptions) {
    this.#options = options
    this.programServices = options.programs
    this.environment = options.programs.environment
    this.refusedWork = new RefusedWork(this.environment.timers)
    this.bursts = new ReplyBursts(this.environment)
    this.memoryLimit = new BufferMemoryLimit(options.unreadBytesMax ?? REDIS_LISTENER_LIMITS.unreadBytesMax)
    this.pendingReplyMemory = new PendingReplyMemory(
      options.pendingReplyBytesMax ?? REDIS_LISTENER_LIMITS.pendingReplyBytesMax,
    )
    this.connectionsMax = options.connectionsMax ?? REDIS_LISTENER_LIMITS.connectionsMax
    this.#connectionQuotas = new UserQuotas(this.connectionsMax, MAIN_CONNECTION_SHARE)
    const { unauthenticatedMax: countMax, loginTimeoutMs: timeoutMs } = REDIS_LISTENER_LIMITS
    this.unauthenticated = new UnauthenticatedClientLimiter(
      options.unauthenticated ?? { countMax, timeoutMs },
      this.environment.timers,
    )
    this.store = options.store
    this.topology = new RedisClusterTopology(options.store)
    this.access = options.access ?? UNRESTRICTED_AUTHENTICATOR
    const { store } = options
    this.#nextId = this.#randomFirstId()
    this.channels = new PubSubChannels(store, this.environment, this.#randomFirstId())
    this.peerRequests = new PeerRequests(store, this.#randomFirstId(), (name, input) =>
      this.#runTask(name, input),
    )
    this.sentinel = new Sentinel(store, this.channels, this.environment.timers)
    this.proxies = options.proxies ?? false
    this.keyCounts = new DatabaseKeyCounts(this)
    this.changes = new ChangeFollower(this)
    this.events = new KeyspaceEventPublisher(this)
    this.tracking = new ClientCacheTracking({
      listener: this,
      find: (id) => this.#connections.get(id) ?? null,
      bytesMax: options.trackedBytesMax ?? REDIS_LISTENER_LIMITS.trackedBytesMax,
    })
    this.changes.consumers.push(this.events, this.tracking)
    store.peers.listen({
      onPeerPayload: (payload, from) => this.#onPeerPayload(payload, from),
      onTick: (stepMs) => this.#onTick(stepMs),
    })
    store.onInterruption(() => {
      for (const connection of this.#connections.values()) connection.endAfterReplies()
    })
    this.#isUnrestricted = this.access === UNRESTRICTED_AUTHENTICATOR
    this.access.onChange((principal, change) => this.#onAccessChanged(principal, change))
    this.version = options.version
    this.onProtocolError = options.onProtocolError
    this.onBug = options.onBug
  }

  /**
   * Returns a random first id from 1 to 2^52. If two servers each use a million ids, the chance that their
   * ranges overlap is about 1 in 2 billion.
   */
  #randomFirstId(): number {
    return 1 + Number(Buffer.from(this.environment.randomBytes(8)).readBigUInt64BE() >> 12n)
  }

  #onPeerPayload(payload: Uint8Array, from: ServerId): void {
    const message = decodeListenerMessage(payload)
    if (message === null) this.channels.onMessage(payload)
    else if (message.type === 'counts') this.channels.remote.onCounts(from, message)
    else if (message.type === 'sentinel') this.sentinel.onReport(from, message)
    else if (message.type === 'request') this.peerRequests.onRequest(from, message)
    else this.peerRequests.onAnswer(from, message)
  }

  #onTick(stepMs: number): void {
    this.channels.onTick(stepMs)
    this.peerRequests.onTick(stepMs)
    if (this.proxies) this.sentinel.onTick()
  }

  /**
   * Carries out a task for the listener of another server.
   * @throws {ReplyError} the task is unknown, or has failed.
   */
  #runTask(name: string, input: unknown): unknown {
    const task = LISTENER_TASKS.get(name)
    if (task === undefined)
      throw new ReplyError(`ERR ${this.store.id} runs a version that lacks this command`)
    try {
      return runTaskHere(this, task, input, null)
    } catch (error) {
      throw this.programServices.errorFor(error)
    }
  }

  get settings(): RedisConfigValues {
    const { port, proxies, connectionsMax } = this
    const eventClasses = this.events.classes
    return buildRedisConfigValues({ host: this.#options.host, port, proxies, eventClasses, connectionsMax })
  }

  /** The open connections. Commands see each of them as a `RedisSession`. */
  get sessions(): Iterable<RedisClientConnection> {
    return this.#connections.values()
  }

  get connectionCount(): number {
    return this.#connections.size
  }

  cursorsOf(principal: Principal): ScanCursorTable {
    const cursors =
      this.#cursors.get(principal.name) ?? new ScanCursorTable(principal.name, this.environment.rng)
    this.#cursors.set(principal.name, cursors)
    return cursors
  }

  wallMs(): number {
    return this.environment.wallMs()
  }

  /**
   * Whether this server knows the chain of every slot. It serves no client before that, because a client
   * would cache an empty cluster map, and some clients never refresh their map.
   */
  get knowsCluster(): boolean {
    this.#knowsCluster ||= this.topology.slotsAssigned === SLOT_COUNT
    return this.#knowsCluster
  }

  /**
   * Serves a new connection, or closes it if this server does not know the cluster yet.
   * @param isReplicaPort - true if it arrived at the port at which this server appears as a Redis replica.
   */
  accept(socket: ClientSocket, isReplicaPort: boolean): void {
    if (!this.knowsCluster) return void socket.destroy()
    const connection = new RedisClientConnection(this, socket, { id: this.#nextId++, isReplicaPort })
    this.#connections.set(connection.id, connection)
    this.store.activity.connections.onOpened(connection)
  }

  /**
   * Counts a connection against a user's quota, or stops counting it if `principal` is null.
   * @returns why the login is refused, or null.
   */
  countAgainstQuota(connection: RedisClientConnection, principal: Principal | null): string | null {
    const previousOwner = this.#quotaOwners.get(connection)
    const owner = principal === null ? undefined : sessionOwnerName(principal)
    if (owner === previousOwner) return null
    if (owner !== undefined && !this.#connectionQuotas.take(owner)) {
      connectionCountsOf('redis').refused.limit++
      return 'max number of clients of this user reached'
    }
    if (previousOwner !== undefined) this.#connectionQuotas.release(previousOwner)
    if (owner === undefined) this.#quotaOwners.delete(connection)
    else this.#quotaOwners.set(connection, owner)
    return null
  }

  onClosed(connection: RedisClientConnection): void {
    this.countAgainstQuota(connection, null)
    this.memoryLimit.forget(connection)
    this.channels.forget(connection)
    this.tracking.end(connection)
    this.#connections.delete(connection.id)
    this.store.activity.connections.onClosed(connection)
  }

  /**
   * Checks that a request may be executed. If this server is cut off from the cluster, it also closes the
   * connection.
   * @throws {ReplyError} the client has to log in first or lacks a permission, or this server is cut off.
   */
  admit(connection: RedisClientConnection, command: RedisCommand, args: RespRequestArguments): void {
    const { principal } = connection
    const { cutOff } = this.store
    if (cutOff !== null) {
      // Clients ask the next sentinel if the connection breaks during the login or a SENTINEL command, but
      // not if they get an error reply. The Perl client asks the next one only if the login breaks.
      if (principal === null || command.name === 'sentinel') connection.kill()
      else connection.endAfterReplies()
      throw new ReplyError(`CLUSTERDOWN ${cutOff}; ask another server`)
    }
    if (principal !== null && this.#isUnrestricted) return
    if (principal === null) return this.#admitWithoutLogin(connection, command, args)
    const refusal = findPermissionRefusal(principal, command, args)
    if (refusal !== null) throw new ReplyError(refusal.text)
  }

  #admitWithoutLogin(
    connection: RedisClientConnection,
    command: RedisCommand,
    args: RespRequestArguments,
  ): void {
    if (command.flags.includes('no_auth')) return
    const isForSentinel = this.proxies && isSentinelRequest(command, args)
    if (this.hasOpenSentinel && isForSentinel) return this.unauthenticated.stopTimer(connection)
    if (this.hasOpenSentinel && SENTINEL_CONNECTION_COMMANDS.test(fullCommandName(command, args))) return
    const advice =
      ' Log in, or let clients ask the sentinels without that: catenary settings --open-sentinel on'
    throw new ReplyError(`NOAUTH Authentication required.${isForSentinel ? advice : ''}`)
  }

  /** Whether clients may ask this proxy's sentinel without a login. */
  get hasOpenSentinel(): boolean {
    return this.proxies && this.programServices.settings().openSentinel === true
  }

  /** Closes subscribed connections that have not logged in, if the settings no longer allow them. */
  onSettingsChanged(): void {
    if (this.hasOpenSentinel) return
    for (const connection of [...this.#connections.values()])
      if (connection.principal === null && connection.isSubscribed) connection.kill()
  }

  /** Writes an audit line if the command is about to change the server, or to delete all keys. */
  audit(
    { principal, remote }: RedisClientConnection,
    command: RedisCommand,
    args: RespRequestArguments,
  ): void {
    const audited = auditedCommandName(command, args)
    if (audited === null || principal === null || this.#isUnrestricted) return
    const who = describeActor(principal.member ? null : principal.name, remote)
    this.#options.onAudit?.(`${who} asks to run ${audited}`)
  }

  /**
   * Closes the connections whose login is no longer valid (`gone`), and those with a subscription that is no
   * longer permitted.
   */
  #onAccessChanged(principal: Principal, change: 'grants' | 'gone'): void {
    if (change === 'gone') this.#forgetCursors(principal)
    for (const connection of [...this.#connections.values()]) {
      if (connection.principal !== principal) continue
      if (change === 'gone' || !mayStaySubscribed(principal, connection)) connection.kill()
      else this.tracking.onRightsChanged(connection)
    }
  }

  /** Forgets the cursors of a user who has lost access, unless the user's other password is still valid. */
  #forgetCursors({ name, generation }: Principal): void {
    if (!this.#cursors.has(name)) return
    const exists = this.access.users().some((user) => user.name === name && user.generation === generation)
    if (!exists) this.#cursors.delete(name)
  }

  /**
   * Finds the chain of these keys.
   *
   * @throws {ReplyError} `MOVED` if another server has to answer, `CLUSTERDOWN` if none can.
   */
  routeFor(
    client: { readOnly: boolean },
    command: Pick<RedisCommand, 'flags'>,
    keys: readonly Key[],
  ): RedisChainRoute {
    const { topology } = this
    const route = topology.routeOf(keys, this.proxies ? 'chain' : 'slot')
    if (route.isWriter || this.proxies) return route
    if (!isWriteCommand(command) && this.#readsAsReplica(client, route)) return route
    this.statistics.redirections++
    throw new ReplyError(topology.redirection(keys[0] as Key))
  }

  /** Returns the chain of a key, or null if `routeFor` would refuse a read of that key. */
  chainForRead(client: { readOnly: boolean }, key: AnyKey): ChainId | null {
    const route = this.topology.routeOfKey(key)
    if (route === null) return null
    return route.isWriter || this.proxies || this.#readsAsReplica(client, route) ? route.chain : null
  }

  /**
   * A server that is the head of any chain appears as a Redis master, and clients never send READONLY to a
   * master. So such a server answers reads of its other chains even without READONLY.
   */
  #readsAsReplica({ readOnly }: { readOnly: boolean }, { isReader }: RedisChainRoute): boolean {
    return isReader && (readOnly || this.topology.isHeadOfAny)
  }

  /** Writes an error reply, and counts it. */
  refuse(reply: ReplyWriter, text: string): void {
    this.statistics.countError(text)
    if (this.replyingTo !== null) this.store.activity.redis.onError(this.replyingTo, countedErrorCode(text))
    reply.error(text)
  }

  /** Calls `write`, which writes one reply. If it throws, an error reply replaces what it has written. */
  writeReplyOrError(reply: ReplyWriter, write: () => void): void {
    const replyStart = reply.length
    try {
      write()
    } catch (error) {
      if (error instanceof ReplyTooLongError) throw error
      reply.rewind(replyStart)
      this.refuse(reply, this.programServices.errorFor(error).message)
    }
  }

  async close(): Promise<void> {
    for (const connection of [...this.#connections.values()]) connection.kill()
    this.changes.close()
    await this.store.close()
  }
}
