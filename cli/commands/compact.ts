import { setTimeout as sleep } from 'node:timers/promises'
import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import type { ServerRegistration } from '../../protocol/cluster.ts'
import { nullIfNoNode } from '../../runtime/cluster-session.ts'
import { CLUSTER_ZNODE_PATHS, incarnationPath } from '../../runtime/cluster-znodes.ts'
import {
  type CompactionReport,
  compactionOrderPathPrefix,
  compactionReportFromJson,
} from '../../runtime/compaction-znodes.ts'
import { formatBinaryBytes } from '../../runtime/number-text.ts'
import {
  type ClusterMetadata,
  describeRegisteredServers,
  readClusterMetadata,
  requireChainByName,
} from '../../server/node/cluster/cluster-metadata.ts'
import { defineCommand } from '../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../connection/connect-coordinators.ts'
import { jsonOption } from '../connection/connect-store.ts'
import { stringOption } from '../options/option-kinds.ts'
import { parseDurationMs } from '../options/parse-values.ts'
import {
  exitWithSignalStatus,
  formatShortDuration,
  printErrorAndSetExitCode,
  printJson,
  printToStderr,
  printToStdout,
  runUntilInterrupt,
} from '../output/print.ts'

/** The store of one chain at one server. */
interface Store {
  readonly chain: string
  readonly server: string
}

type Outcome = Extract<CompactionReport, { state: 'done' | 'failed' }>

const POLL_EVERY_MS = 100
/** A server reports once a second, so we wait at least this long, whatever `--timeout` says. */
const REPORT_TIMEOUT_MS_MIN = 3000

export const compactCommand = defineCommand({
  command: 'compact',
  describe: 'Shrink the store files of a running cluster, to free disk space',
  options: {
    chain: stringOption('Only the stores of this chain, such as c0'),
    server: stringOption('Only the stores of this server, such as n1'),
    ...jsonOption,
    ...coordinatorConnectionOptions,
  },
  examples: {
    '$0 compact': 'every store, one after another',
    '$0 compact --chain c0': 'the members of one chain',
    '$0 compact --server n2': 'the stores on one disk',
  },
  epilogue: [
    'A server copies the data of a store into a new file, so its disk needs room for that data. Reads and writes go on meanwhile.',
    '`catenary status` shows the size of each file, and how much of it is free. Servers also compact by themselves when most of a file is free, unless `catenary settings --auto-compact off` was given.',
    'If a store cannot be compacted, the others still are, and the exit status is 1. Ctrl-C cancels, and the store keeps its file.',
  ].join('\n'),
  handler: (args) =>
    withDiscoveredCoordinatorSession({ ...args, endless: true }, async (client) => {
      const timeoutMs = Math.max(parseDurationMs(args.timeout, '--timeout'), REPORT_TIMEOUT_MS_MIN)
      const stores = selectStores(await readClusterMetadata(client), args)
      const run = await runUntilInterrupt(() => compactAll(client, stores, { timeoutMs, isQuiet: args.json }))
      if (run.type === 'finished')
        return args.json ? printJson({ stores: run.result }) : printToStdout(formatSummary(run.result))
      printToStderr('cancelled: a store that was not finished keeps its file')
      await client.close()
      exitWithSignalStatus(run.signal)
    }),
})

/** Compacts the stores one after another. It prints each failure, and each success unless `isQuiet`. */
async function compactAll(
  client: CoordinatorClient,
  stores: readonly Store[],
  { timeoutMs, isQuiet }: { readonly timeoutMs: number; readonly isQuiet: boolean },
) {
  await client.ensurePath(CLUSTER_ZNODE_PATHS.compactionOrders)
  const results: (Store & Outcome)[] = []
  for (const store of stores) {
    const outcome = await compactStore(client, store, timeoutMs)
    results.push({ ...store, ...outcome })
    if (outcome.state === 'failed')
      printErrorAndSetExitCode(`${formatStore(store)} was not compacted: ${outcome.reason}`)
    else if (!isQuiet)
      printToStdout(
        `${formatStore(store)}: ${formatSizeChange(outcome)} in ${formatShortDuration(outcome.tookMs)}`,
      )
  }
  return results
}

const formatStore = ({ chain, server }: Store): string => `${chain} at ${server}`

