import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ChainId } from '../../protocol/ids.ts'
import { isReplicaGroupWhole, ReplicaGroupObserver } from './replica-group-observer.ts'
import type { SimDataServer } from './server/sim-data-server.ts'

/**
 * Observes the groups of any protocol, through the status of their replicas. It adds no invariant to those of
 * its base class, so a run relies on the checker of the clients' history. A subclass may add invariants.
 */
export class GenericGroupObserver extends ReplicaGroupObserver {
  protected readonly agreementInvariant = 'CleanMeansCommitted'

  /** Checks nothing, because this class does not know the state of the protocol. */
  checkWholeState(): void {}

  /**
   * Whether the group has at least `wanted` members, and all serve in the committed epoch. Incarnations are
   * ignored, because in a group with fixed membership a server stays a member when it restarts.
   */
  isWhole(chain: ChainId, committedConfig: ChainConfig | null, wanted: number): boolean {
    return isReplicaGroupWhole(committedConfig, wanted, (name) => {
      const status = this.servers.find(({ id }) => id === name)?.hosted(chain)?.status
      const member = committedConfig?.members.find(({ server }) => server === name)
      if (status === undefined || member === undefined) return null
      return {
        serving: status.serving && status.epoch === committedConfig?.epoch,
        incarnation: member.incarnation,
      }
    })
  }

  protected describeReplica(server: SimDataServer, chain: ChainId): string | null {
    const status = server.hosted(chain)?.status
    return status === undefined ? null : JSON.stringify(status)
  }
}
