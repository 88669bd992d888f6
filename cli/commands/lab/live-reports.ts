/** Gives the live page the results of the commands `status`, `health`, `top` and `history`, and the login's grants. */
import type { ServerStatus } from '../../../client/index.ts'
import { askServersForStatus } from '../../../client/survey-statuses.ts'
import { ACTIVITY_LIMITS } from '../../../protocol/activity.ts'
import type { LabServerOptions } from '../../../workbench/console/lab-server.ts'
import type { LiveActivity } from '../../../workbench/console/snapshot.ts'
import type { ClientListenerAddresses } from '../../../workbench/console/status-poller.ts'
import { listClusterAlarms } from '../../cluster/cluster-alarms.ts'
import {
  collectReportedChains,
  formatChainStatusLine,
  formatUnreachableServer,
  hasUnwantedLength,
  newestChainStatusNotes,
} from '../../cluster/cluster-status.ts'
import { type ClusterTarget, toConnectOptions } from '../../connection/target.ts'
import { ActivityReader } from '../../top/activity-reader.ts'
import { clientSection, describeUnanswered, holderSection } from '../../top/format-activity.ts'
import type { ClusterActivity } from '../../top/merge-reports.ts'
import { collectHealthForLiveView } from '../health.ts'
import { KeyHistories } from './key-histories.ts'

/**
 * How often to search for new processes. A search logs in at each server, which delays the page's status
 * polls and can leave a gap in its charts.
 */
const SEARCH_EVERY_MS = 60_000

/** @param targetAt - returns the cluster and its login, given the addresses that its processes report now. */
export function createLiveReports(
  targetAt: (addresses: ClientListenerAddresses) => ClusterTarget,
): Required<Pick<LabServerOptions, 'remarks' | 'health' | 'activity' | 'history' | 'grantedPrefixes'>> {
  const reader = new ActivityReader(SEARCH_EVERY_MS)
  const histories = new KeyHistories()
  return {
    remarks: listStatusRemarks,
    history: (client, key, signal) => histories.read(client, key, signal),
    grantedPrefixes: (addresses) => fetchGrantedPrefixes(targetAt(addresses)),
    health: (addresses) => collectHealthForLiveView(targetAt(addresses)),
    activity: async (addresses) => toLiveActivity(await reader.read(targetAt(addresses))),
  }
}

/** Returns the lines of `catenary status` that a healthy cluster does not have. */
function listStatusRemarks(servers: readonly ServerStatus[]): string[] {
  const chains = collectReportedChains(servers)
  return [
    ...chains.filter(hasUnwantedLength).map(formatChainStatusLine),
    ...newestChainStatusNotes(servers).map(({ reason }) => reason),
    ...servers.filter(({ error }) => error !== null).map(formatUnreachableServer),
    ...listClusterAlarms(chains, servers),
  ]
}

async function fetchGrantedPrefixes(target: ClusterTarget): Promise<readonly string[] | null> {
  const asked = await askServersForStatus(toConnectOptions(target), {
    wantsTicket: true,
    isEnough: (all) => all.some(({ state }) => state === 'answered'),
  })
  return asked.find(({ state }) => state === 'answered')?.grantedPrefixes ?? null
}

const toLiveActivity = (activity: ClusterActivity): LiveActivity => ({
  unanswered: activity.unanswered.map(describeUnanswered),
  tables: [clientSection(activity), holderSection(activity)].map(({ title, columnNames, rows }) => ({
    title,
    head: columnNames,
    rows: rows.slice(0, ACTIVITY_LIMITS.rowsMax),
    // Each process also cuts its own report at this length, so a table of exactly this length may lack rows.
    isCut: rows.length >= ACTIVITY_LIMITS.rowsMax,
  })),
})
