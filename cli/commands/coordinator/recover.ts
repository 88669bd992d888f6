import type { InferredOptionTypes } from 'yargs'
import { chainConfigSummary } from '../../../chain/configuration.ts'
import type { CoordinatorClient } from '../../../client/coordinator/client.ts'
import {
  readZnodesBeforeRecovery,
  writeRecoveredClusterState,
} from '../../../coordinator/manager-process/write-recovered-state.ts'
import { parseMemberAddresses } from '../../../coordinator/process/member-addresses.ts'
import { createEnsembleFromDataDirectory } from '../../../coordinator/process/new-ensemble.ts'
import { formatAddress } from '../../../protocol/address.ts'
import { highestFloor } from '../../../protocol/version-floor.ts'
import { SILENT_LOGGER } from '../../../runtime/logger.ts'
import { refuseStoreOnWindows } from '../../../runtime/supported-systems.ts'
import { findRunningNode, recoverAtRunningNode } from '../../../server/node/coordinator-pause.ts'
import { coordinatorIdForNode } from '../../../server/node/roster.ts'
import { raiseFencingTokens, waitForHeads } from '../../backup/floors.ts'
import { defineCommand } from '../../command.ts'
import { withDiscoveredCoordinatorSession } from '../../connection/connect-coordinators.ts'
import { jsonOption } from '../../connection/connect-store.ts'
import { clusterTargetOptions } from '../../connection/options.ts'
import { type ClusterTarget, resolveClusterTarget } from '../../connection/target.ts'
import { flagOption, stringOption } from '../../options/option-kinds.ts'
import { UsageError } from '../../options/parse-values.ts'
import { coordinatorOptionWithLocalDefault } from '../../options/shared-options.ts'
import { refuseOptionsIfGiven } from '../../options/unused-options.ts'
import { formatTable, printJson, printToStderr, printToStdout } from '../../output/print.ts'
import { actAsDirectoryOwner } from '../../recover/directory-owner.ts'
import {
  chooseNewestClusterState,
  surveyServerStatuses,
  waitUntilServersLoseCoordinators,
} from '../../recover/from-servers.ts'
import { updateSurvivingCoordinatorZnodes } from '../../recover/surviving-tree.ts'

/** A recovery has no `--url` or `--servers`: the operator gives `--from-servers` and `--coordinator`. */
const { url: _url, servers: _servers, ...loginOptions } = clusterTargetOptions

const options = {
  'from-servers': {
    type: 'string',
    requiresArg: true,
    default: '',
    defaultDescription: 'none',
    describe:
      'If ALL coordinators are lost, or nodes were set back: native addresses of the data servers, comma-separated. New, empty coordinators get the state that these servers know',
  },
  'force-new-cluster': flagOption(
    'If MOST coordinators are lost: turn a remaining one (--id and --data) into an ensemble of one. Stop it first, unless a node runs it',
  ),
  id: stringOption(
    'With --force-new-cluster: name of that coordinator. Default: that of the node that runs it',
  ),
  data: stringOption('With --force-new-cluster: its data directory'),
  force: flagOption(
    'Continue even if an unreachable data server may hold acknowledged writes that no other server has',
  ),
  overwrite: flagOption(
    'With --from-servers: replace the tree of another cluster that uses these coordinators',
  ),
  ...jsonOption,
  ...coordinatorOptionWithLocalDefault,
  ...loginOptions,
} as const

type Arguments = InferredOptionTypes<typeof options>

export const recoverCoordinatorsCommand = defineCommand({
  command: 'recover',
  describe: 'Recover the coordinators after most or all of them were lost for good',
  options,
  examples: {
    '$0 coordinator recover --from-servers 10.0.0.1:7001,10.0.0.2:7001,10.0.0.3:7001 --coordinator 10.0.0.1:2181':
      'all are lost: start new ones with empty directories, then run this',
    '$0 coordinator recover --force-new-cluster --id coordinator-2 --data ./coordinator-2':
      'one of three is left: stop it, run this, start it again, and add new ones',
  },
  epilogue: [
    'The cluster keeps its id, its options and its chains, and no data is touched. New versions are above all earlier ones. Data servers may run, or have been restarted; do not empty them. They take',
    'their places by themselves within seconds. With --from-servers alone, users, drain marks and znodes of applications are missing: data servers do not',
    'know them. `catenary restore --tree` brings users and znodes back from a backup.',
  ].join(' '),
  handler: (args) => (args['force-new-cluster'] ? forceNewCluster(args) : recoverFromServers(args)),
})

