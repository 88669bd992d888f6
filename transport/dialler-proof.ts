import { encodeHello, FrameError, type Hello } from '../protocol/frame.ts'
import { ScramClient, ScramError } from '../protocol/scram.ts'
import { NODE_SCRAM, type Prover } from './node-scram.ts'
import type { TcpConnection } from './tcp-connection.ts'

/** The hellos of both sides, which come before the proof. */
export interface Hellos {
  readonly dialler: Hello
  readonly listener: Hello
}

/** Returns the hash that the proof covers, so that a changed name breaks the proof. */
export function bindingOf({ dialler, listener }: Hellos): Uint8Array {
  return NODE_SCRAM.sha256(Buffer.concat([encodeHello(dialler), encodeHello(listener)]))
}

interface DiallerProofEvents {
  onProved(): void
  /** The other side refuses, and would do so next time, too. */
  onRefused(reason: string): void
}

/** The dialler's part of the proof. It speaks first. */
export class DiallerProof {
  readonly #prover: Prover
  readonly #connection: TcpConnection
  readonly #events: DiallerProofEvents
  readonly #scram: ScramClient
  #waitsFor: 'challenge' | 'key' | 'verdict' = 'challenge'

  constructor(options: {
    readonly prover: Prover
    readonly connection: TcpConnection
    readonly hellos: Hellos
    readonly events: DiallerProofEvents
  }) {
    this.#prover = options.prover
    this.#connection = options.connection
    this.#events = options.events
    const { user, iterationsMin } = options.prover
    const binding = bindingOf(options.hellos)
    this.#scram = new ScramClient({ primitives: NODE_SCRAM, user, iterationsMin, binding })
    this.#connection.sendProof(this.#scram.first)
  }

  /** @throws {FrameError} the frame is no part of a proof. */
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
    if (this.#waitsFor === 'key') throw new FrameError('says more than it was asked')
    const challenge = this.#scram.onChallenge(text)
    this.#waitsFor = 'key'
    // No input from the network can make this fail. If it fails, that is a bug, which ends the process.
    void this.#prover.salted(challenge).then((salted) => {
      this.#waitsFor = 'verdict'
      this.#connection.sendProof(this.#scram.proof(salted))
    })
  }
}
