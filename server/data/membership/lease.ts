/**
 * A server's side of its read lease (docs/internals/leases.md). The server renews the lease while it has
 * readers, and returns it when they are gone or when the manager has raised its fence. It has one renewal or
 * return in flight at a time, so the reply to a renewal never arrives after the lease was returned.
 *
 * The *fence* is a znode that the manager raises before it drops the server from a chain. A *delegation*
 * lets a client answer reads from its cache. The lease's length is *published* in another znode, so that the
 * manager knows how long to wait.
 *
 * A renewal writes only if the length changes. Otherwise it is a linearizable read.
 */

import type { CoordinatorClient, MultiStep } from '../../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import { tryLinearizableSync } from '../../../client/coordinator/session-client.ts'
import type { Incarnation } from '../../../protocol/ids.ts'
import {
  BASE_LEASE_MS,
  CACHE_DELEGATION_MS_MAX,
  HIGH_LATENCY_LEASE_MS_MAX,
  LEASE_MS_MAX,
  type LeaseFence,
  type PublishedLease,
} from '../../../protocol/leases.ts'
import { CLOCK_DRIFT_FRACTION_MAX } from '../../../protocol/timers.ts'
import { ANY_VERSION } from '../../../protocol/zookeeper/ops.ts'
import type { Stat } from '../../../protocol/zookeeper/records.ts'
import {
  incarnationPath,
  leaseFenceFromJson,
  leaseFencePath,
  leaseMsFromJson,
  leasePath,
} from '../../../runtime/cluster-znodes.ts'
import type { ControlPlaneEnvironment } from '../../../runtime/control-environment.ts'
import { isConnectionOrSessionLost } from './coordinator-errors.ts'
import type { DataServerForMembership } from './membership-options.ts'

interface LeaseOptions {
  readonly client: CoordinatorClient
  readonly server: DataServerForMembership
  readonly incarnation: Incarnation
  /** See `MembershipOptions.steadyLeaseMs`. */
  readonly steadyMs: number | undefined
  readonly timers: ControlPlaneEnvironment['timers']
  /** Reads the configurations of all chains. Resolves when the server's replicas have adopted them. */
  readonly loadConfigurations: () => Promise<void>
  /** Called when the coordinators have refused a request. The lease tries again after a pause. */
  readonly onRefused: (error: unknown) => void
}

/** A server keeps its lease for this long after its last reader. */
const KEEP_AFTER_READER_MS = 2_000
/**
 * A lease keeps its length while that is between `min` and `max` round trips to the coordinators, because
 * each change is a write. A new length is `target` round trips, rounded up to `LENGTH_STEP_MS`. A higher
 * `max` would save writes, but delay a failover.
 */
const ROUND_TRIPS = { min: 3, target: 3.5, max: 4 } as const
const LENGTH_STEP_MS = 25
/** A lease is renewed after half of its length, and at the latest this many round trips before its end. */
const RENEWAL_ROUND_TRIPS = 2
/** The usual round trip is the median of this many, so that one slow renewal does not delay a failover. */
const ROUND_TRIP_SAMPLES = 5
/** How often a server that wants to return its lease checks whether its delegations have ended. */
const DELEGATIONS_POLL_MS = 10
/** The time of something that has not happened. */
const NEVER = Number.NEGATIVE_INFINITY
/** The time of something that is due now. */
const AT_ONCE = Number.NEGATIVE_INFINITY

const decoder = new TextDecoder()

/** The lease of one incarnation. The length that it publishes also covers the leases of earlier ones. */
export class ServerLease {
  readonly #options: LeaseOptions
  readonly #server: DataServerForMembership
  /** The fence as last read, or null if it may have changed since. */
  #fence: (LeaseFence & { readonly stat: Stat }) | null = null
  /** Counts the calls of `rereadFence`. A read of the fence is discarded if such a call came during it. */
  #fenceChanges = 0
  /** The latest end of a lease that was asked for, whether or not the answer came. */
  #askedUntilMs = NEVER
  /** The end of the lease that was published before this incarnation began, or null until it has been read. */
  #inheritedUntilMs: number | null = null
  /** Whether the lease's znode is known to have the length 0. */
  #isReturned = false
  /** The length that this incarnation has last published, or null while a write is in flight or in doubt. */
  #confirmedMs: number | null = null
  /** Whether the connected coordinator has answered a `sync` without saying that it was linearizable. */
  #isSyncWeak = false
  /** The length of a lease without the time for delegations. */
  #lengthMs = 0
  #renewAtMs = AT_ONCE
  #lastReaderAtMs = NEVER
  #lastCachingReaderAtMs = NEVER
  readonly #roundTripsMs: number[] = []
  #hasEnded = false
  #wake: () => void = () => {}

