/**
 * The outgoing side of the tcp transport: it opens one connection to each peer whose address is known. tcp.ts
 * adds incoming connections.
 */

import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import { performance } from 'node:perf_hooks'
import { clearTimeout, setTimeout } from 'node:timers'
import { CLUSTER_MEMBER_PRINCIPAL, UNRESTRICTED_PRINCIPAL } from '../protocol/access.ts'
import { formatAddress } from '../protocol/address.ts'
import { replaceRandomPart } from '../protocol/client-id.ts'
import type { Hello } from '../protocol/frame.ts'
import {
  type Address,
  checkClusterNodeOrSiteName,
  type HandshakeRefusal,
  TRANSPORT_LIMITS,
  type Transport,
  type TransportEvents,
  type TransportLimits,
} from '../protocol/transport.ts'
import {
  describeVersionMismatch,
  newestCommonProtocolVersion,
  type ProtocolVersionRange,
  SUPPORTED_PROTOCOL_VERSIONS,
} from '../protocol/versions.ts'
import { reconnectBackoffMs, refusedLoginBackoffMs } from './backoff.ts'
import {
  canBindToTls,
  connectionTlsOf,
  dialSocket,
  isProvedByClusterCa,
  needsTlsBinding,
} from './dial-socket.ts'
import { IterationFlusher } from './iteration-flusher.ts'
import { silenceLimitMs } from './link-silence.ts'
import { runInMicrotask } from './microtask.ts'
import { type PasswordCredentials, ScramCredentials } from './node-scram.ts'
import { OutboundConnectionLogin } from './outbound-login.ts'
import { TcpConnection } from './tcp-connection.ts'
import { adviceIfPeerUsesTls, isPermanentTlsError, outboundTlsFailureText } from './tls-mistakes.ts'
import type { TlsOptions, TlsSource } from './tls-options.ts'

/** Options of both tcp transports. Times are in milliseconds. */
export interface TcpTransportOptions {
  readonly self: string
  readonly cluster: string
  readonly events: TransportEvents
  /** Size limits of frames and send queues. Default: `TRANSPORT_LIMITS`. */
  readonly limits?: Partial<TransportLimits>
  /** Timeout of each round trip that opens a connection. It grows after a failed login. Default: 2000. */
  readonly connectTimeoutMs?: number
  /** True: a login at an alias (see `isAlias`) gets the longest timeout at once. Default: false. */
  readonly isPatientWithAliases?: boolean
  /**
   * Authenticates this process to the peers that it dials. They must in turn prove that they belong to the
   * cluster. Default: no authentication.
   */
  readonly credentials?: PasswordCredentials | ScramCredentials
  /** TLS for the connections that this process dials. Default: none. */
  readonly tls?: TlsSource
  /** True: the process may exit while connections that this process has dialled are open. Default: false. */
  readonly unref?: boolean
  /** The protocol versions that this process supports. Default: `SUPPORTED_PROTOCOL_VERSIONS`. */
  readonly versions?: ProtocolVersionRange
}

/** The options and helpers that all links of one transport share. */
interface Dialler extends TcpTransportOptions {
  /** Whether this process also accepts incoming connections, as a server does. */
  readonly listens: boolean
  readonly limits: TransportLimits
  readonly versions: ProtocolVersionRange
  readonly flusher: IterationFlusher
  /** The name and password with which this process logs in at its peers. Null if it does not log in. */
  readonly scramCredentials: ScramCredentials | null
  readonly links: ReadonlyMap<string, TcpLink>
  /**
   * The id under which this process has connected to each peer, other than an alias. It never changes, so
   * that the peer drops an older connection, whose payloads could otherwise arrive after those of a newer one.
   */
  readonly ownIdByPeer: Map<string, string>
}

/** A connection that a link has opened. */
interface DialledConnection {
  readonly connection: TcpConnection
  readonly socket: Socket
  readonly tlsOptions: TlsOptions | null
}

const CONNECT_TIMEOUT_MS = 2000
/** The most doublings of a login's timeout. A server needs fewer, because it is admitted before clients. */
const LOGIN_DOUBLINGS_MAX = { client: 2, server: 1 }
/** When a connection fails after it was up for this long, the backoff is reset. */
const STABLE_MS = 1000
/** A connection that an alias has passed on is closed if it is not used for this long. */
const UNUSED_MS = 3000
/** `close` waits at most this long for queued payloads to be sent. */
export const CLOSE_GRACE_MS = 500

