/**
 * Quotas, as in ZooKeeper 3.8. `/zookeeper/quota/<path>/zookeeper_limits` says how many znodes and bytes the
 * subtree `/<path>` may hold. Its sibling `zookeeper_stats` holds the current usage. Both are text. Soft
 * limits (`count`, `bytes`) are not enforced. A write that would exceed a hard limit (`countHardLimit`,
 * `byteHardLimit`) is refused. Only the nearest quota above a znode applies.
 */
import {
  parentPath,
  QUOTA_LIMITS_ZNODE_NAME,
  QUOTA_ROOT,
  quotaStatsPath,
  ROOT_ZNODE_PATH,
  subtreeOfQuotaLimitsZnode,
  subtreeOfQuotaStatsZnode,
} from './paths.ts'
import { replaceZnodeData, type TreeEdit, type ZnodeTree, znodeAt } from './tree.ts'

interface Usage {
  readonly count: number
  readonly bytes: number
}

const NO_LIMIT = -1

const encoder = new TextEncoder()
const decoder = new TextDecoder()

/** Whether the tree may grow by this much at `path`. A change that shrinks it is always allowed. */
export function fitsQuota(tree: ZnodeTree, path: string, growth: Usage): boolean {
  const subtree = nearestLimitedSubtree(tree, path)
  if (subtree === null) return true
  const limits = numbersIn(tree, `${QUOTA_ROOT}${subtree}/${QUOTA_LIMITS_ZNODE_NAME}`)
  const used = numbersIn(tree, quotaStatsPath(subtree))
  if (limits === null || used === null) return true
  const fits = (increase: number, usedName: string, limitName: string) => {
    const limit = limits.get(limitName) ?? NO_LIMIT
    return increase <= 0 || limit < 0 || (used.get(usedName) ?? 0) + increase <= limit
  }
  return fits(growth.count, 'count', 'countHardLimit') && fits(growth.bytes, 'bytes', 'byteHardLimit')
}

/** Updates the quota's usage after a change at `path`. This update fires no watch and changes no version. */
export function updateQuotaUsage(edit: TreeEdit, path: string, change: Usage): void {
  const { tree } = edit
  const recounted = subtreeToRecount(path)
  if (recounted !== null && change.count > 0) storeUsage(edit, recounted, usageOf(tree, recounted))
  const subtree = nearestLimitedSubtree(tree, path)
  if (subtree === null) return
  const used = numbersIn(tree, quotaStatsPath(subtree))
  if (used === null) return
  const count = (used.get('count') ?? 0) + change.count
  const bytes = (used.get('bytes') ?? 0) + change.bytes
  storeUsage(edit, subtree, { count, bytes })
}

/**
 * Creating a quota's `zookeeper_limits` or `zookeeper_stats` znode makes us count the usage of its subtree
 * from scratch. Returns that subtree's path, or null if `path` is neither kind of znode.
 */
const subtreeToRecount = (path: string): string | null =>
  subtreeOfQuotaLimitsZnode(path) ?? subtreeOfQuotaStatsZnode(path)

/**
 * Returns the subtree whose quota applies to this znode: the nearest one at or above it that has limits.
 * Returns null if there is none.
 */
function nearestLimitedSubtree(tree: ZnodeTree, path: string): string | null {
  if (tree.quotaPaths.size === 0) return null
  for (let at = path; at !== ROOT_ZNODE_PATH; at = parentPath(at)) {
    if (tree.quotaPaths.has(at)) return at
  }
  return null
}

function storeUsage({ tree, undo }: TreeEdit, subtree: string, { count, bytes }: Usage): void {
  const node = znodeAt(tree, quotaStatsPath(subtree))
  if (node === undefined) return
  const { data } = node
  replaceZnodeData(tree, node, encoder.encode(`count=${count},bytes=${bytes}`))
  undo.push(() => replaceZnodeData(tree, node, data))
}

/** Counts the znodes and bytes of a subtree, including its topmost znode. */
function usageOf(tree: ZnodeTree, subtree: string): Usage {
  let count = 0
  let bytes = 0
  const paths = [subtree]
  for (let path = paths.pop(); path !== undefined; path = paths.pop()) {
    const node = znodeAt(tree, path)
    if (node === undefined) continue
    count += 1
    bytes += node.data?.length ?? 0
    for (const name of node.children) paths.push(`${path === ROOT_ZNODE_PATH ? '' : path}/${name}`)
  }
  return { count, bytes }
}

/**
 * Parses a znode's text such as `count=5,bytes=-1=;byteHardLimit=100`. ZooKeeper writes the `=` before the
 * `;`. A value that is not a number means no limit. Returns `null` if the znode does not exist.
 */
function numbersIn(tree: ZnodeTree, path: string): Map<string, number> | null {
  const node = tree.nodes.get(path)
  if (node === undefined) return null
  const numbers = new Map<string, number>()
  for (const pair of decoder.decode(node.data ?? new Uint8Array(0)).split(/[,;]+/)) {
    const [name = '', text = ''] = pair.split('=')
    const value = /^-?\d+$/.test(text) ? Number(text) : NO_LIMIT
    numbers.set(name, value)
  }
  return numbers
}
