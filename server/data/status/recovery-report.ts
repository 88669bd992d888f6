import type { ServerChainsReport } from '../../../coordinator/manager/restore/recovery.ts'
import { asChainId, asServerId } from '../../../protocol/ids.ts'
import type { DataServerStatus } from '../../../protocol/status.ts'

/**
 * Extracts the parts of a server's status that are needed to recover coordinators that have lost their data.
 */
export const toCoordinatorRecoveryReport = ({
  server,
  configurations,
  replicas,
}: DataServerStatus): ServerChainsReport => ({
  server: asServerId(server),
  configurations,
  held: new Map(
    replicas
      .filter(({ heldEpoch }) => heldEpoch > 0)
      .map(({ chain, heldEpoch }) => [asChainId(chain), heldEpoch]),
  ),
})