/**
 * Dials peers, sends to them, and receives their replies over the same connections. This is all that a client
 * needs. A server also listens.
 */
export class OutboundTcpTransport implements Transport {
  readonly self: string
  protected readonly dialler: Dialler
  protected readonly links = new Map<string, TcpLink>()
  protected closed = false

  constructor(options: TcpTransportOptions & { listens: boolean }) {
    checkClusterNodeOrSiteName('cluster', options.cluster)
    checkClusterNodeOrSiteName('node', options.self)
    this.self = options.self
    this.dialler = {
      ...options,
      limits: { ...TRANSPORT_LIMITS, ...options.limits },
      versions: options.versions ?? SUPPORTED_PROTOCOL_VERSIONS,
      flusher: new IterationFlusher(),
      links: this.links,
      ownIdByPeer: new Map(),
      scramCredentials: options.credentials === undefined ? null : ScramCredentials.from(options.credentials),
    }
  }

  send(to: string, payload: Uint8Array): boolean {
    if (payload.length > this.dialler.limits.frameBytesMax) return false
    return this.links.get(to)?.send(payload) ?? false
  }

  waitingBytes(to: string): number {
    return this.links.get(to)?.waitingBytes ?? 0
  }

  excuseSilence(peer: string): void {
    this.links.get(peer)?.excuseSilence()
  }

  flush(): void {
    this.dialler.flusher.flush()
  }

  setAddress(peer: string, address: Address | null): void {
    if (this.closed) return
    const old = this.links.get(peer)
    if (old !== undefined && address !== null && sameAddress(old.address, address)) return
    if (!isAlias(peer)) checkClusterNodeOrSiteName('node', peer)
    if (old !== undefined) {
      if (old.isBusy)
        this.#reportDown(peer, address === null ? 'its address was removed' : 'its address changed')
      old.drop()
      this.links.delete(peer)
    }
    if (address !== null) this.links.set(peer, new TcpLink(peer, address, this.dialler))
  }

  ownIdAt(peer: string): string {
    return this.dialler.ownIdByPeer.get(peer) ?? this.self
  }

  release(alias: string): void {
    const link = this.links.get(alias)
    if (link === undefined) return
    this.links.set(alias, new TcpLink(alias, link.address, this.dialler))
    const peer = link.remoteId
    const address = peer === null ? undefined : this.links.get(peer)?.address
    // Another address may be that of a load balancer, or of a server of another cluster with the same id.
    const isSameAddress = address !== undefined && sameAddress(address, link.address)
    if (peer === null || !isSameAddress || this.dialler.ownIdByPeer.has(peer)) return link.drop()
    link.passOnTo(peer)
    this.links.set(peer, link)
  }

  /**
   * Calls `onDown` in a microtask, because events must not be emitted from inside a method of the transport.
   */
  #reportDown(peer: string, reason: string): void {
    runInMicrotask(() => {
      if (!this.closed) this.dialler.events.onDown(peer, reason)
    })
  }

  async close(): Promise<void> {
    this.closed = true
    const links = [...this.links.values()]
    this.links.clear()
    await Promise.all(links.map((link) => link.close(CLOSE_GRACE_MS)))
    this.dialler.flusher.flush() // nothing is left to write: this only cancels the scheduled flush
  }
}

const sameAddress = (a: Address, b: Address) => a.host === b.host && a.port === b.port

/**
 * Opens the transport of a native client. It dials servers and receives their replies over the same
 * connections. It does not listen.
 *
 * @param options.self - the client's id, unique in the cluster: a second connection under one id replaces the
 * first.
 * @throws {StoreError} `BAD_ARGUMENT`: the name of the cluster or of `self` is invalid.
 *
 * @example
 * const transport = openTcpClientTransport({ self: 'client-7f3a', cluster: 'main', events })
 * transport.setAddress('n1', { host: '127.0.0.1', port: 7001 })
 * transport.send('n1', payload)
 */
export function openTcpClientTransport(options: TcpTransportOptions): Transport {
  return new OutboundTcpTransport({ ...options, listens: false })
}

/**
 * Whether this peer name, such as `@host:7001`, stands for whichever peer listens at the address. A client
 * uses such names before it knows the servers' ids.
 */
const isAlias = (peer: string) => peer.startsWith('@')

/**
 * Returns a new id for one connection to an alias. A server keeps one connection for each id. With the
 * client's own id, the server would close an existing connection of that client, and lose its requests in
 * flight.
 */
const idForAlias = (self: string): string =>
  replaceRandomPart({ id: self, randomHex: randomBytes(8).toString('hex') })

