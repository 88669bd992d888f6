/** Removes a node for good: for `catenary node remove`, and for a node that has lost its directory. */
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import type { EnsembleConfig, EnsembleRow } from '../../coordinator/znodes/ensemble-rows.ts'
import { lastMembersOf, servingMembers } from '../../protocol/chain-config.ts'
import { desiredChainLength } from '../../protocol/cluster.ts'
import {
  type ClusterMetadata,
  chainsWithServer,
  describeChainsLeftToDrain,
  readClusterMetadata,
} from './cluster/cluster-metadata.ts'
import { submitDrainOrder } from './cluster/manager-orders.ts'
import { checkTwoMembersStay } from './cluster/second-member.ts'
import { isCoordinatorInRoster } from './ensemble-step.ts'
import { markRemovedInRoster, readEnsembleAndRoster, serverIdForNode } from './roster.ts'

export interface NodeRemoval {
  readonly number: number
  /** Whether the operator accepts that the data has only one copy afterwards. */
  readonly acceptsOneCopy: boolean
  /** Counts how many of these coordinators follow a leader of this ensemble. */
  readonly countWorking: (rows: readonly EnsembleRow[], config: EnsembleConfig) => Promise<number>
  /** Waits for the drain to end, which is when `describe` returns null. It throws if it gives up. */
  readonly awaitDrain: (describe: (metadata: ClusterMetadata) => string | null) => Promise<void>
}

/**
 * Drains a node, removes its coordinator, and marks it as removed. The call may be repeated after any
 * failure.
 * @throws if the node may have the last copy of a chain, a chain would take no writes without it, the other
 * coordinators would have no majority, or only one copy would remain and the operator has not accepted that.
 */
export async function removeNode(client: CoordinatorClient, removal: NodeRemoval): Promise<void> {
  const name = serverIdForNode(removal.number)
  const metadata = await readClusterMetadata(client)
  checkOtherCopies(metadata, name)
  await checkRemainingMajority(client, removal)
  const isReplaced = hasReplacement(metadata, name)
  if (!isReplaced) checkTwoMembersStay(metadata, name)
  if (!removal.acceptsOneCopy && leavesOneCopy(metadata, name))
    throw new Error(
      `without ${name}, the data would have only one copy. Add a node first, or repeat the command with --yes`,
    )

  // The drain order is never deleted. So a server that returns joins no chain, even if it has not yet learnt
  // of its removal.
  await submitDrainOrder(client, name, isReplaced ? 'once-replaced' : 'at-once')
  await removal.awaitDrain((current) => describeChainsLeftToDrain(current, name))

  // The drain may have taken long, so check the majority again.
  const { hasCoordinator } = await checkRemainingMajority(client, removal)
  if (hasCoordinator) await client.reconfig({ leaving: String(removal.number) })
  await markRemovedInRoster(client, removal.number)
}

/**
 * Checks that the ensemble keeps a majority without this node's coordinator, if it has one.
 * @throws if too few of the other voters work.
 */
async function checkRemainingMajority(
  client: CoordinatorClient,
  { number, countWorking }: NodeRemoval,
): Promise<{ readonly hasCoordinator: boolean }> {
  const { config, roster } = await readEnsembleAndRoster(client)
  if (!config.rows.some((row) => row.number === number && isCoordinatorInRoster(row, roster)))
    return { hasCoordinator: false }
  const others = config.rows.filter((row) => row.role === 'participant' && row.number !== number)
  const working = await countWorking(others, config)
  if (working > others.length / 2) return { hasCoordinator: true }
  const advice =
    others.length === 0
      ? 'add nodes until there are three'
      : 'repair or remove the nodes that `catenary health` names'
  throw new Error(
    `without ${serverIdForNode(number)}, ${working} of ${others.length} voting coordinators would work, which is not a majority. First ${advice}`,
  )
}

/** @throws if the server may have data that no other running server has. */
export function checkOtherCopies({ chains, servers }: ClusterMetadata, name: string): void {
  for (const { chain, config } of chains) {
    if (config === null || !lastMembersOf(config).some((server) => server === name)) continue
    if (servingMembers(config).some(({ server }) => server !== name && servers.has(server))) continue
    const advice = servers.has(name)
      ? 'First start another node, and wait until that one serves'
      : `Start ${name}. If it is lost for good, first see \`catenary chain reset --help\`, or restore a backup`
    throw new Error(`${name} may have the last copy of ${chain}, so it stays. ${advice}`)
  }
}

const otherUsableServers = ({ servers, drains }: ClusterMetadata, name: string): string[] =>
  [...servers.keys()].filter((id) => id !== name && !drains.includes(id))

/** Whether this running server is in a chain that needs several copies, with at most one other server. */
const leavesOneCopy = (metadata: ClusterMetadata, name: string): boolean =>
  metadata.servers.has(name) &&
  otherUsableServers(metadata, name).length < 2 &&
  chainsWithServer(metadata, name).some(({ chain }) => desiredChainLength(metadata.options, chain) > 1)

/** Whether enough other servers run to give each of this server's chains all its members. */
function hasReplacement(metadata: ClusterMetadata, name: string): boolean {
  const others = otherUsableServers(metadata, name)
  return chainsWithServer(metadata, name).every(
    ({ chain }) => others.length >= desiredChainLength(metadata.options, chain),
  )
}
