import type { ReplicaReport } from '../../../protocol/cluster.ts'
import type { ChainId, Incarnation, ServerId } from '../../../protocol/ids.ts'
import { ClusterMembershipAgent } from '../../../server/data/membership/membership.ts'
import type { MembershipOptions } from '../../../server/data/membership/membership-options.ts'
import { createSimControlPlaneEnvironment } from './control-environment.ts'
import { SimIncarnation, type SimProcessAndNetwork } from './session-environment.ts'

/**
 * Runs the real membership code of a data server (its session with the coordinators, and its lease) in a
 * simulated process, until that process ends. The methods are those of `ClusterMembershipAgent`. They also
 * tell the scheduler to run the promise callbacks that the call may cause.
 */
export class SimMembershipAgent {
  readonly #simIncarnation: SimIncarnation
  readonly #membership: ClusterMembershipAgent

  /** @param options.coordinators - names of the coordinators' processes. */
  constructor(processAndNetwork: SimProcessAndNetwork, options: Omit<MembershipOptions, 'environment'>) {
    this.#simIncarnation = new SimIncarnation(processAndNetwork)
    this.#membership = new ClusterMembershipAgent({
      ...options,
      environment: createSimControlPlaneEnvironment(processAndNetwork, this.#simIncarnation),
    })
  }

  start(incarnation: Incarnation): void {
    this.#simIncarnation.expectPromises()
    this.#membership.start(incarnation)
  }

  report(chain: ChainId, report: ReplicaReport): void {
    this.#simIncarnation.expectPromises()
    this.#membership.report(chain, report)
  }

  noteReader(isCaching: boolean): void {
    // Only the first reader after a pause causes a request for a lease.
    const isFirstReader = this.#membership.noteReader(isCaching)
    if (isFirstReader) this.#simIncarnation.expectPromises()
  }

  onUnknownServer(server: ServerId): void {
    this.#simIncarnation.expectPromises()
    this.#membership.onUnknownServer(server)
  }

  /**
   * Closes the session, so that the cluster need not wait for its expiry. Stop serving before you call this.
   */
  stop(): void {
    this.#simIncarnation.expectPromises()
    this.#membership.stop().catch(this.#simIncarnation.onBug)
  }
}
