/**
 * Deletes expired containers and TTL znodes. The leader searches for them periodically and proposes their
 * deletion. The expiry is checked again when the proposal is applied.
 */
import { unreachable } from '../../protocol/invariants.ts'
import { removeZnodeWithUndo } from './transaction.ts'
import type { TreeEdit, Znode, ZnodeTree } from './tree.ts'

/**
 * A container znode is normally deleted after its last child. One that never had a child is deleted after
 * this time.
 */
export const UNUSED_CONTAINER_TTL_MS = 5 * 60_000

/**
 * Whether a znode has expired. Only a znode without children can expire. A container expires if it once had
 * children, or was unused for too long. A TTL znode expires if it was not written within its TTL.
 */
export function isZnodeExpired(node: Znode, nowWallMs: number): boolean {
  if (node.children.size > 0) return false
  switch (node.lifetime) {
    case 'container':
      return node.createCount > 0 || nowWallMs - node.ctimeWallMs > UNUSED_CONTAINER_TTL_MS
    case 'ttl':
      return nowWallMs - node.mtimeWallMs > node.ttlMs
    case 'endless':
      return false
    default:
      return unreachable(node.lifetime)
  }
}

/** Returns the paths of expired container and TTL znodes, at most `countMax` of them. */
export function expiredZnodePaths(tree: ZnodeTree, nowWallMs: number, countMax: number): readonly string[] {
  const paths: string[] = []
  for (const path of tree.expiringPaths) {
    if (paths.length >= countMax) break
    const node = tree.nodes.get(path)
    if (node !== undefined && isZnodeExpired(node, nowWallMs)) paths.push(path)
  }
  return paths
}

/** Deletes the znode if it still exists and is still an expired container or TTL znode. */
export function deleteIfExpired(edit: TreeEdit, path: string): void {
  const node = edit.tree.nodes.get(path)
  if (node !== undefined && isZnodeExpired(node, edit.timeWallMs)) removeZnodeWithUndo(edit, path, node)
}
