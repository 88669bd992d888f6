/**
 * The ZooKeeper listener, between the clients' connections and the request queue of this coordinator. It
 * knows the wire format and the limits of a connection, but not what requests mean. `socket-server.ts` has
 * the sockets.
 *
 * A connection is *trusted* once it has shown one of the identities in `ListenerLimits.trusted`. It then
 * belongs to a process of the cluster, to an operator's command, or to an admin with a ticket.
 */

import { ADMIN_TICKET_AUTH_SCHEME, describeActor, OPERATOR_ANNOUNCEMENT } from '../../protocol/access.ts'
import type { ZookeeperApps } from '../../protocol/cluster.ts'
import { escapeOutput } from '../../protocol/escape-text.ts'
import type { TicketVerdict } from '../../protocol/ticket.ts'
import type { TimerHandle } from '../../protocol/timers.ts'
import { ZK_ERRORS, type ZkErrorCode, zkErrorName } from '../../protocol/zookeeper/errors.ts'
import {
  ZK_OPERATIONS,
  type ZkRequest,
  type ZkRequestOfOp,
  type ZkResponse,
} from '../../protocol/zookeeper/ops.ts'
import {
  decodeConnectRequest,
  decodeRequest,
  encodeConnectResponse,
  encodeReply,
  encodeSessionRefusal,
  encodeWatchNotification,
} from '../../protocol/zookeeper/packets.ts'
import type { AclIdentity, WatcherEvent } from '../../protocol/zookeeper/records.ts'
import {
  CLUSTER_ROOT_PATH,
  CLUSTER_ZNODE_PATHS,
  clusterOptionsFromJson,
} from '../../runtime/cluster-znodes.ts'
import type { Logger } from '../../runtime/logger.ts'
import { BufferMemoryLimit } from '../../transport/buffer-memory-limit.ts'
import { NO_SESSION } from '../znodes/command.ts'
import {
  type AuthIdentities,
  hasAnyIdentity,
  identitiesOfIpAddress,
  NO_IDENTITIES,
  SUPERUSER,
  withIdentity,
} from '../znodes/identities.ts'
import type { RequestQueueEvent } from '../znodes/queue-events.ts'
import { negotiateSessionTimeout } from '../znodes/session-clock.ts'
import { withAuthenticatedIdentity } from './authentication.ts'
import {
  ClientConnection,
  type ClientConnectionEvents,
  type ClientSocket,
  type ListenerEnvironment,
} from './client-connection.ts'
import { ConnectionSlots, type OutsideConnectionBounds } from './connection-slots.ts'
import { CountedWarning } from './counted-warning.ts'
import { DigestLoginLimiter } from './digest-login-limiter.ts'
import { answerFourLetterWord, DEFAULT_TRACE_MASK, type FourLetterWordEffects } from './four-letter-words.ts'
import type { ZookeeperServerView } from './server-view.ts'
import { ListenerTrafficCounters } from './traffic.ts'

/** The parts of the coordinator that the listener needs. */
export interface ZookeeperListenerServices {
  /** Gives an event to the request queue. */
  step(event: RequestQueueEvent): void
  /** Whether clients can get sessions, now or after the present election. */
  takesClients(): boolean
  /** Whether clients can get sessions now. Otherwise the settings in our tree may be outdated. */
  isServing(): boolean
  /** Whether the tree has reached its memory limit. */
  isFull(): boolean
  sessionCount(): number
  /** Returns the data of a znode as this coordinator has applied it, or null. */
  readonly znodeData: (path: string) => Uint8Array | null
  /**
   * Returns the number for a new connection. This coordinator has never used it, not even before a restart.
   * Returns `null` if a disk error prevents reserving one.
   */
  nextConnection(): number | null
  passwordOf(session: bigint): Uint8Array
  isPasswordOf(session: bigint, password: Uint8Array | null): boolean
  /**
   * Returns the coordinator's state for ZooKeeper's admin commands, such as `stat`. The listener adds its
   * connections and traffic counters.
   */
  view(): Omit<ZookeeperServerView, 'connections' | 'traffic'>
  /**
   * Asks the coordinator to call `flush` at the end of this event loop iteration, because the listener has
   * output to send.
   */
  scheduleIterationEnd(): void
}

