/**
 * SCRAM-SHA-256 (RFC 5802, RFC 7677). The client proves that it knows a password, and the server proves that
 * it has the record of that password. Neither the password nor the record is sent. The proof also covers the
 * earlier messages of both sides, as channel binding (RFC 5802 §6), so they cannot be changed in transit. A
 * client that cannot verify the server's certificate also binds its proof to the TLS connection (RFC 9266),
 * as SCRAM-SHA-256-PLUS does.
 *
 * This file uses no sockets. Deriving a key from a password is slow, so the caller does it between two steps.
 *
 * Departs: a password is encoded as UTF-8 without the normalisation of RFC 4013. Attributes that are not in
 * the RFCs are refused, not ignored.
 */
import { CLUSTER_MEMBER_PRINCIPAL, type Principal } from './access.ts'
import { fromBase64, toBase64 } from './base64.ts'

/** The size of each SCRAM key, which is that of a SHA-256 hash. */
export const SCRAM_KEY_BYTES = 32

/** Cryptography that the runtime provides. */
export interface ScramCrypto {
  hmac(key: Uint8Array, data: Uint8Array): Uint8Array
  sha256(data: Uint8Array): Uint8Array
  /** Returns unpredictable bytes. */
  random(count: number): Uint8Array
  /** Compares in constant time, so that timing does not reveal where the two differ. */
  areEqual(one: Uint8Array, other: Uint8Array): boolean
}

/**
 * The record that a server stores for a password (RFC 5802 §3). It is enough to verify the password, but not
 * to log in.
 */
export interface ScramPasswordRecord {
  readonly salt: Uint8Array
  /** Iterations of PBKDF2. */
  readonly iterations: number
  readonly storedKey: Uint8Array
  readonly serverKey: Uint8Array
  /**
   * True if the password looked like a generated one when it was set, and so cannot be guessed. It is stored
   * because a proof does not reveal the password. Absent means that the password may be weak.
   */
  readonly isGenerated?: boolean | undefined
}

/** A valid password, and the principal of the peers that log in with it. */
export interface UserPassword extends ScramPasswordRecord {
  readonly principal: Principal
}

/**
 * A user's password, and the old one if it is kept. Both have the same salt and iterations, because a server
 * sends these before it knows which password the client has.
 */
export interface UserPasswords extends UserPassword {
  readonly old?: UserPassword | undefined
}

export function listPasswords(user: UserPasswords | null): readonly UserPassword[] {
  if (user === null) return []
  return user.old === undefined ? [user] : [user, user.old]
}

/** The outcome of a login, as the metrics count it. `busy` means that the password was not checked. */
export type LoginOutcome = 'accepted' | 'refused' | 'busy'

export interface UserDirectory {
  /**
   * Looks up a user's passwords. Returns null if there is no such user. The `principal` of a password is the
   * same object in every call, for as long as that password is valid.
   */
  find(name: string): UserPasswords | null
  /**
   * Whether the list of users has been loaded completely. If not, a login that is refused now may succeed
   * later. Default: true.
   */
  isComplete?(): boolean
  /**
   * Registers a callback for changes of a user. `grants` means that the user's rights have changed. `gone`
   * means that the user was removed, or that this principal's password is no longer valid.
   */
  onChange?(callback: (principal: Principal, change: 'grants' | 'gone') => void): () => void
}

/**
 * The fewest iterations that RFC 7677 §4 allows. They are enough for a secret of 256 random bits, which
 * cannot be guessed.
 */
export const PBKDF2_ITERATIONS_MIN = 4096
/** Most iterations that a client accepts, so that a fake server cannot keep the client busy. */
export const PBKDF2_ITERATIONS_MAX = 2_000_000
/**
 * The number of PBKDF2 iterations for passwords that people choose. A server also announces this number for
 * unknown user names. A client refuses a server that asks for fewer iterations. Otherwise a fake server could
 * ask for very few, and then cheaply guess the password from the client's proof.
 */
