/**
 * The manager changes a chain's configuration based on replicas' reports: that a joiner has caught up, that
 * a new member serves, or that a neighbour is silent.
 */
import type { ReplicaReport } from '../protocol/cluster.ts'
import type { ReplicaOutbox } from './events.ts'
import { hasLostRow, isOutvoted } from './recovery/damage.ts'
import { isMemberOrJoiner, type Replica } from './state.ts'

/** Sends the replica's report to the manager, if it has changed. */
export function sendReplicaReportIfChanged(replica: Replica, out: ReplicaOutbox): void {
  const { config, lastReport, hooks } = replica
  if (config === null || !isMemberOrJoiner(replica)) return
  const report = hooks.extendReport(replica, {
    server: replica.self,
    incarnation: replica.incarnation,
    epoch: config.epoch,
    state: replica.reportState,
    suspects: replica.suspects,
    ...(replica.damage !== null && { damage: replica.damage }),
    ...(hasLostRow(replica) && { hasLostRow: true }),
    ...(isOutvoted(replica) && { isOutvoted: true }),
    ...(replica.joinPace?.isBehind && { isJoinerBehind: true }),
    ...(replica.joinPace?.isOutrun && { outrunsJoiner: true }),
    ...(replica.joinRefusal !== null && { refusal: replica.joinRefusal }),
  })
  if (lastReport !== null && isSameReport(lastReport, report)) return
  replica.lastReport = report
  out.report(report)
}

const isSameReport = (a: ReplicaReport, b: ReplicaReport): boolean =>
  a.epoch === b.epoch &&
  a.state === b.state &&
  a.suspects === b.suspects &&
  a.damage === b.damage &&
  a.hasLostRow === b.hasLostRow &&
  a.isOutvoted === b.isOutvoted &&
  a.isJoinerBehind === b.isJoinerBehind &&
  a.outrunsJoiner === b.outrunsJoiner &&
  a.refusal === b.refusal &&
  // Only `extendReport` sets the other fields.
  a.copied?.steps === b.copied?.steps &&
  a.caughtUp === b.caughtUp &&
  a.took?.move === b.took?.move &&
  a.took?.epoch === b.took?.epoch
