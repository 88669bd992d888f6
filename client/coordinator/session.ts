/**
 * Keeps one ZooKeeper session alive across reconnections. It decides when to ping, when to switch to another
 * coordinator, and which requests fail when a connection is lost. The individual operations, such as
 * `create`, are in `session-client.ts`. As in ZooKeeper, a *server* here is a coordinator.
 */

import { formatAddress } from '../../protocol/address.ts'
import type { TimerHandle } from '../../protocol/timers.ts'
import type { Address } from '../../protocol/transport.ts'
import { ZK_ERRORS } from '../../protocol/zookeeper/errors.ts'
import { JuteError, type JuteReader } from '../../protocol/zookeeper/jute.ts'
import {
  type OpName,
  RESERVED_XIDS,
  type ZkRequest,
  type ZkRequestOfOp,
  type ZkResponseOfOp,
} from '../../protocol/zookeeper/ops.ts'
import {
  decodeResponseBody,
  decodeWatchNotification,
  encodeRequest,
  splitReplyHeaderAndBody,
} from '../../protocol/zookeeper/packets.ts'
import type { ConnectResponse } from '../../protocol/zookeeper/records.ts'
import { reconnectBackoffMs } from '../../transport/backoff.ts'
import { onAbort } from '../abort.ts'
import type { CoordinatorState, SessionInfo, Stop } from './api.ts'
import { CoordinatorConnection } from './connection.ts'
import {
  abortedCoordinatorCallError,
  CoordinatorError,
  type CoordinatorErrorCode,
  coordinatorErrorFromWireCode,
} from './errors.ts'
import { LoginList } from './login-list.ts'
import type { EnsembleCheck, SessionPlatform } from './platform.ts'
import { ClientWatchTable, type WatchPathsByKind } from './watch-table.ts'

/** A call of the application. `what` names it in errors. */
export interface CallNameAndSignal {
  readonly what: string
  readonly signal?: AbortSignal | undefined
}

interface PendingCall {
  /** ZooKeeper's id of a request, which the reply repeats. */
  readonly xid: number
  readonly request: ZkRequest
  /**
   * Handles the server's reply: its error code and its body. Throws a `JuteError` if the body is malformed.
   */
  readonly onReply: (err: number, body: JuteReader) => void
  readonly onFail: (error: CoordinatorError) => void
}

const REFUSAL_ADVICE =
  'A node serves applications only after `catenary settings --zookeeper-apps tls`, and `coordinator` then needs the option `tls` with the cluster’s CA'
const NO_SESSION_ID = 0n
const NO_PASSWORD = new Uint8Array(16)
/** Largest `setWatches` request. Other ZooKeeper clients use the same limit. */
const SET_WATCHES_BYTES_MAX = 128 * 1024
/** How long `close` waits for the reply to `closeSession`. */
const CLOSE_WAIT_MS = 1_000
/** The timeout of the first attempt at each of several addresses, so that a dead one delays us little. */
const SHORT_ATTEMPT_MS = 1_000
const OPEN_TIMEOUT_MS_MIN = 100
const OPEN_TIMEOUT_DOUBLINGS_MAX = 10
const PENDING_CALLS_MAX = 100_000
/** An xid is a signed 32-bit integer. The negative ones are reserved. */
const XID_MAX = 0x7fffffff
/** The heartbeat runs this many times in one session timeout. */
const HEARTBEATS_PER_TIMEOUT = 12
const HEARTBEAT_MS_MIN = 5