export const DEFAULT_PBKDF2_ITERATIONS = 100_000

/** The peer has violated SCRAM, or has failed to authenticate. */
export class ScramError extends Error {
  override readonly name = 'ScramError'
  /**
   * The kind of failure. The last two are error names of RFC 5802 §7.
   * - `malformed`: the peer's message breaks the protocol.
   * - `invalid-proof`: our password or the server's signature is wrong, or the connection is intercepted.
   * - `other-error`: the server has refused the login for another reason, so a later one may succeed.
   */
  readonly code: 'malformed' | 'invalid-proof' | 'other-error'

  constructor(code: ScramError['code'], message: string) {
    super(message)
    this.code = code
  }
}

const NONCE_BYTES = 18
const SALT_BYTES = 16
/**
 * A client without TLS begins its nonce with this prefix, which a server with TLS refuses. Otherwise:
 * 1. Ann types catenary:// by mistake, and an impostor answers.
 * 2. The impostor passes her messages on to a real server, over its own TLS connection.
 * 3. The login succeeds, and the impostor has her connection.
 */
const PLAIN_NONCE_PREFIX = 'plain.'

// The messages of RFC 5802 §7. A nonce is printable ASCII without a comma.
/** `n=<user>,r=<nonce>`, which follows the header. */
const CLIENT_FIRST = /^n=([^,]+),r=([\x21-\x2b\x2d-\x7e]{8,128})$/
/** `r=<nonce>,s=<salt>,i=<iterations>` */
const CHALLENGE = /^r=([\x21-\x2b\x2d-\x7e]+),s=([^,]+),i=([1-9]\d{0,9})$/
/** `c=<binding>,r=<nonce>,p=<proof>`. The first group is the part that the proof covers. */
const CLIENT_FINAL = /^(c=([^,]+),r=([^,]+)),p=([^,]+)$/

const encoder = new TextEncoder()
const utf8 = (text: string): Uint8Array => encoder.encode(text)

/** The data that a proof covers besides SCRAM's own messages. Without channel binding, both are null. */
interface Bindings {
  /**
   * Data that both sides have exchanged before the login, or null. The proof covers it (channel binding), so
   * the login fails if it was changed in transit.
   */
  readonly binding: Uint8Array | null
  /**
   * Bytes that only the two ends of this TLS connection share. If the client sets them, the server must have
   * the same bytes, so a man in the middle cannot pass the proof on. Default: null.
   */
  readonly tlsBinding?: Uint8Array | null
}

/** Returns the header of the first message. */
function headerOf({ binding, tlsBinding }: Bindings): string {
  if (binding === null) return 'n,,'
  return tlsBinding ? 'p=catenary-tls-exporter,,' : 'p=catenary-hellos,,'
}

/**
 * Returns the `c` (channel binding) attribute of the client's final SCRAM message: the header of its first
 * message and the binding data, in base64.
 */
const bindingText = (bindings: Bindings): string =>
  toBase64(
    Uint8Array.of(...utf8(headerOf(bindings)), ...(bindings.binding ?? []), ...(bindings.tlsBinding ?? [])),
  )

interface ScramOptions extends Bindings {
  readonly primitives: ScramCrypto
  /** Whether this side of the connection has TLS. If absent, `PLAIN_NONCE_PREFIX` is not used. */
  readonly isEncrypted?: boolean
  /** SCRAM's nonce. Only tests set it. Default: a random one. */
  readonly nonce?: string
}

/** Creates the record of a password from `salted`, the key that PBKDF2 has derived from it. */
export function createScramPasswordRecord(
  primitives: ScramCrypto,
  {
    salted,
    salt,
    iterations,
  }: Pick<ScramPasswordRecord, 'salt' | 'iterations'> & { readonly salted: Uint8Array },
): ScramPasswordRecord {
  const storedKey = primitives.sha256(primitives.hmac(salted, utf8('Client Key')))
  return { salt, iterations, storedKey, serverKey: primitives.hmac(salted, utf8('Server Key')) }
}

