import type { ClusterOptions } from '../../protocol/cluster.ts'
import { CLUSTER_ZNODE_PATHS, clusterOptionsFromJson } from '../../runtime/cluster-znodes.ts'
import type { ZnodeTree } from '../znodes/tree.ts'

/** Caches the parsed options for each value of the znode, because they are read after every log entry. */
const optionsCache = new WeakMap<Uint8Array, ClusterOptions | null>()

/** Returns the options of the cluster that this tree holds, or null if it holds no valid ones. */
export function clusterOptionsInTree(tree: ZnodeTree): ClusterOptions | null {
  const data = tree.nodes.get(CLUSTER_ZNODE_PATHS.cluster)?.data ?? null
  if (data === null) return null
  if (!optionsCache.has(data)) optionsCache.set(data, clusterOptionsFromJson(new TextDecoder().decode(data)))
  return optionsCache.get(data) ?? null
}
