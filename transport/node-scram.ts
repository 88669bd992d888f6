/** SCRAM with Node's own cryptography, and the credentials of a dialler. */
import { createHash, createHmac, pbkdf2, randomBytes, timingSafeEqual } from 'node:crypto'
import { inspect, promisify } from 'node:util'
import { MEMBER } from '../protocol/access.ts'
import { ITERATIONS, ITERATIONS_MIN, type ScramCrypto, type ScramRecord } from '../protocol/scram.ts'

export const NODE_SCRAM: ScramCrypto = {
  hmac: (key, data) => createHmac('sha256', key).update(data).digest(),
  sha256: (data) => createHash('sha256').update(data).digest(),
  random: (count) => randomBytes(count),
  areEqual: (one, other) => timingSafeEqual(one, other),
}

/** This runs in the thread pool, so that the event loop goes on. */
const derive = promisify(pbkdf2)
const KEY_BYTES = 32

/** The name and password with which a process proves who it is. */
export interface Credentials {
  readonly user: string
  readonly password: string
}

/**
 * Credentials in use. The last derived key is kept, so that only the first connection costs time. No log and
 * no JSON shows it.
 */
export class Prover {
  readonly user: string
  /**
   * The key of the cluster's processes is random and needs few iterations. People choose all other passwords,
   * which can be guessed.
   */
  readonly iterationsMin: number
  readonly #password: string
  #known: { readonly challenge: string; readonly salted: Promise<Uint8Array> } | null = null

  constructor({ user, password }: Credentials) {
    this.user = user
    this.iterationsMin = user === MEMBER.name ? ITERATIONS_MIN : ITERATIONS
    this.#password = password
  }

  salted({ salt, iterations }: Pick<ScramRecord, 'salt' | 'iterations'>): Promise<Uint8Array> {
    const challenge = `${iterations} ${Buffer.from(salt).toString('base64')}`
    if (this.#known?.challenge !== challenge)
      this.#known = { challenge, salted: derive(this.#password, salt, iterations, KEY_BYTES, 'sha256') }
    return this.#known.salted
  }

  [inspect.custom](): string {
    return `[proof of ${this.user}]`
  }
}