/**
 * The client side of SCRAM. The client sends `first`. `onChallenge` returns the parameters for deriving the
 * key, and `proof` uses that key. `onVerdict` returns if both sides are authenticated.
 *
 * @example
 * const client = new ScramClient({ primitives, user: 'ann', binding })
 * const { salt, iterations } = client.onChallenge(await ask(client.first))
 * client.onVerdict(await ask(client.proof(await derive(password, salt, iterations))))
 */
export class ScramClient {
  readonly first: string
  readonly #primitives: ScramCrypto
  readonly #bindingText: string
  readonly #nonce: string
  readonly #iterationsMin: number
  #challenge = ''
  #wholeNonce = ''
  #expectedSignature: Uint8Array | null = null

  /**
   * @param options.iterationsMin - a server that asks for fewer iterations gets no proof. Default:
   * `PBKDF2_ITERATIONS_MIN`.
   */
  constructor(options: ScramOptions & { readonly user: string; readonly iterationsMin?: number }) {
    const { primitives, nonce, user, iterationsMin = PBKDF2_ITERATIONS_MIN } = options
    this.#iterationsMin = iterationsMin
    this.#primitives = primitives
    this.#bindingText = bindingText(options)
    this.#nonce =
      nonce ??
      `${options.isEncrypted === false ? PLAIN_NONCE_PREFIX : ''}${toBase64(primitives.random(NONCE_BYTES))}`
    this.first = `${headerOf(options)}n=${toSaslName(user)},r=${this.#nonce}`
  }

