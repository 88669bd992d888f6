import { chainIds } from '../../coordinator/manager/placement.ts'
import { recoverChains } from '../../coordinator/manager/recovery.ts'
import { newestOptions } from '../../protocol/cluster.ts'
import { toRecoveryReport } from '../../server/status/report.ts'
import { surveyServers } from '../recover/from-servers.ts'
import type { ClusterTarget } from '../target/target.ts'
import type { BackupClusterInfo } from './take-backup.ts'

/** Collects what a backup needs to know about the cluster from the data servers, without the coordinators. */
export async function readClusterFromServers(target: ClusterTarget): Promise<BackupClusterInfo> {
  const { asked, statuses: heard } = await surveyServers(target)
  const options = newestOptions(heard.flatMap(({ cluster }) => cluster ?? []))
  if (options === null)
    throw new Error(
      `no data server has told of its cluster: ${asked.map(({ address, error }) => `${address}: ${error}`).join('; ')}`,
    )
  const names = chainIds(options.chainCount)
  const { configurations } = recoverChains(names, heard.map(toRecoveryReport))
  return {
    options,
    chains: names
      .map((chain) => ({
        chain,
        config: configurations.find((one) => one.chain === chain) ?? null,
      }))
      .filter(({ config }) => !config?.removed),
    servers: new Map(
      heard.map(({ server, address, httpPort }) => [
        server,
        { host: address?.host ?? '127.0.0.1', httpPort },
      ]),
    ),
  }
}
