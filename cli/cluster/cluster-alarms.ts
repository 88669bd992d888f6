/** Finds the problems that the data servers' statuses show, for `catenary status` and `catenary health`. */

import type { ServerStatus } from '../../client/index.ts'
import { isSpaceAtOrBelow } from '../../protocol/space.ts'
import type { DataServerStatus } from '../../protocol/status.ts'
import { formatBinaryBytes } from '../../runtime/number-text.ts'
import { whyServerNotSynced } from '../../server/data/status/readiness.ts'
import { type ReportedChain, silentMembers, statusesOfAnsweringServers } from './cluster-status.ts'
import { loneMemberAlarms } from './lone-members.ts'

/** A failed compaction is an alarm only if more than this share of the file is free. */
const ALARM_FREE_SHARE = 0.5

/** Lists the cluster's problems that an operator has to solve. */
export function listClusterAlarms(
  chains: readonly ReportedChain[],
  servers: readonly ServerStatus[],
): string[] {
  const running = statusesOfAnsweringServers(servers)
  return [
    ...coordinatorOutageAlarms(chains, running),
    ...loneMemberAlarms(running),
    ...running.flatMap((status) => [
      ...readinessAlarms(status),
      ...spaceAlarms(status),
      ...compactionAlarms(status),
    ]),
    ...versionAlarms(running),
  ]
}

function readinessAlarms(status: DataServerStatus): string[] {
  // Leave out the cluster's options. With them, a server would raise an alarm while a chain that lacks
  // members is merely waiting for it to join.
  const reason = whyServerNotSynced({ ...status, cluster: null })
  if (reason === null) return []
  // The sentence about a server that is cut off already names the server.
  return [reason === status.cutOff ? reason : `${status.server} is not ready: ${reason}`]
}

function spaceAlarms({ server, space, replicas }: DataServerStatus): string[] {
  if (!space?.isShort) return []
  const room = `its disk has room for ${formatBinaryBytes(space.roomBytes)} more data`
  if (!replicas.some(({ serving }) => serving)) return [`${server}: ${room}. Make room, or enlarge the disk`]
  return isSpaceAtOrBelow(space.level, 'full')
    ? [`${server}: its disk is full, so writes that need more room fail. Delete keys, or enlarge the disk`]
    : [`${server}: ${room}. Delete keys or enlarge the disk, before writes fail`]
}

function compactionAlarms({ server, replicas }: DataServerStatus): string[] {
  return replicas.flatMap(({ chain, file }) =>
    file?.compactionProblem && file.freeShare > ALARM_FREE_SHARE
      ? `${server}: its store of ${chain} is mostly free, and was not compacted: ${file.compactionProblem}`
      : [],
  )
}

function versionAlarms(running: readonly DataServerStatus[]): string[] {
  if (new Set(running.map(({ version }) => version)).size <= 1) return []
  const versions = running.map(({ server, version }) => `${server} ${version}`)
  return [`several versions are running: ${versions.join(', ')}`]
}

/**
 * Raises alarms if no server reaches the coordinators. Without them, a dead member is not removed from its
 * chain, so writes to that chain are blocked.
 */
function coordinatorOutageAlarms(
  chains: readonly ReportedChain[],
  running: readonly DataServerStatus[],
): string[] {
  if (running.length === 0 || running.some(({ hearsCoordinators }) => hearsCoordinators)) return []
  const stuck = chains.flatMap((reportedChain) => {
    const silent = silentMembers(reportedChain)
    if (silent.length === 0) return []
    return [
      `${reportedChain.chain} takes no writes until ${silent.join(' and ')}, or the coordinators, are back`,
    ]
  })
  return [
    'no server reaches a majority of the coordinators: no member can be replaced, and servers that were restarted serve nothing. `catenary coordinator list` shows which ones answer',
    ...stuck,
    ...chains
      .filter(({ rows }) => rows.some(({ replica }) => replica.hasGivenSlotsUp))
      .map(
        ({ chain }) =>
          `${chain} has given up slots in a move: they are unavailable until the coordinators are back`,
      ),
  ]
}
