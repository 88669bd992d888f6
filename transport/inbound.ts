import type { Socket } from 'node:net'
import { type Principal, UNRESTRICTED_PRINCIPAL } from '../protocol/access.ts'
import type { Hello } from '../protocol/frame.ts'
import { isValidNodeId } from '../protocol/ids.ts'
import type { TransportEvents, TransportLimits } from '../protocol/transport.ts'
import {
  describeVersionMismatch,
  newestCommonProtocolVersion,
  type ProtocolVersionRange,
} from '../protocol/versions.ts'
import type { InboundConnectionLogin, ScramAuthenticator } from './authenticator.ts'
import type { BufferMemoryLimit } from './buffer-memory-limit.ts'
import type { CertificateAuthenticator } from './certificates.ts'
import { connectionTlsOf } from './dial-socket.ts'
import type { IterationFlusher } from './iteration-flusher.ts'
import { TcpConnection } from './tcp-connection.ts'

/** The calls that a connection makes to its listener. */
interface InboundHandlers {
  /**
   * Checks the peer's hello, its first frame. Returns why the connection must be refused, or null to accept
   * the hello.
   */
  refusalOf(hello: Hello): string | null
  /**
   * Counts the authenticated peer against the listener's limits, so call it only once for a connection. Returns
   * null if the peer is admitted, and otherwise the reason, such as a user that takes the name of a server.
   */
  admitOrRefuse(inbound: InboundConnection): string | null
  /** The connection was accepted, and payloads may follow. */
  onAccepted(inbound: InboundConnection): void
  onProtocolError(reason: string): void
  onClosed(inbound: InboundConnection, reason: string): void
}

interface InboundOptions {
  readonly socket: Socket
  /** The name of this process. */
  readonly self: string
  readonly cluster: string
  readonly versions: ProtocolVersionRange
  readonly limits: TransportLimits
  readonly flusher: IterationFlusher
  readonly helloTimeoutMs: number
  readonly frameTimeoutMs?: number
  readonly memoryLimit: BufferMemoryLimit
  /** Checks the passwords of incoming connections. Null if no password is required. */
  readonly authenticator: ScramAuthenticator | null
  /**
   * Authenticates clients by their TLS certificates, if no password is required (`authenticator` is null). If
   * both are null, every client is accepted.
   */
  readonly certificates: CertificateAuthenticator | null
  readonly handlers: InboundHandlers
  readonly receiver: Pick<TransportEvents, 'onPayload'>
}

/**
 * A connection that a peer, such as a server or a client, has opened to us. It may send payloads after its
 * hello and, if the listener requires it, after authentication.
 */
export class InboundConnection {
  readonly connection: TcpConnection
  readonly #options: InboundOptions
  #principal = UNRESTRICTED_PRINCIPAL
  #login: InboundConnectionLogin | null = null

  constructor(options: InboundOptions) {
    const { socket, limits, flusher, helloTimeoutMs, frameTimeoutMs, memoryLimit, handlers, receiver } =
      options
    this.#options = options
    this.connection = new TcpConnection(socket, {
      limits,
      flusher,
      helloTimeoutMs,
      ...(frameTimeoutMs !== undefined && { frameTimeoutMs }),
      memoryLimit,
      receiver,
      events: {
        onHello: (hello) => this.#onHello(hello),
        onLoginMessage: (payload) => this.#onLoginMessage(payload),
        onProtocolError: (reason) => handlers.onProtocolError(reason),
        onClosed: (reason) => handlers.onClosed(this, reason),
      },
    })
  }

  /** The name that the peer has announced in its hello, or '' until that frame has arrived. */
  get peer(): string {
    return this.connection.hello?.from ?? ''
  }

  get socket(): Socket {
    return this.#options.socket
  }

  /** Whether the peer accepts connections too, as a server does. */
  get listens(): boolean {
    return this.connection.hello?.listens ?? false
  }

  /** The identity and rights of the peer. Valid once the connection has been accepted. */
  get principal(): Principal {
    return this.#principal
  }

  #onHello(hello: Hello): void {
    const { self, cluster, versions, authenticator, socket, handlers } = this.#options
    const to = isValidNodeId(hello.from) ? hello.from : ''
    const auth = authenticator === null ? 'none' : 'scram'
    const own: Hello = { from: self, to, cluster, listens: true, versions, auth }
    // Send our hello even if we then refuse the peer, so that it can log our name and protocol versions.
    this.connection.sendHello(own)
    const refusal = handlers.refusalOf(hello) ?? mismatchOf(hello, own)
    if (refusal !== null) return this.connection.refuse(refusal)
    if (authenticator === null) return this.#acceptWithoutPassword()
    this.#login = authenticator.beginLogin({
      connection: this.connection,
      hellos: { dialler: hello, listener: own },
      tls: connectionTlsOf(socket),
      address: socket.remoteAddress ?? '',
      onFailed: (reason) => handlers.onProtocolError(reason),
    })
  }

  #onLoginMessage(payload: Uint8Array): void {
    const proved = this.#login?.onFrame(payload) ?? null
    if (proved !== null) this.#accept(proved.principal, proved.welcome)
  }

  #acceptWithoutPassword(): void {
    const { certificates, socket } = this.#options
    if (certificates === null) return this.#accept(UNRESTRICTED_PRINCIPAL)
    const login = certificates.authenticate(socket)
    if (login.type === 'refused') this.connection.refuse(login.reason)
    else this.#accept(login.principal)
  }

  /**
   * Accepts an authenticated peer, unless the listener refuses it.
   * @param welcome - sends the last login message, if there is one.
   */
  #accept(principal: Principal, welcome: () => void = () => {}): void {
    this.#principal = principal
    const { handlers } = this.#options
    const refusal = handlers.admitOrRefuse(this)
    if (refusal !== null) return this.connection.refuse(refusal)
    this.#login = null
    welcome()
    this.connection.acceptAsListener(this.peer, principal)
    handlers.onAccepted(this)
  }
}

/** Returns why two hellos disagree on the protocol version or on the login, or null if they agree. */
function mismatchOf(theirs: Hello, own: Hello): string | null {
  if (newestCommonProtocolVersion(own.versions, theirs.versions) === null)
    return describeVersionMismatch(own.versions, theirs.from, theirs.versions)
  if (theirs.auth === own.auth) return null
  return own.auth === 'scram'
    ? 'did not log in: it needs a user and a password, or the secret of the cluster'
    : 'wants to log in, but this server has no secret and so no logins: start it with --secret-file'
}
