/**
 * Checks names and passwords that arrive in plain text (AUTH of Redis, HTTP Basic). A right password is
 * accepted at once, and a wrong one refused after a second. A check takes tens of milliseconds of processor
 * time, so few run at a time. Their order decides who can log in while others guess: the network with the
 * fewest wrong logins comes first. A user with an address of their own therefore waits for at most one check
 * of each other address, however many there are and however often they try.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { MEMBER, type Principal } from '../../protocol/access.ts'
import type { UserDirectory } from '../../protocol/scram.ts'
import { networkOf } from '../../transport/address-counts.ts'
import type { Logger } from '../logger.ts'
import { isPasswordOf, NOBODYS_RECORD } from './passwords.ts'

/** Time from a login to its refusal. It is the same for a name that does not exist. */
const REFUSAL_MS = 1_000
/**
 * Unanswered logins of one network. Passwords that were right before are accepted at once and do not count.
 */
const PENDING_PER_NETWORK_MAX = 16
/** Checks at a time. Each occupies one of four threads, and the disk needs the others. */
const CHECKS_MAX = 2
/**
 * Networks whose wrong logins are remembered. The one whose last wrong login is the oldest is forgotten
 * first.
 */
const WRONG_NETWORKS_MAX = 10_000
/** Longest name in the log. */
const NAME_SHOWN = 64
const PASSWORD_LENGTH_MAX = 1024

export interface Claim {
  readonly name: string
  readonly password: string
  /** The address without the port. */
  readonly remote: string
  /** The listener, for the log. */
  readonly listener: 'redis' | 'http'
}

/**
 * `busy`: the password was not checked, because too many logins of that network wait, or because this process
 * does not know its users yet.
 */
export type LoginResult = Principal | 'refused' | 'busy'

interface LoginsOptions {
  readonly users: UserDirectory
  /** The password of the user `member`, as which processes of the cluster log in. */
  readonly memberPassword: string
  readonly logger: Logger
  /** Default: 1000. */
  readonly refusalMs?: number
}

/** A login that waits for its check. */
interface WaitingLogin {
  /** Number of wrong logins of its network, and of waiting ones before this one. */
  readonly rank: number
  readonly begin: () => void
}

export class Logins {
  readonly #options: LoginsOptions
  /** Key for fingerprints of passwords, which are useless outside of this process. */
  readonly #key = randomBytes(32)
  readonly #verified = new WeakMap<Principal, Buffer>()
  readonly #member: Buffer
  /**
   * Checks in progress. A client may open many connections at a time, and its password is checked once for
   * each network.
   */
  readonly #underWay = new Map<string, Promise<LoginResult>>()
  /** Unanswered logins by network. */
  readonly #pending = new Map<string, number>()
  /** Wrong logins since the last right one, by network. */
  readonly #wrong = new Map<string, number>()
  /**
   * Waiting logins, the newest last. The listeners limit their number: they limit connections without a
   * login.
   */
  readonly #waitingLogins: WaitingLogin[] = []
  #checks = 0

  constructor(options: LoginsOptions) {
    this.#options = options
    this.#member = this.#fingerprint(MEMBER.name, options.memberPassword)
  }

  /** Checks a login. It never rejects. A refusal takes a second. */
  async check(claim: Claim): Promise<LoginResult> {
    const { name, password, remote } = claim
    const { users } = this.#options
    const fingerprint = this.#fingerprint(name, password)
    const known = this.#known(name, fingerprint)
    if (known !== null) return known
    const network = networkOf(remote)
    const key = `${network} ${fingerprint.toString('base64')}`
    const same = this.#underWay.get(key)
    if (same !== undefined) return same
    const pending = this.#pending.get(network) ?? 0
    if (pending >= PENDING_PER_NETWORK_MAX) return 'busy'
    if (users.isComplete?.() === false && users.find(name) === null) return 'busy'
    this.#pending.set(network, pending + 1)
    const verified = this.#verify(claim, fingerprint, (this.#wrong.get(network) ?? 0) + pending)
    this.#underWay.set(key, verified)
    try {
      return await verified
    } finally {
      this.#underWay.delete(key)
      const left = (this.#pending.get(network) ?? 1) - 1
      if (left === 0) this.#pending.delete(network)
      else this.#pending.set(network, left)
    }
  }

  #known(name: string, fingerprint: Buffer): Principal | null {
    if (name === MEMBER.name) return timingSafeEqual(fingerprint, this.#member) ? MEMBER : null
    const principal = this.#options.users.find(name)?.principal
    const verified = principal === undefined ? undefined : this.#verified.get(principal)
    return verified !== undefined && timingSafeEqual(fingerprint, verified) ? (principal ?? null) : null
  }

  async #verify(claim: Claim, fingerprint: Buffer, rank: number): Promise<LoginResult> {
    const begunMs = performance.now()
    const network = networkOf(claim.remote)
    const found = this.#options.users.find(claim.name)
    await this.#waitForCheck(rank)
    const principal = await this.#derive(claim, found).finally(() => this.#endCheck())
    const wrong = this.#wrong.get(network) ?? 0
    this.#wrong.delete(network)
    if (principal !== null) {
      this.#verified.set(principal, fingerprint)
      return principal
    }
    this.#wrong.set(network, wrong + 1)
    const [oldest] = this.#wrong.keys()
    if (this.#wrong.size > WRONG_NETWORKS_MAX && oldest !== undefined) this.#wrong.delete(oldest)
    const { logger, refusalMs = REFUSAL_MS } = this.#options
    const { name, remote, listener } = claim
    logger.warn(
      { user: name.slice(0, NAME_SHOWN), remote, listener },
      'login refused: no such user, or not his password',
    )
    await sleep(Math.max(0, refusalMs - (performance.now() - begunMs)), undefined, { ref: false })
    return 'refused'
  }

  /** Resolves when the check may begin. */
  #waitForCheck(rank: number): Promise<void> {
    return new Promise((begin) => {
      this.#waitingLogins.push({ rank, begin })
      this.#beginNextCheck()
    })
  }

  #endCheck(): void {
    this.#checks--
    this.#beginNextCheck()
  }

  /**
   * Lets the next login begin. Among equal ranks the newest comes first, so that a crowd before it does not
   * delay it.
   */
  #beginNextCheck(): void {
    if (this.#checks >= CHECKS_MAX || this.#waitingLogins.length === 0) return
    let first = this.#waitingLogins.length - 1
    for (let i = first - 1; i >= 0; i--)
      if ((this.#waitingLogins[i]?.rank ?? 0) < (this.#waitingLogins[first]?.rank ?? 0)) first = i
    const [login] = this.#waitingLogins.splice(first, 1)
    this.#checks++
    login?.begin()
  }

  async #derive(
    { name, password }: Claim,
    found: ReturnType<UserDirectory['find']>,
  ): Promise<Principal | null> {
    // Check a password for unknown names, too, so that both cases take the same time.
    const isRight = await isPasswordOf(found ?? NOBODYS_RECORD, password.slice(0, PASSWORD_LENGTH_MAX))
    if (found === null || password.length > PASSWORD_LENGTH_MAX || !isRight) return null
    // The user may have been removed meanwhile.
    return this.#options.users.find(name)?.principal === found.principal ? found.principal : null
  }

  #fingerprint(name: string, password: string): Buffer {
    return createHmac('sha256', this.#key)
      .update(JSON.stringify([name, password]))
      .digest()
  }
}
