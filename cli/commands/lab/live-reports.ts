/** Gives the live page the results of `catenary health` and `catenary top`. */
import { ACTIVITY_LIMITS } from '../../../protocol/activity.ts'
import type { LabServerOptions } from '../../../workbench/console/lab-server.ts'
import type { LiveActivity } from '../../../workbench/console/snapshot.ts'
import type { ClientListenerAddresses } from '../../../workbench/console/status-poller.ts'
import type { ClusterTarget } from '../../connection/target.ts'
import { ActivityReader } from '../../top/activity-reader.ts'
import { clientSection, describeUnanswered, holderSection } from '../../top/format-activity.ts'
import type { ClusterActivity } from '../../top/merge-reports.ts'
import { collectHealthForLiveView } from '../health.ts'

/**
 * How often to search for new processes. A search logs in at each server, which delays the page's status
 * polls and can leave a gap in its charts.
 */
const SEARCH_EVERY_MS = 60_000

/** @param targetAt - returns the cluster and its login, given the addresses that its processes report now. */
export function createLiveReports(
  targetAt: (addresses: ClientListenerAddresses) => ClusterTarget,
): Required<Pick<LabServerOptions, 'health' | 'activity'>> {
  const reader = new ActivityReader(SEARCH_EVERY_MS)
  return {
    health: (addresses) => collectHealthForLiveView(targetAt(addresses)),
    activity: async (addresses) => toLiveActivity(await reader.read(targetAt(addresses))),
  }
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
