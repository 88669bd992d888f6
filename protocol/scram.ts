/**
 * SCRAM-SHA-256 (RFC 5802, RFC 7677). The client proves that it knows a password, and the server that it has
 * the record of that password. Neither sends it. The proof covers everything that both have said before, in
 * the way in which SCRAM binds a channel (RFC 5802 §6), so nobody can change that on the way.
 *
 * This file knows no sockets. Deriving a key from a password is slow, so the owner does it, between two
 * steps.
 *
 * Departs: a password is its UTF-8, without the normalisation of RFC 4013. Attributes that are not in the
 * RFCs are refused, not ignored.
 */
import type { Principal } from './access.ts'
import { fromBase64, toBase64 } from './base64.ts'

/** Cryptography that the runtime provides. */
export interface ScramCrypto {
  hmac(key: Uint8Array, data: Uint8Array): Uint8Array
  sha256(data: Uint8Array): Uint8Array
  /** Returns unpredictable bytes. */
  random(count: number): Uint8Array
  /** Compares in a time that does not tell where the two differ. */
  areEqual(one: Uint8Array, other: Uint8Array): boolean
}

/** The record of a password (RFC 5802 §3). It serves to recognise the password, and not to use it. */
export interface ScramRecord {
  readonly salt: Uint8Array
  /** Iterations of PBKDF2. */
  readonly iterations: number
  readonly storedKey: Uint8Array
  readonly serverKey: Uint8Array
}

export interface UserDirectory {
  /**
   * Returns null if there is no such user. The principal stays the same object for as long as the proof is
   * valid.
   */
  find(name: string): (ScramRecord & { readonly principal: Principal }) | null
  /** False: some users are not known yet, so nobody is refused for good. Default: true. */
  isComplete?(): boolean
  /** Hears when the rights of a principal change. `gone`: its proof is no longer valid. */
  onChange?(listener: (principal: Principal, change: 'grants' | 'gone') => void): () => void
}

/**
 * The least that the RFC allows (RFC 7677 §4). It is enough for a key of 256 random bits, which nobody
 * guesses.
 */
export const ITERATIONS_MIN = 4096
/** A false server could keep its clients busy with more iterations. */
export const ITERATIONS_MAX = 2_000_000
/**
 * Iterations for all passwords that people choose, and for names that do not exist. A client refuses a server
 * that asks for fewer. Otherwise a false server could try passwords at a fraction of the cost.
 */
export const ITERATIONS = 100_000

/** The other side breaks the rules, or has not proved who it is. */
export class ScramError extends Error {
  override readonly name = 'ScramError'
  /** A name of RFC 5802 §7. The other side is told `invalid-proof` and `other-error`. */
  readonly code: 'malformed' | 'invalid-proof' | 'other-error'

  constructor(code: ScramError['code'], message: string) {
    super(message)
    this.code = code
  }
}

const NONCE_BYTES = 18
const SALT_BYTES = 16
const BINDING_NAME = 'catenary-hellos'

const encoder = new TextEncoder()
const utf8 = (text: string): Uint8Array => encoder.encode(text)

/** `null` binds nothing, as in the plain mechanism of the RFC. */
const headerOf = (binding: Uint8Array | null): string => (binding === null ? 'n,,' : `p=${BINDING_NAME},,`)

/** Returns the `c` attribute: the header of the first message, and the bound data. */
function bindingText(binding: Uint8Array | null): string {
  const header = utf8(headerOf(binding))
  const bytes = new Uint8Array(header.length + (binding?.length ?? 0))
  bytes.set(header)
  if (binding !== null) bytes.set(binding, header.length)
  return toBase64(bytes)
}

interface Sides {
  readonly primitives: ScramCrypto
  /** Data that both sides have seen before; null: none. */
  readonly binding: Uint8Array | null
  /** Only tests set it. Default: random. */
  readonly nonce?: string
}

/** Makes the record of a password whose key has been derived. */
export function recordOf(
  primitives: ScramCrypto,
  { salted, salt, iterations }: Pick<ScramRecord, 'salt' | 'iterations'> & { readonly salted: Uint8Array },
): ScramRecord {
  const storedKey = primitives.sha256(primitives.hmac(salted, utf8('Client Key')))
  return { salt, iterations, storedKey, serverKey: primitives.hmac(salted, utf8('Server Key')) }
}

