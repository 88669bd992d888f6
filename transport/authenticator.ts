/**
 * Authenticates incoming connections with SCRAM (protocol/scram.ts). To slow down password guessing, the
 * reply to a wrong password is delayed. An attacker could guess over many connections at once, so all logins
 * from an address are refused while it has too many delayed replies. The cluster's own servers and users with
 * a generated password are exempt, because their passwords cannot be guessed.
 */

import { CLUSTER_MEMBER_PRINCIPAL, type Principal } from '../protocol/access.ts'
import { FrameError } from '../protocol/frame.ts'
import {
  loginRefusalMessage,
  ScramError,
  type ScramRefusalCode,
  ScramServer,
  type UserDirectory,
} from '../protocol/scram.ts'
import type { ConnectionTls } from './dial-socket.ts'
import { NODE_SCRAM_CRYPTO } from './node-scram.ts'
import { computeScramChannelBinding, type HandshakeHelloFrames } from './outbound-login.ts'
import { connectionLimitKeyOfAddress } from './per-address-limiter.ts'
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
}

const REFUSAL_MS = 1000
/**
 * The most failed logins from one address (in IPv6: one network) whose replies may be delayed at the same
 * time. While this limit is reached, users' logins from that address are refused without checking the
 * password.
 */
const WRONG_PER_ADDRESS_MAX = 16
/** Longest user name that we repeat in the log. */
const QUOTED_NAME_LENGTH_MAX = 64

interface LoginContext {
  readonly connection: TcpConnection
  readonly hellos: HandshakeHelloFrames
  readonly tls: ConnectionTls
  /** The address without a port. */
  readonly address: string
  /** Called with the reason as soon as authentication has failed. The connection is closed only later. */
  readonly onWrong: (reason: string) => void
}

export class ScramAuthenticator {
  readonly #options: ScramAuthenticatorOptions
  /**
   * For each client address or IPv6 network, the number of failed logins whose reply is still being delayed.
   */
  readonly #delayedRefusals = new Map<string, number>()

  constructor(options: ScramAuthenticatorOptions) {
    this.#options = options
  }

  /** Starts to authenticate a peer that has sent its first frame, the hello. */
  ask(context: LoginContext): InboundConnectionLogin {
    return new InboundConnectionLogin(this, context)
  }

  /** Creates the server's side of one SCRAM exchange. */
  server({ hellos, tls }: LoginContext): ScramServer {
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
  get isComplete(): boolean {
    return this.#options.users.isComplete?.() ?? true
  }

  /** Whether this address or network has reached its limit of failed logins. */
  isBusyWith(network: string): boolean {
    return (this.#delayedRefusals.get(network) ?? 0) >= WRONG_PER_ADDRESS_MAX
  }

  /**
   * Delays the reply to a failed login, to slow down password guessing, and then calls `answer`. The failure
   * counts against `network` for the whole delay, even if the client disconnects.
   */
  delay(network: string, answer: () => void): void {
    this.#delayedRefusals.set(network, (this.#delayedRefusals.get(network) ?? 0) + 1)
    setTimeout(() => {
      const left = (this.#delayedRefusals.get(network) ?? 1) - 1
      if (left > 0) this.#delayedRefusals.set(network, left)
      else this.#delayedRefusals.delete(network)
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
    this.#network = connectionLimitKeyOfAddress(context.address)
    this.#scram = authenticator.server(context)
  }

  /**
   * @returns null until the peer is authenticated, and then its principal. `welcome` sends the last SCRAM
   * message.
   * @throws {FrameError} the frame is not a valid SCRAM message.
   */
  onFrame(payload: Uint8Array): { readonly principal: Principal; readonly welcome: () => void } | null {
    try {
      return this.#onText(new TextDecoder().decode(payload))
    } catch (error) {
      throw error instanceof ScramError ? new FrameError(`invalid login message: ${error.message}`) : error
    }
  }

  #onText(text: string): ReturnType<InboundConnectionLogin['onFrame']> {
    const { connection } = this.#context
    if (this.#waitsFor === 'nothing') return null // the login has failed, and the refusal is being delayed
    if (this.#waitsFor === 'first') {
      this.#waitsFor = 'final'
      this.#wereUsersLoaded = this.#authenticator.isComplete
      connection.sendProof(this.#scram.onFirst(text))
      return null
    }
    this.#waitsFor = 'nothing'
    const isThrottled = this.#authenticator.isBusyWith(this.#network)
    const isExempt = this.#scram.isPasswordGenerated || this.#scram.user === CLUSTER_MEMBER_PRINCIPAL.name
    const verdict = isThrottled && !isExempt ? null : this.#scram.onFinal(text)
    // A wrong proof for an exempt user gets the same answer, or it would show that the user exists.
    if (verdict === null || (isThrottled && verdict.type === 'refused')) {
      connection.sendProof(loginRefusalMessage('other-error'))
      throw new FrameError('too many wrong logins have come from its address')
    }
    if (verdict.type === 'refused') {
      const isEarly = !this.#wereUsersLoaded && verdict.code === 'invalid-proof'
      this.#refuse(isEarly ? 'came before this process had read its users' : verdict.reason, verdict.code)
      return null
    }
    return { principal: verdict.principal, welcome: () => connection.sendProof(verdict.text) }
  }

  #refuse(why: string, code: ScramRefusalCode): void {
    const { connection, onWrong } = this.#context
    const reason = `user ${JSON.stringify(this.#scram.user.slice(0, QUOTED_NAME_LENGTH_MAX))} ${why}`
    onWrong(reason)
    this.#authenticator.delay(this.#network, () => {
      connection.sendProof(loginRefusalMessage(this.#wereUsersLoaded ? code : 'other-error'))
      connection.part(reason)
    })
  }
}
