/**
 * Keeps clients from delaying the writes of others again and again. A write waits until the delegations of
 * its keys have been returned. The time beyond a client's usual round trip is *overdue*, and is counted
 * twice:
 * - A connection with too much of it gets no delegations for a while. That costs no other client anything.
 * - A user could avoid that with ever new connections. So a user whose connections are overdue for much of
 *   the time gets no delegations on new connections. Ordinary client crashes stay far below that limit.
 */
import type { EndedRecall } from '../../../chain/extensions/client-caches/cache-events.ts'
import { type Principal, sessionOwnerName } from '../../../protocol/access.ts'
import type { CacheRefusal } from '../../../protocol/commands.ts'

/** A return is in time within twice the connection's round trip, plus this margin. */
const MARGIN_MS = 20
/** The longest round trip that is believed. It is enough for any distance on earth. */
const ROUND_TRIP_MS_MAX = 300
/** The weight of the newest sample in the smoothed round trip. */
const ROUND_TRIP_GAIN = 1 / 8
/**
 * The limits on overdue time. `share` is the fraction of all time that may be overdue in the long run.
 * `delegations` is the allowed burst, in lengths of a delegation. So a single stall of a client is tolerated.
 */
const CONNECTION_LIMIT = { share: 0.1, delegations: 1 } as const
const USER_LIMIT = { share: 0.2, delegations: 5, pauseMs: 60_000 } as const
/**
 * A connection that has cached for `afterMs` counts less against its user, because it has probably just died
 * in a deployment. A user who was paused gets that allowance back after `forgivenMs`.
 */
const OLD_CONNECTION = { afterMs: 5_000, weight: 0.25, forgivenMs: 600_000 } as const
/** A connection is forgotten after this time without a request for a delegation. */
const FORGET_AFTER_MS = 30_000

interface User {
  readonly name: string
  readonly overdue: OverdueTime
  pausedUntilMs: number
  /** Whether the pause covers existing connections, too. It does if the limit is reached during a pause. */
  isWhollyPaused: boolean
}

interface Connection {
  readonly user: User
  readonly overdue: OverdueTime
  readonly beganAtMs: number
  askedAtMs: number
  /** The smoothed time that its returns have taken, or null before the first. */
  roundTripMs: number | null
}

export class SlowHolders {
  readonly #delegationMs: number
  readonly #nowMs: () => number
  readonly #onPause: (user: string) => void
  readonly #users = new Map<string, User>()
  /** The connections that have had a delegation, ordered by their last request. They may have ended. */
  readonly #connections = new Map<string, Connection>()

  constructor(options: { delegationMs: number; nowMs(): number; onPause(user: string): void }) {
    this.#delegationMs = options.delegationMs
    this.#nowMs = options.nowMs
    this.#onPause = options.onPause
  }

