/** Builds the view of the coordinators and their znode tree. */
import { asLogIndex } from '../../../../coordinator/raft/ids.ts'
import { type RaftNodeState, raftStatus } from '../../../../coordinator/raft/state.ts'
import type { ZnodeTree } from '../../../../coordinator/znodes/tree.ts'
import { CLUSTER_ZNODE_PATHS } from '../../../../runtime/cluster-znodes.ts'
import type { SimCluster } from '../../../sim/cluster.ts'
import type { SimCoordinator } from '../../../sim/coordinator/sim-coordinator.ts'
import type { SimProcess } from '../../../sim/kernel/process.ts'
import { describeRaftCommand } from './message-descriptions.ts'
import { buildProcessView } from './server-view.ts'
import { bytesToDisplayText, truncateForDisplay } from './value-text.ts'
import {
  type ChainConfigView,
  type CoordinatorSessionView,
  type CoordinatorView,
  type CoordinatorWatchCountView,
  LOG_ENTRIES_SHOWN_MAX,
  type RaftEntryView,
  type RaftStateView,
  ZNODES_SHOWN_MAX,
  type ZnodeView,
} from './view.ts'

const ZNODE_DATA_LENGTH_MAX = 400

/** @param manages - whether the elected manager of the chains runs in this coordinator. */
export function buildCoordinatorView(
  coordinator: SimCoordinator,
  process: SimProcess,
  manages: boolean,
): CoordinatorView {
  const { raft } = coordinator
  return { ...buildProcessView(process), raft: raft === null ? null : raftView(raft), manages }
}

function raftView(raft: RaftNodeState): RaftStateView {
  const { role, term, leader, last, commit } = raftStatus(raft)
  const votes = 'grants' in raft.role ? [...raft.role.grants].sort() : []
  return { role, term, votedFor: raft.votedFor, leader, votes, last, commit, log: newestEntryViews(raft) }
}

function newestEntryViews({ log, commit }: RaftNodeState): RaftEntryView[] {
  const from = Math.max(log.base.lastIndex + 1, log.last - LOG_ENTRIES_SHOWN_MAX + 1)
  if (from > log.last) return []
  return log.slice(asLogIndex(from), log.last).map(({ index, term, command }) => ({
    index,
    term,
    text: commandText(command),
    committed: index <= commit,
  }))
}

/**
 * Caches the display text of each command in the Raft log. Otherwise decoding the commands would be the
 * slowest part of building a view.
 */
const commandTexts = new WeakMap<Uint8Array, string>()

function commandText(command: Uint8Array | null): string {
  if (command === null) return 'no-op'
  let text = commandTexts.get(command)
  if (text === undefined) {
    text = describeRaftCommand(command)
    commandTexts.set(command, text)
  }
  return text
}

/**
 * Returns the tree of the coordinator with the highest applied index, or null if all coordinators are down.
 */
export function newestZnodeTree(cluster: SimCluster): ZnodeTree | null {
  let newest: ZnodeTree | null = null
  for (const { member } of cluster.coordinators)
    if (member !== null && (newest === null || member.tree.zxid > newest.zxid)) newest = member.tree
  return newest
}

export function buildZnodeViews(tree: ZnodeTree): ZnodeView[] {
  const views: ZnodeView[] = []
  for (const path of [...tree.nodes.keys()].sort().slice(0, ZNODES_SHOWN_MAX)) {
    const node = tree.nodes.get(path)
    if (node === undefined) continue
    const { data, dataVersion, mzxid, ephemeralOwner } = node
    const owner = ephemeralOwner === 0n ? null : ephemeralOwner.toString(16)
    const text =
      data === null
        ? ''
        : truncateForDisplay(
            new TextDecoder().decode(data.subarray(0, ZNODE_DATA_LENGTH_MAX)),
            ZNODE_DATA_LENGTH_MAX,
          )
    views.push({ path, data: text, dataVersion, mzxid, owner })
  }
  return views
}

export const buildSessionViews = (tree: ZnodeTree): CoordinatorSessionView[] =>
  [...tree.sessions.values()].map(({ id, timeoutMs, owner, ephemerals }) => {
    const paths = [...ephemerals].sort()
    const serverPath = paths.find((path) => path.startsWith(`${CLUSTER_ZNODE_PATHS.servers}/`))
    const managerPath = paths.find((path) => path.startsWith(`${CLUSTER_ZNODE_PATHS.manager}/`))
    const serverName = serverPath?.slice(`${CLUSTER_ZNODE_PATHS.servers}/`.length).split('/')[0]
    return {
      id: id.toString(16),
      timeoutMs,
      at: `coordinator-${owner.member}`,
      ephemerals: paths,
      who: serverName ?? (managerPath === undefined ? null : managerOf(tree, managerPath)),
    }
  })

/** Returns the name of a manager's process, which is the data of its ephemeral znode. */
const managerOf = (tree: ZnodeTree, path: string): string | null =>
  bytesToDisplayText(tree.nodes.get(path)?.data ?? null)

export const buildWatchCountViews = (cluster: SimCluster): CoordinatorWatchCountView[] =>
  cluster.coordinators.flatMap(({ name, member }) =>
    member === null ? [] : [{ coordinator: name, count: member.watches.count }],
  )

export const buildChainConfigViews = (cluster: SimCluster): ChainConfigView[] =>
  cluster.chains.flatMap((chain) => {
    const config = cluster.config(chain)
    if (config === null) return []
    const members = config.members.map(({ server, serving, leaving }) => ({ server, serving, leaving }))
    return [{ chain, epoch: config.epoch, members, joining: config.joining?.server ?? null }]
  })
