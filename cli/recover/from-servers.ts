/** Collects what the data servers know: the cluster's options, and the newest configuration of each chain. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { SurveyedServer } from '../../client/survey.ts'
import { askServersForStatus } from '../../client/survey-statuses.ts'
import { chainIdsForCount } from '../../coordinator/manager/choose/placement.ts'
import {
  recoverChainConfigs,
  withChainCountCoveringKnownChains,
} from '../../coordinator/manager/restore/recovery.ts'
import type { RecoveredClusterState } from '../../coordinator/manager-process/write-recovered-state.ts'
import { type ClusterOptions, newestClusterOptions } from '../../protocol/cluster.ts'
import type { DataServerStatus } from '../../protocol/status.ts'
import { highestFloor, nextFloor } from '../../protocol/version-floor.ts'
import { toCoordinatorRecoveryReport } from '../../server/data/status/recovery-report.ts'
import { type ClusterTarget, toConnectOptions } from '../connection/target.ts'
import { printToStderr } from '../output/print.ts'

export interface ServerStatusSurvey {
  /** Every server that was asked, with its status or its error. */
  readonly asked: readonly SurveyedServer[]
  /** The statuses of the servers that answered. */
  readonly statuses: readonly DataServerStatus[]
}

export async function surveyServerStatuses(target: ClusterTarget): Promise<ServerStatusSurvey> {
  const asked = await askServersForStatus(toConnectOptions(target))
  return { asked, statuses: asked.flatMap(({ status }) => (status === null ? [] : [status])) }
}

const RETRY_EVERY_MS = 500
/**
 * A server gets this long to notice that its coordinators have stopped, or its session timeout if that is
 * longer.
 */
const DETECTION_MIN_MS = 3000

/**
 * Asks the data servers for their status, repeatedly, until no server is connected to the old coordinators
 * or holds a lease from them.
 * @throws if a server stays connected. The old coordinators are then alive, so new ones must not start.
 */
export async function waitUntilServersLoseCoordinators(target: ClusterTarget): Promise<ServerStatusSurvey> {
  const startMs = performance.now()
  for (;;) {
    const elapsedMs = performance.now() - startMs
    const survey = await surveyServerStatuses(target)
    const stillConnected = survey.statuses.find(({ hearsCoordinators }) => hearsCoordinators)
    if (stillConnected === undefined && survey.statuses.every(({ leaseMs }) => leaseMs === 0)) return survey
    if (
      stillConnected !== undefined &&
      elapsedMs > Math.max(DETECTION_MIN_MS, stillConnected.cluster?.sessionTimeoutMs ?? 0)
    )
      throw new Error(
        `${stillConnected.server} still has its session: coordinators of this cluster are alive. To replace them, stop them first`,
      )
    await sleep(RETRY_EVERY_MS)
  }
}

/**
 * Chooses the cluster's options and the newest configuration of each chain, from the servers' reports and
 * from the state of a surviving coordinator, if there is one. The options get a higher generation than any
 * known one, so that the servers ignore the old coordinators if those return. They also get a higher floor
 * of versions, because the servers may have been set back, too.
 * @param force - whether to go on, with a warning, although acknowledged writes might be lost.
 * @throws if the reports are not enough for a safe choice. The message says what to do.
 */
export function chooseNewestClusterState(
  { asked, statuses }: ServerStatusSurvey,
  survivorState: RecoveredClusterState | null,
  force: boolean,
): RecoveredClusterState {
  const reports = statuses.map(toCoordinatorRecoveryReport)
  const options = withChainCountCoveringKnownChains(
    chooseNewestOptions(statuses, survivorState, asked),
    reports,
  )
  const recovered = recoverChainConfigs(
    chainIdsForCount(options.chainCount),
    reports,
    survivorState?.configurations ?? [],
  )
  // Refuse a chain that no server knows, unless a surviving coordinator's data is available. If that
  // coordinator does not know the chain either, the chain has simply not been created yet.
  if (recovered.unknown.length > 0 && survivorState === null)
    throw new Error(
      `no server knows a configuration of ${recovered.unknown.join(', ')}: name the servers that hold their data\n${formatAnswers(asked)}`,
    )
  if (recovered.doubts.length > 0 && !force)
    throw new Error(
      `acknowledged writes might be lost:\n${recovered.doubts.map((doubt) => `  ${doubt}\n`).join('')}Start those servers with their data directories, and repeat. If they are lost for good, add --force\n${formatAnswers(asked)}`,
    )
  for (const doubt of recovered.doubts) printToStderr(`catenary: forced: ${doubt}`)
  const generations = [options.generation ?? 0, ...statuses.map(({ cluster }) => cluster?.generation ?? 0)]
  const previous = highestFloor(options, ...recovered.configurations)
  const versionFloor = nextFloor({ wallMs: Date.now(), previous })
  return {
    options: { ...options, generation: Math.max(...generations) + 1, versionFloor },
    configurations: recovered.configurations,
  }
}

function chooseNewestOptions(
  statuses: readonly DataServerStatus[],
  survivorState: RecoveredClusterState | null,
  asked: readonly SurveyedServer[],
): ClusterOptions {
  const reportedOptions = statuses.flatMap(({ cluster }) => (cluster === null ? [] : [cluster]))
  const known = survivorState === null ? reportedOptions : [survivorState.options, ...reportedOptions]
  const newest = newestClusterOptions(known)
  if (newest === null) throw new Error(`no server reported its cluster\n${formatAnswers(asked)}`)
  if (known.some(({ clusterId }) => clusterId !== newest.clusterId))
    throw new Error(
      `these are servers of several clusters: name only the servers of one cluster\n${formatAnswers(asked)}`,
    )
  return newest
}

/** Lists what each server has answered, one line for each, for the end of an error message. */
const formatAnswers = (asked: readonly SurveyedServer[]): string =>
  asked
    .map(({ address, status, error }) => {
      if (status === null) return `  ${address}: ${error}`
      const chains = status.configurations.map(({ chain, epoch }) => `${chain} in epoch ${epoch}`).join(', ')
      return `  ${address}: ${status.server} of cluster ${status.clusterId}, knows ${chains || 'no chain'}`
    })
    .join('\n')