  /** The names of the users whose new connections get no delegations now. */
  get pausedUsers(): string[] {
    const nowMs = this.#nowMs()
    return [...this.#users.values()].flatMap(({ name, pausedUntilMs }) => (nowMs < pausedUntilMs ? name : []))
  }

  /** Returns why a client may not get a delegation now. If it may, it is remembered as a possible holder. */
  refusalOf(principal: Principal, client: string): CacheRefusal | null {
    if (this.isOfOtherUser(principal, client)) return 'late-connection'
    const nowMs = this.#nowMs()
    for (const [name, { askedAtMs }] of this.#connections) {
      if (nowMs - askedAtMs < FORGET_AFTER_MS) break
      this.#connections.delete(name)
    }
    const user = this.#userOf(principal)
    const known = this.#connections.get(client)
    if (nowMs < user.pausedUntilMs && (known?.user !== user || user.isWhollyPaused)) return 'late-user'
    const connection = known?.user === user ? known : this.#newConnection(user, nowMs)
    connection.askedAtMs = nowMs
    this.#connections.delete(client)
    this.#connections.set(client, connection)
    return connection.overdue.at(nowMs) > CONNECTION_LIMIT.delegations * this.#delegationMs
      ? 'late-connection'
      : null
  }

  #userOf(principal: Principal): User {
    const owner = sessionOwnerName(principal)
    const known = this.#users.get(owner)
    if (known !== undefined) return known
    const overdue = new OverdueTime(USER_LIMIT.share, this.#delegationMs)
    const user = { name: principal.name, overdue, pausedUntilMs: -Infinity, isWhollyPaused: false }
    this.#users.set(owner, user)
    return user
  }

  #newConnection(user: User, nowMs: number): Connection {
    const overdue = new OverdueTime(CONNECTION_LIMIT.share, this.#delegationMs)
    return { user, overdue, beganAtMs: nowMs, askedAtMs: nowMs, roundTripMs: null }
  }

  /** Whether another user was connected under this client's name, and may still have delegations under it. */
  isOfOtherUser(principal: Principal, client: string): boolean {
    const known = this.#connections.get(client)
    if (known === undefined || known.user === this.#users.get(sessionOwnerName(principal))) return false
    return this.#nowMs() - known.askedAtMs < 2 * this.#delegationMs
  }

  onRecallEnded({ client, waitedMs, isAnswered }: EndedRecall): void {
    const connection = this.#connections.get(client)
    if (connection === undefined) return
    const sampleMs = Math.min(waitedMs, ROUND_TRIP_MS_MAX)
    const usualMs = connection.roundTripMs ?? (isAnswered ? sampleMs : 0)
    if (isAnswered) connection.roundTripMs = usualMs + (sampleMs - usualMs) * ROUND_TRIP_GAIN
    const overdueMs = waitedMs - 2 * usualMs - MARGIN_MS
    if (overdueMs <= 0) return
    const { user, beganAtMs } = connection
    const nowMs = this.#nowMs()
    connection.overdue.add(overdueMs, nowMs)
    // A wait that a long round trip could explain does not count against the user. An attacker could fake
    // such a round trip anyway, so counting it would only hit users with many clients that stall briefly.
    if (isAnswered && waitedMs <= 2 * ROUND_TRIP_MS_MAX + MARGIN_MS) return
    const isOld =
      nowMs - waitedMs - beganAtMs >= OLD_CONNECTION.afterMs &&
      nowMs >= user.pausedUntilMs + OLD_CONNECTION.forgivenMs
    user.overdue.add(overdueMs, nowMs, isOld ? OLD_CONNECTION.weight : 1)
    if (user.overdue.at(nowMs) <= USER_LIMIT.delegations * this.#delegationMs) return
    user.overdue.clear()
    user.isWhollyPaused = nowMs < user.pausedUntilMs
    user.pausedUntilMs = nowMs + USER_LIMIT.pauseMs
    this.#onPause(user.name)
  }
}

/** A leaky bucket of waiting time. Waits that overlap count once, because they delay the same writes. */
class OverdueTime {
  readonly #leakRate: number
  readonly #waitMsMax: number
  #ms = 0
  #atMs = Number.NEGATIVE_INFINITY
  /** How much of the recent time has not been counted yet. */
  #uncountedMs = 0

  constructor(leakRate: number, waitMsMax: number) {
    this.#leakRate = leakRate
    this.#waitMsMax = waitMsMax
  }

  at(nowMs: number): number {
    return Math.max(0, this.#ms - (nowMs - this.#atMs) * this.#leakRate)
  }

  /** Adds a wait that has just ended. */
  add(waitedMs: number, nowMs: number, weight = 1): void {
    const uncountedMs = Math.min(this.#waitMsMax, this.#uncountedMs + nowMs - this.#atMs)
    const countedMs = Math.min(waitedMs, uncountedMs)
    this.#ms = this.at(nowMs) + countedMs * weight
    this.#uncountedMs = uncountedMs - countedMs
    this.#atMs = nowMs
  }

  clear(): void {
    this.#ms = 0
  }
}