export class CoordinatorSession {
  readonly watches: ClientWatchTable
  readonly #logins = new LoginList()
  readonly #platform: SessionPlatform
  readonly #addresses: () => readonly Address[]
  readonly #requestedTimeoutMs: number
  readonly #renewExpired: boolean
  readonly #listeners = new Set<(state: CoordinatorState) => void>()
  #state: CoordinatorState = 'connecting'
  #connection: CoordinatorConnection | null = null
  /** Whether the connection has a session that we have accepted, so that requests can be sent. */
  #isSessionReady = false
  #nextAddressIndex: number
  /** The number of connections that have failed since the last reply. */
  #failures = 0
  /** How many more addresses get only `SHORT_ATTEMPT_MS`. */
  #shortAttemptsLeft: number
  #redialTimer: TimerHandle | null = null
  #heartbeat: TimerHandle | null = null
  #heartbeatAtMs = 0
  /** Whether long work has blocked the event loop since the last heartbeat. */
  #wasLoopBlocked = false
  #xid = 0
  /** The requests that were sent and have no reply yet, in order. */
  #sent: PendingCall[] = []
  /** Requests that wait for a connection. */
  #waiting: PendingCall[] = []
  #sessionId = NO_SESSION_ID
  #password: Uint8Array = NO_PASSWORD
  #timeoutMs: number
  /** How long it took to open the last connection. */
  #openedInMs = 0
  #lastZxid = 0
  /**
   * Why we are checking that this coordinator belongs to our ensemble, or null if we are not.
   * - `new-session`: it offers a new session, which we use only after the check.
   * - `expiry`: it has said that our session has expired. A foreign coordinator would say that too, so we
   *   run the check in a temporary session.
   */
  #checking: 'new-session' | 'expiry' | null = null
  /** The session that this connection offers, while the replies to our logins are awaited. */
  #offered: ConnectResponse | null = null
  /** Whether a refusal fails the waiting requests. That ends with the first session. */
  #reportsRefusals: boolean
  /** Why a coordinator has refused us in this round of attempts, or null. */
  #refusal: string | null = null
  readonly #chroot: string

  constructor(options: {
    readonly platform: SessionPlatform
    readonly addresses: () => readonly Address[]
    readonly sessionTimeoutMs: number
    readonly renewExpired: boolean
    readonly chroot: string
  }) {
    this.watches = new ClientWatchTable(options.chroot)
    this.#chroot = options.chroot
    this.#platform = options.platform
    this.#reportsRefusals = options.platform.reportsRefusals ?? false
    this.#addresses = options.addresses
    this.#requestedTimeoutMs = options.sessionTimeoutMs
    this.#timeoutMs = options.sessionTimeoutMs
    this.#renewExpired = options.renewExpired
    const count = options.addresses().length
    this.#shortAttemptsLeft = count > 1 ? count : 0
    // Start with a random address, so that the clients are spread over all coordinators.
    this.#nextAddressIndex = Math.floor(this.#platform.random() * count)
    this.#dial()
  }

  get state(): CoordinatorState {
    return this.#state
  }

