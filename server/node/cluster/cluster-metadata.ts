/** Reads what the coordinators know about the cluster, and answers questions about it. */

import type { CoordinatorClient } from '../../../client/coordinator/client.ts'
import { type ChainZnode, readChainZnode } from '../../../coordinator/manager-process/chain-znode.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import {
  type ClusterOptions,
  desiredChainLength,
  type ServerRegistration,
} from '../../../protocol/cluster.ts'
import { asChainId } from '../../../protocol/ids.ts'
import type { ChainStatusNote, OperatorOrders, SlotMoveOrder } from '../../../protocol/orders.ts'
import type { ServerDemotionRecord } from '../../../protocol/probation.ts'
import { nullIfNoNode } from '../../../runtime/cluster-session.ts'
import {
  CLUSTER_ZNODE_PATHS,
  chainStatusNotesFromJson,
  clusterOptionsFromJson,
  parseOperatorOrders,
  serverProbationsFromJson,
  serverRegistrationFromJson,
  serverRegistrationPath,
  slotMoveOrderFromJson,
  slotMoveOrderPath,
} from '../../../runtime/cluster-znodes.ts'

export interface ClusterMetadata {
  readonly options: ClusterOptions
  readonly chains: readonly ChainZnode[]
  /** Names of chains that have been removed. They are not among `chains`. */
  readonly removed: readonly string[]
  /** The orders to move slots that the chain manager has yet to complete. */
  readonly slotOrders: readonly SlotMoveOrder[]
  /** Registered servers by id. */
  readonly servers: ReadonlyMap<string, ServerRegistration>
  /** The servers that an operator has marked for draining, which removes them from their chains. */
  readonly drains: readonly string[]
  /** The operator's other orders to the chain manager, such as to move a head. */
  readonly orders: OperatorOrders
  /** The chain manager's explanations of what each chain is waiting for. */
  readonly notes: readonly ChainStatusNote[]
  /** The last demotion of each server from each chain. */
  readonly probations: readonly ServerDemotionRecord[]
}

/** @throws if the coordinators have no cluster. */
export async function readClusterMetadata(client: CoordinatorClient): Promise<ClusterMetadata> {
  await client.sync(CLUSTER_ZNODE_PATHS.chains)
  const options = clusterOptionsFromJson((await textAt(client, CLUSTER_ZNODE_PATHS.cluster)) ?? '')
  if (options === null) {
    throw new Error(
      `${CLUSTER_ZNODE_PATHS.cluster} does not exist or is not valid: has a manager run with these coordinators? To use others, give --coordinator`,
    )
  }
  // Read the pending orders to move slots before reading the chains. The chain manager deletes an
  // order only after it has carried it out. So if an order is already gone, the chains that we read next
  // show its result.
  const slotOrders = await readSlotOrders(client)
  const names = (await childrenOf(client, CLUSTER_ZNODE_PATHS.chains)).sort(compareByTrailingNumber)
  const chains = (await Promise.all(names.map((chain) => readChainZnode(client, chain)))).filter(
    (chain) => chain !== null,
  )
  const servers = new Map<string, ServerRegistration>()
  for (const id of (await childrenOf(client, CLUSTER_ZNODE_PATHS.servers)).sort(compareByTrailingNumber)) {
    const registration = serverRegistrationFromJson((await textAt(client, serverRegistrationPath(id))) ?? '')
    if (registration !== null) servers.set(id, registration)
  }
  const drains = (await childrenOf(client, CLUSTER_ZNODE_PATHS.drain)).sort(compareByTrailingNumber)
  const orders = new Map<string, string>()
  for (const name of await childrenOf(client, CLUSTER_ZNODE_PATHS.orders)) {
    const order = await textAt(client, `${CLUSTER_ZNODE_PATHS.orders}/${name}`)
    if (order !== null) orders.set(name, order)
  }
  const notes = await textAt(client, CLUSTER_ZNODE_PATHS.notes)
  return {
    options,
    chains: chains.filter(({ config }) => !config?.removed),
    removed: chains.filter(({ config }) => config?.removed).map(({ chain }) => chain),
    slotOrders,
    servers,
    drains,
    orders: parseOperatorOrders(orders),
    notes: notes === null ? [] : chainStatusNotesFromJson(notes),
    probations: serverProbationsFromJson((await textAt(client, CLUSTER_ZNODE_PATHS.probations)) ?? ''),
  }
}

