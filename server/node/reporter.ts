/** Polls a node's status. Tells the operator when the node is ready, and when the redundancy changes. */

import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { rowToEnsembleMember } from '../../coordinator/process/fetch-members.ts'
import type { EnsembleRow } from '../../coordinator/znodes/ensemble-rows.ts'
import { formatAddress } from '../../protocol/address.ts'
import { type ChainConfig, servingMembers } from '../../protocol/chain-config.ts'
import { desiredChainLength } from '../../protocol/cluster.ts'
import type { DataServerStatus } from '../../protocol/status.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import type { TlsSource } from '../../transport/tls-options.ts'
import { whyServerNotReady, whyServerNotSynced } from '../data/status/readiness.ts'
import { probeCoordinators } from './cluster/coordinator-probe.ts'
import type { EnsembleReconciler } from './ensemble-reconciler.ts'
import { redundancyText } from './redundancy-text.ts'
import { serverIdForNode } from './roster.ts'
import { type WelcomeOptions, welcomeText } from './welcome-text.ts'

interface ReporterParts extends WelcomeOptions {
  readonly status: () => DataServerStatus
  readonly client: CoordinatorClient
  readonly reconciler: Pick<EnsembleReconciler, 'view'>
  readonly tls: TlsSource | null
  readonly say: (text: string) => void
}

const STARTING_POLL_MS = 50
const RUNNING_POLL_MS = 1000
/** A node that is not ready after this time says what it waits for. */
export const NOT_READY_REPORT_DELAY_MS = 10_000

/** Starts to report. Returns the function that stops it. */
export function startReadinessReporter(parts: ReporterParts): () => void {
  const { client, directory, say } = parts
  const startedMs = performance.now()
  let registered: readonly string[] = []
  let isReady = false
  let lastMessage = ''
  let isStopped = false
  const sayIfChanged = (line: string) => {
    if (line !== lastMessage && !isStopped) say(line)
    lastMessage = line
  }
  const reportReadiness = (status: DataServerStatus) => {
    const reason = whyNodeServerNotSynced(status)
    isReady = reason === null
    if (isReady) announceReady(parts, status)
    else if (performance.now() - startedMs > NOT_READY_REPORT_DELAY_MS)
      sayIfChanged(`Not ready yet: ${reason}.`)
  }
  const reportRedundancy = async (status: DataServerStatus) => {
    if (!status.hearsCoordinators) return sayIfChanged('Cluster: this node does not reach the coordinators.')
    const { view } = parts.reconciler
    const servers = registered // the watch may replace the list during the probes
    if (view === null || !servers.includes(status.server)) return
    // Probes open connections, so they are sent only if there may be something new to say.
    if (redundancyText(status, view, servers) === lastMessage) return
    const idleCoordinators = await findIdleCoordinators(view.rows, servers, parts.tls)
    sayIfChanged(redundancyText(status, view, servers, idleCoordinators))
  }
  const poll = async () => {
    if (directory.state.isRemoved) return
    const status = parts.status()
    if (!isReady) reportReadiness(status)
    if (isReady) await reportRedundancy(status)
    if (!isStopped) timer = setTimeout(poll, isReady ? RUNNING_POLL_MS : STARTING_POLL_MS)
  }
  client.watchChildren(CLUSTER_ZNODE_PATHS.servers, (servers) => {
    registered = servers ?? []
  })
  let timer = setTimeout(poll)
  return () => {
    isStopped = true
    clearTimeout(timer)
  }
}

/** Says that the node is ready. The first time, it also prints the welcome text, and records that. */
function announceReady(parts: ReporterParts, status: DataServerStatus): void {
  const { directory, say } = parts
  const { host, ports, isNew } = directory.state
  const role = isMember(status) ? '' : ', as a spare'
  say(`Node ${status.server} is ready at ${formatAddress({ host, port: ports.port })}${role}.`)
  if (isNew) say(welcomeText(parts))
  try {
    directory.update({ isNew: false })
  } catch {
    // A full disk must not end the node. The next start only prints the welcome text again.
  }
}

/**
 * Returns the numbers of the coordinators that follow no leader although their node runs. This also finds a
 * coordinator that has lost its data, even before that coordinator learns that the others refuse it.
 */
async function findIdleCoordinators(
  rows: readonly EnsembleRow[],
  registered: readonly string[],
  tls: TlsSource | null,
): Promise<number[]> {
  const running = rows.filter(({ number }) => registered.includes(serverIdForNode(number)))
  const probes = await probeCoordinators(
    running.map(rowToEnsembleMember).map(({ host, clientPort }) => ({ host, port: clientPort })),
    tls,
  )
  return running.flatMap(({ number }, i) => (probes[i]?.serves ? [] : number))
}

const isMember = ({ server, configurations }: DataServerStatus): boolean =>
  configurations.some(({ members }) => members.some((member) => member.server === server))

/** Returns null if the server serves, or is a spare because enough members of every chain serve. */
export function whyNodeServerNotSynced(status: DataServerStatus): string | null {
  const { configurations, cluster } = status
  const reason = whyServerNotSynced(status)
  if (reason !== null || isMember(status)) return reason
  const lacksMembers = (chain: ChainConfig) =>
    cluster === null ||
    (!chain.removed && servingMembers(chain).length < desiredChainLength(cluster, chain.chain))
  const isSpare = configurations.length > 0 && !configurations.some(lacksMembers)
  return isSpare ? null : 'waiting for a place in a chain'
}

/**
 * Whether the server's only problem is that it reaches no working coordinator. `/syncedz?or-serving` accepts
 * that, because it happens to all nodes at once, and a Kubernetes Service would lose all its pods.
 *
 * While the ensemble works, a node whose own coordinator fails is not accepted. So the pod disruption budget
 * does not let Kubernetes evict a second coordinator.
 */
export const servesWithoutCoordinators = (status: DataServerStatus): boolean =>
  !status.hearsCoordinators &&
  whyServerNotReady(status) === null &&
  whyNodeServerNotSynced({ ...status, admitted: true }) === null
