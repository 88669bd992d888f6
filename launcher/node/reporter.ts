/** Tells the person who has started a node when it is ready, what to do next, and how safe the data is. */

import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { formatStoreUrl } from '../../client/url.ts'
import { configLineToEnsembleMember } from '../../coordinator/process/ask-members.ts'
import type { EnsembleConfigLine } from '../../coordinator/znodes/ensemble-rows.ts'
import { formatAddress } from '../../protocol/address.ts'
import { servingMembers } from '../../protocol/chain-config.ts'
import { mayGoBackToRelease03 } from '../../protocol/release-0-3.ts'
import type { DataServerStatus } from '../../protocol/status.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import { quoteForShell } from '../../runtime/shell-word.ts'
import { whyServerNotSynced } from '../../server/status/readiness.ts'
import type { TlsSource } from '../../transport/tls-options.ts'
import { probeCoordinators } from '../coordinator-probe.ts'
import type { EnsembleReconciler } from './ensemble-reconciler.ts'
import { ENSEMBLE_SIZE, isCoordinatorInRoster } from './ensemble-step.ts'
import { type NodeDirectory, readTrimmedFile } from './node-directory.ts'
import { serverIdForNode } from './roster.ts'
import { hasExpired } from './token.ts'

interface ReporterParts {
  readonly status: () => DataServerStatus
  readonly client: CoordinatorClient
  readonly keeper: Pick<EnsembleReconciler, 'seen'>
  readonly directory: NodeDirectory
  readonly tls: TlsSource | null
  readonly isLoopback: boolean
  /**
   * False for a service, whose output is kept in a log. A token is as good as the secret until it expires.
   */
  readonly showsToken: boolean
  readonly say: (text: string) => void
}

const STARTING_MS = 50
const RUNNING_MS = 1000
/** A node that is not ready after this time says what it waits for. */
export const NOT_READY_REPORT_DELAY_MS = 10_000

/** Starts to report. Returns the function that stops it. */
export function startReadinessReporter(parts: ReporterParts): () => void {
  const { client, directory, say } = parts
  const startedMs = performance.now()
  let registered: readonly string[] = []
  let isReady = false
  let said = ''
  let isStopped = false
  const sayOnce = (line: string) => {
    if (line !== said && !isStopped) say(line)
    said = line
  }
  const look = async () => {
    if (directory.state.isRemoved) return
    const status = parts.status()
    const reason = isReady ? null : waitsFor(status)
    if (reason !== null && performance.now() - startedMs > NOT_READY_REPORT_DELAY_MS)
      sayOnce(`Not ready yet: ${reason}.`)
    if (reason === null && !isReady) {
      isReady = true
      const { host, ports, isNew } = directory.state
      const role = isMember(status) ? '' : ', as a spare'
      say(`Node ${status.server} is ready at ${formatAddress({ host, port: ports.port })}${role}.`)
      if (isNew) say(nextSteps(parts, status))
      try {
        directory.update({ isNew: false })
      } catch {
        // A full disk must not end the node. The next start only prints the next steps again.
      }
    }
    const { seen } = parts.keeper
    if (isReady && !status.hearsCoordinators) sayOnce('Cluster: this node does not reach the coordinators.')
    else if (isReady && seen !== null && registered.includes(status.server)) {
      const known = registered
      if (redundancyText(status, seen, known) !== said)
        sayOnce(redundancyText(status, seen, known, await findIdleCoordinators(seen.rows, known, parts.tls)))
    }
    if (!isStopped) timer = setTimeout(look, isReady ? RUNNING_MS : STARTING_MS)
  }
  client.watchChildren(CLUSTER_ZNODE_PATHS.servers, (servers) => {
    registered = servers ?? []
  })
  let timer = setTimeout(look)
  return () => {
    isStopped = true
    clearTimeout(timer)
  }
}

/**
 * Returns the numbers of the coordinators that follow no leader although their node runs. An emptied one is
 * among them from its start, when it does not know yet that the others refuse it.
 */
async function findIdleCoordinators(
  rows: readonly EnsembleConfigLine[],
  registered: readonly string[],
  tls: TlsSource | null,
): Promise<number[]> {
  const running = rows.filter(({ number }) => registered.includes(serverIdForNode(number)))
  const probes = await probeCoordinators(
    running.map(configLineToEnsembleMember).map(({ host, clientPort }) => ({ host, port: clientPort })),
    tls,
  )
  return running.flatMap(({ number }, i) => (probes[i]?.serves ? [] : number))
}

const isMember = ({ server, configurations }: DataServerStatus): boolean =>
  configurations.some(({ members }) => members.some((member) => member.server === server))

