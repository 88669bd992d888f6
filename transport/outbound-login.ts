import { encodeHello, FrameError, type Hello } from '../protocol/frame.ts'
import { ScramClient, ScramError } from '../protocol/scram.ts'
import type { ConnectionTls } from './dial-socket.ts'
import { NODE_SCRAM_CRYPTO, type ScramCredentials } from './node-scram.ts'
import type { TcpConnection } from './tcp-connection.ts'

/** The two hellos: the first frame that each side of a connection sends, before the login. */
export interface HandshakeHelloFrames {
  readonly dialler: Hello
  readonly listener: Hello
}

/**
 * Returns the hash of both hellos. The SCRAM login covers this hash, so the login fails if an attacker has
 * changed a hello in transit.
 */
export function computeScramChannelBinding({ dialler, listener }: HandshakeHelloFrames): Uint8Array {
  return NODE_SCRAM_CRYPTO.sha256(Buffer.concat([encodeHello(dialler), encodeHello(listener)]))
}

interface OutboundLoginEvents {
  onProved(): void
  /** The login has failed, and a retry would fail too. */
  onRefused(reason: string): void
}

/** Runs the SCRAM login for the side that opened the connection. This side sends the first message. */
export class OutboundConnectionLogin {
  readonly #scramCredentials: ScramCredentials
  readonly #connection: TcpConnection
  readonly #events: OutboundLoginEvents
  readonly #scram: ScramClient
  #waitsFor: 'challenge' | 'salted-password' | 'verdict' = 'challenge'

  constructor(options: {
    readonly scramCredentials: ScramCredentials
    readonly connection: TcpConnection
    readonly hellos: HandshakeHelloFrames
    readonly tls: ConnectionTls
    readonly events: OutboundLoginEvents
  }) {
    this.#scramCredentials = options.scramCredentials
    this.#connection = options.connection
    this.#events = options.events
    const { user, iterationsMin } = options.scramCredentials
    const binding = computeScramChannelBinding(options.hellos)
    this.#scram = new ScramClient({
      primitives: NODE_SCRAM_CRYPTO,
      user,
      iterationsMin,
      binding,
      ...options.tls,
    })
    this.#connection.sendLoginMessage(this.#scram.first)
  }

  /** @throws {FrameError} the frame is not a valid SCRAM message. */
  onFrame(payload: Uint8Array): void {
    try {
      this.#onText(new TextDecoder().decode(payload))
    } catch (error) {
      if (!(error instanceof ScramError)) throw error
      if (error.code !== 'invalid-proof') throw new FrameError(error.message)
      this.#events.onRefused(error.message)
    }
  }

  #onText(text: string): void {
    if (this.#waitsFor === 'verdict') {
      this.#scram.onVerdict(text)
      return this.#events.onProved()
    }
    if (this.#waitsFor === 'salted-password')
      throw new FrameError('sent an unexpected message during the login')
    const challenge = this.#scram.onChallenge(text)
    this.#waitsFor = 'salted-password'
    // This promise has no error handler on purpose. No input from the network can make it fail, so a failure
    // is a bug and should end the process.
    void this.#scramCredentials.salted(challenge).then((salted) => {
      this.#waitsFor = 'verdict'
      this.#connection.restartHandshakeTimer() // the verdict takes another round trip
      this.#connection.sendLoginMessage(this.#scram.proof(salted))
    })
  }
}
