/**
 * Decides which of the directories hold every acknowledged write. The newest log among a majority of the
 * coordinators has every committed change. Its tree names the last members of each chain, and each of those
 * has all acknowledged writes of that chain.
 */

import { type ChainConfig, lastMembersOf } from '../../../protocol/chain-config.ts'
import { asChainId, asServerId, type ChainId } from '../../../protocol/ids.ts'
import { asError } from '../../../runtime/as-error.ts'
import {
  CLUSTER_ZNODE_PATHS,
  chainConfigFromJson,
  clusterIdInZnodeData,
} from '../../../runtime/cluster-znodes.ts'
import type { SavedZnode } from '../../../server/data/backup/format.ts'
import { readSavedConfigurations } from '../../../server/data/membership/saved-cluster-state.ts'
import { nodeFiles } from '../../../storage/files/node-storage.ts'
import { assignSlots } from '../stale-copies.ts'
import { type ChainBlocks, toChainBlocks } from './chain-blocks.ts'
import { type CoordinatorTree, readTree } from './coordinator-tree.ts'
import type { StoppedProcess } from './find-processes.ts'
import { type ChainCopy, listCopies } from './server-copies.ts'

export interface StoppedCluster {
  readonly clusterId: string
  /** Null if no coordinator could be read. */
  readonly znodes: readonly SavedZnode[] | null
  readonly chains: readonly ChainBlocks[]
  /** The chains of which no server has a complete copy. */
  readonly chainsLeftOut: readonly ChainId[]
  /** The reasons why acknowledged writes may be missing. */
  readonly doubts: readonly string[]
}

/**
 * @param stack - closes the stores.
 * @param onLeftOut - is told of each directory or copy that is damaged or incomplete.
 * @throws if the directories belong to several clusters, or hold no chain.
 */
export function readStoppedCluster(
  processes: readonly StoppedProcess[],
  stack: DisposableStack,
  onLeftOut: (text: string) => void,
): StoppedCluster {
  const unlessDamaged = <Result>({ path }: StoppedProcess, read: () => Result): Result[] => {
    try {
      return [read()]
    } catch (error) {
      onLeftOut(`${path}: ${asError(error).message}`)
      return []
    }
  }
  const servers = processes.filter(({ kind }) => kind === 'server')
  const coordinators = processes.filter(({ kind }) => kind === 'coordinator')
  const trees = coordinators.flatMap((one) => unlessDamaged(one, () => readTree(one)))
  const [tree] = trees.toSorted((a, b) => b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex)
  const clusterId = onlyClusterId(servers, coordinators, tree)
  const doubts = tree === undefined ? ['no coordinator was read'] : doubtsAboutMajority(tree, trees)

  const configs = configurationsIn(tree)
  for (const { path } of servers)
    for (const saved of readSavedConfigurations(nodeFiles, path)) {
      if (saved.epoch <= (configs.get(saved.chain)?.epoch ?? -1)) continue
      configs.set(saved.chain, saved)
      if (doubts.length === 0) doubts.push(`${path} knows more about ${saved.chain} than the coordinators`)
    }

  const copies = servers.flatMap((server) =>
    unlessDamaged(server, () => listCopies(server, stack))
      .flat()
      .flatMap((openCopy) => unlessDamaged(server, openCopy)),
  )
  const slotsByChain = assignSlots([...configs].map(([chain, config]) => ({ chain, config })))
  const chains: ChainBlocks[] = []
  const chainsLeftOut: ChainId[] = []
  for (const [chain, config] of configs) {
    const slots = slotsByChain.get(chain) ?? []
    if (slots.length === 0) continue
    const [best] = bestCopiesFirst(copies, config)
      .values()
      .flatMap((copy) =>
        unlessDamaged(copy.server, () => ({ copy, ...toChainBlocks(copy, { clusterId, slots }) })),
      )
    const isStale = best === undefined || !hasAllWrites(best.copy, config)
    if (isStale) doubts.push(`no sound copy of ${chain} was read from ${lastMembersOf(config).join(' or ')}`)
    if (best === undefined) chainsLeftOut.push(chain)
    else chains.push({ blocks: best.blocks, header: { ...best.header, ...(isStale && { isStale }) } })
  }
  if (chains.length === 0) throw new Error('these directories hold no complete copy of a chain')
  return { clusterId, znodes: tree?.znodes ?? null, chains, chainsLeftOut, doubts }
}

function onlyClusterId(
  servers: readonly StoppedProcess[],
  coordinators: readonly StoppedProcess[],
  tree: CoordinatorTree | undefined,
): string {
  const options = tree?.znodes.find(({ path }) => path === CLUSTER_ZNODE_PATHS.cluster)
  const idInTree = options && clusterIdInZnodeData(Uint8Array.fromBase64(options.data))
  const clusterIds = new Set(
    [idInTree, ...servers.map(({ clusterId }) => clusterId)].flatMap((id) => id ?? []),
  )
  // The identity of a coordinator names its ensemble, and not its cluster.
  const ensembleIds = new Set(coordinators.flatMap(({ clusterId }) => clusterId ?? []))
  if (clusterIds.size > 1 || ensembleIds.size > 1)
    throw new Error('the directories belong to several clusters')
  const [clusterId] = clusterIds
  if (clusterId === undefined) throw new Error('these directories have never held a cluster')
  return clusterId
}

function doubtsAboutMajority({ voters }: CoordinatorTree, trees: readonly CoordinatorTree[]): string[] {
  if (voters === null) return []
  const missing = voters.filter((voter) => !trees.some(({ id }) => id === voter))
  return 2 * missing.length < voters.length ? [] : [`the coordinators ${missing.join(', ')} were not read`]
}

function configurationsIn(tree: CoordinatorTree | undefined): Map<ChainId, ChainConfig> {
  const prefix = `${CLUSTER_ZNODE_PATHS.chains}/`
  const configs = (tree?.znodes ?? [])
    .filter(({ path }) => path.startsWith(prefix))
    .flatMap(
      ({ path, data }) =>
        chainConfigFromJson(asChainId(path.slice(prefix.length)), Buffer.from(data, 'base64').toString()) ??
        [],
    )
  return new Map(configs.map((config) => [config.chain, config]))
}

const hasAllWrites = ({ server, isMarkedAsDamaged }: ChainCopy, config: ChainConfig): boolean =>
  !isMarkedAsDamaged && lastMembersOf(config).includes(asServerId(server.id))

const bestCopiesFirst = (copies: readonly ChainCopy[], config: ChainConfig): ChainCopy[] =>
  copies
    .filter(({ chain }) => chain === config.chain)
    .sort(
      (a, b) =>
        Number(hasAllWrites(b, config)) - Number(hasAllWrites(a, config)) ||
        b.memberEpoch - a.memberEpoch ||
        b.snapshot.applied.seq - a.snapshot.applied.seq,
    )