async function recoverFromServers(args: Arguments): Promise<void> {
  const { 'from-servers': servers } = args
  if (servers === '') throw new UsageError('give either --from-servers or --force-new-cluster')
  if (args.id !== undefined || args.data !== undefined)
    throw new UsageError('--id and --data need --force-new-cluster')
  const { recovered, written } = await withDiscoveredCoordinatorSession(
    { ...args, servers, endless: true },
    (client, target) => writeStateOfServers(client, target, args),
  )

  if (args.json) return printJson({ ...recovered, written: written.map(({ chain }) => chain) })
  const rows = recovered.configurations.map((config) => [
    config.chain,
    config.epoch,
    chainConfigSummary(config),
    written.includes(config) ? 'recovered' : 'was there',
  ])
  printToStdout(formatTable(['chain', 'epoch', 'members', ''], rows))
  printToStdout(
    `the coordinators have the tree of the cluster ${recovered.options.clusterId}. \`catenary chain list\` shows how its chains come back, and \`catenary restore FILE --tree\` brings back users from a backup`,
  )
}

/**
 * Writes the newest state that the data servers know to the coordinators.
 * @returns that state, and those of its chain configurations that the coordinators lacked.
 */
async function writeStateOfServers(client: CoordinatorClient, target: ClusterTarget, args: Arguments) {
  const storedZnodes = await readZnodesBeforeRecovery(client)
  let survey = await surveyServerStatuses(target)
  const storedOptions = storedZnodes.cluster?.options ?? null
  const isSameCluster = survey.statuses.some(({ clusterId }) => clusterId === storedOptions?.clusterId)
  if (storedOptions !== null && !isSameCluster && storedZnodes.chains.length > 0 && !args.overwrite)
    throw new Error(
      `the coordinators serve another cluster (${storedOptions.clusterId}), which has chains: nothing was changed. Name other coordinators with --coordinator, or add --overwrite, if nothing of that cluster is needed`,
    )

  if (!isSameCluster) survey = await waitUntilServersLoseCoordinators(target)
  const configurations = storedZnodes.chains.flatMap(({ config }) => (config === null ? [] : [config]))
  const storedState =
    storedOptions === null || !isSameCluster ? null : { options: storedOptions, configurations }
  const newest = chooseNewestClusterState(survey, storedState, args.force)
  const written = await writeRecoveredClusterState(client, storedZnodes, newest)
  await raiseFencingTokens(client, highestFloor(newest.options))
  const late = await waitForHeads(
    client,
    newest.options,
    async () => (await surveyServerStatuses(target)).statuses,
  )
  if (late !== null)
    printToStderr(`note: ${late} has not raised its versions yet. It does so with its next configuration`)
  return { recovered: newest, written }
}

async function forceNewCluster(args: Arguments): Promise<void> {
  refuseStoreOnWindows()
  const { data: dataPath, 'from-servers': servers } = args
  if (dataPath === undefined)
    throw new UsageError('--force-new-cluster needs the --id and the --data of the coordinator that is left')
  const node = findRunningNode(dataPath)
  const id = args.id ?? (node === null ? undefined : coordinatorIdForNode(node.state.number ?? 0))
  if (id === undefined)
    throw new UsageError(
      `no running node has its coordinator in ${dataPath}. Name the directory of the coordinator that is left, and give its --id if it is stopped`,
    )
  refuseOptionsIfGiven(['overwrite'], 'has no effect with --force-new-cluster')

  // If we run as root, act as the owner of the coordinator's directory, so that the coordinator can read the
  // files that we write. We switch back to root to read secrets and keys, because the owner may not be
  // allowed to read them.
  let switchBackToRoot = actAsDirectoryOwner(dataPath)
  const recover = () =>
    createEnsembleFromDataDirectory({
      id,
      dataPath,
      editTree: async (tree) => {
        switchBackToRoot()
        await updateSurvivingCoordinatorZnodes(tree, resolveClusterTarget({ ...args, servers }), args.force)
        switchBackToRoot = actAsDirectoryOwner(dataPath)
      },
    })
  const recovery = node === null ? recover() : recoverAtRunningNode(node, SILENT_LOGGER, recover)
  const ensemble = await recovery.finally(() => switchBackToRoot())

  if (args.json) return printJson(ensemble)
  const { member, left: formerMembers, znodes } = ensemble
  const clientAddress = parseMemberAddresses(member)?.client
  const startText = node === null ? 'Start it as before' : 'Its node has started it again'
  printToStdout(
    `${id} is an ensemble of its own now, with ${znodes} znodes. ${startText}. It grows again as nodes join, or by \`catenary coordinator add\`${clientAddress ? ` with --coordinator ${formatAddress(clientAddress)}` : ''}`,
  )
  if (formerMembers.length > 0) printToStdout(describeFormerMembers(formerMembers))
}

function describeFormerMembers(ids: readonly string[]): string {
  const names = ids.join(' and ')
  return ids.length > 1
    ? `${names} no longer belong to it: never start them again with the old directories`
    : `${names} no longer belongs to it: never start it again with the old directory`
}
