/**
 * Implements the primitives of SCRAM with `node:crypto`, and holds the credentials with which a process
 * connects.
 */
import { createHash, createHmac, pbkdf2, randomBytes, timingSafeEqual } from 'node:crypto'
import { inspect, promisify } from 'node:util'
import { CLUSTER_MEMBER_PRINCIPAL } from '../protocol/access.ts'
import {
  DEFAULT_PBKDF2_ITERATIONS,
  PBKDF2_ITERATIONS_MIN,
  type ScramCrypto,
  type ScramPasswordRecord,
} from '../protocol/scram.ts'

export const NODE_SCRAM_CRYPTO: ScramCrypto = {
  hmac: (key, data) => createHmac('sha256', key).update(data).digest(),
  sha256: (data) => createHash('sha256').update(data).digest(),
  random: (count) => randomBytes(count),
  areEqual: (one, other) => timingSafeEqual(one, other),
}

/** PBKDF2 runs in the thread pool, so that it does not block the event loop. */
const derive = promisify(pbkdf2)
const SHA256_BYTES = 32

/** The name and password with which a process proves who it is. */
export interface PasswordCredentials {
  readonly user: string
  readonly password: string
}

/**
 * Holds credentials, and derives SCRAM's salted password from them. The last result is cached, so that only
 * the first connection pays for PBKDF2. Neither password nor salted password appears in logs or JSON.
 */
export class ScramCredentials {
  readonly user: string
  /**
   * The fewest PBKDF2 iterations that a server may ask for. Few are enough for the cluster's secret, because
   * it is random. A password that a person chose needs many, because they slow down guessing.
   */
  readonly iterationsMin: number
  readonly #password: string
  #cached: { readonly challenge: string; readonly salted: Promise<Uint8Array> } | null = null

  constructor({ user, password }: PasswordCredentials) {
    this.user = user
    this.iterationsMin =
      user === CLUSTER_MEMBER_PRINCIPAL.name ? PBKDF2_ITERATIONS_MIN : DEFAULT_PBKDF2_ITERATIONS
    this.#password = password
  }

  /** Wraps plain credentials. An instance is returned as it is, so that transports can share its cache. */
  static from(credentials: PasswordCredentials | ScramCredentials): ScramCredentials {
    return credentials instanceof ScramCredentials ? credentials : new ScramCredentials(credentials)
  }

  /** Returns SCRAM's salted password (RFC 5802 §3) for the salt and the count that a server has named. */
  salted({ salt, iterations }: Pick<ScramPasswordRecord, 'salt' | 'iterations'>): Promise<Uint8Array> {
    const challenge = `${iterations} ${Buffer.from(salt).toString('base64')}`
    if (this.#cached?.challenge !== challenge)
      this.#cached = { challenge, salted: derive(this.#password, salt, iterations, SHA256_BYTES, 'sha256') }
    return this.#cached.salted
  }

  /** The text that a log shows in place of this object. */
  [inspect.custom](): string {
    return `[proof of ${this.user}]`
  }
}
