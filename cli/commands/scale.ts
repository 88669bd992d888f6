import type { InferredOptionTypes } from 'yargs'
import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import { changeClusterOptions } from '../../coordinator/manager-process/cluster-znode.ts'
import { type ClusterOptions, COORDINATOR_COUNTS, desiredChainLength } from '../../protocol/cluster.ts'
import { asChainId } from '../../protocol/ids.ts'
import { hasFixedMembers } from '../../protocol/replication.ts'
import { formatCount } from '../../runtime/number-text.ts'
import {
  type ClusterMetadata,
  describeChainProgress,
  readClusterMetadata,
  requireChainByName,
} from '../../server/node/cluster/cluster-metadata.ts'
import { readClusterNodes } from '../../server/node/cluster/nodes.ts'
import {
  checkChainCount,
  createPendingSlotMovesDescriber,
  requestChainCount,
} from '../cluster/scale-chains.ts'
import { waitForClusterState } from '../cluster/wait-for.ts'
import { defineCommand } from '../command.ts'
import {
  chooseCoordinatorLoginAndAcl,
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../connection/connect-coordinators.ts'
import type { DiscoveredClusterTarget } from '../connection/discover-cluster.ts'
import { readEnsembleConfig } from '../coordinators/ensemble-members.ts'
import { flagOption, numberOption, stringOption } from '../options/option-kinds.ts'
import { UsageError } from '../options/parse-values.ts'
import { checkPlacementFitsReplicaCount, parsePlacement } from '../options/placement.ts'
import {
  confirmWeakerDurabilityOption,
  refuseUnconfirmedWeakerDurability,
} from '../options/weaker-durability.ts'
import { printToStderr, printToStdout } from '../output/print.ts'

const options = {
  replicas: numberOption('Number of members that each chain should have'),
  chain: stringOption('Change the members of this chain only, such as c2'),
  placement: stringOption(
    'In a cluster with sites: how many members of each chain belong in each site, such as a:3,b:2',
  ),
  chains: numberOption('Number of chains that the cluster should have; each gets its share of the slots'),
  coordinators: numberOption(
    'Number of nodes that run a coordinator: 3 survive the loss of one node, and 5 the loss of two',
  ),
  wait: flagOption('Wait until the change is complete'),
  ...confirmWeakerDurabilityOption,
  ...coordinatorConnectionOptions,
} as const

type Arguments = InferredOptionTypes<typeof options>

/** Waits until a change that the coordinators have stored is complete, and prints the result. */
type WaitForChange = () => Promise<void>

const COMMON_TAG_WARNING =
  'warning: keys that share a chain now may be in different chains afterwards. Commands, transactions and scripts over several keys will then need a common {tag} in their keys, as in {user:1}.name and {user:1}.mail. A script also has to name one of its keys in KEYS.'

export const scaleCommand = defineCommand({
  command: 'scale',
  describe: 'Change the number of members per chain, of chains or of coordinators, in a running cluster',
  options,
  examples: {
    '$0 scale --replicas 5': 'more reads: spare servers join every chain, one at a time',
    '$0 scale --replicas 5 --chain c2 --wait': 'changes only c2, and returns when five members serve',
    '$0 scale --replicas 3': 'the members that are not needed leave',
    '$0 scale --replicas 2 --yes': 'a chain then takes writes even if only one member serves',
    '$0 scale --replicas 5 --placement a:3,b:2': 'with sites, change the placement too',
    '$0 scale --chains 4': 'more writes and data: new chains take over slots of the others',
    '$0 scale --chains 2': 'the newest chains give their slots to the others, and are removed',
    '$0 scale --coordinators 5': 'the coordinators then survive the loss of two nodes',
  },
  epilogue: [
    'More members answer more reads, and a write waits for all of them. More chains share writes and data.',
    'A chain of three or more members acknowledges a write only when two disks have it, so a change to fewer needs --yes.',
    'The coordinators store the request, so the change continues even if this command ends.',
    'If there are too few servers, the change waits until you start more.',
    '`catenary status` shows the progress.',
    'With several chains, the keys of one command, transaction or script need a common {tag}.',
  ].join(' '),
  handler: async (args) => {
    const { replicas, chains, chain } = args
    if (replicas === undefined && chains === undefined && args.coordinators === undefined)
      throw new UsageError('give --replicas, --chains or --coordinators')
    const coordinators = COORDINATOR_COUNTS.find((count) => count === args.coordinators)
    if (args.coordinators !== undefined && coordinators === undefined)
      throw new UsageError(`--coordinators: give ${COORDINATOR_COUNTS.join(' or ')}`)
    if (replicas === undefined && chain !== undefined) throw new UsageError('--chain needs --replicas')
    if (args.placement !== undefined && (replicas === undefined || chain !== undefined))
      throw new UsageError(
        '--placement needs --replicas, without --chain. To change only the placement, use `catenary settings`',
      )
    const placementChange = args.placement === undefined ? {} : { placement: parsePlacement(args.placement) }
    await withDiscoveredCoordinatorSession({ ...args, endless: args.wait }, async (client, target) => {
      // Run every check before the first write, because a refusal says that nothing was changed.
      const nodeCount = coordinators === undefined ? 0 : await requireNodeCount(client)
      if (chains !== undefined) checkChainCount(await readClusterMetadata(client), chains)
      if (replicas !== undefined)
        checkReplicaCount(await readClusterMetadata(client), { ...args, replicas }, placementChange)

      // Store every change before the first wait, so that all of them continue if this command ends.
      const waits: WaitForChange[] = []
      if (coordinators !== undefined)
        waits.push(await scaleCoordinators(client, coordinators, nodeCount, args.wait))
      if (replicas !== undefined)
        waits.push(await scaleReplicas(client, { ...args, replicas }, placementChange))
      // The wait for the chains comes first: it can notice `slots cancel` only if it has seen the orders.
      if (chains !== undefined) waits.unshift(await scaleChains(client, target, { ...args, chains }))
      if (args.wait) for (const waitForChange of waits) await waitForChange()
    })
  },
})

/** Returns the number of nodes. @throws if the cluster was not started with `catenary node`. */
async function requireNodeCount(client: CoordinatorClient): Promise<number> {
  const nodes = (await readClusterNodes(client)).filter(({ isRemoved }) => !isRemoved)
  if (nodes.length === 0)
    throw new Error(
      '--coordinators works only in a cluster that was started with `catenary node`. If the coordinators are separate processes, see `catenary coordinator add`',
    )
  return nodes.length
}

async function scaleCoordinators(
  client: CoordinatorClient,
  coordinators: (typeof COORDINATOR_COUNTS)[number],
  nodeCount: number,
  wait: boolean,
): Promise<WaitForChange> {
  await changeClusterOptions(client, () => ({ coordinators }))
  printToStdout(`${coordinators} nodes will run a coordinator`)
  if (nodeCount < coordinators)
    printToStderr(
      `the cluster has only ${formatCount(nodeCount, 'node')}: the change continues when you add more`,
    )
  if (!wait) printToStdout('the nodes continue in the background; `catenary node list` shows the progress')
  const describePendingVoters = async () => {
    const { rows } = await readEnsembleConfig(client)
    const voterCount = rows.filter(({ role }) => role === 'participant').length
    return voterCount === coordinators ? null : `the number of voting coordinators is ${voterCount}`
  }
  return async () => {
    await waitForClusterState(client, describePendingVoters, 'The nodes continue in the background')
    printToStdout(`the cluster has ${coordinators} voting coordinators`)
  }
}

async function scaleChains(
  client: CoordinatorClient,
  target: DiscoveredClusterTarget,
  args: Arguments & { readonly chains: number },
): Promise<WaitForChange> {
  const { chains, wait } = args
  const before = await readClusterMetadata(client)
  const chainNames = await requestChainCount(client, before, chains, chooseCoordinatorLoginAndAcl(target).acl)
  const countText = formatCount(chains, 'chain')
  printToStdout(`the cluster will have ${countText}: the slots are divided among ${chainNames.join(', ')}`)
  if (chains > 1 && chains !== before.chains.length) printToStderr(COMMON_TAG_WARNING)
  if (!wait)
    printToStdout('the manager continues in the background; `catenary slots list` shows the progress')
  return async () => {
    await waitForClusterState(
      client,
      createPendingSlotMovesDescriber(),
      'The manager continues in the background',
    )
    printToStdout(`the cluster has ${countText}`)
  }
}

function checkReplicaCount(
  metadata: ClusterMetadata,
  { replicas, chain, yes }: Arguments & { readonly replicas: number },
  placementChange: Pick<ClusterOptions, 'placement'>,
): void {
  if (hasFixedMembers(metadata.options.replication))
    throw new Error(
      `the members of a quorum (--replication ${metadata.options.replication}) are fixed when the cluster is created: nothing was changed`,
    )
  if (chain !== undefined) requireChainByName(metadata, chain)
  const newOptions = {
    ...metadata.options,
    ...replicaCountChange(metadata.options, replicas, chain),
    ...placementChange,
  }
  checkPlacementFitsReplicaCount(newOptions)
  refuseUnconfirmedWeakerDurability(metadata.options, newOptions, yes)
}

async function scaleReplicas(
  client: CoordinatorClient,
  { replicas, chain, wait }: Arguments & { readonly replicas: number },
  placementChange: Pick<ClusterOptions, 'placement'>,
): Promise<WaitForChange> {
  const metadata = await readClusterMetadata(client)
  await changeClusterOptions(client, (current) => ({
    ...replicaCountChange(current, replicas, chain),
    ...placementChange,
  }))
  printToStdout(`${chain ?? 'every chain'} will have ${formatCount(replicas, 'member')}`)
  const usableServers = [...metadata.servers.keys()].filter((server) => !metadata.drains.includes(server))
  if (usableServers.length < replicas)
    printToStderr(
      `the chains can use only ${formatCount(usableServers.length, 'server')}: the manager continues when you start more`,
    )
  if (!wait) printToStdout('the manager continues in the background; `catenary status` shows the progress')
  return async () => {
    await waitForClusterState(
      client,
      (current) => describePendingReplicaScaling(current, chain),
      'The manager continues in the background',
    )
    printToStdout(`${chain ?? 'every chain'} has ${formatCount(replicas, 'member')}`)
  }
}

/**
 * Returns the cluster options that must change so that `chain` has `replicas` members. Without `chain`, the
 * number applies to every chain, and replaces the numbers that were set for single chains.
 */
export function replicaCountChange(
  { replicationFactor, chainReplicas }: ClusterOptions,
  replicas: number,
  chain: string | undefined,
): Partial<ClusterOptions> {
  if (chain === undefined) return { replicationFactor: replicas, chainReplicas: {} }
  const { [asChainId(chain)]: _, ...otherChains } = chainReplicas ?? {}
  if (replicas === replicationFactor) return { chainReplicas: otherChains }
  return { chainReplicas: { ...otherChains, [chain]: replicas } }
}

/** Describes the chains that do not have their wanted members yet, or returns null if all do. */
export function describePendingReplicaScaling(metadata: ClusterMetadata, onlyChain?: string): string | null {
  const descriptions = metadata.chains.flatMap(({ chain, config }) => {
    if (onlyChain !== undefined && chain !== onlyChain) return []
    if (config === null) return [`${chain}: its znode has no valid configuration`]
    const { members, joining, lone } = config
    const isStable = joining === null && !lone && members.every(({ serving, leaving }) => serving && !leaving)
    const wanted = desiredChainLength(metadata.options, config.chain)
    return isStable && members.length === wanted
      ? []
      : [`${describeChainProgress(metadata, config)} (${wanted} ${wanted === 1 ? 'is' : 'are'} wanted)`]
  })
  return descriptions.length === 0 ? null : descriptions.join('; ')
}
