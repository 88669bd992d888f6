/**
 * Checks names and passwords that arrive in plain text (Redis AUTH, HTTP Basic). A correct password is
 * accepted without delay, and a wrong one is refused after a second. A check takes tens of milliseconds of
 * CPU time, so only a few run at a time. Logins from the client network with the fewest failures are checked
 * first, so that password guessing cannot lock users out. A user who does not share an address with an
 * attacker waits for at most one check per other address.
 *
 * Each network has a few login slots for pending logins, and a wrong password occupies one until it is
 * refused. While all are taken, a guessable password is not even compared with the remembered correct ones.
 * Otherwise an attacker could guess without a limit, and recognise the right guess by its quick answer.
 */

import { hash as hashOnce, randomBytes, timingSafeEqual } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { CLUSTER_MEMBER_PRINCIPAL, type Principal } from '../../protocol/access.ts'
import { forgetOldest } from '../../protocol/forget-oldest.ts'
import { hasGeneratedForm } from '../../protocol/generated-password.ts'
import {
  describeClaimedUser,
  isKnownUserName,
  type LoginOutcome,
  listPasswords,
  type UserDirectory,
} from '../../protocol/scram.ts'
import { networkOfAddress } from '../../transport/per-address-limiter.ts'
import { createClosedConnectionLogger } from '../closed-connection-logger.ts'
import type { Logger } from '../logger.ts'
import { PasswordHasher } from './password-hasher.ts'
import { DUMMY_PASSWORD_RECORD, isSamePassword } from './passwords.ts'
import type { LoginTickets } from './tickets.ts'

/**
 * A failed login is answered only after this time. The delay is the same for a wrong password and for an
 * unknown user name.
 */
const REFUSAL_MS = 1_000
/**
 * Maximum number of distinct pending logins from one network (an IPv4 address or an IPv6 subnet). Passwords
 * that look generated have a second quota of this size, so guesses at a weak password cannot block them.
 */
const PENDING_PER_NETWORK_MAX = 16
/**
 * Maximum number of networks whose failed logins are remembered. The network with the oldest last failure is
 * forgotten first.
 */
const FAILED_NETWORKS_MAX = 10_000
/** A longer password is refused, after the usual time for a check. */
const PASSWORD_LENGTH_MAX = 1024
/** The rate limit for warnings that a client can cause without waiting for a check of its own. */
const WARNINGS_PER_SECOND = 1
const REFUSED_WARNING = 'login refused: wrong user name or password'
const UNCHECKED_WARNING = 'login not checked: too many logins from this address are pending'

export interface LoginAttempt {
  readonly name: string
  readonly password: string
  /** The address without the port. */
  readonly remote: string
  /** The listener, for the log. */
  readonly listener: 'redis' | 'http'
  /** Whether the caller no longer waits for the answer. Default: it waits. */
  readonly hasLeft?: (() => boolean) | undefined
}

/**
 * The logged-in user, or why the login failed. `busy` means that the password was not checked: too many
 * logins from that client's network are waiting, this process has not loaded the users yet, or the caller
 * has left.
 */
export type LoginResult = Principal | 'refused' | 'busy'

interface LoginCheckerOptions {
  readonly users: UserDirectory
  /** The password of the user `member`, which the cluster's processes use to log in. */
  readonly memberPassword: string
  /** Checks the tickets that the http listener accepts instead of passwords. Default: none are accepted. */
  readonly tickets?: LoginTickets
  readonly logger: Logger
  /** Delay before a login is refused. Default: 1000. */
  readonly refusalMs?: number
  readonly onLogin?: (listener: LoginAttempt['listener'], outcome: LoginOutcome) => void
  /** Default: a hasher of its own. */
  readonly hasher?: PasswordHasher
}

/** A login that has a login slot of its network. */
interface PendingLogin {
  readonly attempt: LoginAttempt
  readonly fingerprint: Buffer
  readonly network: string
  /** The number of failed and pending logins from that network. Lower ranks are checked first. */
  readonly rank: number
  /** Whether it shares its slot with an earlier attempt that has the same name and password. */
  readonly isRepeat: boolean
}