async function readSlotOrders(client: CoordinatorClient): Promise<SlotMoveOrder[]> {
  const names = (await childrenOf(client, CLUSTER_ZNODE_PATHS.slotOrders)).sort()
  const texts = await Promise.all(names.map((name) => textAt(client, slotMoveOrderPath(name))))
  return names.flatMap((name, i) => slotMoveOrderFromJson(name, texts[i] ?? '') ?? [])
}

/** Returns the data of a znode as text, or null if there is no such znode. */
export async function textAt(client: CoordinatorClient, path: string): Promise<string | null> {
  const znode = await nullIfNoNode(client.getData(path))
  return znode === null ? null : new TextDecoder().decode(znode.data)
}

/** Returns the names of a znode's children. A missing znode has none. */
export const childrenOf = async (client: CoordinatorClient, path: string): Promise<string[]> => [
  ...((await nullIfNoNode(client.getChildren(path))) ?? []),
]

/** Returns the chains that a server belongs to or is joining. */
export const chainsWithServer = ({ chains }: ClusterMetadata, server: string): ChainConfig[] =>
  chains.flatMap(({ config }) =>
    config !== null &&
    (config.members.some((member) => member.server === server) || config.joining?.server === server)
      ? [config]
      : [],
  )

/** Returns the names of the chains with too few serving members. A leaving member does not count. */
export const underReplicatedChainNames = ({ chains, options }: ClusterMetadata): string[] =>
  chains
    .filter(({ chain, config }) => {
      const serving = config?.members.filter((member) => member.serving && !member.leaving) ?? []
      return serving.length < desiredChainLength(options, asChainId(chain))
    })
    .map(({ chain }) => chain)

/** @throws if there is no such chain. */
export function requireChainByName({ chains }: ClusterMetadata, name: string): ChainZnode {
  const found = chains.find(({ chain }) => chain === name)
  if (found !== undefined) return found
  throw new Error(`there is no chain ${name}; the chains are ${chains.map(({ chain }) => chain).join(', ')}`)
}

/** Lists a chain's members, and says what the chain manager is waiting for in this chain. */
export const describeChainProgress = (
  { notes }: ClusterMetadata,
  { chain, members, joining }: ChainConfig,
): string => {
  const why = notes.filter((note) => note.chain === chain).map(({ reason }) => `; ${reason}`)
  return `${chain}: ${formatChainMembers(members, joining)}${why.join('')}`
}

export const describeRegisteredServers = (metadata: ClusterMetadata): string =>
  metadata.servers.size === 0
    ? 'no servers are registered'
    : `registered servers: ${[...metadata.servers.keys()].join(', ')}`

/** Sorts c2 before c10. */
export function compareByTrailingNumber(a: string, b: string): number {
  if (a === b) return 0
  const alphabeticalOrder = a < b ? -1 : 1
  return trailingNumber(a) - trailingNumber(b) || alphabeticalOrder
}

const trailingNumber = (name: string): number => Number(/\d+$/.exec(name)?.[0] ?? 0)

interface MemberWithState {
  readonly server: string
  readonly serving: boolean
  readonly leaving: boolean
}

/** Formats a chain's members: `n1 -> n2 (not serving) -> n3 (leaving)  <- n4 joining`. */
export function formatChainMembers(
  members: readonly MemberWithState[],
  joining: { readonly server: string } | null,
): string {
  const names = members.map(({ server, serving, leaving }) => {
    const marks = [...(serving ? [] : ['not serving']), ...(leaving ? ['leaving'] : [])]
    return marks.length === 0 ? server : `${server} (${marks.join(', ')})`
  })
  const chain = names.length === 0 ? '(no members)' : names.join(' -> ')
  return joining === null ? chain : `${chain}  <- ${joining.server} joining`
}

/** Describes which chains the server is still in, or returns null if it is in none. */
export function describeChainsLeftToDrain(metadata: ClusterMetadata, server: string): string | null {
  const chains = chainsWithServer(metadata, server)
  if (chains.length === 0) return null
  return `${server} is in ${chains.map((config) => describeChainProgress(metadata, config)).join('; ')}`
}
