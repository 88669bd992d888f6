/**
 * Checks names and passwords that arrive in plain text (Redis AUTH, HTTP Basic). A correct password is
 * accepted without delay, and a wrong one is refused after a second. A check takes tens of milliseconds of
 * CPU time, so only a few run at a time. Logins from the client network with the fewest failures are checked
 * first, so that password guessing cannot lock users out. A user who does not share an address with an
 * attacker waits for at most one check per other address.
 *
 * A wrong password takes one of its network's slots for that second. While all are taken, no password that
 * could be guessed is compared with anything, not even with a remembered one. Otherwise the quick answer to
 * the right one would let an attacker guess without a limit.
 */

import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { CLUSTER_MEMBER_PRINCIPAL, type Principal } from '../../protocol/access.ts'
import { hasGeneratedForm } from '../../protocol/generated-password.ts'
import type { UserDirectory } from '../../protocol/scram.ts'
import { connectionLimitKeyOfAddress } from '../../transport/per-address-limiter.ts'
import { createClosedConnectionLogger } from '../closed-connection-logger.ts'
import type { Logger } from '../logger.ts'
import { DUMMY_PASSWORD_RECORD, verifyPassword } from './passwords.ts'
import type { AdminLoginTickets } from './tickets.ts'

/**
 * A failed login is answered only after this time. The delay is the same for a wrong password and for an
 * unknown user name.
 */
const REFUSAL_MS = 1_000
/**
 * Maximum number of distinct pending logins from one network (an IPv4 address or an IPv6 subnet). Passwords
 * of the generated form have as many slots of their own, so guesses at a weak password do not keep them out.
 */
const PENDING_PER_NETWORK_MAX = 16
/**
 * Maximum number of passwords that are hashed at the same time. Each hash occupies one of Node's four pool
 * threads, and disk I/O needs the others.
 */
const CHECKS_MAX = 2
/**
 * Maximum number of networks whose failed logins are remembered. The network with the oldest last failure is
 * forgotten first.
 */
const FAILED_NETWORKS_MAX = 10_000
/** A user name is cut to this length in the log. */
const QUOTED_NAME_LENGTH_MAX = 64
const PASSWORD_LENGTH_MAX = 1024
const REFUSED = 'login refused: wrong user name or password'
const UNCHECKED = 'login not checked: too many logins from this address are pending'

export interface LoginAttempt {
  readonly name: string
  readonly password: string
  /** The address without the port. */
  readonly remote: string
  /** The listener, for the log. */
  readonly listener: 'redis' | 'http'
}

/**
 * The logged-in user, or why the login failed. `busy` means that the password was not checked: too many
 * logins from that client's network are waiting, or this process has not loaded the users yet.
 */
export type LoginResult = Principal | 'refused' | 'busy'

interface LoginsOptions {
  readonly users: UserDirectory
  /** The password of the user `member`, which the cluster's processes use to log in. */
  readonly memberPassword: string
  /** Checks the tickets that the http listener accepts instead of passwords. Default: none are accepted. */
  readonly tickets?: AdminLoginTickets
  readonly logger: Logger
  /** Delay before a login is refused. Default: 1000. */
  readonly refusalMs?: number
}

/** A login that waits for its check. */
interface WaitingLogin {
  /**
   * Priority of this login; lower is served first. It is the number of failed and pending logins from the
   * client's network, so password guessers wait longest.
   */
  readonly rank: number
  readonly begin: () => void
}

export class LoginChecker {
  readonly #options: LoginsOptions
  /**
   * Random key for the fingerprints, the fast hashes by which we recognise a password that was already checked.
   * It makes the hashes useless outside this process.
   */
  readonly #fingerprintKey = randomBytes(32)
  readonly #verified = new WeakMap<Principal, Buffer>()
  readonly #memberFingerprint: Buffer
  /**
   * Checks in progress, by network and password. If a client opens many connections at once, they share one
   * check.
   */
  readonly #checksInProgress = new Map<string, Promise<LoginResult>>()
  /** Unanswered logins by network and form of the password. */
  readonly #pendingCounts = new Map<string, number>()
  /** Failed logins since the last successful one, by network. */
  readonly #failureCounts = new Map<string, number>()
  /**
   * Waiting logins, the newest last. Their number is bounded, because the listeners limit unauthenticated
   * connections.
   */
  readonly #waitingLogins: WaitingLogin[] = []
  readonly #logRepeated: (remote: string, reason: string) => void
  readonly #logUnchecked: (remote: string, reason: string) => void
  #runningHashCount = 0

  constructor(options: LoginsOptions) {
    this.#options = options
    this.#memberFingerprint = this.#fingerprint(CLUSTER_MEMBER_PRINCIPAL.name, options.memberPassword)
    this.#logRepeated = createClosedConnectionLogger(options.logger, REFUSED, 1)
    this.#logUnchecked = createClosedConnectionLogger(options.logger, UNCHECKED, 1)
  }