/**
 * The dialler's side. It sends `first`. `onChallenge` tells how to derive the key, `proof` uses it, and
 * `onVerdict` returns when both sides have proved who they are.
 *
 * @example
 * const client = new ScramClient({ primitives, user: 'ann', binding })
 * const { salt, iterations } = client.onChallenge(await ask(client.first))
 * client.onVerdict(await ask(client.proof(await derive(password, salt, iterations))))
 */
export class ScramClient {
  readonly first: string
  readonly #primitives: ScramCrypto
  readonly #binding: string
  readonly #nonce: string
  readonly #iterationsMin: number
  #challenge = ''
  #wholeNonce = ''
  #expected: Uint8Array | null = null

  /** @param options.iterationsMin - a server that asks for fewer gets no proof. Default: `ITERATIONS_MIN`. */
  constructor(options: Sides & { readonly user: string; readonly iterationsMin?: number }) {
    const { primitives, binding, nonce, user, iterationsMin = ITERATIONS_MIN } = options
    this.#iterationsMin = iterationsMin
    this.#primitives = primitives
    this.#binding = bindingText(binding)
    this.#nonce = nonce ?? toBase64(primitives.random(NONCE_BYTES))
    this.first = `${headerOf(binding)}n=${toSaslName(user)},r=${this.#nonce}`
  }