  /**
   * @throws {ScramError} the text is not a challenge to our first message, or its iteration count is out of
   * range.
   */
  onChallenge(text: string): Pick<ScramPasswordRecord, 'salt' | 'iterations'> {
    throwIfRefusal(text)
    const [, nonce = '', saltText = '', count] = CHALLENGE.exec(text) ?? []
    const salt = fromBase64(saltText)
    if (salt === null || salt.length === 0) throw malformed('the server sent an invalid SCRAM challenge')
    if (!nonce.startsWith(this.#nonce) || nonce.length === this.#nonce.length)
      throw malformed('the SCRAM nonce does not match')
    const iterations = Number(count)
    if (iterations < this.#iterationsMin || iterations > PBKDF2_ITERATIONS_MAX)
      throw malformed(
        `the server asks for ${iterations} SCRAM iterations, but only ${this.#iterationsMin} to ${PBKDF2_ITERATIONS_MAX} are allowed: ` +
          'it is not a server of the cluster, or the password was stored by another program and has to be set again',
      )
    this.#challenge = text
    this.#wholeNonce = nonce
    return { salt, iterations }
  }

  /**
   * Returns the client's final message, which contains the proof.
   * @param salted - PBKDF2-HMAC-SHA-256 of the password, 32 bytes.
   */
  proof(salted: Uint8Array): string {
    const primitives = this.#primitives
    const clientKey = primitives.hmac(salted, utf8('Client Key'))
    const final = `c=${this.#bindingText},r=${this.#wholeNonce}`
    const message = utf8(`${withoutHeader(this.first)},${this.#challenge},${final}`)
    const signature = primitives.hmac(primitives.sha256(clientKey), message)
    this.#expectedSignature = primitives.hmac(primitives.hmac(salted, utf8('Server Key')), message)
    return `${final},p=${toBase64(xor(clientKey, signature))}`
  }

  /**
   * Verifies the server's last message.
   * @throws {ScramError} the server refuses us, or has failed to authenticate.
   */
  onVerdict(text: string): void {
    throwIfRefusal(text)
    const signature = fromBase64(/^v=(.+)$/.exec(text)?.[1] ?? '')
    const expected = this.#expectedSignature
    if (signature === null || expected === null)
      throw malformed('the server sent an invalid final SCRAM message')
    if (signature.length !== expected.length || !this.#primitives.areEqual(signature, expected))
      throw new ScramError(
        'invalid-proof',
        'the server’s SCRAM signature is wrong, so it may not be a server of this cluster',
      )
  }
}

/**
 * The server's decision. `text` is its final message to the client. `reason` continues a sentence that begins
 * with the client, and is not sent.
 */
export type ScramVerdict =
  | { readonly type: 'proved'; readonly principal: Principal; readonly text: string }
  | { readonly type: 'refused'; readonly code: ScramRefusalCode; readonly reason: string }

/** The error names of RFC 5802 §7 that a server sends. */
export type ScramRefusalCode = 'invalid-proof' | 'channel-bindings-dont-match' | 'other-error'

const INTERCEPTED_REASON =
  'sent a login that was made for another connection: something intercepts the connection'

/**
 * The server side of SCRAM. `onFirst` returns a challenge, and `onFinal` checks the proof. An unknown user
 * gets a challenge like any other user, but every proof fails.
 */
export class ScramServer {
  readonly #options: ScramOptions & { readonly users: UserDirectory; readonly unknownUsersKey: Uint8Array }
  #user = ''
  /** The record whose salt the challenge has named. */
  #record: ScramPasswordRecord | null = null
  #bindingText = ''
  /** The client's first message without its header. */
  #firstBare = ''
  #challenge = ''
  #wholeNonce = ''

  /**
   * @param options.unknownUsersKey - a secret from which fake salts for unknown user names are derived. All
   * servers of the cluster have the same one, so that they give the same answer for a name.
   */
  constructor(
    options: ScramOptions & { readonly users: UserDirectory; readonly unknownUsersKey: Uint8Array },
  ) {
    this.#options = options
  }

  /** The user name that the client has sent, or '' before its first message. */
  get user(): string {
    return this.#user
  }

  /**
   * @returns the challenge.
   * @throws {ScramError} the text is not a valid first message.
   */
  onFirst(text: string): string {
    const { primitives, binding, users, nonce } = this.#options
    // The client chooses whether to bind to TLS. The proof covers the header, so nobody can change that
    // choice.
    const usesAllOurBindings = text.startsWith(headerOf(this.#options))
    const bindings: Bindings = usesAllOurBindings ? this.#options : { binding, tlsBinding: null }
    const header = headerOf(bindings)
    this.#bindingText = bindingText(bindings)
    const [, name = '', clientNonce = ''] =
      CLIENT_FIRST.exec(text.startsWith(header) ? text.slice(header.length) : '') ?? []
    const user = fromSaslName(name)
    if (user === null || clientNonce === '') throw malformed('the first SCRAM message is malformed')
    this.#user = user
    const record = users.find(user)
    // Compute the fake password record, which only an unknown user needs, for known users too. Then the
    // timing does not reveal whether a user name exists.
    const fakeRecord = this.#createFakeRecord(user)
    this.#record = record ?? fakeRecord
    this.#firstBare = text.slice(header.length)
    this.#wholeNonce = `${clientNonce}${nonce ?? toBase64(primitives.random(NONCE_BYTES))}`
    const { salt, iterations } = this.#record
    this.#challenge = `r=${this.#wholeNonce},s=${toBase64(salt)},i=${iterations}`
    return this.#challenge
  }

  /**
   * Checks the client's proof against the passwords that are valid now.
   * @param options.onlyGenerated - whether a password that could be guessed counts as wrong. Default: false.
   * @throws {ScramError} the text is not a valid final message.
   */
  onFinal(text: string, { onlyGenerated = false } = {}): ScramVerdict {
    const { primitives, isEncrypted, users } = this.#options
    const record = this.#record
    const [, final = '', clientBinding, nonce, proofText = ''] = CLIENT_FINAL.exec(text) ?? []
    const proof = fromBase64(proofText)
    if (record === null || proof?.length !== record.storedKey.length)
      throw malformed('the final SCRAM message is malformed')
    if (nonce !== this.#wholeNonce) throw malformed('the SCRAM nonce does not match')
    const isRelayedFromPlain = isEncrypted === true && nonce.startsWith(PLAIN_NONCE_PREFIX)
    if (clientBinding !== this.#bindingText || isRelayedFromPlain)
      return { type: 'refused', code: 'channel-bindings-dont-match', reason: INTERCEPTED_REASON }
    const message = utf8(`${this.#firstBare},${this.#challenge},${final}`)
    const passwords = users.find(this.#user)
    if (passwords !== null && toBase64(passwords.salt) !== toBase64(record.salt))
      return { type: 'refused', code: 'other-error', reason: 'got another password during the login' }
    // Always make two comparisons, so that the timing does not reveal how many passwords a name has.
    const [proved] = [passwords, passwords?.old].filter((password) => {
      const { storedKey, isGenerated } = password ?? record
      const clientKey = xor(proof, primitives.hmac(storedKey, message))
      const isRight = primitives.areEqual(primitives.sha256(clientKey), storedKey)
      const exists = password !== null && password !== undefined
      return exists && (isGenerated || !onlyGenerated) && isRight
    })
    if (!proved)
      return {
        type: 'refused',
        code: 'invalid-proof',
        reason: 'failed to log in: wrong user name or password',
      }
    const { principal, serverKey } = proved
    return { type: 'proved', principal, text: `v=${toBase64(primitives.hmac(serverKey, message))}` }
  }

  /**
   * Creates a fake record for an unknown name. It is the same each time, so that the name looks like a known
   * one. No password matches it.
   */
  #createFakeRecord(user: string): ScramPasswordRecord {
    const { primitives, unknownUsersKey } = this.#options
    const derive = (label: string) => primitives.hmac(unknownUsersKey, utf8(`${label} ${user}`))
    const salt = derive('salt').slice(0, SALT_BYTES)
    return {
      salt,
      iterations: DEFAULT_PBKDF2_ITERATIONS,
      storedKey: derive('stored'),
      serverKey: derive('server'),
    }
  }
}

/** Returns the text for a client that is refused. */
export const loginRefusalMessage = (code: ScramRefusalCode): string => `e=${code}`

function throwIfRefusal(text: string): void {
  const code = /^e=([a-z-]+)$/.exec(text)?.[1]
  if (code === 'invalid-proof') throw new ScramError('invalid-proof', 'wrong user name or password')
  if (code === 'channel-bindings-dont-match')
    throw new ScramError(
      'invalid-proof',
      'something intercepts the connection. If that is a TLS proxy, give its CA',
    )
  if (code !== undefined)
    throw new ScramError(
      'other-error',
      'the server takes no logins at the moment, because it is starting or has had too many wrong ones',
    )
}

const malformed = (message: string) => new ScramError('malformed', message)

/** Returns the first message without its header. */
const withoutHeader = (first: string): string => first.slice(first.indexOf(',,') + 2)

const xor = (one: Uint8Array, other: Uint8Array): Uint8Array => one.map((byte, at) => byte ^ (other[at] ?? 0))

const toSaslName = (name: string): string => name.replaceAll('=', '=3D').replaceAll(',', '=2C')

function fromSaslName(text: string): string | null {
  const name = text.replaceAll('=2C', ',').replaceAll('=3D', '=')
  return toSaslName(name) === text && text !== '' ? name : null
}

/**
 * Whether a name exists, so that a log may show it. Any other name may be a password that was typed in the
 * wrong place.
 */
export const isKnownUserName = (users: UserDirectory, name: string): boolean =>
  name === CLUSTER_MEMBER_PRINCIPAL.name || users.find(name) !== null

/** Names the user of a failed login, for a log. */
export const describeClaimedUser = (users: UserDirectory, name: string): string =>
  isKnownUserName(users, name) ? `user "${name}"` : 'an unknown user'
