import { chainIdsForCount } from '../../coordinator/manager/choose/placement.ts'
import {
  recoverChainConfigs,
  withChainCountCoveringKnownChains,
} from '../../coordinator/manager/restore/recovery.ts'
import { newestClusterOptions } from '../../protocol/cluster.ts'
import { toCoordinatorRecoveryReport } from '../../server/data/status/recovery-report.ts'
import type { ServerStatusSurvey } from '../recover/from-servers.ts'
import type { BackupClusterInfo } from './take-backup.ts'

/** Collects what a backup needs to know about the cluster from the data servers, without the coordinators. */
export function toBackupClusterInfo({ asked, statuses }: ServerStatusSurvey): BackupClusterInfo {
  const options = newestClusterOptions(statuses.flatMap(({ cluster }) => cluster ?? []))
  if (options === null)
    throw new Error(
      `no data server reported its cluster: ${asked.map(({ address, error }) => `${address}: ${error}`).join('; ')}`,
    )
  const reports = statuses.map(toCoordinatorRecoveryReport)
  const chainIds = chainIdsForCount(withChainCountCoveringKnownChains(options, reports).chainCount)
  const { configurations } = recoverChainConfigs(chainIds, reports)
  return {
    options,
    chains: chainIds
      .map((chain) => ({
        chain,
        config: configurations.find((config) => config.chain === chain) ?? null,
      }))
      .filter(({ config }) => !config?.removed),
    servers: new Map(
      statuses.map(({ server, address, httpPort }) => [
        server,
        { host: address?.host ?? '127.0.0.1', httpPort },
      ]),
    ),
  }
}