const formatSizeChange = ({ beforeBytes, afterBytes }: { beforeBytes: number; afterBytes: number }): string =>
  `${formatBinaryBytes(beforeBytes)} -> ${formatBinaryBytes(afterBytes)}`

function formatSummary(results: readonly Outcome[]): string {
  const done = results.filter((result) => result.state === 'done')
  const beforeBytes = done.reduce((sum, one) => sum + one.beforeBytes, 0)
  const afterBytes = done.reduce((sum, one) => sum + one.afterBytes, 0)
  const change = done.length === 0 ? '' : `: ${formatSizeChange({ beforeBytes, afterBytes })}`
  return `${done.length} of ${results.length} stores compacted${change}`
}

/**
 * Lists the stores of each chain: those of its members, and those that other servers have kept.
 * @throws if the options select none.
 */
function selectStores(
  metadata: ClusterMetadata,
  only: { chain: string | undefined; server: string | undefined },
): Store[] {
  if (only.server !== undefined && !metadata.servers.has(only.server))
    throw new Error(`no server ${only.server} is registered; ${describeRegisteredServers(metadata)}`)
  const chains = only.chain === undefined ? metadata.chains : [requireChainByName(metadata, only.chain)]
  const stores = chains.flatMap(({ chain, config }) => {
    const hasStore = ({ bytes = {} }: ServerRegistration) => Object.hasOwn(bytes, chain)
    const holders = [...(config?.members ?? []), ...[...metadata.servers.values()].filter(hasStore)]
    return [...new Set(holders.map(({ server }) => server))].map((server) => ({ chain, server }))
  })
  const selected = stores.filter(({ server }) => only.server === undefined || server === only.server)
  if (selected.length > 0) return selected
  throw new Error(`${only.server ?? 'the cluster'} has no store of ${only.chain ?? 'any chain'}`)
}

/** Orders the compaction of one store, and shows its progress until it has ended. */
async function compactStore(client: CoordinatorClient, store: Store, timeoutMs: number): Promise<Outcome> {
  const registration = (await readClusterMetadata(client)).servers.get(store.server)
  if (registration === undefined) return { state: 'failed', reason: `${store.server} is not running` }
  const path = await client.create(compactionOrderPathPrefix(store), null, {
    ephemeral: true,
    sequential: true,
  })
  const deleteOrder = () => client.delete(path).catch(() => {}) // the order also ends with our session
  let lastPrinted = ''
  let lastReportAtMs = performance.now()
  for (;;) {
    const report = await readReport(client, path, registration)
    if (report !== null) {
      lastReportAtMs = performance.now()
      if (report.state === 'done' || report.state === 'failed') {
        await deleteOrder()
        return report
      }
      const progress = report.state === 'waiting' ? `waiting: ${report.reason}` : `${report.percent} % copied`
      if (progress !== lastPrinted)
        printToStderr(`${new Date().toISOString()}  ${formatStore(store)}: ${progress}`)
      lastPrinted = progress
    } else if (performance.now() - lastReportAtMs >= timeoutMs) {
      const who = client.state === 'connected' ? store.server : 'a majority of the coordinators'
      void deleteOrder() // do not wait, because the coordinators may be down
      return { state: 'failed', reason: `${who} has not answered in ${formatShortDuration(timeoutMs)}` }
    }
    await sleep(POLL_EVERY_MS)
  }
}

/**
 * Reads the server's report on an order. Returns null if there is none yet, or no coordinator answers. If the
 * order is gone, or the server has stopped before it was done, returns a failure in place of the report.
 */
async function readReport(
  client: CoordinatorClient,
  path: string,
  { server, incarnation }: ServerRegistration,
): Promise<CompactionReport | null> {
  try {
    const isServerAlive = (await client.exists(incarnationPath(server, incarnation))) !== null
    const order = await nullIfNoNode(client.getData(path))
    if (order === null)
      return {
        state: 'failed',
        reason:
          'the request was deleted, or this command lost its session with the coordinators; repeat the command',
      }
    const report = compactionReportFromJson(new TextDecoder().decode(order.data))
    if (isServerAlive || report?.state === 'done') return report
    return { state: 'failed', reason: `${server} has stopped, or has lost the coordinators` }
  } catch (error) {
    if (isCoordinatorError(error, 'CONNECTION_LOSS', 'SESSION_EXPIRED', 'SESSION_MOVED')) return null
    throw error
  }
}
