import type { InferredOptionTypes } from 'yargs'
import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import { changeClusterOptions } from '../../coordinator/manager-process/cluster-znode.ts'
import { type ClusterOptions, COORDINATOR_COUNTS, desiredChainLength } from '../../protocol/cluster.ts'
import { asChainId } from '../../protocol/ids.ts'
import { hasFixedMembers } from '../../protocol/replication.ts'
import {
  type ClusterMetadata,
  describeChainProgress,
  readClusterMetadata,
  requireChainByName,
} from '../../server/node/cluster/cluster-metadata.ts'
import { readClusterNodes } from '../../server/node/cluster/nodes.ts'
import { createPendingSlotMovesDescriber, requestChainCount } from '../cluster/scale-chains.ts'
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
    'In a cluster with sites: how the new number is shared among them, such as a:3,b:2',
  ),
  chains: numberOption('Number of chains that the cluster should have; each gets its share of the slots'),
  coordinators: numberOption(
    'Number of nodes that run a coordinator: 3 survive the loss of one, and 5 of two',
  ),
  wait: flagOption('Wait until it is done'),
  ...confirmWeakerDurabilityOption,
  ...coordinatorConnectionOptions,
} as const

type Arguments = InferredOptionTypes<typeof options>

const COMMON_TAG_WARNING =
  'warning: keys that share a chain now may be in different chains afterwards. Commands, transactions and scripts over several keys will then need a common {tag} in their keys, as in {user:1}.name and {user:1}.mail. A script also has to name one of its keys in KEYS.'

export const scaleCommand = defineCommand({
  command: 'scale',
  describe: 'Change the number of members per chain, of chains or of coordinators, in a running cluster',
  options,
  examples: {
    '$0 scale --replicas 5': 'more reads: spare servers join every chain, one at a time',
    '$0 scale --replicas 5 --chain c2 --wait': 'one chain; returns when five members serve',
    '$0 scale --replicas 3': 'the members that are not needed leave',
    '$0 scale --replicas 5 --placement a:3,b:2': 'with sites, the two must change together',
    '$0 scale --chains 4': 'more writes and data: new chains take over slots of the others',
    '$0 scale --chains 2': 'the newest chains give their slots to the others, and are removed',
    '$0 scale --coordinators 5': 'five nodes then survive the loss of two',
  },
  epilogue: [
    'More members answer more reads, and a write waits for all of them. More chains share writes and data. The coordinators store the request, and the manager',
    'carries it out even if this command ends. If there are too few servers, it continues as soon as others are started. `catenary status` shows the progress.',
    'With several chains, the keys of one command, transaction or script need a common {tag}.',
  ].join(' '),
  handler: async (args) => {
    const { replicas, chains, chain } = args
    if ((replicas ?? chains ?? args.coordinators) === undefined)
      throw new UsageError('give --replicas, --chains or --coordinators')
    const coordinators = COORDINATOR_COUNTS.find((count) => count === args.coordinators)
    if (coordinators !== args.coordinators) throw new UsageError('--coordinators: give 3 or 5')
    if (replicas === undefined && chain !== undefined) throw new UsageError('--chain needs --replicas')
    if (args.placement !== undefined && (replicas === undefined || chain !== undefined))
      throw new UsageError(
        '--placement needs --replicas, without --chain. To change only the placement, use `catenary settings`',
      )
    const placementChange = args.placement === undefined ? {} : { placement: parsePlacement(args.placement) }
    await withDiscoveredCoordinatorSession({ ...args, endless: args.wait }, async (client, target) => {
      if (coordinators !== undefined) await scaleCoordinators(client, { coordinators }, args.wait)
      if (replicas !== undefined) await scaleReplicas(client, { ...args, replicas }, placementChange)
      if (chains !== undefined) await scaleChains(client, target, { ...args, chains })
    })
  },
})

async function scaleCoordinators(
  client: CoordinatorClient,
  change: Required<Pick<ClusterOptions, 'coordinators'>>,
  wait: boolean,
): Promise<void> {
  const { coordinators } = change
  const nodes = (await readClusterNodes(client)).filter(({ isRemoved }) => !isRemoved)
  if (nodes.length === 0)
    throw new Error(
      '--coordinators is for `catenary node`. For separate processes, see `catenary coordinator add`',
    )
  await changeClusterOptions(client, () => change)
  printToStdout(`${coordinators} nodes will run a coordinator`)
  if (nodes.length < coordinators)
    printToStderr(`the cluster has ${nodes.length} of these nodes: it continues when you add more`)
  if (!wait)
    return printToStdout('the nodes continue in the background; `catenary node list` shows the progress')
  const describeVoters = async () => {
    const voters = (await readEnsembleConfig(client)).rows.filter(({ role }) => role === 'participant').length
    return voters === coordinators ? null : `the number of voting coordinators is ${voters}`
  }
  await waitForClusterState(client, describeVoters, 'The nodes continue in the background')
  printToStdout(`the cluster has ${coordinators} voting coordinators`)
}