/**
 * A link is the outgoing path to one peer. It has at most one connection at a time. It dials when there is a
 * payload to send, and queues payloads until the handshake has ended. When dialling fails or the connection
 * breaks, all queued payloads are dropped and `onDown` is called once. So a payload from before a break never
 * arrives after the break.
 */
class TcpLink {
  readonly address: Address
  #peer: string
  /** The id under which this process has opened the latest connection. */
  #ownId = ''
  readonly #dialler: Dialler
  #connection: TcpConnection | null = null
  #login: OutboundConnectionLogin | null = null
  /** Whether the peer's hello has arrived and, if required, the login has succeeded. */
  #isUp = false
  #dialledMs = 0
  #upSinceMs = 0
  /** The number of failed attempts and lost connections since the last stable connection (`STABLE_MS`). */
  #failures = 0
  /** The number of connections that the peer's machine has accepted since the last successful login. */
  #unfinishedLogins = 0
  #dialNotBeforeMs = 0
  #dialTimer: NodeJS.Timeout | null = null
  /** The timer that closes the connection, from `passOnTo` until the first payload. */
  #unusedTimer: NodeJS.Timeout | null = null
  #waiting: Uint8Array[] = []
  #waitingBytes = 0
  #isClosed = false
  /** Whether the peer has refused a user's password, and no server has accepted that password since. */
  #isPasswordRefused = false
  /** The number of failed attempts by which the long backoff after a refused password has grown. */
  #failuresSinceRefusal = 0

  /** @param peer - the peer's id, or an alias (see `isAlias`). */
  constructor(peer: string, address: Address, dialler: Dialler) {
    this.#peer = peer
    this.address = address
    this.#dialler = dialler
  }

  /** Whether the link has a connection or queued payloads. */
  get isBusy(): boolean {
    return this.#connection !== null || this.#waiting.length > 0
  }

  get waitingBytes(): number {
    return this.#isUp && this.#connection !== null ? this.#connection.waitingBytes : this.#waitingBytes
  }

  /** The id of the node at the other end; null while the link is down. */
  get remoteId(): string | null {
    return this.#isUp ? (this.#connection?.hello?.from ?? null) : null
  }

  /** Makes this link to an alias, which is up, the link to the node at its other end. */
  passOnTo(peer: string): void {
    this.#peer = peer
    this.#connection?.renamePeer(peer)
    this.#dialler.ownIdByPeer.set(peer, this.#ownId)
    // No `onDown` is due, because nothing has been sent to this peer.
    this.#unusedTimer = setTimeout(() => this.#reset(), UNUSED_MS).unref()
  }

  #cancelUnusedTimer(): void {
    if (this.#unusedTimer !== null) clearTimeout(this.#unusedTimer)
    this.#unusedTimer = null
  }

  send(payload: Uint8Array): boolean {
    this.#cancelUnusedTimer()
    if (this.#isUp && this.#connection !== null) return this.#connection.send(payload)
    const { queueBytesMax } = this.#dialler.limits
    if (this.#waitingBytes > 0 && this.#waitingBytes + payload.length > queueBytesMax) {
      this.#fail(`more than ${queueBytesMax} bytes wait for a connection`)
      return false
    }
    this.#waiting.push(payload)
    this.#waitingBytes += payload.length
    this.#dialSoon()
    return true
  }

  excuseSilence(): void {
    this.#connection?.excuseSilence()
  }

  #dialSoon(): void {
    if (this.#connection !== null || this.#dialTimer !== null) return
    const delayMs = this.#dialNotBeforeMs - performance.now()
    if (delayMs <= 0) {
      this.#dial()
      return
    }
    this.#dialTimer = setTimeout(() => {
      this.#dialTimer = null
      this.#dial()
    }, delayMs)
    if (this.#dialler.unref) this.#dialTimer.unref()
  }