/** Returns null if the server serves, or is a spare because every chain has enough members. */
function waitsFor(status: DataServerStatus): string | null {
  const { configurations, cluster } = status
  const reason = whyServerNotSynced(status)
  if (reason !== null || isMember(status)) return reason
  const isShort = configurations.some(({ members }) => members.length < (cluster?.replicationFactor ?? 0))
  return configurations.length === 0 || isShort ? 'waiting for a place in a chain' : null
}

/** Counts only the copies and coordinators of nodes that are registered, because the others may be dead. */
export function redundancyText(
  { configurations, cluster }: DataServerStatus,
  { rows, roster }: NonNullable<EnsembleReconciler['seen']>,
  registered: readonly string[],
  idle: readonly number[] = [],
): string {
  const counts = configurations.map(
    (chain) => servingMembers(chain).filter(({ server }) => registered.includes(server)).length,
  )
  const copies = counts.length === 0 ? 0 : Math.min(...counts)
  const wanted = cluster?.replicationFactor ?? copies
  const voters = rows.filter(({ role }) => role === 'participant')
  const live = voters
    .filter(({ number }) => !idle.includes(number))
    .filter((row) => !isCoordinatorInRoster(row, roster) || registered.includes(serverIdForNode(row.number)))
  const size = Math.max(ENSEMBLE_SIZE, voters.length)
  if (copies >= Math.max(2, wanted) && live.length === size)
    return `Cluster: ${copies} copies of the data, ${size} voting coordinators. Any one node may fail.`
  const numbers = `Cluster: ${copies} of ${wanted} copies of the data, ${live.length} of ${size} voting coordinators.`
  if (wanted === 1) return `${numbers} Not redundant: the cluster is set to keep one copy.`
  if (registered.length < ENSEMBLE_SIZE) return `${numbers} Not redundant: it needs three running nodes.`
  return `${numbers} If this lasts, see \`catenary health\`.`
}

/** The text of a node's first start. Only the first node has the passwords, and shows one only here. */
function nextSteps(
  { directory, isLoopback, showsToken }: ReporterParts,
  { cluster }: DataServerStatus,
): string {
  const { host, ports, number, usesTls, tlsFiles, firstTokens } = directory.state
  // The clients of 0.3.0 refuse a URL with a fingerprint.
  const fingerprint = cluster === null || mayGoBackToRelease03(cluster) ? null : directory.caFingerprint
  const files = {
    ...(fingerprint !== null && { fingerprint }),
    ...(tlsFiles?.ca && { ca: tlsFiles.ca }),
    ...(tlsFiles?.mutual && { cert: tlsFiles.cert, key: tlsFiles.key }),
  }
  const store = { servers: [formatAddress({ host, port: ports.port })], ...(usesTls && { tls: files }) }
  const login = `  catenary login ${quoteForShell(formatStoreUrl(store))} --secret-file ${quoteForShell(directory.secretFile)}`
  const forCommands = ['For commands on this machine, such as `catenary health`, run once:', login, '']
  const stored = number === 1 ? readTrimmedFile(directory.passwordFile('app')) : null
  if (stored === null) return ['', ...forCommands].join('\n')
  // Other output than a terminal is usually kept, for example in a journal, and must not have the password.
  const password = process.stdout.isTTY ? stored : 'PASSWORD'
  const record = showsToken ? firstTokens.find((one) => !hasExpired(one)) : undefined
  const token = record === undefined ? '<token>' : directory.token(record)
  const tlsOptions = tlsFiles === null ? '' : ' --tls-cert <file> --tls-key <file> --tls-ca <file>'
  const ca = tlsFiles === null ? directory.caFile : tlsFiles.ca
  const redis = formatAddress({ host, port: ports['redis-port'] })
  return [
    '',
    isLoopback
      ? 'To add a node, run this with its own directory and loopback address; other machines cannot join:'
      : 'To add a node, run this on another machine:',
    `  catenary node --data ${isLoopback ? '<its directory>' : './data'} --host <its address> --join ${token}${tlsOptions}`,
    `A token expires after an hour. \`catenary node token --data ${quoteForShell(directory.path)}\` prints a new one.`,
    '',
    'Only this node has the first passwords: keep a copy elsewhere.',
    `Applications connect to this URL; the password is in ${directory.passwordFile('app')}:`,
    `  ${formatStoreUrl({ ...store, user: 'app', password })}`,
    'Later, add the other nodes to it with commas, so that applications can start while this one is down.',
    `Redis clients without cluster mode connect to any node${usesTls && ca ? `, with the CA ${ca}` : ''}:`,
    `  redis${usesTls ? 's' : ''}://app:${encodeURIComponent(password)}@${redis}`,
    'To survive the loss of a node, they take all nodes as sentinels. The name of the master is `mymaster`.',
    '',
    ...forCommands,
  ].join('\n')
}