/**
 * Returns a phrase such as `remove the user "ann"` for each change of a request that the audit must log.
 * `stored` returns the present data of a znode. `isOperator` is false for a process of the cluster.
 */
export type DescribeChanges = (
  request: ZkRequest,
  context: { readonly stored: (path: string) => Uint8Array | null; readonly isOperator: boolean },
) => string[]

export interface ListenerLimits {
  readonly sessionTimeout: { readonly minMs: number; readonly maxMs: number }
  /**
   * Maximum number of connections per address; 0 means no limit. Connections with a `trusted` identity do not
   * count.
   */
  readonly maxClientConnections: number
  readonly outsideConnections?: OutsideConnectionBounds | undefined
  /** Longest packet (`jute.maxbuffer`). */
  readonly packetBytesMax: number
  /** The enabled admin commands of ZooKeeper, such as `srvr`; `*` means all. */
  readonly fourLetterWords: readonly string[]
  /** A connection is closed if its client reads none of its waiting replies for this long. */
  readonly slowClientMs: number
  /**
   * Number of sessions in the ensemble above which only clients with a `trusted` identity can open another
   * one.
   */
  readonly sessionsMax: number
  /** Memory limit for the incomplete requests and unsent replies of all connections together. */
  readonly heldBytesMax: number
  /** `user:digest` of an administrator who may do everything, or `null` if there is none. */
  readonly superDigest: string | null
  /** Identities that only the cluster's processes and its operators can authenticate with. */
  readonly trusted: readonly AclIdentity[]
  /** Checks a user's ticket, which gives an admin the `trusted` identities. Default: all are refused. */
  readonly checkTicket?: ((ticket: string) => TicketVerdict) | undefined
  readonly onTicketLogin?: ((verdict: TicketVerdict) => void) | undefined
  /** Default: no audit lines are logged. */
  readonly describeChanges?: DescribeChanges | undefined
  /** Whether only `trusted` clients get a session, unless the cluster's settings admit applications. */
  readonly restrictsApplications: boolean
  /** Whether clients may create TTL znodes. */
  readonly extendedTypesEnabled: boolean
}

type LoginOutcome =
  | { readonly type: 'accepted'; readonly identities: AuthIdentities }
  | { readonly type: 'refused' }
  /** The ticket cannot be checked yet. */
  | { readonly type: 'busy' }

interface ListenerOptions {
  readonly limits: ListenerLimits
  readonly environment: ListenerEnvironment
  readonly logger: Logger
  readonly services: ZookeeperListenerServices
}

/** Time for a new connection to send its ConnectRequest. */
const HANDSHAKE_MS = 10_000
/** A connection on trial (`connection-slots.ts`) has this long to become trusted. Otherwise it is closed. */
const TRIAL_MS = 2_000
/** Time for a client to read its remaining replies after we have closed its connection. */
const CLOSING_MS = 5_000
/** How often all connections are checked against their time limits. */
const SWEEP_MS = 500
const LOGIN_DELAYED_WARNING = 'a ZooKeeper login was delayed, because its address has tried too many'
const NOT_AN_ADMIN_WARNING =
  'a ZooKeeper client was refused, because it is not an admin: see `catenary settings --zookeeper-apps`'
const OUTPUT_FULL_REASON = 'its output buffer is full, because it does not read its replies'
/** Only this many bytes of a ticket or of an operator's announcement are read. */
const LOGIN_TEXT_BYTES_MAX = 256
/** The words with which `health` and `top` probe a coordinator. They are answered even if no slot is free. */
const PROBE_WORDS = ['srvr', 'envi']
const LOGIN_SCHEMES = ['digest', ADMIN_TICKET_AUTH_SCHEME]
const REQUEST_HEADER_BYTES = 8
const NO_PASSWORD = new Uint8Array(16)