  #ownHello(): Hello {
    const { self, cluster, listens, versions, scramCredentials, ownIdByPeer } = this.#dialler
    const peer = this.#peer
    return {
      from: isAlias(peer) ? idForAlias(self) : (ownIdByPeer.get(peer) ?? self),
      to: isAlias(peer) ? '' : peer,
      cluster,
      listens,
      versions,
      auth: scramCredentials === null ? 'none' : 'scram',
    }
  }

  #dial(): void {
    const { listens, scramCredentials, tls = null, limits, flusher, events } = this.#dialler
    const own = this.#ownHello()
    this.#ownId = own.from
    if (!isAlias(this.#peer)) this.#dialler.ownIdByPeer.set(this.#peer, own.from)
    const remote = formatAddress(this.address)
    this.#dialledMs = performance.now()
    const tlsOptions = typeof tls === 'function' ? tls() : tls
    // A client that has a password and names no CA authenticates the server by its SCRAM proof instead.
    const acceptsUnverified =
      scramCredentials !== null &&
      !listens &&
      tlsOptions?.ca === undefined &&
      tlsOptions?.unit === undefined &&
      !tlsOptions?.isPinned
    const borrowsChunks = events.borrowsPayloads === true
    const socket = dialSocket(this.address, tlsOptions, { acceptsUnverified, borrowsChunks })
    if (this.#dialler.unref) socket.unref()
    socket.once('connect', () => this.#unfinishedLogins++)
    let isNobodyListening = false
    socket.once('error', (error) => {
      isNobodyListening = 'code' in error && error.code === 'ECONNREFUSED'
      if (isPermanentTlsError(error))
        events.onRefused?.(this.#peer, `${remote}: ${outboundTlsFailureText(error)}`, 'UNAUTHENTICATED')
    })
    socket.once('data', (chunk: Uint8Array) => {
      const advice = adviceIfPeerUsesTls(chunk)
      if (advice !== null) events.onRefused?.(this.#peer, `${remote}: ${advice}`, 'UNAUTHENTICATED')
    })
    const connection = new TcpConnection(socket, {
      limits,
      flusher,
      ...this.#timeouts(),
      receiver: events,
      events: {
        onHello: (hello) => this.#onHello({ connection, socket, tlsOptions }, own, hello),
        onLoginMessage: (payload) => this.#login?.onFrame(payload),
        onProtocolError: (reason) => events.onProtocolError?.(remote, reason),
        onClosed: (reason) => this.#fail(`${remote}: ${reason}`, isNobodyListening),
      },
    })
    this.#connection = connection
    connection.sendHello(own)
  }

  /**
   * Returns the timeouts of the next attempt. A peer that accepts connections and does not answer is probably
   * busy, and to dial again would add to its work. So each login gets more time. The time to connect does not
   * grow, so that a machine which comes back is found as soon as before.
   */
  #timeouts(): { connectTimeoutMs: number; helloTimeoutMs: number } {
    const { connectTimeoutMs = CONNECT_TIMEOUT_MS, isPatientWithAliases, listens } = this.#dialler
    const doublingsMax = LOGIN_DOUBLINGS_MAX[listens ? 'server' : 'client']
    const isPatient = isPatientWithAliases && isAlias(this.#peer)
    const doublings = isPatient ? doublingsMax : Math.min(doublingsMax, this.#unfinishedLogins)
    return { connectTimeoutMs, helloTimeoutMs: connectTimeoutMs * 2 ** doublings }
  }

  #onHello({ connection, socket, tlsOptions }: DialledConnection, own: Hello, hello: Hello): void {
    const { scramCredentials } = this.#dialler
    if (hello.cluster !== own.cluster)
      return connection.refuse(`belongs to cluster "${hello.cluster}", not "${own.cluster}"`)
    if (own.to !== '' && hello.from !== own.to)
      return connection.refuse(`is "${hello.from}", not "${own.to}"`)
    if (newestCommonProtocolVersion(own.versions, hello.versions) === null) {
      const reason = describeVersionMismatch(own.versions, hello.from, hello.versions)
      return this.#refuse(connection, reason, 'INCOMPATIBLE_VERSION')
    }
    const refuseLogin = (reason: string) =>
      this.#refuse(connection, reason, 'UNAUTHENTICATED', isProvedByClusterCa(socket, tlsOptions))
    if (hello.auth !== own.auth) return refuseLogin(describeAuthMismatch(hello))
    if (scramCredentials === null) return this.#accept(connection)
    const needsBinding = needsTlsBinding(socket, tlsOptions)
    const tls = { ...connectionTlsOf(socket), ...(!needsBinding && { tlsBinding: null }) }
    if (needsBinding && tls.tlsBinding === null)
      return this.#refuse(
        connection,
        canBindToTls()
          ? 'the server has no TLS 1.3, so its CA must be given: ?ca=FILE'
          : 'this runtime cannot bind a login to TLS, so the server’s CA must be given: ?ca=FILE',
        'UNAUTHENTICATED',
      )
    this.#login = new OutboundConnectionLogin({
      tls,
      scramCredentials,
      connection,
      hellos: { dialler: own, listener: hello },
      events: {
        onProved: () => this.#accept(connection),
        onRefused: (why) => {
          const reason = `as user "${scramCredentials.user}": ${why}`
          if (scramCredentials.user !== CLUSTER_MEMBER_PRINCIPAL.name) {
            this.#isPasswordRefused = true
            this.#dialler.events.onLoginRefused?.(this.#peer, reason)
          }
          refuseLogin(reason)
        },
      },
    })
  }

  /** @param isProved - whether the peer has shown a certificate of the cluster's own CA. */
  #refuse(connection: TcpConnection, reason: string, code: HandshakeRefusal, isProved = false): void {
    this.#dialler.events.onRefused?.(this.#peer, reason, code, isProved)
    connection.refuse(reason)
  }

  /** Ends the handshake and sends the queued payloads. It also ends the password backoff of every link. */
  #accept(connection: TcpConnection): void {
    // The login is mutual: the peer has proved that it has our password's record. Only the cluster's own
    // servers have such records. So after a login, the peer is known to be one of those servers.
    connection.acceptAsDialler(
      this.#peer,
      this.#dialler.scramCredentials === null ? UNRESTRICTED_PRINCIPAL : CLUSTER_MEMBER_PRINCIPAL,
      silenceLimitMs(performance.now() - this.#dialledMs),
    )
    this.#login = null
    this.#unfinishedLogins = 0
    this.#isUp = true
    this.#upSinceMs = performance.now()
    const waiting = this.#waiting
    this.#waiting = []
    this.#waitingBytes = 0
    for (const payload of waiting) connection.send(payload)
    for (const link of this.#dialler.links.values()) link.#forgetPasswordRefusal()
    this.#dialler.events.onUp?.(this.#peer)
  }

  /** Ends the long backoff, because some server has accepted the password. */
  #forgetPasswordRefusal(): void {
    if (!this.#isPasswordRefused) return
    this.#isPasswordRefused = false
    this.#failuresSinceRefusal = 0
    this.#dialNotBeforeMs = 0
    if (this.#dialTimer === null) return
    clearTimeout(this.#dialTimer)
    this.#dialTimer = null
    this.#dial()
  }

  /** Sets the long backoff after a refused password. It grows only while no server accepts that password. */
  #backOffIfPasswordRefused(): void {
    if (!this.#isPasswordRefused) return
    const isAcceptedElsewhere = [...this.#dialler.links.values()].some((link) => link.#isUp)
    this.#failuresSinceRefusal = isAcceptedElsewhere ? 1 : this.#failuresSinceRefusal + 1
    this.#dialNotBeforeMs =
      performance.now() + refusedLoginBackoffMs(this.#failuresSinceRefusal, Math.random())
  }

  /** Drops the connection and the queued payloads, sets the backoff, and reports the link as down. */
  #fail(reason: string, isNobodyListening = false): void {
    const wasStable = this.#isUp && performance.now() - this.#upSinceMs >= STABLE_MS
    this.#failures = wasStable ? 0 : this.#failures + 1
    // The backoff grows with the number of failed attempts to connect. Losing an established connection
    // (`#isUp`) is not such a failure. So subtract one in that case, which makes the first reconnection
    // immediate.
    this.#dialNotBeforeMs =
      performance.now() + reconnectBackoffMs(this.#isUp ? this.#failures - 1 : this.#failures, Math.random())
    this.#backOffIfPasswordRefused()
    this.#reset()
    runInMicrotask(() => {
      if (!this.#isClosed) this.#dialler.events.onDown(this.#peer, reason, isNobodyListening)
    })
  }

  #reset(): void {
    this.#connection?.drop()
    this.#connection = null
    this.#login = null
    this.#isUp = false
    this.#waiting = []
    this.#waitingBytes = 0
    if (this.#dialTimer !== null) clearTimeout(this.#dialTimer)
    this.#dialTimer = null
    this.#cancelUnusedTimer()
  }

  /** Closes the link and drops the queued payloads. No event follows. */
  drop(): void {
    this.#isClosed = true
    this.#reset()
  }

  async close(graceMs: number): Promise<void> {
    this.#isClosed = true
    const connection = this.#connection
    this.#connection = null
    this.#reset()
    await connection?.close(graceMs)
  }
}

const describeAuthMismatch = ({ auth, from }: Hello): string =>
  auth === 'scram'
    ? `"${from}" requires a login: give a user and a password (catenary://user:password@host), or the secret of the cluster`
    : `"${from}" requires no login, so it cannot prove its identity: start it with the secret of the cluster, or connect without credentials`
