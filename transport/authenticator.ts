/**
 * Authenticates incoming connections with SCRAM (protocol/scram.ts). To slow down password guessing, the
 * reply to a wrong password is delayed. An attacker could guess over many connections at once, so all logins
 * from an address are refused while it has too many delayed replies. The cluster's own servers and generated
 * passwords are exempt, because those passwords cannot be guessed.
 */

import { CLUSTER_MEMBER_PRINCIPAL, type Principal } from '../protocol/access.ts'
import { FrameError } from '../protocol/frame.ts'
import {
  describeClaimedUser,
  type LoginOutcome,
  loginRefusalMessage,
  ScramError,
  type ScramRefusalCode,
  ScramServer,
  type UserDirectory,
} from '../protocol/scram.ts'
import type { ConnectionTls } from './dial-socket.ts'
import { NODE_SCRAM_CRYPTO } from './node-scram.ts'
import { computeScramChannelBinding, type HandshakeHelloFrames } from './outbound-login.ts'
import { networkOfAddress } from './per-address-limiter.ts'
import type { TcpConnection } from './tcp-connection.ts'

export interface ScramAuthenticatorOptions {
  readonly users: UserDirectory
  /**
   * The key from which fake salts for unknown user names are derived. All servers of a cluster have the same
   * key.
   */
  readonly unknownUsersKey: Uint8Array
  /** A wrong proof is answered after this long. Default: 1000. */
  readonly refusalMs?: number
  readonly onLogin?: ((outcome: LoginOutcome) => void) | undefined
}

const REFUSAL_MS = 1000
/** The refusal code that tells our clients that a later login may succeed. */
const TRY_AGAIN_LATER: ScramRefusalCode = 'other-error'
/**
 * The most failed logins from one address (in IPv6: one network) whose replies may be delayed at the same
 * time. While this limit is reached, a user's login from that address is refused even with the right
 * password, unless that password was generated.
 */
const FAILURES_PER_NETWORK_MAX = 16
/**
 * The part of that limit that one user name may take. Proofs of the same wrong password all look different, so
 * many clients with one outdated password would otherwise lock out the other users at their address.
 */
const FAILURES_PER_USER_MAX = 12

interface LoginContext {
  readonly connection: TcpConnection
  readonly hellos: HandshakeHelloFrames
  readonly tls: ConnectionTls
  /** The address without a port. */
  readonly address: string
  /** Called with the reason as soon as authentication has failed. The connection is closed only later. */
  readonly onFailed: (reason: string) => void
}

/** A login that has succeeded. */
interface ProvedLogin {
  readonly principal: Principal
  /** Sends the last SCRAM message, which tells the peer that it is accepted. */
  readonly welcome: () => void
}

interface LoginOrigin {
  readonly network: string
  readonly user: string
}

export class ScramAuthenticator {
  readonly #options: ScramAuthenticatorOptions
  /**
   * For each client address or IPv6 network, the user name of each failed login whose reply is being delayed.
   */
  readonly #delayedRefusals = new Map<string, string[]>()

  constructor(options: ScramAuthenticatorOptions) {
    this.#options = options
  }

  get users(): UserDirectory {
    return this.#options.users
  }

  /** Starts to authenticate a peer that has sent its first frame, the hello. */
  beginLogin(context: LoginContext): InboundConnectionLogin {
    return new InboundConnectionLogin(this, context)
  }

  /** Creates the server's side of one SCRAM exchange. */
  createScramServer({ hellos, tls }: LoginContext): ScramServer {
    const { users, unknownUsersKey } = this.#options
    return new ScramServer({
      primitives: NODE_SCRAM_CRYPTO,
      users,
      unknownUsersKey,
      binding: computeScramChannelBinding(hellos),
      ...tls,
    })
  }

  /**
   * Whether the list of users has been loaded completely. If not, a login that is refused now may succeed
   * soon.
   */
  get areUsersLoaded(): boolean {
    return this.#options.users.isComplete?.() ?? true
  }

  /** Whether this address or network has reached its limit of failed logins, in total or for this user. */
  isThrottled({ network, user }: LoginOrigin): boolean {
    const names = this.#delayedRefusals.get(network) ?? []
    return (
      names.length >= FAILURES_PER_NETWORK_MAX ||
      names.filter((name) => name === user).length >= FAILURES_PER_USER_MAX
    )
  }

  /** Reports the outcome of a login for the metrics. */
  reportOutcome(outcome: LoginOutcome): void {
    this.#options.onLogin?.(outcome)
  }