export class ZookeeperListener {
  readonly #options: ListenerOptions
  readonly #services: ZookeeperListenerServices
  readonly #allConnections = new Set<ClientConnection>()
  /** Connections that have sent their handshake (ConnectRequest), by connection number. */
  readonly #connectionsByNumber = new Map<number, ClientConnection>()
  /** Closed connections that still have unsent bytes, and the deadline at which each is destroyed. */
  readonly #closing = new Map<ClientConnection, number>()
  readonly #slots: ConnectionSlots
  readonly #memoryLimit: BufferMemoryLimit
  /** Connections with output that is to be sent at the end of this event loop iteration. */
  readonly #awaitingFlush = new Set<ClientConnection>()
  readonly #sweeper: TimerHandle
  readonly #digests = new DigestLoginLimiter()
  readonly #delayedLogins = new CountedWarning(LOGIN_DELAYED_WARNING)
  readonly #refusals = new CountedWarning(NOT_AN_ADMIN_WARNING)
  readonly traffic = new ListenerTrafficCounters()

  constructor(options: ListenerOptions) {
    this.#options = options
    this.#services = options.services
    this.#memoryLimit = new BufferMemoryLimit(options.limits.heldBytesMax)
    this.#slots = new ConnectionSlots(options.limits.maxClientConnections, options.limits.outsideConnections)
    const { timers } = options.environment
    this.#sweeper = timers.every(SWEEP_MS, () => this.#sweep(timers.nowMs()))
  }