  /** @throws {ScramError} the text is no challenge to our first message, or an unreasonable one. */
  onChallenge(text: string): Pick<ScramRecord, 'salt' | 'iterations'> {
    throwRefusal(text)
    const [, nonce = '', saltText = '', count] =
      /^r=([\x21-\x2b\x2d-\x7e]+),s=([^,]+),i=([1-9]\d{0,9})$/.exec(text) ?? []
    const salt = fromBase64(saltText)
    if (salt === null || salt.length === 0) throw malformed('it is no challenge')
    if (!nonce.startsWith(this.#nonce) || nonce.length === this.#nonce.length)
      throw malformed('it answers another challenge')
    const iterations = Number(count)
    if (iterations < this.#iterationsMin || iterations > ITERATIONS_MAX)
      throw malformed(
        `it asks for a proof at ${iterations} iterations, and ${this.#iterationsMin} to ${ITERATIONS_MAX} are allowed: ` +
          'it is no server of the cluster, or the password was stored by another program and has to be set again',
      )
    this.#challenge = text
    this.#wholeNonce = nonce
    return { salt, iterations }
  }

  /** @param salted - PBKDF2-HMAC-SHA-256 of the password, 32 bytes. */
  proof(salted: Uint8Array): string {
    const primitives = this.#primitives
    const clientKey = primitives.hmac(salted, utf8('Client Key'))
    const final = `c=${this.#binding},r=${this.#wholeNonce}`
    const message = utf8(`${bare(this.first)},${this.#challenge},${final}`)
    const signature = primitives.hmac(primitives.sha256(clientKey), message)
    this.#expected = primitives.hmac(primitives.hmac(salted, utf8('Server Key')), message)
    return `${final},p=${toBase64(xor(clientKey, signature))}`
  }

  /**
   * Returns if the server has proved who it is, too. @throws {ScramError} it refuses, or is not the right
   * one.
   */
  onVerdict(text: string): void {
    throwRefusal(text)
    const signature = fromBase64(/^v=(.+)$/.exec(text)?.[1] ?? '')
    const expected = this.#expected
    if (signature === null || expected === null) throw malformed('it is no verdict')
    if (signature.length !== expected.length || !this.#primitives.areEqual(signature, expected))
      throw new ScramError('invalid-proof', 'it has not proved that it knows this user')
  }
}

/** The server's decision. */
export type Verdict =
  | { readonly type: 'proved'; readonly principal: Principal; readonly text: string }
  | { readonly type: 'refused'; readonly reason: string }

/**
 * The listener's side. It answers `onFirst` with a challenge, and decides in `onFinal`. An unknown user gets
 * a challenge like everybody else, and no proof is right for it.
 */
export class ScramServer {
  readonly #options: Sides & { readonly users: UserDirectory; readonly unknownUsersKey: Uint8Array }
  #user = ''
  #found: ScramRecord | null = null
  #principal: Principal | null = null
  #firstBare = ''
  #challenge = ''
  #wholeNonce = ''

  /**
   * @param options.unknownUsersKey - a key that only the servers of the cluster know. It is the same at all of
   * them.
   */
  constructor(options: Sides & { readonly users: UserDirectory; readonly unknownUsersKey: Uint8Array }) {
    this.#options = options
  }

  /** The name that the client has given; empty before. */
  get user(): string {
    return this.#user
  }

  /** @returns the challenge. @throws {ScramError} the text is no first message. */
  onFirst(text: string): string {
    const { primitives, binding, users, nonce } = this.#options
    const header = headerOf(binding)
    const [, name = '', theirs = ''] =
      /^n=([^,]+),r=([\x21-\x2b\x2d-\x7e]{8,128})$/.exec(
        text.startsWith(header) ? text.slice(header.length) : '',
      ) ?? []
    const user = fromSaslName(name)
    if (user === null || theirs === '') throw malformed('it does not begin a proof')
    this.#user = user
    const found = users.find(user)
    // Make it for everybody, so that the time it takes tells nothing about a name.
    const madeUp = this.#unknownUsersRecord(user)
    this.#principal = found?.principal ?? null
    this.#found = found ?? madeUp
    this.#firstBare = text.slice(header.length)
    this.#wholeNonce = `${theirs}${nonce ?? toBase64(primitives.random(NONCE_BYTES))}`
    const { salt, iterations } = this.#found
    this.#challenge = `r=${this.#wholeNonce},s=${toBase64(salt)},i=${iterations}`
    return this.#challenge
  }

  /** @throws {ScramError} the text is no proof. */
  onFinal(text: string): Verdict {
    const { primitives, binding } = this.#options
    const found = this.#found
    const [, final = '', bound, nonce, proofText = ''] = /^(c=([^,]+),r=([^,]+)),p=([^,]+)$/.exec(text) ?? []
    const proof = fromBase64(proofText)
    if (found === null || proof?.length !== found.storedKey.length) throw malformed('it is no proof')
    if (nonce !== this.#wholeNonce) throw malformed('it answers another challenge')
    if (bound !== bindingText(binding))
      return { type: 'refused', reason: 'has not seen the hellos that were said here' }
    const message = utf8(`${this.#firstBare},${this.#challenge},${final}`)
    const clientKey = xor(proof, primitives.hmac(found.storedKey, message))
    const isRight = primitives.areEqual(primitives.sha256(clientKey), found.storedKey)
    const principal = this.#principal
    if (!isRight || principal === null)
      return { type: 'refused', reason: 'has not proved who he is: no such user, or not his password' }
    return { type: 'proved', principal, text: `v=${toBase64(primitives.hmac(found.serverKey, message))}` }
  }

  /**
   * Makes a record for an unknown name. It is the same each time, so that the name looks like a known one. No
   * key fits it.
   */
  #unknownUsersRecord(user: string): ScramRecord {
    const { primitives, unknownUsersKey } = this.#options
    const drawn = (label: string) => primitives.hmac(unknownUsersKey, utf8(`${label} ${user}`))
    const salt = drawn('salt').slice(0, SALT_BYTES)
    return { salt, iterations: ITERATIONS, storedKey: drawn('stored'), serverKey: drawn('server') }
  }
}

/** Returns the text for a client that is refused. */
export const refusalText = (code: 'invalid-proof' | 'other-error'): string => `e=${code}`

function throwRefusal(text: string): void {
  const code = /^e=([a-z-]+)$/.exec(text)?.[1]
  if (code === 'invalid-proof') throw new ScramError('invalid-proof', 'no such user, or not his password')
  if (code !== undefined) throw new ScramError('other-error', 'it does not look at proofs at the moment')
}

const malformed = (message: string) => new ScramError('malformed', message)

/** Returns the first message without its header. */
const bare = (first: string): string => first.slice(first.indexOf(',,') + 2)

const xor = (one: Uint8Array, other: Uint8Array): Uint8Array => one.map((byte, at) => byte ^ (other[at] ?? 0))

const toSaslName = (name: string): string => name.replaceAll('=', '=3D').replaceAll(',', '=2C')

function fromSaslName(text: string): string | null {
  const name = text.replaceAll('=2C', ',').replaceAll('=3D', '=')
  return toSaslName(name) === text && text !== '' ? name : null
}