export class LoginChecker {
  readonly #options: LoginCheckerOptions
  /**
   * Random key for the fingerprints, the fast hashes by which we recognise a password that was already checked.
   * It makes the hashes useless outside this process.
   */
  readonly #fingerprintKey = randomBytes(32).toString('base64')
  /** The fingerprint of the last correct login of each principal. */
  readonly #verified = new WeakMap<Principal, Buffer>()
  readonly #memberFingerprint: Buffer
  readonly #hasher: PasswordHasher
  /**
   * The taken login slots of each quota. Attempts with the same fingerprint share one. The inner map counts
   * the unanswered attempts of each fingerprint.
   */
  readonly #loginSlots = new Map<string, Map<string, number>>()
  /** Failed logins since the last successful one, by network. */
  readonly #failureCounts = new Map<string, number>()
  readonly #logRepeated: (remote: string, reason: string) => void
  readonly #logUnchecked: (remote: string, reason: string) => void

  constructor(options: LoginCheckerOptions) {
    this.#options = options
    this.#hasher = options.hasher ?? new PasswordHasher()
    this.#memberFingerprint = this.#fingerprint(CLUSTER_MEMBER_PRINCIPAL.name, options.memberPassword)
    this.#logRepeated = createClosedConnectionLogger(options.logger, REFUSED_WARNING, WARNINGS_PER_SECOND)
    this.#logUnchecked = createClosedConnectionLogger(options.logger, UNCHECKED_WARNING, WARNINGS_PER_SECOND)
  }

  get users(): UserDirectory {
    return this.#options.users
  }

  /** Checks a login. It never rejects. A refusal takes a second. */
  async check(attempt: LoginAttempt): Promise<LoginResult> {
    const result = await this.#checkWithinLimit(attempt)
    this.#options.onLogin?.(attempt.listener, typeof result === 'string' ? result : 'accepted')
    return result
  }

  async #checkWithinLimit(attempt: LoginAttempt): Promise<LoginResult> {
    const { name, password, remote } = attempt
    const { users, tickets } = this.#options
    const fingerprint = this.#fingerprint(name, password)
    const network = networkOfAddress(remote)
    const hasFreeSlot = (this.#loginSlots.get(network)?.size ?? 0) < PENDING_PER_NETWORK_MAX
    // Beyond the limit, only a password that cannot be guessed is compared with the remembered ones.
    const mayCompare = hasFreeSlot || hasGeneratedForm(password) || name === CLUSTER_MEMBER_PRINCIPAL.name
    const known = mayCompare ? this.#findByFingerprint(name, fingerprint) : null
    if (known !== null) return known
    // A ticket cannot be guessed, so it is also accepted beyond the limit.
    const holder = attempt.listener === 'http' ? tickets?.holderOf({ user: name, password }) : null
    if (holder) return holder
    const quotaKey = hasGeneratedForm(password) ? `${network} generated` : network
    const slots = this.#loginSlots.get(quotaKey) ?? new Map<string, number>()
    const isOverLimit = slots.size >= PENDING_PER_NETWORK_MAX
    const isRepeat = mayCompare && slots.has(fingerprint.toString('base64'))
    if (isOverLimit && !isRepeat) {
      this.#logUnchecked(remote, this.#describe(attempt))
      return 'busy'
    }
    if (users.isComplete?.() === false && users.find(name) === null) return 'busy'
    const rank = (this.#failureCounts.get(network) ?? 0) + slots.size
    return this.#verifyInSlot(quotaKey, { attempt, fingerprint, network, rank, isRepeat })
  }

  /** Verifies a login, and holds one of the slots of `quotaKey` until it is answered. */
  async #verifyInSlot(quotaKey: string, login: PendingLogin): Promise<LoginResult> {
    const slots = this.#loginSlots.get(quotaKey) ?? new Map<string, number>()
    const slot = login.fingerprint.toString('base64')
    slots.set(slot, (slots.get(slot) ?? 0) + 1)
    this.#loginSlots.set(quotaKey, slots)
    const result = await this.#verify(login)
    const unanswered = (slots.get(slot) ?? 1) - 1
    if (unanswered > 0) slots.set(slot, unanswered)
    else slots.delete(slot)
    if (slots.size === 0) this.#loginSlots.delete(quotaKey)
    return result
  }