async function scaleChains(
  client: CoordinatorClient,
  target: DiscoveredClusterTarget,
  args: Arguments & { readonly chains: number },
): Promise<void> {
  const { chains, wait } = args
  const before = await readClusterMetadata(client)
  const chainNames = await requestChainCount(client, chains, chooseCoordinatorLoginAndAcl(target).acl)
  const countText = `${chains} ${chains === 1 ? 'chain' : 'chains'}`
  printToStdout(`the cluster will have ${countText}: the slots are divided among ${chainNames.join(', ')}`)
  if (chains > 1 && chains !== before.chains.length) printToStderr(COMMON_TAG_WARNING)
  if (!wait)
    return printToStdout('the manager continues in the background; `catenary slots list` shows the progress')
  await waitForClusterState(
    client,
    createPendingSlotMovesDescriber(),
    'The manager continues in the background',
  )
  printToStdout(`the cluster has ${countText}`)
}

async function scaleReplicas(
  client: CoordinatorClient,
  { replicas, chain, wait, yes }: Arguments & { readonly replicas: number },
  placementChange: Pick<ClusterOptions, 'placement'>,
): Promise<void> {
  const metadata = await readClusterMetadata(client)
  if (hasFixedMembers(metadata.options.replication))
    throw new Error(
      `the members of a quorum (--replication ${metadata.options.replication}) are fixed when the cluster is created: nothing was changed`,
    )
  if (chain !== undefined) requireChainByName(metadata, chain)
  const after = {
    ...metadata.options,
    ...withReplicationFactor(metadata.options, replicas, chain),
    ...placementChange,
  }
  checkPlacementFitsReplicaCount(after)
  refuseUnconfirmedWeakerDurability(metadata.options, after, yes)
  await changeClusterOptions(client, (current) => ({
    ...withReplicationFactor(current, replicas, chain),
    ...placementChange,
  }))
  printToStdout(`${chain ?? 'every chain'} will have ${replicas} ${replicas === 1 ? 'member' : 'members'}`)
  const usable = [...metadata.servers.keys()].filter((server) => !metadata.drains.includes(server)).length
  if (usable < replicas)
    printToStderr(
      `only ${usable} ${usable === 1 ? 'server runs' : 'servers run'}: the manager continues when you start more`,
    )
  if (!wait)
    return printToStdout('the manager continues in the background; `catenary status` shows the progress')
  await waitForClusterState(
    client,
    (current) => describePendingReplicaScaling(current, chain),
    'The manager continues in the background',
  )
  printToStdout(`${chain ?? 'every chain'} has ${replicas} ${replicas === 1 ? 'member' : 'members'}`)
}

/** Returns the change of the cluster options that sets the number of members of one chain, or of all. */
export function withReplicationFactor(
  { replicationFactor, chainReplicas }: ClusterOptions,
  replicas: number,
  chain: string | undefined,
): Partial<ClusterOptions> {
  if (chain === undefined) return { replicationFactor: replicas, chainReplicas: {} }
  const { [asChainId(chain)]: _, ...others } = chainReplicas ?? {}
  return { chainReplicas: replicas === replicationFactor ? others : { ...others, [chain]: replicas } }
}

/** Describes the chains that do not have their wanted members yet, or returns null if all do. */
export function describePendingReplicaScaling(
  metadata: ClusterMetadata,
  onlyChain: string | undefined,
): string | null {
  const descriptions = metadata.chains.flatMap(({ chain, config }) => {
    if (onlyChain !== undefined && chain !== onlyChain) return []
    if (config === null) return [`${chain}: its znode has no valid configuration`]
    const { members, joining } = config
    const isStable = joining === null && members.every(({ serving, leaving }) => serving && !leaving)
    const wanted = desiredChainLength(metadata.options, config.chain)
    return isStable && members.length === wanted
      ? []
      : [`${describeChainProgress(metadata, config)} (${wanted} are wanted)`]
  })
  return descriptions.length === 0 ? null : descriptions.join('; ')
}
