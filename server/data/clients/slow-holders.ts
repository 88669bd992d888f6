/**
 * Keeps clients from delaying the writes of others again and again. A write waits until the delegations of
 * its keys have been returned. A client that takes longer than the setting `late-after` is *late*.
 * - A connection that is late repeatedly is *paused*: it gets no delegations for a time that grows with each
 *   pause. Other clients are not affected.
 * - A user could avoid that by reconnecting. So a user whose connections are late for much of the time is
 *   paused too: its new connections get no delegations. Ordinary client crashes stay far below that limit.
 *
 * A holder is one connection, and the string `client` is its name.
 * Nothing here ends a delegation, so no read's safety depends on it.
 */

import type { EndedRecall } from '../../../chain/extensions/client-caches/cache-events.ts'
import { type Principal, sessionOwnerName } from '../../../protocol/access.ts'
import { ACTIVITY_LIMITS, type DelegationHolder, worstHolderFirst } from '../../../protocol/activity.ts'
import { DEFAULT_LATE_AFTER_MS } from '../../../protocol/cluster.ts'
import type { CacheRefusal } from '../../../protocol/commands.ts'
import type { Key } from '../../../protocol/ids.ts'
import { CACHE_DELEGATION_MS_MAX } from '../../../protocol/leases.ts'
import type { DataServerStatus } from '../../../protocol/status.ts'
import { type Caller, identifyCaller, truncatedCopy } from '../activity/caller.ts'
import type { WriteTotals } from './listener-times.ts'
import type { RecallStopwatch } from './recall-stopwatch.ts'

/**
 * A connection is paused when it has been late `times` times within `withinMs`. Prompt returns in between do
 * not reset the count. Soon after a pause the limit is `timesAgain`, which still forgives a single stall.
 */
const CONNECTION_LIMIT = { times: 3, timesAgain: 2, withinMs: 60_000 } as const
/**
 * A connection's first pause lasts for `firstMs`, and each further one twice as long, up to `msMax`. Its
 * earlier pauses are forgotten `forgivenMs` after the last one has ended.
 */
const CONNECTION_PAUSE = { firstMs: 5_000, msMax: 80_000, forgivenMs: 120_000 } as const
/**
 * The limit on a user's overdue time, which is the time that writes wait for its clients beyond `late-after`.
 * - `share` is the fraction of all time that may be overdue in the long run.
 * - `burstDelegations` is the overdue time allowed at once, as a multiple of the duration of a delegation.
 * - `pauseMs` is the length of the pause of a user who exceeds the limit.
 * - A return within `toleratedMs` does not count, because the brief stalls of many clients would add up.
 *   That time allows two slow round trips of 300 ms, plus a margin.
 */
const USER_LIMIT = { share: 0.2, burstDelegations: 5, pauseMs: 60_000, toleratedMs: 620 } as const
/**
 * If a connection has cached for `afterMs` and is then late, a deployment has probably stopped its process.
 * So its overdue time is multiplied by `weight`, except within `forgivenMs` after a pause of its user.
 */
const OLD_CONNECTION = { afterMs: 5_000, weight: 0.25, forgivenMs: 600_000 } as const
/**
 * A holder that is never late can still make every write slow. A wait is *long* above `shareOfLate` of
 * `late-after`. Each long wait adds one to a score, up to `scoreMax`, and each short wait takes one off. From
 * `reportedScore` on, the holder is reported until `reportedMs` after its last long wait.
 */
const LONG_WAITS = {
  shareOfLate: 1 / 5,
  scoreMax: 16,
  reportedScore: 8,
  reportedMs: 60_000,
  namesMax: 3,
} as const
/** A connection is forgotten after this time without a request for a delegation. */
const FORGET_AFTER_MS = 90_000
const FORGET_EVERY_MS = 1_000
/**
 * Reports treat a request or a pause as current for this long. So they keep listing a late client between
 * two of its pauses.
 */
const RECENT_MS = 10_000

export type WantedDelegation =
  | { readonly type: 'cache'; readonly keys: readonly Key[] }
  | { readonly type: 'mirror'; readonly prefix: Key }

export interface DelegationRequest {
  readonly client: string
  readonly principal: Principal
  readonly caller: Caller
  readonly wanted: WantedDelegation
}

interface SlowHoldersOptions {
  readonly delegationMs: number
  readonly stopwatch: Pick<RecallStopwatch, 'causedMs'>
  lateAfterMs(): number
  /** Returns the number and the total latency of the writes that this server has answered. */
  writeTotals(): WriteTotals
  nowMs(): number
  /** Called when a user is paused, but not when a single connection is. */
  onPause(user: string): void
}

