import type { ReplicaReport } from '../../protocol/cluster.ts'
import type { Outbox } from '../events.ts'
import { reportLeft } from '../leaving/leaving.ts'
import { caughtUpOf, copiedOf } from '../slots/slot-progress.ts'
import { tookOf } from '../slots/slot-report.ts'
import { isListed, type Replica } from '../state.ts'

/** Sends the replica's report to the manager, if it has changed. */
export function sendReport(replica: Replica, out: Outbox): void {
  const { config, lastReport } = replica
  if (config === null || !isListed(replica)) return
  reportLeft(replica)
  const took = tookOf(replica)
  const copied = copiedOf(replica)
  const caughtUp = caughtUpOf(replica)
  const report: ReplicaReport = {
    server: replica.self,
    incarnation: replica.incarnation,
    epoch: config.epoch,
    state: replica.reportState,
    suspects: replica.suspects,
    ...(took !== undefined && { took }),
    ...(copied !== undefined && { copied }),
    ...(caughtUp !== undefined && { caughtUp }),
  }
  const same =
    lastReport !== null &&
    lastReport.epoch === report.epoch &&
    lastReport.state === report.state &&
    lastReport.suspects === report.suspects &&
    lastReport.copied?.steps === copied?.steps &&
    lastReport.caughtUp === caughtUp &&
    lastReport.took?.move === took?.move &&
    lastReport.took?.epoch === took?.epoch
  if (same) return
  replica.lastReport = report
  out.report(report)
}
