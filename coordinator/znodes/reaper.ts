/**
 * Deletes containers and TTL znodes whose time has come. The leader looks for them now and then; its proposal
 * is checked again when it is applied.
 */
import { removeNode } from './transaction.ts'
import type { Edit, Znode, ZnodeTree } from './tree.ts'

/** A container that never had a child has this long to get one. */
export const UNUSED_CONTAINER_MS = 5 * 60_000

/**
 * Whether the node's time has come. Only a node without children can be overdue: a container that had some,
 * and a TTL znode that was not written for its TTL.
 */
export function isOverdue(node: Znode, nowWallMs: number): boolean {
  if (node.children.size > 0) return false
  switch (node.lifetime) {
    case 'container':
      return node.createCount > 0 || nowWallMs - node.ctimeWallMs > UNUSED_CONTAINER_MS
    case 'ttl':
      return nowWallMs - node.mtimeWallMs > node.ttlMs
    default:
      return false
  }
}

/** Paths of overdue nodes, at most `countMax`. */
export function overduePaths(tree: ZnodeTree, nowWallMs: number, countMax: number): readonly string[] {
  const paths: string[] = []
  for (const path of tree.mortal) {
    if (paths.length >= countMax) break
    const node = tree.nodes.get(path)
    if (node !== undefined && isOverdue(node, nowWallMs)) paths.push(path)
  }
  return paths
}

/** Deletes the node if it is still there, still of that kind, and overdue. */
export function reap(edit: Edit, path: string): void {
  const node = edit.tree.nodes.get(path)
  if (node !== undefined && isOverdue(node, edit.timeWallMs)) removeNode(edit, path, node)
}
