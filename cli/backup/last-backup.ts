/**
 * Records the time of the last whole backup in the cluster's options. Every server watches the options and
 * keeps them on its disk. A restore does not copy this field.
 */

import { changeClusterOptions } from '../../coordinator/manager-process/cluster-znode.ts'
import type { ClusterOptions } from '../../protocol/cluster.ts'
import type { BackupHeader } from '../../server/data/backup/format.ts'
import { withCoordinatorSession } from '../connection/connect-coordinators.ts'
import { discoverCluster } from '../connection/discover-cluster.ts'
import type { ClusterTarget } from '../connection/target.ts'

/** The write is retried because an election may break the connection. Writing the time twice is safe. */
const TRIES_MAX = 3

/**
 * Records a durable backup that is whole (`isWholeBackup`). It looks for the coordinators anew, because a
 * backup may take hours.
 * @throws if the coordinators do not answer within the target's timeout.
 */
export async function recordBackup(target: ClusterTarget, header: BackupHeader): Promise<void> {
  for (let tries = 1; ; tries++) {
    try {
      await withCoordinatorSession(await discoverCluster(target), {}, (client) =>
        changeClusterOptions(client, (options) => ({
          lastBackupAtWallMs: chooseLastBackupTime(options, header, Date.now()),
        })),
      )
      return
    } catch (error) {
      if (tries === TRIES_MAX) throw error
    }
  }
}

/**
 * Returns the time to record. A slow backup does not replace the record of one that began after it. But a
 * record from the future is replaced, because a wrong clock would otherwise hide all later backups.
 */
export function chooseLastBackupTime(
  { clusterId, lastBackupAtWallMs = 0 }: Pick<ClusterOptions, 'clusterId' | 'lastBackupAtWallMs'>,
  header: Pick<BackupHeader, 'clusterId' | 'begunAt'>,
  nowWallMs: number,
): number {
  if (clusterId !== header.clusterId) throw new Error('the coordinators now serve another cluster')
  const begunAtWallMs = Date.parse(header.begunAt)
  return lastBackupAtWallMs > nowWallMs ? begunAtWallMs : Math.max(lastBackupAtWallMs, begunAtWallMs)
}
