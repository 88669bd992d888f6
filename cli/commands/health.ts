import type { DataServerStatus } from '../../protocol/status.ts'
import { nodeNameOfCoordinator } from '../../server/node/cluster/nodes.ts'
import type { LiveHealthReport } from '../../workbench/console/snapshot.ts'
import { MIB } from '../cluster/cluster-status.ts'
import { defineCommand } from '../command.ts'
import { coordinatorConnectionOptions } from '../connection/connect-coordinators.ts'
import { jsonOption } from '../connection/connect-store.ts'
import { type ClusterTarget, resolveClusterTarget } from '../connection/target.ts'
import { collectClusterState } from '../health/collect-findings.ts'
import { describeRepairsAndScrubs } from '../health/damage-findings.ts'
import { describePlainTraffic } from '../health/encryption-findings.ts'
import {
  type CollectedClusterState,
  describeHealthProblems,
  describeOngoingClusterChanges,
  describeSingleMachine,
} from '../health/problems.ts'
import { describeRefusedWork } from '../health/refused-work.ts'
import { describeUnfinishedUpgrade } from '../health/upgrade-findings.ts'
import { formatTable, printJson, printToStdout } from '../output/print.ts'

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
    const findings = await collectClusterState(resolveClusterTarget(args))
    const problems = describeHealthProblems(findings)
    if (problems.length > 0) process.exitCode = 1
    const progress = describeOngoingClusterChanges(findings)
    const integrity = describeRepairsAndScrubs(findings)
    if (args.json)
      printJson({
        healthy: problems.length === 0,
        problems,
        progress,
        integrity,
        upgrade: describeUnfinishedUpgrade(findings),
        machines: describeSingleMachine(findings),
        unencrypted: describePlainTraffic(findings),
        refused: describeRefusedWork(findings),
        processes: processRows(findings),
      })
    else printToStdout(formatHealthReport(findings, problems))
  },
})

/** Runs the checks of `catenary health` for the health page of the live view. */
export async function collectHealthForLiveView(target: ClusterTarget): Promise<LiveHealthReport> {
  const findings = await collectClusterState(target)
  return {
    command: `catenary health --servers ${target.servers}`,
    problems: describeHealthProblems(findings),
    head: COLUMNS,
    rows: tableCells(findings),
  }
}

function processRows({ coordinators, servers, certificates, metadata, nodes = [] }: CollectedClusterState) {
  const nodeOf = (client: string) => nodeNameOfCoordinator(nodes, client)
  const removed = nodes.flatMap(({ name, isRemoved }) => (isRemoved ? name : []))
  const coordinatorRows = coordinators.map(({ client, state, version, freeMiB }) => ({
    process: `coordinator ${nodeOf(client) ?? client}`,
    state: nodeOf(client) === undefined ? state : describeCoordinatorOfNode(state),
    version,
    freeMiB,
    memoryMiB: null,
    sessionMs: null,
    certificateDays: certificates.get(`coordinator ${client}`) ?? null,
  }))
  const serverRows = servers
    .filter(({ server }) => !removed.includes(server))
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
const describeCoordinatorOfNode = (state: string): string =>
  state.replace(/: .*/, '').replace('observer', 'learner, no vote')

function describeServerState(status: DataServerStatus | null): string {
  if (status === null) return 'does not answer'
  return status.hearsCoordinators ? 'connected' : 'without coordinators'
}

const COLUMNS = ['process', 'state', 'version', 'MiB free', 'MiB RAM', 'ms session', 'certificate']

const tableCells = (findings: CollectedClusterState) =>
  processRows(findings).map(({ process, state, version, freeMiB, memoryMiB, sessionMs, certificateDays }) => [
    process,
    state,
    version ?? '',
    freeMiB ?? '',
    memoryMiB ?? '',
    sessionMs ?? '',
    certificateDays === null ? '' : `${certificateDays} days`,
  ])

export function formatHealthReport(findings: CollectedClusterState, problems: readonly string[]): string {
  return [
    formatTable(COLUMNS, tableCells(findings)),
    ...describeOngoingClusterChanges(findings),
    ...describeRepairsAndScrubs(findings),
    ...describeSingleMachine(findings),
    ...describePlainTraffic(findings),
    ...describeRefusedWork(findings),
    ...describeUnfinishedUpgrade(findings),
    ...problems.map((problem) => `! ${problem}`),
    problems.length === 0 ? 'all is well' : `${problems.length} to look at`,
  ].join('\n')
}