  get info(): SessionInfo {
    return { sessionId: this.#sessionId, timeoutMs: this.#timeoutMs, lastZxid: this.#lastZxid }
  }

  onState(listener: (state: CoordinatorState) => void): Stop {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /**
   * Sends a request, or queues it until a connection opens. A queued request fails once the client has tried
   * to connect to every coordinator without success.
   *
   * @param onError - may turn an error of the server into a result. It is called in the order of replies,
   * like `onResult`.
   */
  request<N extends OpName, Result>(
    name: N,
    request: Omit<ZkRequestOfOp<N>, 'type'>,
    { what, signal }: CallNameAndSignal,
    onResult: (response: ZkResponseOfOp<N>) => Result,
    onError: (error: CoordinatorError) => Result = rethrow,
  ): Promise<Result> {
    return new Promise<Result>((resolve, reject) => {
      if (signal?.aborted) throw abortedCoordinatorCallError(what, signal, 'definite')
      // A request that was sent stays in `#sent`, because replies are matched by their order.
      const stopListening = onAbort(signal, (aborted) => {
        stopListening()
        const index = this.#waiting.indexOf(call)
        if (index >= 0) this.#waiting.splice(index, 1)
        reject(abortedCoordinatorCallError(what, aborted, index >= 0 ? 'definite' : 'indefinite'))
      })
      const finish = (result: () => Result) => {
        stopListening()
        try {
          resolve(result())
        } catch (error) {
          if (error instanceof JuteError) throw error
          reject(error)
        }
      }
      const call: PendingCall = {
        xid: this.#nextXid(),
        request: { type: name, ...request } as unknown as ZkRequest,
        onReply: (err, body) =>
          finish(() =>
            err === ZK_ERRORS.Ok
              ? onResult(decodeResponseBody(name, body))
              : onError(coordinatorErrorFromWireCode(err, what)),
          ),
        onFail: (error) => {
          stopListening()
          reject(new CoordinatorError(error.code, `${what}: ${error.message}`, { outcome: error.outcome }))
        },
      }
      this.#submit(call)
    })
  }

  /** Authenticates on this connection and on all later ones. */
  addAuth(scheme: string, auth: Uint8Array): Promise<void> {
    if (this.#state === 'closed')
      return Promise.reject(new CoordinatorError('CLOSED', `addAuth ${scheme}: the client was closed`))
    const { request, done } = this.#logins.add({ scheme, auth }, this.#isSessionReady)
    if (this.#isSessionReady) this.#connection?.send(encodeRequest(RESERVED_XIDS.auth, request))
    return done
  }

  /** Pings from inside long work, during which no timer runs and no reply is read. */
  keepAlive(): void {
    const connection = this.#connection
    this.#wasLoopBlocked = true
    if (connection === null || !this.#isSessionReady) return
    const ping = encodeRequest(RESERVED_XIDS.ping, { type: 'ping' })
    // Ping twice as often as the heartbeat does, because the next call may come late.
    if (this.#platform.timers.nowMs() - connection.sentAtMs >= this.#timeoutMs / 8) connection.send(ping)
    connection.keepAlive(ping)
  }

  renew(): void {
    if (this.#state !== 'expired') return
    this.#setState('connecting')
    this.#dial()
  }

  async close(): Promise<void> {
    if (this.#state === 'closed') return
    if (this.#isSessionReady && this.#state === 'connected') {
      const closing = this.request('closeSession', {}, { what: 'close' }, () => null).catch(() => null)
      // Refuse new requests while we wait for the reply to `closeSession`.
      this.#setState('closed')
      await new Promise<void>((resolve) => {
        const timer = this.#platform.timers.after(CLOSE_WAIT_MS, resolve)
        void closing.then(() => {
          timer.cancel()
          resolve()
        })
      })
    } else this.#setState('closed')
    this.#redialTimer?.cancel()
    this.#drop('closed')
    // A write that was sent and not answered may have happened.
    for (const { onFail } of this.#sent.splice(0))
      onFail(
        new CoordinatorError('CLOSED', 'the client was closed before the reply', { outcome: 'indefinite' }),
      )
    this.#failAll('CLOSED', 'the client was closed')
    this.watches.clear()
  }

  #nextXid(): number {
    this.#xid = this.#xid === XID_MAX ? 1 : this.#xid + 1
    return this.#xid
  }

  #submit(call: PendingCall): void {
    if (this.#state === 'closed') {
      call.onFail(new CoordinatorError('CLOSED', 'the client was closed'))
    } else if (this.#state === 'expired') {
      call.onFail(new CoordinatorError('SESSION_EXPIRED', 'the session has expired'))
    } else if (this.#sent.length + this.#waiting.length >= PENDING_CALLS_MAX) {
      call.onFail(
        new CoordinatorError('CONNECTION_LOSS', 'too many requests are pending', { outcome: 'definite' }),
      )
    } else if (this.#isSessionReady) this.#send(call)
    else this.#waiting.push(call)
  }

  #send(call: PendingCall): void {
    this.#sent.push(call)
    this.#connection?.send(encodeRequest(call.xid, call.request))
  }

  // ---- connections ----

  /** Connects to the next address. It resumes our session, if any, unless an expiry is being checked. */
  #dial(): void {
    const addresses = this.#addresses()
    const address = addresses[this.#nextAddressIndex % addresses.length]
    this.#nextAddressIndex += 1
    if (!address || this.#state === 'closed') return
    this.#offered = null
    const wantsTemporarySession = this.#checking !== null
    const dialledAtMs = this.#platform.timers.nowMs()
    const isShortAttempt = this.#shortAttemptsLeft-- > 0 && this.#openTimeoutMs > SHORT_ATTEMPT_MS
    const connection = new CoordinatorConnection({
      platform: this.#platform,
      address,
      openTimeoutMs: isShortAttempt ? SHORT_ATTEMPT_MS : this.#openTimeoutMs,
      request: {
        protocolVersion: 0,
        lastZxidSeen: wantsTemporarySession ? 0 : this.#lastZxid,
        timeoutMs: this.#requestedTimeoutMs,
        sessionId: wantsTemporarySession ? NO_SESSION_ID : this.#sessionId,
        password: wantsTemporarySession ? NO_PASSWORD : this.#password,
        readOnly: false,
      },
      // Send the credentials together with the connect request. A coordinator that has reached its connection
      // limit accepts a new connection only from a client that logs in as one of the cluster's own processes.
      // A ping after them asks it to say so if it refuses us.
      authPackets: () => [
        ...this.#logins.takeAllForNewConnection().map((login) => encodeRequest(RESERVED_XIDS.auth, login)),
        ...(this.#reportsRefusals ? [encodeRequest(RESERVED_XIDS.ping, { type: 'ping' })] : []),
      ],
      events: {
        onOpen: (response) => {
          this.#openedInMs = Math.ceil(this.#platform.timers.nowMs() - dialledAtMs)
          this.#onOpen(response, address)
        },
        onPacket: (packet) => this.#onPacket(packet, address),
        onClose: (reason, { hasTimedOut, isRefusal }) => {
          // Leave out the advice after a colon, which is for the store's URLs and the command line.
          if (isRefusal) this.#refusal = `refused at ${formatAddress(address)}: ${reason.split(': ')[0]}`
          // The coordinator may only be slow, so this does not count as a failure.
          if (isShortAttempt && hasTimedOut) this.#dial()
          else this.#onClose(connection, `${formatAddress(address)}: ${reason}`)
        },
      },
    })
    this.#connection = connection
  }

  /**
   * Timeout for opening a connection. At first it is short enough to try every coordinator within one session
   * timeout. But opening a session is a replicated write, which may take longer on a slow network. So the
   * timeout doubles each time that all coordinators have failed, up to the whole session timeout. It is at
   * least twice the time that the last connection needed, so that the next attempt at a distant
   * coordinator does not time out again.
   */
  get #openTimeoutMs(): number {
    const count = this.#addresses().length
    const rounds = Math.min(OPEN_TIMEOUT_DOUBLINGS_MAX, Math.floor(this.#failures / count))
    const firstRoundMs = Math.max(
      OPEN_TIMEOUT_MS_MIN,
      Math.floor(this.#timeoutMs / count),
      Math.min(this.#timeoutMs, 2 * this.#openedInMs),
    )
    return Math.max(firstRoundMs, Math.min(this.#timeoutMs, firstRoundMs * 2 ** rounds))
  }

  /** Handles the reply to the connect request: uses the session at once, or checks the ensemble first. */
  #onOpen(response: ConnectResponse, address: Address): void {
    const { ensembleCheck } = this.#platform
    const hasExpired = response.timeoutMs <= 0
    if (hasExpired) {
      if (ensembleCheck === undefined || this.#checking !== null) this.#onExpired()
      else this.#verifyExpiry()
      return
    }
    if (this.#checking === null) this.#timeoutMs = response.timeoutMs
    this.#heartbeat?.cancel()
    const heartbeatMs = Math.max(HEARTBEAT_MS_MIN, this.#timeoutMs / HEARTBEATS_PER_TIMEOUT)
    this.#heartbeat = this.#platform.timers.every(heartbeatMs, () => this.#onHeartbeat())
    this.#sendUnsentLogins()
    // Only our own ensemble can resume our session, so that needs no check.
    const isResumed = this.#sessionId !== NO_SESSION_ID && this.#checking === null
    if (isResumed) this.#useSession(response)
    else if (ensembleCheck !== undefined) this.#checkEnsemble(ensembleCheck, response, address)
    else if (this.#logins.isWaiting && this.#addresses().length > 1) {
      // Accept the session only after our logins have succeeded. This server may belong to another ensemble,
      // and our own ensemble would then report its session as expired.
      this.#checking = 'new-session'
      this.#offered = response
    } else this.#useSession(response)
  }

  #sendUnsentLogins(): void {
    for (const request of this.#logins.takeUnsent())
      this.#connection?.send(encodeRequest(RESERVED_XIDS.auth, request))
  }

  #onAuthReply(err: number, address: Address): void {
    const unverified = this.#isSessionReady
      ? null
      : { address: formatAddress(address), count: this.#addresses().length }
    this.#logins.onReply(err, unverified)
    if (unverified === null) return
    if (err !== ZK_ERRORS.Ok) this.#connection?.close('it has refused our login')
    else if (this.#offered !== null && !this.#logins.isWaiting) this.#useSession(this.#offered)
  }

  /** Dials the same coordinator again, to find out whether it is one of ours. */
  #verifyExpiry(): void {
    this.#drop('the session may have expired')
    this.#checking = 'expiry' // after `#drop`, which resets it
    this.#nextAddressIndex -= 1
    this.#dial()
  }

  /** Reads the znode that identifies the ensemble. A session that we then reject expires by itself. */
  #checkEnsemble(check: EnsembleCheck, response: ConnectResponse, address: Address): void {
    this.#checking ??= 'new-session'
    const onReply = (err: number, body: JuteReader) => {
      const data = err === ZK_ERRORS.Ok ? decodeResponseBody('getData', body).data : null
      const isForbidden =
        err !== ZK_ERRORS.Ok && coordinatorErrorFromWireCode(err, 'getData').code === 'NO_AUTH'
      const refusal = check.refusalOf(data, address, isForbidden)
      if (refusal !== null) this.#connection?.close(refusal)
      else if (this.#checking === 'expiry') this.#onExpired()
      else this.#useSession(response)
    }
    const request = { type: 'getData', path: this.#chroot + check.path, watch: false } as const
    this.#send({ xid: this.#nextXid(), request, onReply, onFail: () => {} })
  }

  #useSession(response: ConnectResponse): void {
    this.#checking = null
    this.#isSessionReady = true
    this.#reportsRefusals = false
    this.#shortAttemptsLeft = 0
    this.#sessionId = response.sessionId
    this.#password = response.password?.slice() ?? NO_PASSWORD
    this.#sendUnsentLogins() // some may have been added during the check of the ensemble
    // Register the watches on the new connection before the waiting requests are sent. ZooKeeper promises
    // that a client gets a watch's event before any reply that shows the change.
    for (const batch of this.watches.batches(SET_WATCHES_BYTES_MAX)) this.#setWatches(batch)
    const waiting = this.#waiting
    this.#waiting = []
    for (const call of waiting) this.#send(call)
    this.#setState('connected')
  }

  // Mutant: watches-lost-on-the-way
  #setWatches(batch: WatchPathsByKind): void {
    // Prefer the older request `setWatches`. Only persistent watches need `setWatches2`, which ZooKeeper
    // supports only since version 3.6.
    const hasPersistent = batch.persistent.length + batch.persistentRecursive.length > 0
    const type = hasPersistent ? 'setWatches2' : 'setWatches'
    const request = { type, relativeZxid: this.#lastZxid, ...batch } as const
    this.#connection?.send(encodeRequest(RESERVED_XIDS.setWatches, request))
  }

  /**
   * Registers this path's watches at the server, which then reports the changes that they have missed. They
   * were not registered before, because they used the events of a persistent watch that has now been removed.
   */
  registerWatches(path: string): void {
    const batch = this.#isSessionReady ? this.watches.batchOfPath(path) : null
    if (batch !== null) this.#setWatches(batch)
  }

  /** Fails the requests that were sent on a closed connection, and plans the next attempt to connect. */
  #onClose(connection: CoordinatorConnection, reason: string): void {
    if (connection !== this.#connection) return
    const wasSessionReady = this.#isSessionReady
    this.#forgetConnection()
    const sent = this.#sent
    this.#sent = []
    for (const { onFail } of sent)
      onFail(new CoordinatorError('CONNECTION_LOSS', `connection lost (${reason})`))
    if (this.#state === 'closed' || this.#state === 'expired') return
    if (wasSessionReady) this.#setState('disconnected')
    this.#failures += 1
    // Try each coordinator once without a pause. If all of them fail, fail the queued requests and back off.
    const count = this.#addresses().length
    const rounds = Math.floor(this.#failures / count)
    const roundEnds = this.#failures % count === 0
    if (roundEnds) this.#failWaiting(reason)
    const waitMs = roundEnds ? reconnectBackoffMs(rounds, this.#platform.random()) : 0
    this.#redialTimer?.cancel()
    this.#redialTimer = this.#platform.timers.after(waitMs, () => this.#dial())
  }

  #onExpired(): void {
    this.#drop('the session has expired')
    this.#sessionId = NO_SESSION_ID
    this.#password = NO_PASSWORD
    this.#lastZxid = 0
    this.watches.clear()
    this.#setState('expired')
    this.#failAll('SESSION_EXPIRED', 'the session has expired')
    if (this.#renewExpired) this.renew()
  }

  /** Drops the connection without looking for another one. */
  #drop(reason: string): void {
    const connection = this.#connection
    this.#forgetConnection()
    connection?.close(reason)
  }

  #forgetConnection(): void {
    this.#connection = null
    this.#isSessionReady = false
    this.#checking = null
    this.#heartbeat?.cancel()
  }

  #failAll(code: CoordinatorErrorCode, message: string): void {
    const calls = [...this.#sent, ...this.#waiting]
    this.#sent = []
    this.#waiting = []
    for (const { onFail } of calls) onFail(new CoordinatorError(code, message))
    this.#logins.failAll(new CoordinatorError(code, `addAuth: ${message}`))
  }

  #failWaiting(reason: string): void {
    const waiting = this.#waiting
    this.#waiting = []
    const refusal = this.#reportsRefusals ? this.#refusal : null
    this.#refusal = null
    const [code, message] =
      refusal === null
        ? (['CONNECTION_LOSS', `no coordinator can be reached (last: ${reason}); nothing was sent`] as const)
        : (['AUTH_FAILED', `${refusal}. ${REFUSAL_ADVICE}`] as const)
    for (const { onFail } of waiting) onFail(new CoordinatorError(code, message, { outcome: 'definite' }))
    if (refusal !== null) this.#logins.failAll(new CoordinatorError(code, `addAuth: ${message}`))
  }

  #onHeartbeat(): void {
    const connection = this.#connection
    if (!connection) return
    const nowMs = this.#platform.timers.nowMs()
    // Replies that arrived during long work are still unread, so do not count that time as silence yet.
    const readUntilMs = this.#wasLoopBlocked ? this.#heartbeatAtMs : nowMs
    this.#heartbeatAtMs = nowMs
    this.#wasLoopBlocked = false
    if (readUntilMs - connection.receivedAtMs > (this.#timeoutMs * 2) / 3) {
      // The coordinator has been silent for two thirds of the session timeout. Give up now, so that there is
      // time to reach another one before the session expires.
      connection.close(`silent for ${Math.round(nowMs - connection.receivedAtMs)} ms`)
    } else if (nowMs - connection.sentAtMs >= this.#timeoutMs / 4) {
      // Send a ping if nothing was sent for a quarter of the session timeout. This check runs 12 times per
      // timeout, so pings are at most 1/4 + 1/12 = 1/3 of the timeout apart.
      connection.send(encodeRequest(RESERVED_XIDS.ping, { type: 'ping' }))
    }
  }

  // ---- packets ----

  #onPacket(packet: Uint8Array, address: Address): void {
    try {
      this.#onReply(packet, address)
    } catch (error) {
      if (!(error instanceof JuteError)) throw error
      this.#connection?.close(`bad packet: ${error.message}`)
    }
  }

  #onReply(packet: Uint8Array, address: Address): void {
    const { header, body } = splitReplyHeaderAndBody(packet)
    if (header.xid === RESERVED_XIDS.notification) {
      this.watches.fire(decodeWatchNotification(body))
      return
    }
    if (this.#checking === null) {
      this.#lastZxid = Math.max(this.#lastZxid, header.zxid)
      this.#failures = 0
    }
    if (header.xid === RESERVED_XIDS.ping) return
    if (header.xid === RESERVED_XIDS.auth) {
      this.#onAuthReply(header.err, address)
      return
    }
    if (header.xid === RESERVED_XIDS.setWatches) {
      if (header.err !== ZK_ERRORS.Ok) this.#connection?.close(`setWatches was refused: ${header.err}`)
      return
    }
    const [call] = this.#sent
    if (call?.xid !== header.xid) {
      this.#connection?.close(`got reply ${header.xid}, expected ${call?.xid ?? 'none'}`)
      return
    }
    // Remove the request from `#sent` only after its reply has been decoded. If decoding throws, the
    // connection is closed, and the request fails like all other unanswered ones.
    call.onReply(header.err, body)
    this.#sent.shift()
  }

  #setState(state: CoordinatorState): void {
    if (this.#state === state || this.#state === 'closed') return
    this.#state = state
    for (const listener of [...this.#listeners]) listener(state)
  }
}

function rethrow(error: CoordinatorError): never {
  throw error
}