  #findByFingerprint(name: string, fingerprint: Buffer): Principal | null {
    if (name === CLUSTER_MEMBER_PRINCIPAL.name)
      return timingSafeEqual(fingerprint, this.#memberFingerprint) ? CLUSTER_MEMBER_PRINCIPAL : null
    for (const { principal } of listPasswords(this.#options.users.find(name))) {
      const verified = this.#verified.get(principal)
      if (verified !== undefined && timingSafeEqual(fingerprint, verified)) return principal
    }
    return null
  }

  async #verify(login: PendingLogin): Promise<LoginResult> {
    const begunMs = performance.now()
    const result = await this.#checkPassword(login)
    if (typeof result !== 'string') {
      this.#failureCounts.delete(login.network)
      this.#verified.set(result, login.fingerprint)
      return result
    }
    if (result === 'refused') this.#noteFailure(login)
    // Hold the slot even if the caller has left. The lack of a quick answer has already told that caller
    // that its guess is not a remembered password.
    const { refusalMs = REFUSAL_MS } = this.#options
    await sleep(Math.max(0, refusalMs - (performance.now() - begunMs)), undefined, { ref: false })
    return result
  }

  async #checkPassword({ attempt, fingerprint, rank }: PendingLogin): Promise<LoginResult> {
    const { name, password, hasLeft = () => false } = attempt
    const { users } = this.#options
    const found = users.find(name)
    // Hash the password even if the user does not exist. Otherwise the response time would reveal which names
    // exist.
    const { salt, iterations } = found ?? DUMMY_PASSWORD_RECORD
    const hash = await this.#hasher.hash({
      password: password.slice(0, PASSWORD_LENGTH_MAX),
      fingerprint: fingerprint.toString('base64'),
      salt,
      iterations,
      rank,
      hasLeft,
    })
    if (hash === null) return 'busy'
    const principal = listPasswords(found).find((record) => isSamePassword(record, hash))?.principal
    if (principal === undefined || password.length > PASSWORD_LENGTH_MAX) return 'refused'
    // The user's passwords may have changed while the hash was computed.
    const isStillValid = listPasswords(users.find(name)).some((valid) => valid.principal === principal)
    return isStillValid ? principal : 'refused'
  }

  #noteFailure({ attempt, network, isRepeat }: PendingLogin): void {
    const { name, remote, listener } = attempt
    if (isRepeat) return this.#logRepeated(remote, this.#describe(attempt))
    const failureCount = this.#failureCounts.get(network) ?? 0
    this.#failureCounts.delete(network) // this makes it the newest entry
    this.#failureCounts.set(network, failureCount + 1)
    forgetOldest(this.#failureCounts, FAILED_NETWORKS_MAX)
    this.#options.logger.warn(
      { ...(isKnownUserName(this.users, name) && { user: name }), remote, listener },
      REFUSED_WARNING,
    )
  }

  #describe({ name, listener }: LoginAttempt): string {
    return `${describeClaimedUser(this.users, name)} at the ${listener} port`
  }

  /**
   * Hashes a login with the secret key. Every HTTP request needs this, and an HMAC is too slow to set up.
   * A length extension attack is impossible anyway, because no fingerprint leaves this process.
   */
  #fingerprint(name: string, password: string): Buffer {
    return hashOnce('sha256', this.#fingerprintKey + JSON.stringify([name, password]), 'buffer')
  }
}
