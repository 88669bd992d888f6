import { ownMemberRecord, type Replica } from '../../../chain/state.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { describeChainConfig, findMemberByIncarnation } from '../rules/configurations.ts'
import { assertInvariant } from '../rules/violation.ts'
import type { InvariantObserverOptions, ObservedCluster, ObservedServer } from './view.ts'

/**
 * Leases allow the rates of two clocks to differ by this share. It is not imported from the code under test,
 * so that a wrong value there is detected.
 */
const DRIFT_BOUND = 0.1
/** Allows for the rounding of times. */
const EPSILON_MS = 1e-6

/** The queries that this observer makes about the committed tree. */
interface CommittedTreeQueries {
  isFenced(server: string): boolean
  renewableLeaseMs(server: string): number
  config(chain: string): ChainConfig | null
}

/**
 * Checks the invariant ReadUnderLease: no member is dropped while it may answer a read. It also checks each
 * step of the argument for that (docs/internals/leases.md), because a stale read needs several faults at
 * the right moments, and so is rare.
 */
export class LeaseInvariantObserver {
  readonly #view: ObservedCluster
  readonly #tree: CommittedTreeQueries
  readonly #leasesHold: boolean
  /** The latest time at which each server's lease may end, by that server's own clock. */
  readonly #latestLeaseEndMs = new Map<string, number>()
  readonly #lastSeenLeaseUntil = new WeakMap<Replica, number>()

  constructor(view: ObservedCluster, tree: CommittedTreeQueries, options: InvariantObserverOptions = {}) {
    this.#view = view
    this.#tree = tree
    this.#leasesHold = options.leasesHold ?? true
  }

  /**
   * Called when a server has *stated* the length of its lease: the coordinators have committed its write of
   * that length. Records when the lease must end. Checks that no replica's lease is longer, that a length of
   * 0 leaves no delegation, and that a fenced server does not renew.
   */
  onLeaseStated(name: string, leaseMs: number, isRenewal: boolean): void {
    const server = this.#view.servers.find((one) => one.name === name)
    if (server === undefined || !this.#leasesHold) return
    const nowMs = server.nowMs()
    this.#latestLeaseEndMs.set(name, nowMs + leaseMs * (1 - DRIFT_BOUND))
    const renewsWhileFenced = isRenewal && leaseMs > 0 && this.#tree.isFenced(name)
    assertInvariant(
      'ReadUnderLease',
      !renewsWhileFenced,
      name,
      () => 'renews its lease although its fence is raised',
    )
    for (const { chain, config, leaseUntil, delegations } of server.replicas?.values() ?? []) {
      if (config?.removed) continue // the server no longer runs this replica
      assertInvariant(
        'ReadUnderLease',
        leaseUntil <= nowMs + leaseMs && (leaseMs > 0 || delegations.count === 0),
        name,
        () =>
          `states a lease of ${leaseMs} ms, while ${chain} has one for another ${Math.round(leaseUntil - nowMs)} ms ` +
          `and ${delegations.count} delegations`,
      )
      // A head that has paced its mirrors may shorten its lease only as their long delegations end.
      const { latestEndMs } = delegations.mirrors
      assertInvariant(
        'DelegationWithinLease',
        latestEndMs <= nowMs + leaseMs,
        name,
        () =>
          `states a lease of ${leaseMs} ms, while a mirror of ${chain} has ${Math.round(latestEndMs - nowMs)} ms left`,
      )
    }
  }

  /**
   * Called before the committed tree changes. A server can renew its lease by reading the tree, and the
   * change may forbid that. So this records the latest lease that each server could have got until now.
   */
  beforeTreeChanges(): void {
    for (const server of this.#view.servers) this.#allowRenewalByRead(server)
  }

  /** Extends the latest end of a server's lease, if the server could renew it now by reading the tree. */
  #allowRenewalByRead(server: ObservedServer): void {
    const leaseMs = this.#tree.renewableLeaseMs(server.name)
    if (leaseMs > 0) this.#latestLeaseEndMs.set(server.name, server.nowMs() + leaseMs * (1 - DRIFT_BOUND))
  }

  /** Checks that each member that a configuration drops has no lease. */
  onConfig(before: ChainConfig | null, config: ChainConfig): void {
    if (before === null || !this.#leasesHold) return
    for (const member of before.members) {
      if (findMemberByIncarnation(config, member) !== null) continue
      const server = this.#view.servers.find(({ name }) => name === member.server)
      const replica = [...(server?.replicas?.values() ?? [])].find(({ chain }) => chain === config.chain)
      if (server === undefined || replica?.incarnation !== member.incarnation) continue
      assertInvariant(
        'ReadUnderLease',
        replica.leaseUntil <= server.nowMs(),
        member.server,
        () => `still has its lease on ${config.chain}, and is dropped: ${describeChainConfig(config)}`,
      )
    }
  }

  /** Checks each lease that the server has renewed since its last event. */
  checkAfterEvent(server: ObservedServer): void {
    if (!this.#leasesHold) return
    for (const replica of server.replicas?.values() ?? []) {
      if (replica.leaseUntil === (this.#lastSeenLeaseUntil.get(replica) ?? 0)) continue
      this.#lastSeenLeaseUntil.set(replica, replica.leaseUntil)
      this.#allowRenewalByRead(server)
      if (replica.leaseUntil > server.nowMs()) this.#checkRenewed(server.name, replica)
    }
  }

  /**
   * Checks a renewed lease. A server counts its lease from when it sent the renewal, so the lease must end no
   * later than if it were counted from the last moment at which the committed tree allowed a renewal. A
   * replica that was dropped must not get a lease while it still serves in its old configuration.
   */
  #checkRenewed(name: string, replica: Replica): void {
    const endMs = this.#latestLeaseEndMs.get(name) ?? 0
    assertInvariant(
      'ReadUnderLease',
      replica.leaseUntil <= endMs + EPSILON_MS,
      name,
      () =>
        `by its own clock, its lease ends at ${replica.leaseUntil} ms, but must end by ${endMs.toFixed(3)} ms: ` +
        `it may use ${1 - DRIFT_BOUND} of the length that it has stated`,
    )
    const newest = this.#tree.config(replica.chain)
    const member = ownMemberRecord(replica)
    if (
      newest === null ||
      member === null ||
      !replica.serving ||
      newest.epoch <= (replica.config?.epoch ?? 0)
    )
      return
    assertInvariant(
      'ReadUnderLease',
      findMemberByIncarnation(newest, member) !== null,
      name,
      () =>
        `gets a lease on ${replica.chain}, and has not heard that it was dropped: ${describeChainConfig(newest)}`,
    )
  }
}