  get #nowMs(): number {
    return this.#options.environment.timers.nowMs()
  }

  get connectionCount(): number {
    return this.#allConnections.size
  }

  get connections(): ZookeeperServerView['connections'] {
    return [...this.#allConnections]
  }

  /** Number of requests without an answer. */
  get outstanding(): number {
    let sum = 0
    for (const { traffic } of this.#connectionsByNumber.values()) sum += traffic.outstanding
    return sum
  }

  /**
   * Accepts a new connection.
   * @param initialIdentities - identities that are known before the client sends anything.
   * @returns null if no connection slot is free, and no login could make the connection trusted. The caller
   * must then close the socket.
   */
  accept(socket: ClientSocket, initialIdentities: readonly AclIdentity[] = []): ClientConnection | null {
    const { environment, limits } = this.#options
    const { packetBytesMax, trusted } = limits
    const connection = new ClientConnection({
      socket,
      initialIdentities,
      environment,
      events: this.#connectionEvents,
      packetBytesMax,
      memoryLimit: this.#memoryLimit,
    })
    if (this.#hasTrustedIdentity(identitiesOf(connection))) connection.isTrusted = true
    else if (!this.#slots.take(connection)) {
      if (trusted.length === 0) return null
      this.#slots.putOnTrial(connection)
    }
    this.#allConnections.add(connection)
    return connection
  }

  /** Whether this connection may stay only if its login makes it trusted. */
  isOnTrial(connection: ClientConnection): boolean {
    return this.#slots.isOnTrial(connection)
  }

  /** Whether a port with TLS now also takes plain connections. */
  get takesPlain(): boolean {
    return this.#options.limits.restrictsApplications && this.#apps === 'plain'
  }

  /** The setting that says which applications, as opposed to trusted clients, may have sessions now. */
  get #apps(): ZookeeperApps {
    if (!this.#options.limits.restrictsApplications) return 'plain'
    const json = new TextDecoder().decode(this.#services.znodeData(CLUSTER_ZNODE_PATHS.cluster) ?? undefined)
    return clusterOptionsFromJson(json)?.zookeeperApps ?? 'off'
  }

  /**
   * Closes a connection that has not shown a `trusted` identity when it had to. Counts a warning if the
   * setting `apps` is the reason.
   */
  #closeUntrusted(connection: ClientConnection, apps = this.#apps): void {
    connection.destroy()
    if (!mayHaveSession(connection, apps)) this.#refusals.add(connection.remote)
  }

  #hasTrustedIdentity(identities: AuthIdentities): boolean {
    return hasAnyIdentity(identities, this.#options.limits.trusted)
  }

  /** Gives trusted clients the rights of an administrator, so that no access list can lock them out. */
  #withSuperuserIfTrusted(identities: AuthIdentities): AuthIdentities {
    return this.#hasTrustedIdentity(identities) ? withIdentity(identities, SUPERUSER) : identities
  }

  /** Marks a connection as trusted, so that it no longer counts towards the connection limits. */
  #markTrusted(connection: ClientConnection): void {
    connection.isTrusted = true
    this.#slots.free(connection)
  }

  readonly #connectionEvents: ClientConnectionEvents = {
    word: (connection, word, argument) => this.#answerFourLetterWord(connection, word, argument),
    mayHandle: (connection, packet) => this.#mayHandle(connection, packet),
    packet: (connection, packet) => this.#onPacket(connection, packet),
    failed: (connection, reason) => this.#closeWithWarning(connection, reason),
    closed: (connection) => this.#onClosed(connection),
  }

  /** Delays the `digest` logins of an address that has tried too many. */
  #mayHandle(connection: ClientConnection, packet: Uint8Array): boolean {
    const login = connection.isTrusted ? null : digestLoginIn(packet)
    if (login === null || this.#digests.admits(connection.address, login, this.#nowMs)) return true
    this.#delayedLogins.add(connection.remote)
    return false
  }

  #answerFourLetterWord(connection: ClientConnection, word: string, argument: Uint8Array): void {
    this.#countReceived(connection)
    if (this.#slots.isOnTrial(connection) && !PROBE_WORDS.includes(word)) return connection.destroy()
    const { fourLetterWords: allowed } = this.#options.limits
    const answer = answerFourLetterWord(word, argument, {
      allowed,
      view: { ...this.#services.view(), connections: this.connections, traffic: this.traffic },
      effects: this.#wordEffects,
    })
    connection.end(escapeOutput(answer))
    this.#closing.set(connection, this.#nowMs + CLOSING_MS)
  }

  readonly #wordEffects: FourLetterWordEffects = {
    traceMask: DEFAULT_TRACE_MASK,
    resetServer: () => this.traffic.reset(),
    resetConnections: () => {
      for (const { traffic } of this.#allConnections) traffic.reset()
    },
  }

  #countReceived(connection: ClientConnection): void {
    this.traffic.received += 1
    connection.traffic.received += 1
  }

  /**
   * Handles a packet of a connection on trial, which exceeds a limit or may have a session only if it is
   * trusted. Its packets are only buffered until it becomes trusted. So an unauthenticated client causes no
   * write. Our own clients authenticate right after the handshake.
   */
  #onTrialPacket(connection: ClientConnection, packet: Uint8Array): void {
    const packets = this.#slots.bufferTrialPacket(connection, packet)
    if (packets === null) return connection.destroy()
    if (packets.length === 1) return // the first packet is the ConnectRequest
    const decoded = decodeRequest(packet)
    if (decoded.type === 'request' && decoded.request.type === 'ping') return this.#onTrialPing(connection)
    if (decoded.type !== 'request' || decoded.request.type !== 'auth') return this.#closeUntrusted(connection)
    this.#recordAnnouncement(connection, decoded.request)
    const login = this.#logIn(connection, NO_IDENTITIES, decoded.request)
    // Keep waiting: the client may log in again with another identity.
    if (login.type !== 'accepted' || !this.#hasTrustedIdentity(login.identities)) return
    this.#markTrusted(connection)
    for (const buffered of packets) if (!connection.isEnded) this.#onPacket(connection, buffered)
  }

  /** Ends the trial of a client that has no more logins. Tells it if the setting `apps` is the reason. */
  #onTrialPing(connection: ClientConnection): void {
    if (mayHaveSession(connection, this.#apps) || !this.#services.isServing())
      return this.#closeUntrusted(connection)
    this.#refusals.add(connection.remote)
    connection.send(encodeSessionRefusal())
    connection.end()
    this.#closing.set(connection, this.#nowMs + CLOSING_MS)
  }

  #onPacket(connection: ClientConnection, packet: Uint8Array): void {
    if (this.#slots.isOnTrial(connection)) return this.#onTrialPacket(connection, packet)
    this.#countReceived(connection)
    if (connection.handshake === null) {
      this.#onConnectRequest(connection, packet)
      return
    }
    const connectionNumber = connection.handshake.number
    const decoded = decodeRequest(packet)
    const { xid } = decoded
    connection.traffic.began(xid, decoded.type === 'request' ? decoded.request.type : null, this.#nowMs)
    switch (decoded.type) {
      case 'request': {
        const { request } = decoded
        if (connection.isTrusted) this.#audit(connection, request)
        if (request.type === 'auth') this.#onAuth(connection, xid, request)
        else if (createsTtl(request) && !this.#options.limits.extendedTypesEnabled)
          this.#refuse(connectionNumber, xid, ZK_ERRORS.Unimplemented, { thenClose: false })
        else if (this.#services.isFull() && !this.#isAllowedWhenFull(connection, request))
          this.#refuse(connectionNumber, xid, ZK_ERRORS.QuotaExceeded, { thenClose: false })
        else
          this.#services.step({
            type: 'request',
            connection: connectionNumber,
            xid,
            request,
            bytes: packet.length,
          })
        break
      }
      case 'unknown-op':
        this.#refuse(connectionNumber, xid, ZK_ERRORS.Unimplemented, { thenClose: true })
        break
      case 'malformed':
        this.#options.logger.warn({ remote: connection.remote, reason: decoded.message }, 'malformed request')
        this.#refuse(connectionNumber, xid, ZK_ERRORS.MarshallingError, { thenClose: false })
        break
    }
    this.#services.scheduleIterationEnd()
  }

  /** Logs a change before it is made. Otherwise a client could hide the change by closing its connection. */
  #audit(connection: ClientConnection, request: ZkRequest): void {
    const isOperator = connection.isOperatorCommand || connection.ticket !== null
    const context = { stored: this.#services.znodeData, isOperator }
    for (const change of this.#options.limits.describeChanges?.(request, context) ?? [])
      this.#options.logger.warn({ audit: true }, `${actorOf(connection)} asks to ${change}`)
  }

  /**
   * Marks the connection as an operator's command if this login is an `OPERATOR_ANNOUNCEMENT`. If a trusted
   * connection announces an action, logs it for the audit.
   */
  #recordAnnouncement(connection: ClientConnection, request: ZkRequestOfOp<'auth'>): void {
    if (request.scheme !== OPERATOR_ANNOUNCEMENT.scheme) return
    const text = loginText(request)
    if (!text.startsWith(OPERATOR_ANNOUNCEMENT.auth)) return
    const action = text.slice(OPERATOR_ANNOUNCEMENT.auth.length)
    connection.isOperatorCommand = true
    if (connection.isTrusted && action !== '')
      this.#options.logger.warn({ audit: true }, `${actorOf(connection)} runs ${JSON.stringify(action)}`)
  }

  /**
   * Whether this request is allowed although the tree has reached its memory limit. A trusted connection may
   * still store data and access lists anywhere, and any other only below `CLUSTER_ROOT_PATH`, because the
   * chains depend on those few small znodes. Without a limit, too many znodes would crash all coordinators,
   * and again at each restart.
   */
  #isAllowedWhenFull({ isTrusted }: ClientConnection, request: ZkRequest): boolean {
    if (isTrusted) return true
    const ops = request.type === 'multi' ? request.ops : [request]
    return ops.every(
      (op) => !('path' in op && ('data' in op || 'acl' in op)) || op.path.startsWith(`${CLUSTER_ROOT_PATH}/`),
    )
  }

  /** Checks a login, and returns `identities` plus the new ones. Stores a valid ticket in `connection`. */
  #logIn(
    connection: ClientConnection,
    identities: AuthIdentities,
    request: ZkRequestOfOp<'auth'>,
  ): LoginOutcome {
    const { superDigest, checkTicket, onTicketLogin, trusted } = this.#options.limits
    if (request.scheme !== ADMIN_TICKET_AUTH_SCHEME) {
      const extended = withAuthenticatedIdentity(identities, request, superDigest)
      return extended === null ? { type: 'refused' } : { type: 'accepted', identities: extended }
    }
    const ticket = loginText(request)
    const verdict = checkTicket?.(ticket) ?? 'refused'
    // The login that ends a trial is handled again afterwards, and is counted then.
    const endsTrial = verdict === 'admin' && this.#slots.isOnTrial(connection)
    if (!endsTrial) onTicketLogin?.(verdict)
    if (verdict !== 'admin') return { type: verdict === 'busy' ? 'busy' : 'refused' }
    connection.ticket = ticket
    return { type: 'accepted', identities: trusted.reduce(withIdentity, identities) }
  }

  #onAuth(connection: ClientConnection, xid: number, request: ZkRequestOfOp<'auth'>): void {
    const { handshake } = connection
    if (handshake === null) return
    this.#recordAnnouncement(connection, request)
    const login = this.#logIn(connection, handshake.identities, request)
    if (login.type === 'busy') return connection.destroy() // the client will connect again, here or elsewhere
    if (login.type === 'accepted') {
      handshake.identities = this.#withSuperuserIfTrusted(login.identities)
      if (this.#hasTrustedIdentity(login.identities)) this.#markTrusted(connection)
    } else
      this.#options.logger.warn(
        // An unknown scheme is left out, because it may be a password that was typed in the wrong place.
        {
          remote: connection.remote,
          scheme: LOGIN_SCHEMES.find((scheme) => scheme === request.scheme) ?? 'unknown',
        },
        'authentication failed',
      )
    this.#services.step({
      type: 'auth',
      connection: handshake.number,
      xid,
      identities: login.type === 'accepted' ? handshake.identities : null,
    })
  }

  #refuse(connection: number, xid: number, err: ZkErrorCode, { thenClose }: { thenClose: boolean }): void {
    this.#services.step({ type: 'refuse', connection, xid, err, thenClose })
  }

  #onConnectRequest(connection: ClientConnection, packet: Uint8Array): void {
    const { sessionId, password, timeoutMs, lastZxidSeen, readOnly } = decodeConnectRequest(packet)
    const { sessionsMax, trusted } = this.#options.limits
    const exceedsSessionLimit =
      sessionId === NO_SESSION && !connection.isTrusted && this.#services.sessionCount() >= sessionsMax
    if (exceedsSessionLimit || !mayHaveSession(connection, this.#apps)) {
      if (trusted.length === 0) return connection.destroy()
      this.#slots.free(connection)
      this.#slots.putOnTrial(connection)
      return this.#onTrialPacket(connection, packet)
    }
    const connectionNumber = this.#services.takesClients() ? this.#services.nextConnection() : null
    if (connectionNumber === null) {
      connection.destroy() // the client will try another coordinator
      return
    }
    const identities = this.#withSuperuserIfTrusted(identitiesOf(connection))
    connection.handshake = { number: connectionNumber, readOnlyAware: readOnly !== null, identities }
    this.#connectionsByNumber.set(connectionNumber, connection)
    this.#services.step({
      type: 'connect',
      connection: connectionNumber,
      session: sessionId,
      passwordMatches: sessionId === NO_SESSION || this.#services.isPasswordOf(sessionId, password),
      timeoutMs: negotiateSessionTimeout(timeoutMs, this.#options.limits.sessionTimeout),
      lastZxidSeen,
      identities,
    })
    this.#services.scheduleIterationEnd()
  }

  // Calls from the coordinator. Most carry out an effect of `RequestQueueOutbox`.

  isLocal(connectionNumber: number): boolean {
    return this.#connectionsByNumber.get(connectionNumber)?.isLocal ?? false
  }

  connected(connectionNumber: number, session: bigint, timeoutMs: number): void {
    const connection = this.#connectionsByNumber.get(connectionNumber)
    if (connection !== undefined) {
      connection.session = session
      connection.timeoutMs = timeoutMs
    }
    this.#sendConnectResponse(connectionNumber, session, timeoutMs, this.#services.passwordOf(session))
  }

  /** Tells the client that the session that it wants to resume does not exist. */
  refused(connectionNumber: number): void {
    this.#sendConnectResponse(connectionNumber, NO_SESSION, 0, NO_PASSWORD)
  }

  #sendConnectResponse(
    connectionNumber: number,
    sessionId: bigint,
    timeoutMs: number,
    password: Uint8Array,
  ): void {
    const connection = this.#writableConnection(connectionNumber)
    if (connection === null) return
    const readOnly = connection.handshake?.readOnlyAware ? false : null
    this.#send(
      connection,
      encodeConnectResponse({ protocolVersion: 0, timeoutMs, sessionId, password, readOnly }),
    )
  }

  reply(
    connectionNumber: number,
    xid: number,
    zxid: number,
    err: ZkErrorCode,
    response: ZkResponse | null,
  ): void {
    const connection = this.#writableConnection(connectionNumber)
    if (connection === null) return
    const answered = connection.traffic.answered(xid, zxid, this.#nowMs)
    if (answered !== null) this.traffic.add(answered.op, answered.ms)
    if (err !== ZK_ERRORS.Ok) {
      connection.traffic.errors++
      this.traffic.addError(zkErrorName(err))
    }
    this.#send(connection, encodeReply({ xid, zxid, err }, response))
  }

  notify(connectionNumber: number, event: WatcherEvent): void {
    const connection = this.#writableConnection(connectionNumber)
    if (connection !== null) this.#send(connection, encodeWatchNotification(event))
  }

  /**
   * Returns the connection to send a reply on. Returns null if it is closed or has too many unsent replies,
   * so that the caller does not waste time encoding the reply.
   */
  #writableConnection(connectionNumber: number): ClientConnection | null {
    const connection = this.#connectionsByNumber.get(connectionNumber)
    if (connection === undefined || connection.isEnded) return null
    if (!connection.isOverfull) return connection
    this.#closeWithWarning(connection, OUTPUT_FULL_REASON)
    return null
  }

  #send(connection: ClientConnection, packet: Uint8Array): void {
    this.traffic.sent += 1
    connection.traffic.sent += 1
    connection.send(packet)
    this.#awaitingFlush.add(connection)
    this.#services.scheduleIterationEnd()
  }

  pause(connectionNumber: number): void {
    this.#connectionsByNumber.get(connectionNumber)?.pause()
  }

  resume(connectionNumber: number): void {
    this.#connectionsByNumber.get(connectionNumber)?.resume()
  }

  /** Ends a connection after its replies have been sent. */
  close(connectionNumber: number): void {
    const connection = this.#connectionsByNumber.get(connectionNumber)
    if (connection === undefined) return
    this.#connectionsByNumber.delete(connectionNumber)
    this.#awaitingFlush.delete(connection)
    connection.end()
    this.#closing.set(connection, this.#nowMs + CLOSING_MS)
  }

  /** Ends a connection at once, because the outcome of its requests is unknown. */
  drop(connectionNumber: number): void {
    this.#connectionsByNumber.get(connectionNumber)?.destroy()
  }

  /** Sends the queued output of all connections. It is called at the end of an event loop iteration. */
  flush(): void {
    for (const connection of this.#awaitingFlush) {
      if (connection.isOverfull) this.#closeWithWarning(connection, OUTPUT_FULL_REASON)
      else connection.flush()
    }
    this.#awaitingFlush.clear()
  }

  /** Closes a connection and logs the reason. */
  #closeWithWarning(connection: ClientConnection, reason: string): void {
    this.#options.logger.warn({ remote: connection.remote, reason }, 'client connection closed')
    connection.destroy()
  }

  #onClosed(connection: ClientConnection): void {
    this.#allConnections.delete(connection)
    this.#closing.delete(connection)
    this.#awaitingFlush.delete(connection)
    this.#slots.free(connection)
    const connectionNumber = connection.handshake?.number
    if (connectionNumber === undefined || !this.#connectionsByNumber.delete(connectionNumber)) return
    this.#services.step({ type: 'connection-lost', connection: connectionNumber })
    this.#services.scheduleIterationEnd()
  }

  /** Retries delayed logins, closes the connections that are overdue, and logs the counted warnings. */
  #sweep(nowMs: number): void {
    const apps = this.#apps
    for (const connection of this.#allConnections) {
      connection.retry()
      const isTrialOver = this.#slots.isOnTrial(connection) && nowMs - connection.openedMs > TRIAL_MS
      if (isTrialOver || (connection.handshake !== null && !mayHaveSession(connection, apps)))
        this.#closeUntrusted(connection, apps)
      const reason = this.#whyMustClose(connection, nowMs)
      const closingDeadlineMs = this.#closing.get(connection)
      if (reason !== null) this.#closeWithWarning(connection, reason)
      else if (closingDeadlineMs !== undefined && closingDeadlineMs < nowMs) connection.destroy()
    }
    for (const warning of [this.#refusals, this.#delayedLogins]) warning.flush(this.#options.logger)
  }

  #whyMustClose(
    { handshake, openedMs, stuckSinceMs, ticket }: ClientConnection,
    nowMs: number,
  ): string | null {
    const { checkTicket, slowClientMs } = this.#options.limits
    if (handshake === null && nowMs - openedMs > HANDSHAKE_MS) return 'it sent no connect request in time'
    if (stuckSinceMs !== null && nowMs - stuckSinceMs > slowClientMs) return 'it does not read its replies'
    if (ticket !== null && checkTicket?.(ticket) === 'refused')
      return 'its user is no longer an admin, or has a new password'
    return null
  }

  stop(): void {
    this.#sweeper.cancel()
    for (const connection of this.#allConnections) connection.destroy()
  }
}