/** A run of mostly long waits for one connection (`LONG_WAITS`). */
interface LongWaits {
  readonly writesBefore: WriteTotals
  score: number
  count: number
  sumMs: number
  lastAtMs: number
}

interface User {
  readonly name: string
  /** Whether `USER_LIMIT` applies. It does not for the cluster's own identity, which many clients share. */
  readonly isLimited: boolean
  readonly overdue: OverdueTime
  pausedUntilMs: number
  /** Whether the pause covers existing connections, too. It does if the limit is reached during a pause. */
  isWhollyPaused: boolean
}

export class SlowHolders {
  readonly #options: SlowHoldersOptions
  readonly #users = new Map<string, User>()
  /** The connections that have asked for a delegation. Some may be closed. */
  readonly #connections = new Map<string, Connection>()
  #forgottenAtMs = Number.NEGATIVE_INFINITY

  constructor(options: SlowHoldersOptions) {
    this.#options = options
  }

  get isEmpty(): boolean {
    return this.#connections.size === 0
  }

  /** Returns the worst of the clients that ask for delegations, or that were late and are not yet forgotten. */
  listHolders(): DelegationHolder[] {
    const nowMs = this.#options.nowMs()
    return [...this.#connections.values()]
      .filter(({ askedAtMs, lateCount }) => nowMs - askedAtMs < (lateCount > 0 ? FORGET_AFTER_MS : RECENT_MS))
      .map((connection) => connection.describe(nowMs))
      .sort(worstHolderFirst)
      .slice(0, ACTIVITY_LIMITS.rowsMax)
  }

  /** The client that was late most often, among the recently paused ones that still ask for delegations. */
  get lateHolder(): NonNullable<DataServerStatus['lateHolder']> | null {
    const nowMs = this.#options.nowMs()
    const [worst] = [...this.#connections.values()]
      .filter(({ askedAtMs, pausedUntilMs }) => nowMs - Math.min(askedAtMs, pausedUntilMs) < RECENT_MS)
      .sort((a, b) => b.lateCount - a.lateCount)
    if (worst === undefined) return null
    const { client, lateCount, longestWaitMs } = worst.describe(nowMs)
    return { name: client.name, user: client.user, address: client.address, lateCount, longestWaitMs }
  }

  /** The clients for which writes have lately waited longer than for everything else, or null if there are none. */
  get slowHolders(): NonNullable<DataServerStatus['slowHolders']> | null {
    const nowMs = this.#options.nowMs()
    const writes = this.#options.writeTotals()
    const slow = []
    for (const connection of this.#connections.values()) {
      const waits = connection.longWaits
      if (waits === null || waits.score < LONG_WAITS.reportedScore) continue
      if (nowMs - waits.lastAtMs >= LONG_WAITS.reportedMs) continue
      const waitMs = waits.sumMs / waits.count
      const writeMs = (writes.sumMs - waits.writesBefore.sumMs) / (writes.count - waits.writesBefore.count)
      if (waitMs > writeMs / 2) slow.push({ connection, waitMs })
    }
    if (slow.length === 0) return null
    slow.sort((a, b) => b.waitMs - a.waitMs)
    const worst = slow.slice(0, LONG_WAITS.namesMax).map(({ connection, waitMs }) => {
      const { name, user, address } = connection.describe(nowMs).client
      return { name, user, address, waitMs: Math.round(waitMs) }
    })
    return { count: slow.length, worst }
  }

  /** The names of the users whose new connections get no delegations now. */
  get pausedUsers(): string[] {
    const nowMs = this.#options.nowMs()
    return [...this.#users.values()].flatMap(({ name, pausedUntilMs }) => (nowMs < pausedUntilMs ? name : []))
  }

  /**
   * Decides on a request for a delegation. It also records the request of a paused connection, so that reports
   * keep naming that client.
   * @returns why the client may not get the delegation now, or null if it may.
   */
  admitOrRefuse(request: DelegationRequest): CacheRefusal | null {
    const { principal, client } = request
    // The protocol has no refusal for a name that is still in use, so the nearest one is sent.
    if (this.isNameHeldByOtherUser(principal, client)) return 'late-connection'
    const nowMs = this.#options.nowMs()
    this.#forgetIdleConnections(nowMs)
    const user = this.#userOf(principal)
    const known = this.#connections.get(client)
    if (nowMs < user.pausedUntilMs && (known?.user !== user || user.isWhollyPaused)) return 'late-user'
    const connection = known?.user === user ? known : new Connection(request, user, nowMs)
    connection.onRequest(request, nowMs)
    if (connection !== known) this.#connections.set(client, connection)
    return nowMs < connection.pausedUntilMs ? 'late-connection' : null
  }

  #forgetIdleConnections(nowMs: number): void {
    if (nowMs - this.#forgottenAtMs < FORGET_EVERY_MS) return
    this.#forgottenAtMs = nowMs
    for (const [client, { askedAtMs }] of this.#connections)
      if (nowMs - askedAtMs >= FORGET_AFTER_MS) this.#connections.delete(client)
  }

  #userOf(principal: Principal): User {
    const owner = sessionOwnerName(principal)
    const known = this.#users.get(owner)
    if (known !== undefined) return known
    const overdue = new OverdueTime(USER_LIMIT.share, this.#options.delegationMs)
    const user = {
      name: principal.name,
      isLimited: !principal.member,
      overdue,
      pausedUntilMs: Number.NEGATIVE_INFINITY,
      isWhollyPaused: false,
    }
    this.#users.set(owner, user)
    return user
  }

  /** Whether another user was connected under this client's name, and may still have delegations under it. */
  isNameHeldByOtherUser(principal: Principal, client: string): boolean {
    const known = this.#connections.get(client)
    if (known === undefined || known.user === this.#users.get(sessionOwnerName(principal))) return false
    // A request may wait for as long as its delegation then lasts.
    return this.#options.nowMs() - known.askedAtMs < 2 * CACHE_DELEGATION_MS_MAX
  }

  /** Records the wait that a client has caused. If it was late, its connection or its user may be paused. */
  onRecallEnded(recall: EndedRecall): void {
    const { client, waitedMs, endedAtMs, isAnswered } = recall
    const connection = this.#connections.get(client)
    if (connection === undefined) return
    const causedSince = (fromMs: number) =>
      this.#options.stopwatch.causedMs(client, { fromMs, toMs: endedAtMs })
    const causedMs = causedSince(endedAtMs - waitedMs)
    connection.longestWaitMs = Math.max(connection.longestWaitMs, causedMs)
    connection.waitedMs += causedSince(Math.max(endedAtMs - waitedMs, connection.countedUntilMs))
    connection.countedUntilMs = Math.max(endedAtMs, connection.countedUntilMs)
    const lateAfterMs = this.#options.lateAfterMs()
    this.#scoreWait(connection, recall, causedMs)
    if (causedMs > lateAfterMs) connection.onLate(recall)
    if (isAnswered && causedMs <= USER_LIMIT.toleratedMs) return
    // A high `late-after` is meant for distant clients. It must not excuse clients that never answer.
    const allowedMs = isAnswered ? lateAfterMs : DEFAULT_LATE_AFTER_MS
    if (causedMs > allowedMs && connection.user.isLimited)
      this.#chargeUser(connection, recall, causedMs - allowedMs)
  }

  /** Updates the connection's run of long waits. */
  #scoreWait(connection: Connection, { waitedMs, endedAtMs }: EndedRecall, causedMs: number): void {
    const lastAtMs = connection.longWaits?.lastAtMs ?? Number.NEGATIVE_INFINITY
    if (endedAtMs - waitedMs < lastAtMs) return // one stall ends many recalls, and counts once
    if (endedAtMs - lastAtMs >= LONG_WAITS.reportedMs) connection.longWaits = null
    if (causedMs <= LONG_WAITS.shareOfLate * this.#options.lateAfterMs()) {
      if (connection.longWaits !== null && --connection.longWaits.score === 0) connection.longWaits = null
      return
    }
    connection.longWaits ??= {
      writesBefore: this.#options.writeTotals(),
      score: 0,
      count: 0,
      sumMs: 0,
      lastAtMs,
    }
    const waits = connection.longWaits
    waits.score = Math.min(waits.score + 1, LONG_WAITS.scoreMax)
    waits.count++
    waits.sumMs += causedMs
    waits.lastAtMs = endedAtMs
  }

  /** Adds to the overdue time of a connection's user, and pauses the user if that exceeds the limit. */
  #chargeUser({ user, beganAtMs }: Connection, { waitedMs }: EndedRecall, overdueMs: number): void {
    const nowMs = this.#options.nowMs()
    const isOld =
      nowMs - waitedMs - beganAtMs >= OLD_CONNECTION.afterMs &&
      nowMs >= user.pausedUntilMs + OLD_CONNECTION.forgivenMs
    user.overdue.add(overdueMs, nowMs, isOld ? OLD_CONNECTION.weight : 1)
    if (user.overdue.at(nowMs) <= USER_LIMIT.burstDelegations * this.#options.delegationMs) return
    user.overdue.clear()
    user.isWhollyPaused = nowMs < user.pausedUntilMs
    user.pausedUntilMs = nowMs + USER_LIMIT.pauseMs
    this.#options.onPause(user.name)
  }
}

/** The record of one connection: what it asks for, the waits that it has caused, and its pause. */
class Connection {
  readonly user: User
  readonly beganAtMs: number
  askedAtMs: number
  pausedUntilMs = Number.NEGATIVE_INFINITY
  lateCount = 0
  longestWaitMs = 0
  /** The total wait that it has caused up to `countedUntilMs`. Waits that overlap count once. */
  waitedMs = 0
  countedUntilMs = Number.NEGATIVE_INFINITY
  longWaits: LongWaits | null = null
  readonly #client: string
  #caller: Caller
  #hasCache = false
  /** The prefixes of its mirrors, and when each was last asked for. */
  readonly #prefixes = new Map<string, number>()
  #pauseMs = 0
  /** The times at which it was late since its last pause. */
  #lateAtMs: number[] = []
  /** When it first answered or asked again after it was last late, or infinity while it stays silent. */
  #resumedAtMs = Number.NEGATIVE_INFINITY

  constructor({ client, caller }: DelegationRequest, user: User, nowMs: number) {
    this.#client = client
    this.#caller = caller
    this.user = user
    this.beganAtMs = nowMs
    this.askedAtMs = nowMs
  }

  onRequest({ caller, wanted }: DelegationRequest, nowMs: number): void {
    this.#caller = caller
    this.askedAtMs = nowMs
    this.#resumedAtMs = Math.min(this.#resumedAtMs, nowMs)
    for (const [prefix, atMs] of this.#prefixes) if (nowMs - atMs >= RECENT_MS) this.#prefixes.delete(prefix)
    if (wanted.type === 'cache') this.#hasCache = true
    else this.#notePrefix(wanted.prefix.slice(0, ACTIVITY_LIMITS.keyBytesMax), nowMs)
  }

  #notePrefix(prefix: string, nowMs: number): void {
    if (this.#prefixes.has(prefix)) this.#prefixes.set(prefix, nowMs)
    else if (this.#prefixes.size < ACTIVITY_LIMITS.prefixesMax)
      this.#prefixes.set(truncatedCopy(prefix, ACTIVITY_LIMITS.keyBytesMax), nowMs)
  }

  /** Counts a late return, and pauses the connection if it has reached `CONNECTION_LIMIT`. */
  onLate({ waitedMs, endedAtMs, isAnswered }: EndedRecall): void {
    // One stall makes a client late for many keys, prefixes and chains. It counts once.
    if (endedAtMs - waitedMs < this.#resumedAtMs) return
    this.#resumedAtMs = isAnswered ? endedAtMs : Number.POSITIVE_INFINITY
    this.lateCount++
    if (endedAtMs < this.pausedUntilMs) return // the delegation was granted before the pause
    this.#lateAtMs = [
      ...this.#lateAtMs.filter((atMs) => endedAtMs - atMs < CONNECTION_LIMIT.withinMs),
      endedAtMs,
    ]
    const hadRecentPause = endedAtMs - this.pausedUntilMs < CONNECTION_PAUSE.forgivenMs
    const timesMax = hadRecentPause ? CONNECTION_LIMIT.timesAgain : CONNECTION_LIMIT.times
    if (this.#lateAtMs.length < timesMax) return
    this.#lateAtMs = []
    const { firstMs, msMax } = CONNECTION_PAUSE
    this.#pauseMs = hadRecentPause ? Math.min(2 * this.#pauseMs, msMax) : firstMs
    this.pausedUntilMs = endedAtMs + this.#pauseMs
  }

  describe(nowMs: number): DelegationHolder {
    return {
      id: this.#client,
      client: identifyCaller(this.#caller),
      prefixes: [...this.#prefixes.keys()],
      hasCache: this.#hasCache,
      waitedMs: Math.round(this.waitedMs),
      longestWaitMs: Math.round(this.longestWaitMs),
      lateCount: this.lateCount,
      pausedForMs: Math.ceil(Math.max(0, this.pausedUntilMs - nowMs)),
    }
  }
}

/** A leaky bucket of waiting time. Waits that overlap count once, because they delay the same writes. */
class OverdueTime {
  /** The milliseconds that leave the bucket in each millisecond. */
  readonly #leakRate: number
  /** The most that one wait can add. */
  readonly #waitMsMax: number
  /** The content of the bucket at `#atMs`, which is when the last wait ended. */
  #ms = 0
  #atMs = Number.NEGATIVE_INFINITY
  /** The time before `#atMs` that no wait has covered yet. A wait that overlaps can add only this much. */
  #uncountedMs = 0

  constructor(leakRate: number, waitMsMax: number) {
    this.#leakRate = leakRate
    this.#waitMsMax = waitMsMax
  }

  at(nowMs: number): number {
    return Math.max(0, this.#ms - (nowMs - this.#atMs) * this.#leakRate)
  }

  /** Adds a wait that has just ended, multiplied by `weight`. */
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
