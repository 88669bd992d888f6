import type { InferredOptionTypes } from 'yargs'
import { restoreUmask } from '../../storage/files/private-files.ts'
import { buildBasicAuthHeader } from '../../transport/basic-authorization.ts'
import type {
  ClientListenerAddresses,
  ClusterStatusPollerOptions,
} from '../../workbench/console/status-poller.ts'
import { defineCommand } from '../command.ts'
import { coordinatorConnectionOptions } from '../connection/connect-coordinators.ts'
import { connectStore } from '../connection/connect-store.ts'
import { type HttpCredentials, toHttpCredentials } from '../connection/discover-cluster.ts'
import { connectionSettingsFromUrl } from '../connection/settings.ts'
import { type ClusterTarget, nativePortCredentials, resolveClusterTarget } from '../connection/target.ts'
import { stringOption } from '../options/option-kinds.ts'
import { UsageError } from '../options/parse-values.ts'
import { parseAddress, splitCommaList } from '../options/shared-options.ts'
import { optionsOnCommandLine, refuseOptionsExcept, refuseOptionsIfGiven } from '../options/unused-options.ts'
import { printToStderr, printToStdout } from '../output/print.ts'
import { labBoardCommand } from './lab/board.ts'
import { gradeCommand } from './lab/grade.ts'
import { createLiveReports } from './lab/live-reports.ts'
import { ClusterProcessFinder } from './lab/process-finder.ts'
import { labPortOption, serveLabPageUntilInterrupt } from './lab/serve.ts'

const options = {
  ...labPortOption,
  connect: {
    type: 'string',
    describe:
      'Show a running cluster and its keys. Give its URL, or the http addresses of its processes (host:port,...). Without a value, it shows the cluster that other commands use',
  },
  export: stringOption('Folder to write the page and the guide into, as a site that any web server can host'),
  ...coordinatorConnectionOptions,
  timeout: { ...coordinatorConnectionOptions.timeout, default: '3s' },
} as const

type Arguments = InferredOptionTypes<typeof options>

export const labCommand = defineCommand({
  command: 'lab',
  describe: 'Serve the teaching page; show a running cluster on it; grade a student’s replica',
  commands: [gradeCommand, labBoardCommand],
  options,
  examples: {
    '$0 lab': 'the page, with the real code in the browser',
    '$0 lab --connect': 'the keys and the state of a running cluster, live',
    '$0 lab --export site': 'files for the web server of a course',
  },
  epilogue: 'One data server is enough: the page finds the other members, also those that join later.',
  handler: async (args) => (args.export === undefined ? serve(args) : writeSite(args.export, args)),
})

async function writeSite(directory: string, { connect }: Arguments): Promise<void> {
  if (directory === '') throw new UsageError('--export: name a folder')
  if (connect !== undefined)
    throw new UsageError('--export writes files, which cannot show a cluster; leave out --connect')
  refuseOptionsExcept(['export'], 'has no effect with --export')
  const { exportSite } = await import('../../workbench/learn/page/serve/export-site.ts')
  printToStdout(`Wrote ${await exportSite(directory, { umask: restoreUmask() })} files to ${directory}.`)
  printToStderr('index.html is the page. guide/index.html is the guide, which needs no JavaScript.')
}

async function serve(args: Arguments): Promise<void> {
  const { port, connect } = args
  // --url implies --connect.
  if (connect === undefined && !optionsOnCommandLine().includes('url')) {
    refuseOptionsExcept(['port'], 'needs --connect')
    return serveLabPageUntilInterrupt({ port })
  }
  // Without a value, --connect shows the cluster that other commands use.
  if (connect === undefined || connect === '') return serveForCluster(port, resolveClusterTarget(args))
  refuseOptionsIfGiven(['url', 'servers'], 'and --connect both name a store: give one of them')
  if (!connect.includes('://')) return serveForAddresses(args, splitCommaList(connect))
  return serveForCluster(port, resolveClusterTarget(args, connectionSettingsFromUrl(args, connect)))
}

/** Shows a cluster whose processes are found through one of its data servers. */
async function serveForCluster(port: number | undefined, given: ClusterTarget): Promise<void> {
  const finder = await ClusterProcessFinder.start(given)
  const targetAt = ({ servers }: ClientListenerAddresses) => ({
    ...given,
    servers: servers.length > 0 ? servers : finder.target.servers,
    likelyCoordinators: finder.target.coordinators,
  })
  await serveLabPageUntilInterrupt({
    port,
    watch: { ...statusPollerOptions(finder.target, toHttpCredentials(finder.target), []), finder },
    ...createLiveReports(targetAt),
    keys: { connect: () => connectStore({ ...given, servers: finder.target.servers }) },
  })
}

/** Shows the processes at the given addresses, each of which is an http port or a native port. */
async function serveForAddresses(args: Arguments, addresses: readonly string[]): Promise<void> {
  if (addresses.length === 0) throw new UsageError('--connect: name at least one host:port')
  for (const address of addresses) checkAddress(address)
  const target = resolveClusterTarget({ ...args, url: undefined, servers: addresses.join(',') })
  // Only a native port issues tickets, and we may know none. So the http listeners get the password itself.
  if (target.user !== null && target.tls === null)
    throw new UsageError(
      '--connect: the password would be sent to these addresses without verifying them. Give a URL instead, or --tls-ca',
    )
  const httpCredentials = target.user
    ? { authorization: buildBasicAuthHeader(target.user), tls: target.tls }
    : toHttpCredentials({ ...target, ticket: null, whyNoServerAnswered: null })
  const keys = { connect: ({ servers }: ClientListenerAddresses) => connectStore({ ...target, servers }) }
  await serveLabPageUntilInterrupt({
    port: args.port,
    watch: statusPollerOptions(target, httpCredentials, addresses),
    ...createLiveReports(({ servers, coordinators }) => ({
      ...target,
      servers,
      likelyCoordinators: coordinators,
    })),
    keys,
  })
}

function statusPollerOptions(
  target: ClusterTarget,
  httpCredentials: HttpCredentials,
  addresses: readonly string[],
): ClusterStatusPollerOptions {
  const { cluster, transport } = target
  return {
    addresses,
    cluster,
    transport,
    credentials: nativePortCredentials(target) ?? {},
    ...httpCredentials,
  }
}

/** @throws {UsageError} if the address is not host:port. */
function checkAddress(address: string): void {
  try {
    parseAddress(address, '--connect')
  } catch (error) {
    throw new UsageError((error as Error).message)
  }
}
