import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import type { HealthReport } from '../../protocol/health.ts'
import type { ServerId } from '../../protocol/ids.ts'
import { healthReportFromJson, healthReportPath } from '../../runtime/cluster-znodes.ts'
import { textAt } from '../../server/node/cluster/cluster-metadata.ts'

/** Reads the health reports that these servers have written. A server without a valid one is left out. */
export async function readHealthReports(
  client: CoordinatorClient,
  servers: readonly ServerId[],
): Promise<Map<ServerId, HealthReport>> {
  const reports = new Map<ServerId, HealthReport>()
  for (const server of servers) {
    const report = healthReportFromJson((await textAt(client, healthReportPath(server))) ?? '')
    if (report !== null) reports.set(server, report)
  }
  return reports
}
