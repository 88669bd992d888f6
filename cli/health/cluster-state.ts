/** The state of a cluster that `catenary health` collects and then checks. */

import type { ServerStatus } from '../../client/index.ts'
import type { ReachedLimit } from '../../protocol/reached-limits.ts'
import type { RefusedClone } from '../../runtime/clone-znodes.ts'
import type { UnfinishedRestore } from '../../server/data/backup/format.ts'
import type { ClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import type { CoordinatorProbeResult } from '../../server/node/cluster/coordinator-probe.ts'
import type { ClusterNode } from '../../server/node/cluster/nodes.ts'
import type { ReportedChain } from '../cluster/cluster-status.ts'

export const DAY_MS = 86_400_000

export interface DetailedCoordinatorProbeResult extends CoordinatorProbeResult {
  /** The coordinator's version, or null if it does not report one. */
  readonly version: string | null
  /** The newest protocol version that it speaks. Read it with `protocolVersionOf`. */
  readonly protocolVersion?: number
  /** The free space on its disk, or null if it does not report that. */
  readonly freeMiB: number | null
  /** Whether its last check of its files has found damage. */
  readonly isDamaged?: boolean
  readonly reachedLimits?: readonly ReachedLimit[]
  /** Whether the ensemble's member list gives it no vote. That is known even if the coordinator is down. */
  readonly isLearner?: boolean
}

/** The collected state of all processes. */
export interface CollectedClusterState {
  readonly chains: readonly ReportedChain[]
  readonly servers: readonly ServerStatus[]
  /** Why no data server has answered, with advice. Absent if one has. */
  readonly whyNoServerAnswered?: string
  /** The coordinators that were asked. Empty if nobody has told us where they are. */
  readonly coordinators: readonly DetailedCoordinatorProbeResult[]
  /** Whether the processes were asked with TLS. */
  readonly usesTls?: boolean
  /**
   * Days until the certificate of each process expires. The key is the name of a data server, or
   * `coordinator HOST:PORT`. Processes without TLS are left out.
   */
  readonly certificates: ReadonlyMap<string, number>
  /** The machines that run `catenary node`. Absent if they could not be read from the coordinators. */
  readonly nodes?: readonly ClusterNode[]
  /**
   * The processes that were refused because they started from a copy of a running server's directory. Absent
   * if they could not be read from the coordinators.
   */
  readonly clones?: readonly RefusedClone[]
  /** The restores that have not ended. Absent if they could not be read from the coordinators. */
  readonly restores?: readonly UnfinishedRestore[]
  /** The addresses of servers and nodes, given or discovered, at which another cluster answers. */
  readonly foreignAddresses?: readonly string[]
  /** Settings and registrations. Absent if they could not be read from the coordinators. */
  readonly metadata?: Pick<ClusterMetadata, 'options' | 'servers' | 'drains'>
}
