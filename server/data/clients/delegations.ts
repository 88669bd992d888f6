/**
 * The server's part in client caches. A delegation lets a client answer reads of a key or a prefix by itself.
 * Only the replicas know which keys are delegated to which clients.
 */

import type { CacheDelegationHolder } from '../../../chain/events.ts'
import type { EndedRecall } from '../../../chain/extensions/client-caches/cache-events.ts'
import { CHAIN_LIMITS } from '../../../chain/extensions/limits.ts'
import { mayCachePrefix, type Principal } from '../../../protocol/access.ts'
import type { DelegationHolder } from '../../../protocol/activity.ts'
import type { ClientToServerMessage } from '../../../protocol/client-messages.ts'
import { DEFAULT_LATE_AFTER_MS } from '../../../protocol/cluster.ts'
import type { CacheRefusal } from '../../../protocol/commands.ts'
import type { ChainId, Key } from '../../../protocol/ids.ts'
import { supportsFeature } from '../../../protocol/replication.ts'
import type { ServerContext } from '../context.ts'
import type { HealthMonitor } from '../health/health-monitor.ts'
import type { HostedReplicas } from '../hosting/hosted-replicas.ts'
import type { OutgoingMessageBatcher } from '../network/outgoing.ts'
import type { WriteTotals } from './listener-times.ts'
import { RecallStopwatch } from './recall-stopwatch.ts'
import { type DelegationRequest, SlowHolders } from './slow-holders.ts'

/** How often `end` checks whether all delegations have expired. */
const END_POLL_MS = 10

export interface DataServerForDelegations extends ServerContext {
  readonly outgoing: Pick<OutgoingMessageBatcher, 'toClient'>
  readonly replicas: Pick<HostedReplicas, 'get' | 'values'>
  readonly health: Pick<HealthMonitor, 'availableCpuShare'>
  /** Returns the clients whose requests are queued, and have not been served since the given time. */
  readonly queuedClients: (sinceMs: number) => readonly string[]
  readonly writeTotals: () => WriteTotals
}

export class CacheDelegationRelay {
  readonly #server: DataServerForDelegations
  readonly #slowHolders: SlowHolders
  readonly #stopwatch: RecallStopwatch
  /** The length of a delegation, unless it is for a mirror of a pacing head. */
  readonly #usualMs: number
  #hasStoppedGranting = false
  #isClosed = false

  constructor(server: DataServerForDelegations) {
    this.#server = server
    this.#usualMs = server.options.limits?.delegationMs ?? CHAIN_LIMITS.delegationMs
    this.#stopwatch = new RecallStopwatch({
      environment: server.environment,
      hasOpenRecalls: () =>
        !this.#isClosed && [...server.replicas.values()].some((hosted) => hosted.hasOpenRecalls),
      unservedClients: (sinceMs) => [
        ...server.queuedClients(sinceMs),
        ...[...server.replicas.values()].flatMap((hosted) => hosted.clientsAwaitingPages ?? []),
      ],
    })
    this.#slowHolders = new SlowHolders({
      stopwatch: this.#stopwatch,
      lateAfterMs: () => server.environment.savedState?.options?.lateAfterMs ?? DEFAULT_LATE_AFTER_MS,
      writeTotals: server.writeTotals,
      delegationMs: this.#usualMs,
      nowMs: () => server.environment.clock.nowMs(),
      onPause: (user) =>
        server.environment.logger.warn(
          { user },
          'the caches of a user keep writes waiting: its new connections may not cache for a minute',
        ),
    })
  }

  /** The longest delegation that a replica wants to grant now. The server's lease should cover it. */
  get wantedMs(): number {
    let ms = this.#usualMs
    for (const { pacedDelegationMs = 0 } of this.#server.replicas.values())
      ms = Math.max(ms, pacedDelegationMs)
    return ms
  }

  /** The share of a CPU core that this process can get, divided among the replicas that have delegations. */
  get cpuShareOfEachHead(): number {
    const { replicas, health } = this.#server
    let count = 0
    for (const { delegationCount = 0 } of replicas.values()) if (delegationCount > 0) count++
    return health.availableCpuShare / Math.max(1, count)
  }

  /** Whether a delegation from this server may still be valid, so that a client may answer reads itself. */
  get mayExist(): boolean {
    return [...this.#server.replicas.values()].some(({ delegationCount = 0 }) => delegationCount > 0)
  }

  /** Grants no more delegations, and resolves when all have expired. That takes a few seconds at most. */
  async end(): Promise<void> {
    this.#hasStoppedGranting = true
    const { timers } = this.#server.environment
    while (this.mayExist) await new Promise<void>((resolve) => timers.after(END_POLL_MS, resolve))
  }

  /**
   * Lets the stopwatch stop. Otherwise it would run for ever, because a stopped server's recalls never end.
   */
  close(): void {
    this.#isClosed = true
  }

  /** Lists the holders (the clients that have got delegations), for the operator. */
  listHolders(): DelegationHolder[] {
    return this.#slowHolders.listHolders()
  }

  get lateHolder(): SlowHolders['lateHolder'] {
    return this.#slowHolders.lateHolder
  }

  get slowHolders(): SlowHolders['slowHolders'] {
    return this.#slowHolders.slowHolders
  }

  /** The users whose new connections may not cache now, because they have kept writes waiting. */
  get pausedUsers(): string[] {
    return this.#slowHolders.pausedUsers
  }

  /** Whether this server grants delegations at all. */
  get areOffered(): boolean {
    return !this.#hasStoppedGranting && supportsFeature(this.#server.options.protocol, 'delegations')
  }

  /**
   * Decides on a request for a delegation, and remembers the client as a possible holder. Writes wait for
   * a holder, so the client needs the right to cache, and not only the right to read.
   * @returns why the client may not get the delegation, or null if it may.
   */
  admitOrRefuse(request: DelegationRequest): CacheRefusal | null {
    const { principal, wanted } = request
    // In a cluster without logins, every client has `principal.member` set, as the servers have.
    if (principal.member && this.#server.options.pausesHoldersWithoutLogin === false) return null
    const prefixes = wanted.type === 'cache' ? wanted.keys : [wanted.prefix]
    if (!prefixes.every((prefix) => mayCachePrefix(principal, prefix))) return 'no-grant'
    return this.#slowHolders.admitOrRefuse(request)
  }

  /** Whether `principal` may return the delegations that were granted under this client's name. */
  mayReturn(client: string, principal: Principal): boolean {
    return principal.member || !this.#slowHolders.isNameHeldByOtherUser(principal, client)
  }

  /**
   * Sends a recall, which asks a client to return a delegation. If the client has disconnected, the write
   * waits until the delegation expires.
   */
  recall({ client, call }: CacheDelegationHolder, chain: ChainId, key: Key): void {
    this.#server.outgoing.toClient(client, { type: 'recall', call, chain, key })
  }

  /** Called when a replica waits for delegations to be returned. It starts to time their holders. */
  onRecallsOpen(): void {
    if (!this.#slowHolders.isEmpty) this.#stopwatch.start()
  }

  onRecallEnded(recall: EndedRecall): void {
    this.#slowHolders.onRecallEnded(recall)
  }

  /** Tells the replica that a client has returned a delegation, unless the sender may not return it. */
  onReturned(
    client: string,
    { call, chain, key }: ClientToServerMessage & { type: 'returned' },
    principal: Principal,
  ): void {
    if (this.mayReturn(client, principal))
      this.#server.replicas.get(chain)?.step({ type: 'returned', key, holder: { client, call } })
  }
}