  /** Checks a login. It never rejects. A refusal takes a second. */
  async check(attempt: LoginAttempt): Promise<LoginResult> {
    const { name, password, remote } = attempt
    const { users, tickets } = this.#options
    const holder = attempt.listener === 'http' ? tickets?.holderOf({ user: name, password }) : null
    if (holder) return holder
    const fingerprint = this.#fingerprint(name, password)
    const network = connectionLimitKeyOfAddress(remote)
    const isGenerated = hasGeneratedForm(password)
    const quotaKey = isGenerated ? `${network} generated` : network
    const pending = this.#pendingCounts.get(quotaKey) ?? 0
    const isOverLimit = pending >= PENDING_PER_NETWORK_MAX
    const isUnguessable = isGenerated || name === CLUSTER_MEMBER_PRINCIPAL.name
    const known = isUnguessable || !isOverLimit ? this.#findByFingerprint(name, fingerprint) : null
    if (known !== null) return known
    const key = `${network} ${fingerprint.toString('base64')}`
    const sharedCheck = this.#checksInProgress.get(key)
    if (sharedCheck !== undefined) {
      if ((await sharedCheck) === 'refused') this.#logRepeated(remote, describeAttempt(attempt))
      return sharedCheck
    }
    if (isOverLimit) {
      this.#logUnchecked(remote, describeAttempt(attempt))
      return 'busy'
    }
    if (users.isComplete?.() === false && users.find(name) === null) return 'busy'
    this.#pendingCounts.set(quotaKey, pending + 1)
    const verified = this.#verify(attempt, fingerprint, (this.#failureCounts.get(network) ?? 0) + pending)
    this.#checksInProgress.set(key, verified)
    try {
      return await verified
    } finally {
      this.#checksInProgress.delete(key)
      const left = (this.#pendingCounts.get(quotaKey) ?? 1) - 1
      if (left === 0) this.#pendingCounts.delete(quotaKey)
      else this.#pendingCounts.set(quotaKey, left)
    }
  }

  #findByFingerprint(name: string, fingerprint: Buffer): Principal | null {
    if (name === CLUSTER_MEMBER_PRINCIPAL.name)
      return timingSafeEqual(fingerprint, this.#memberFingerprint) ? CLUSTER_MEMBER_PRINCIPAL : null
    const principal = this.#options.users.find(name)?.principal
    const verified = principal === undefined ? undefined : this.#verified.get(principal)
    return verified !== undefined && timingSafeEqual(fingerprint, verified) ? (principal ?? null) : null
  }

  async #verify(attempt: LoginAttempt, fingerprint: Buffer, rank: number): Promise<LoginResult> {
    const begunMs = performance.now()
    const network = connectionLimitKeyOfAddress(attempt.remote)
    const found = this.#options.users.find(attempt.name)
    await this.#waitForCheck(rank)
    const principal = await this.#checkPassword(attempt, found).finally(() => this.#endCheck())
    const failureCount = this.#failureCounts.get(network) ?? 0
    this.#failureCounts.delete(network)
    if (principal !== null) {
      this.#verified.set(principal, fingerprint)
      return principal
    }
    this.#failureCounts.set(network, failureCount + 1)
    const [oldest] = this.#failureCounts.keys()
    if (this.#failureCounts.size > FAILED_NETWORKS_MAX && oldest !== undefined)
      this.#failureCounts.delete(oldest)
    const { logger, refusalMs = REFUSAL_MS } = this.#options
    const { name, remote, listener } = attempt
    logger.warn({ user: name.slice(0, QUOTED_NAME_LENGTH_MAX), remote, listener }, REFUSED)
    await sleep(Math.max(0, refusalMs - (performance.now() - begunMs)), undefined, { ref: false })
    return 'refused'
  }

  /**
   * Resolves when this login may have its password hashed. Only a few hashes run at a time, and a lower
   * `rank` goes first.
   */
  #waitForCheck(rank: number): Promise<void> {
    return new Promise((begin) => {
      this.#waitingLogins.push({ rank, begin })
      this.#beginNextCheck()
    })
  }

  #endCheck(): void {
    this.#runningHashCount--
    this.#beginNextCheck()
  }

  /**
   * Starts the password check of the waiting login with the lowest `rank`: the one whose network has the
   * fewest failed and pending logins. On a tie the newest goes first, so that a backlog of older attempts
   * does not delay it.
   */
  #beginNextCheck(): void {
    if (this.#runningHashCount >= CHECKS_MAX || this.#waitingLogins.length === 0) return
    let first = this.#waitingLogins.length - 1
    for (let i = first - 1; i >= 0; i--)
      if ((this.#waitingLogins[i]?.rank ?? 0) < (this.#waitingLogins[first]?.rank ?? 0)) first = i
    const [login] = this.#waitingLogins.splice(first, 1)
    this.#runningHashCount++
    login?.begin()
  }

  async #checkPassword(
    { name, password }: LoginAttempt,
    found: ReturnType<UserDirectory['find']>,
  ): Promise<Principal | null> {
    // Hash the password even if the user does not exist. Otherwise the response time would reveal which names
    // exist.
    const isRight = await verifyPassword(
      found ?? DUMMY_PASSWORD_RECORD,
      password.slice(0, PASSWORD_LENGTH_MAX),
    )
    if (found === null || password.length > PASSWORD_LENGTH_MAX || !isRight) return null
    // The user may have been removed meanwhile.
    return this.#options.users.find(name)?.principal === found.principal ? found.principal : null
  }

  #fingerprint(name: string, password: string): Buffer {
    return createHmac('sha256', this.#fingerprintKey)
      .update(JSON.stringify([name, password]))
      .digest()
  }
}

const describeAttempt = ({ name, listener }: LoginAttempt): string =>
  `user ${JSON.stringify(name.slice(0, QUOTED_NAME_LENGTH_MAX))} at the ${listener} port`
