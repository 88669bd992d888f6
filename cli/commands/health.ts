import type { DataServerStatus } from '../../protocol/status.ts'
import { nodeNameOfCoordinator } from '../../server/node/cluster/nodes.ts'
import type { LiveHealthReport } from '../../workbench/console/snapshot.ts'
import { defineCommand } from '../command.ts'
import { coordinatorConnectionOptions } from '../connection/connect-coordinators.ts'
import { jsonOption } from '../connection/connect-store.ts'
import { type ClusterTarget, resolveClusterTarget } from '../connection/target.ts'
import type { CollectedClusterState } from '../health/cluster-state.ts'
import { collectClusterState } from '../health/collect-state.ts'
import { describeRepairsAndScrubs } from '../health/damage.ts'
import { describeMirrorCrowds } from '../health/mirror-crowds.ts'
import { describePlainTraffic } from '../health/plain-traffic.ts'
import {
  describeHealthProblems,
  describeOngoingClusterChanges,
  describeSingleMachine,
} from '../health/problems.ts'
import { describeReachedLimits } from '../health/reached-limits.ts'
import { describeRefusedWork } from '../health/refused-work.ts'
import { describeUnfinishedUpgrade } from '../health/upgrade-progress.ts'
import { formatTable, printJson, printToStdout } from '../output/print.ts'

const MIB = 1024 * 1024

export const healthCommand = defineCommand({
  command: 'health',
  describe: 'Check all processes, and report each problem with what to do about it',
  options: {
    ...jsonOption,
    ...coordinatorConnectionOptions,
    timeout: { ...coordinatorConnectionOptions.timeout, default: '3s' },
  },
  examples: {
    '$0 health': 'exit status 0: all is well; 1: something needs an operator',
    "$0 health --json | jq -r '.problems[]'": 'for other programs',
  },
  epilogue: [
    'One address is enough: the command finds every data server and coordinator, and checks versions, disks, leader, leases, lag, members, certificates, clocks, damage, scrubs. deploy/prometheus-rules.yaml has the',
    'same conditions as alerts, and `catenary lab --connect` shows them on a page. `catenary status` shows more about the chains, and `catenary top` about the clients.',
  ].join(' '),
  handler: async (args) => {
    const cluster = await collectClusterState(resolveClusterTarget(args))
    const problems = describeHealthProblems(cluster)
    if (problems.length > 0) process.exitCode = 1
    const progress = describeOngoingClusterChanges(cluster)
    const integrity = describeRepairsAndScrubs(cluster)
    if (args.json)
      printJson({
        healthy: problems.length === 0,
        problems,
        progress,
        integrity,
        upgrade: describeUnfinishedUpgrade(cluster),
        machines: describeSingleMachine(cluster),
        unencrypted: describePlainTraffic(cluster),
        refused: [...describeRefusedWork(cluster), ...describeReachedLimits(cluster).remarks],
        crowds: describeMirrorCrowds(cluster).remarks,
        processes: processRows(cluster),
      })
    else printToStdout(formatHealthReport(cluster, problems))
  },
})

/** Runs the checks of `catenary health` for the health page of the live view. */
export async function collectHealthForLiveView(target: ClusterTarget): Promise<LiveHealthReport> {
  const cluster = await collectClusterState(target)
  return {
    command: `catenary health --servers ${target.servers}`,
    problems: describeHealthProblems(cluster),
    head: COLUMNS,
    rows: tableCells(cluster),
  }
}

function processRows({ coordinators, servers, certificates, metadata, nodes = [] }: CollectedClusterState) {
  const nodeNameAt = (address: string) => nodeNameOfCoordinator(nodes, address)
  const removedNodes = nodes.flatMap(({ name, isRemoved }) => (isRemoved ? name : []))
  const coordinatorRows = coordinators.map(({ client: address, state, version, freeMiB }) => ({
    process: `coordinator ${nodeNameAt(address) ?? address}`,
    state: nodeNameAt(address) === undefined ? state : simplifyCoordinatorState(state),
    version,
    freeMiB,
    memoryMiB: null,
    sessionMs: null,
    certificateDays: certificates.get(`coordinator ${address}`) ?? null,
  }))
  const serverRows = servers
    .filter(({ server }) => !removedNodes.includes(server))
    .map(({ server, status }) => ({
      process: server,
      state: describeServerState(status),
      version: status?.version ?? null,
      freeMiB: status?.disk ? Math.round(status.disk.freeBytes / MIB) : null,
      memoryMiB: status === null ? null : Math.round(status.residentBytes / MIB),
      sessionMs: metadata?.servers.get(server)?.sessionTimeoutMs ?? null,
      certificateDays: certificates.get(server) ?? null,
    }))
  return [...coordinatorRows, ...serverRows]
}

/** Drops the details after the colon, and replaces ZooKeeper's word for a member without a vote. */
const simplifyCoordinatorState = (state: string): string =>
  state.replace(/: .*/, '').replace('observer', 'learner, no vote')

function describeServerState(status: DataServerStatus | null): string {
  if (status === null) return 'does not answer'
  return status.hearsCoordinators ? 'connected' : 'without coordinators'
}

const COLUMNS = ['process', 'state', 'version', 'MiB free', 'MiB RAM', 'ms session', 'certificate']

const tableCells = (cluster: CollectedClusterState) =>
  processRows(cluster).map(({ process, state, version, freeMiB, memoryMiB, sessionMs, certificateDays }) => [
    process,
    state,
    version ?? '',
    freeMiB ?? '',
    memoryMiB ?? '',
    sessionMs ?? '',
    certificateDays === null ? '' : `${certificateDays} days`,
  ])

export function formatHealthReport(cluster: CollectedClusterState, problems: readonly string[]): string {
  return [
    formatTable(COLUMNS, tableCells(cluster)),
    ...describeOngoingClusterChanges(cluster),
    ...describeRepairsAndScrubs(cluster),
    ...describeSingleMachine(cluster),
    ...describePlainTraffic(cluster),
    ...describeRefusedWork(cluster),
    ...describeReachedLimits(cluster).remarks,
    ...describeMirrorCrowds(cluster).remarks,
    ...describeUnfinishedUpgrade(cluster),
    ...problems.map((problem) => `! ${problem}`),
    problems.length === 0 ? 'all is well' : `${problems.length} to look at`,
  ].join('\n')
}
