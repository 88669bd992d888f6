import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ChainId } from '../../protocol/ids.ts'
import { isReplicaGroupWhole, ReplicaGroupObserver } from './replica-group-observer.ts'
import type { SimDataServer } from './server/sim-data-server.ts'

/**
 * Observes the groups of any protocol, through the status of their replicas. It knows no invariant of the
 * protocol, so a run relies on the checker of the clients' history. A subclass may add invariants.
 */
export class GenericGroupObserver extends ReplicaGroupObserver {
  protected readonly agreementInvariant = 'CleanMeansCommitted'

  checkWholeState(): void {}

  /**
   * Whether all members serve. A fixed member stays a member when it restarts, so incarnations are ignored.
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