const mayHaveSession = ({ isTrusted, isEncrypted }: ClientConnection, apps: ZookeeperApps): boolean =>
  isTrusted || apps === 'plain' || (apps === 'tls' && isEncrypted)

/** Names the client for a line of the audit. A ticket begins with `user:`. */
const actorOf = ({ ticket, remote }: ClientConnection): string =>
  describeActor(ticket?.split(':')[0] ?? null, remote)

const loginText = ({ auth }: ZkRequestOfOp<'auth'>): string =>
  new TextDecoder().decode(auth?.subarray(0, LOGIN_TEXT_BYTES_MAX))

const identitiesOf = ({ initialIdentities, address }: ClientConnection): AuthIdentities =>
  initialIdentities.reduce(withIdentity, identitiesOfIpAddress(address))

/** Returns the `user:password` of a `digest` login, or null for any other packet. */
function digestLoginIn(packet: Uint8Array): Uint8Array | null {
  // The last byte of the header is the low byte of the operation's code. Most packets need no decoding.
  if (packet[REQUEST_HEADER_BYTES - 1] !== ZK_OPERATIONS.auth.code) return null
  const decoded = decodeRequest(packet)
  if (decoded.type !== 'request' || decoded.request.type !== 'auth') return null
  return decoded.request.scheme === 'digest' ? decoded.request.auth : null
}

const createsTtl = (request: ZkRequest): boolean =>
  request.type === 'createTTL' ||
  (request.type === 'multi' && request.ops.some(({ type }) => type === 'createTTL'))