  /**
   * Delays the reply to a failed login, to slow down password guessing, and then calls `answer`. The failure
   * counts against `network` for the whole delay, even if the client disconnects.
   */
  delayRefusal({ network, user }: LoginOrigin, answer: () => void): void {
    const names = this.#delayedRefusals.get(network) ?? []
    names.push(user)
    this.#delayedRefusals.set(network, names)
    setTimeout(() => {
      names.shift() // all delays are equally long, so this one is the oldest
      if (names.length === 0) this.#delayedRefusals.delete(network)
      answer()
    }, this.#options.refusalMs ?? REFUSAL_MS).unref()
  }
}

/** The authentication of one connection. */
export class InboundConnectionLogin {
  readonly #authenticator: ScramAuthenticator
  readonly #context: LoginContext
  readonly #network: string
  readonly #scram: ScramServer
  #waitsFor: 'first' | 'final' | 'nothing' = 'first'
  /**
   * Whether the list of users was completely loaded when this user was looked up. If not, a refused client is
   * told that a later login may succeed.
   */
  #wereUsersLoaded = false

  constructor(authenticator: ScramAuthenticator, context: LoginContext) {
    this.#authenticator = authenticator
    this.#context = context
    this.#network = networkOfAddress(context.address)
    this.#scram = authenticator.createScramServer(context)
  }

  /**
   * Handles the peer's next SCRAM message.
   * @returns null until the peer is authenticated.
   * @throws {FrameError} the frame is not a valid SCRAM message, or the peer's address is throttled.
   */
  onFrame(payload: Uint8Array): ProvedLogin | null {
    try {
      return this.#onText(new TextDecoder().decode(payload))
    } catch (error) {
      throw error instanceof ScramError ? new FrameError(`invalid login message: ${error.message}`) : error
    }
  }

  #onText(text: string): ProvedLogin | null {
    const { connection } = this.#context
    if (this.#waitsFor === 'nothing') return null // the login has failed, and the refusal is being delayed
    if (this.#waitsFor === 'first') {
      this.#waitsFor = 'final'
      this.#wereUsersLoaded = this.#authenticator.areUsersLoaded
      connection.sendLoginMessage(this.#scram.onFirst(text))
      return null
    }
    this.#waitsFor = 'nothing'
    return this.#onFinalMessage(text)
  }

  #onFinalMessage(text: string): ProvedLogin | null {
    const { connection } = this.#context
    const isThrottled = this.#authenticator.isThrottled(this.#origin)
    // From a throttled address, only the cluster's secret and generated passwords are accepted.
    const onlyGenerated = isThrottled && this.#scram.user !== CLUSTER_MEMBER_PRINCIPAL.name
    const verdict = this.#scram.onFinal(text, { onlyGenerated })
    // A wrong proof for an exempt user gets this answer too. Another answer would show that the user exists.
    if (isThrottled && verdict.type === 'refused') {
      this.#authenticator.reportOutcome('busy')
      connection.sendLoginMessage(loginRefusalMessage(TRY_AGAIN_LATER))
      throw new FrameError('too many wrong logins have come from its address')
    }
    if (verdict.type === 'refused') {
      // A correct password may fail while the users are loading. An intercepted login fails in any case.
      const isIntercepted = verdict.code === 'channel-bindings-dont-match'
      const isTooEarly = !this.#wereUsersLoaded && !isIntercepted
      const maySucceedLater = isTooEarly || verdict.code === TRY_AGAIN_LATER
      this.#authenticator.reportOutcome(maySucceedLater ? 'busy' : 'refused')
      this.#refuse(isTooEarly ? 'came before this process had read its users' : verdict.reason, verdict.code)
      return null
    }
    this.#authenticator.reportOutcome('accepted')
    return { principal: verdict.principal, welcome: () => connection.sendLoginMessage(verdict.text) }
  }

  get #origin(): LoginOrigin {
    return { network: this.#network, user: this.#scram.user }
  }

  /** Reports the failure now. After the delay, it sends the refusal and closes the connection. */
  #refuse(why: string, code: ScramRefusalCode): void {
    const { connection, onFailed } = this.#context
    const reason = `${describeClaimedUser(this.#authenticator.users, this.#scram.user)} ${why}`
    onFailed(reason)
    this.#authenticator.delayRefusal(this.#origin, () => {
      connection.sendLoginMessage(loginRefusalMessage(this.#wereUsersLoaded ? code : TRY_AGAIN_LATER))
      connection.closeGracefully(reason)
    })
  }
}