  constructor(options: LeaseOptions) {
    this.#options = options
    this.#server = options.server
    this.#adjustLength()
  }

  /**
   * Notes that the server has a reader. A server without a lease asks for one at once.
   * @param isCaching - whether the reader asks for a delegation, which needs a longer lease.
   * @returns whether this is the first such reader after a pause.
   */
  noteReader(isCaching: boolean): boolean {
    const nowMs = this.#server.clock.nowMs()
    const isFirst =
      nowMs - (isCaching ? this.#lastCachingReaderAtMs : this.#lastReaderAtMs) >= KEEP_AFTER_READER_MS
    this.#lastReaderAtMs = nowMs
    if (isCaching) this.#lastCachingReaderAtMs = nowMs
    if (!isFirst) return false
    this.#renewAtMs = AT_ONCE
    this.#wake()
    return true
  }

  /** Makes the server read its fence again, because it has changed or the connection is new. */
  readonly rereadFence = (): void => {
    this.#fence = null
    this.#fenceChanges++
    this.#isSyncWeak = false
    this.#wake()
  }

  /** Keeps the lease until `end` is called. Call it once, when the incarnation has registered. */
  async run(): Promise<void> {
    while (!this.#hasEnded) {
      try {
        await this.#step()
      } catch (error) {
        if (!isCoordinatorError(error)) throw error
        this.#fence = null
        if (error.code === 'BAD_VERSION') continue // the fence has changed
        const isDisconnected = isConnectionOrSessionLost(error)
        const isZnodeDeleted = error.code === 'NO_NODE' // only an operator deletes these znodes
        if (isZnodeDeleted) this.#inheritedUntilMs = null
        else if (!isDisconnected) this.#options.onRefused(error)
        const hasReconnected = isDisconnected && this.#options.client.state === 'connected'
        if (!hasReconnected) await this.#sleep(BASE_LEASE_MS) // a new connection ends this pause early
      }
    }
  }

  /** Stops renewing, and ends the lease. */
  end(): void {
    this.#hasEnded = true
    this.#server.dropLease()
    this.#wake()
  }

  /**
   * Returns the lease of a server that stops, so that the manager need not wait. Call it after `end`, when
   * the delegations have ended. It does not wait for the answer, because the coordinators may be down.
   */
  returnAtStop(): void {
    if (!this.#isReturned && this.#mayReturn) this.#publishLength(0, []).catch(() => {})
  }

  async #step(): Promise<void> {
    const fence = this.#fence
    if (this.#inheritedUntilMs === null) return this.#readEarlierLease()
    if (fence === null) return this.#readFence()
    const nowMs = this.#server.clock.nowMs()
    const hasReaders =
      nowMs - this.#lastReaderAtMs < KEEP_AFTER_READER_MS || this.#server.delegations?.mayExist === true
    const isWanted = hasReaders || this.#options.steadyMs !== undefined
    // Mutant: renewal-while-fenced
    const isFenced = fence.isRaised
    if (isFenced || !isWanted) return this.#returnLease(fence.stat.version)
    return nowMs >= this.#renewAtMs ? this.#renew(fence.stat) : this.#sleep(this.#renewAtMs - nowMs)
  }

  /**
   * Reads the lease that earlier incarnations have published, because their clients may still cache keys.
   * They cannot change it any more: each write checks the znode of its incarnation, and those znodes are
   * gone.
   */
  async #readEarlierLease(): Promise<void> {
    const { id, clock, delegationMs, seen = {} } = this.#server
    // If the znode is missing although this server has been in a cluster, the coordinators have lost it.
    // An earlier incarnation may have paced its mirrors, and given them the longest delegations.
    const lostMs = this.#lengthMs + (delegationMs === 0 ? 0 : CACHE_DELEGATION_MS_MAX)
    const ifMissing: PublishedLease = { ms: Object.keys(seen).length > 0 ? lostMs : 0 }
    const { data } = await this.#readOrCreate(leasePath(id), ifMissing)
    const publishedMs = leaseMsFromJson(decoder.decode(data))
    // Mutant: restart-forgets-lease
    const untilMs = clock.nowMs() + publishedMs
    this.#inheritedUntilMs = untilMs
    this.#askedUntilMs = Math.max(this.#askedUntilMs, untilMs)
    this.#isReturned = publishedMs === 0
  }

  /**
   * Reads the fence, and then the configurations. A fence may have been raised and lifted while this server
   * was frozen. If it was dropped from a chain meanwhile, it must learn that before it has a lease again.
   */
  async #readFence(): Promise<void> {
    const changes = this.#fenceChanges
    const lifted: LeaseFence = { isRaised: false }
    const { data, stat } = await this.#readOrCreate(leaseFencePath(this.#server.id), lifted, this.rereadFence)
    const { isRaised } = leaseFenceFromJson(decoder.decode(data))
    if (this.#hasEnded) return
    // Mutant: renewal-before-configuration
    await this.#options.loadConfigurations()
    if (changes === this.#fenceChanges) this.#fence = { isRaised, stat }
  }

  async #readOrCreate(path: string, content: LeaseFence | PublishedLease, watch?: () => void) {
    const { client } = this.#options
    const read = () => client.getData(path, watch && { watch })
    try {
      return await read()
    } catch (error) {
      if (!isCoordinatorError(error, 'NO_NODE')) throw error
    }
    try {
      await client.create(path, JSON.stringify(content))
    } catch (error) {
      if (!isCoordinatorError(error, 'NODE_EXISTS')) throw error
    }
    return read()
  }

  get #usualRoundTripMs(): number {
    const sorted = [...this.#roundTripsMs].sort((a, b) => a - b)
    return sorted[Math.floor((sorted.length - 1) / 2)] ?? 0
  }

  #adjustLength(): void {
    const usualMs = this.#usualRoundTripMs
    if (this.#lengthMs > ROUND_TRIPS.min * usualMs && this.#lengthMs <= ROUND_TRIPS.max * usualMs) return
    const roundedMs = Math.ceil((ROUND_TRIPS.target * usualMs) / LENGTH_STEP_MS) * LENGTH_STEP_MS
    const shortestMs = this.#options.steadyMs ?? BASE_LEASE_MS
    this.#lengthMs = Math.min(Math.max(shortestMs, roundedMs), HIGH_LATENCY_LEASE_MS_MAX)
  }

  async #renew(fence: Stat): Promise<void> {
    const { clock, delegationMs } = this.#server
    // Mutant: lease-from-the-reply, lease-from-after-the-sync
    const sentAtMs = clock.nowMs()
    const lengthMs = this.#lengthMs
    const isCaching = sentAtMs - this.#lastCachingReaderAtMs < KEEP_AFTER_READER_MS
    const wantedMs = Math.min(lengthMs + (isCaching ? delegationMs : 0), LEASE_MS_MAX)
    // An earlier lease may still run, and the manager waits only for the published length.
    // Mutant: earlier-lease-uncovered
    const earlierMs = Math.ceil(this.#askedUntilMs - sentAtMs)
    this.#askedUntilMs = Math.max(this.#askedUntilMs, sentAtMs + wantedMs)
    this.#renewAtMs =
      sentAtMs + lengthMs - Math.max(lengthMs / 2, RENEWAL_ROUND_TRIPS * this.#usualRoundTripMs)
    this.#isReturned = false
    const publishedMs = Math.max(wantedMs, earlierMs)
    if (publishedMs !== this.#confirmedMs || this.#isSyncWeak) {
      // Mutant: renewal-ignores-fence
      const checks = [this.#fenceCheck(fence.version)]
      await this.#publishLength(publishedMs, checks)
    } else if (!(await this.#confirmByReading(publishedMs, fence))) {
      // Try a write at once. It either succeeds, or its error says what has changed.
      this.#confirmedMs = null
      this.#renewAtMs = AT_ONCE
      return
    }
    // Mutant: lease-read-during-return
    if (this.#hasEnded || this.#server.storageError !== null) return
    // Long work must not lengthen the lease, because a longer lease delays a failover.
    if (this.#server.work?.hasDelayed !== true) this.#roundTripsMs.push(clock.nowMs() - sentAtMs)
    if (this.#roundTripsMs.length > ROUND_TRIP_SAMPLES) this.#roundTripsMs.shift()
    this.#adjustLength()
    // Mutant: no-drift-margin
    const usedShare = 1 - CLOCK_DRIFT_FRACTION_MAX
    this.#server.renewLease(sentAtMs + wantedMs * usedShare, sentAtMs)
  }

  /**
   * Confirms the lease without a write. Returns true if the fence, this incarnation's znode and the published
   * length are all unchanged. A write of `ms` would then have succeeded, and would have changed nothing.
   */
  async #confirmByReading(ms: number, fence: Stat): Promise<boolean> {
    const { client, incarnation } = this.#options
    const { id } = this.#server
    const [isLinearizable, [currentFence, ownZnode, lease]] = await readAfterSync(client, () =>
      Promise.all([
        client.exists(leaseFencePath(id)),
        client.exists(incarnationPath(id, incarnation)),
        client.getData(leasePath(id)),
      ]),
    )
    // Mutant: lease-read-trusts-any-sync
    this.#isSyncWeak = !isLinearizable
    // Mutant: lease-read-ignores-fence
    const isSameFence = currentFence?.mzxid === fence.mzxid
    // Mutant: lease-read-ignores-incarnation
    const isRegistered = ownZnode !== null
    // Mutant: lease-read-ignores-length
    const isSameLength = leaseMsFromJson(decoder.decode(lease.data)) === ms
    return !this.#isSyncWeak && isSameFence && isRegistered && isSameLength
  }

  /** Stops the local reads, recalls the delegations, and then publishes the length 0. */
  async #returnLease(fenceVersion: number): Promise<void> {
    if (this.#isReturned) return this.#sleep(null)
    // Mutant: return-keeps-lease
    this.#server.dropLease()
    this.#renewAtMs = AT_ONCE
    if (!this.#mayReturn) return this.#sleep(DELEGATIONS_POLL_MS)
    await this.#publishLength(0, [this.#fenceCheck(fenceVersion)])
    this.#askedUntilMs = NEVER
    this.#isReturned = true
  }

  get #mayReturn(): boolean {
    // Mutant: return-keeps-delegations
    if (this.#server.delegations?.mayExist === true) return false
    return this.#inheritedUntilMs !== null && this.#server.clock.nowMs() >= this.#inheritedUntilMs
  }

  #fenceCheck(version: number): MultiStep {
    return { type: 'check', path: leaseFencePath(this.#server.id), version }
  }

  /** Writes the lease's length. A write that arrives after its incarnation has ended fails. */
  async #publishLength(ms: number, checks: readonly MultiStep[]): Promise<void> {
    const { client, incarnation } = this.#options
    const { id } = this.#server
    const published: PublishedLease = { ms }
    // Mutant: statement-outlives-incarnation
    const incarnationChecks: MultiStep[] = [
      { type: 'check', path: incarnationPath(id, incarnation), version: ANY_VERSION },
    ]
    // Mutant: lease-read-while-in-doubt, lease-read-of-unconfirmed-length
    this.#confirmedMs = null
    await client.multi([
      ...incarnationChecks,
      ...checks,
      { type: 'setData', path: leasePath(id), data: JSON.stringify(published) },
    ])
    this.#confirmedMs = ms
  }

  /** Resolves when something has changed, and at the latest after `ms`. Null sets no limit. */
  #sleep(ms: number | null): Promise<void> {
    return new Promise((resolve) => {
      const timer = ms === null ? null : this.#options.timers.after(Math.ceil(ms), resolve)
      this.#wake = () => {
        timer?.cancel()
        resolve()
      }
    })
  }
}

/**
 * Sends a `sync` and the requests of `read` in one step, so that they use the same connection. If that
 * connection breaks, the call fails, because the client repeats no request.
 */
// Mutant: lease-read-without-sync, lease-read-on-next-connection
function readAfterSync<Result>(
  client: CoordinatorClient,
  read: () => Promise<Result>,
): Promise<[isLinearizable: boolean, result: Result]> {
  return Promise.all([tryLinearizableSync(client), read()])
}
