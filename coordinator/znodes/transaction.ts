import { ZK_ERRORS, type ZkErrorCode } from '../../protocol/zookeeper/errors.ts'
import type { AuthIdentities } from './identities.ts'
import { parentPath } from './paths.ts'
import { updateQuotaUsage } from './quota.ts'
import {
  attachZnodeToParent,
  detachZnodeFromParent,
  nodeAt,
  type Session,
  type TreeEdit,
  type Znode,
} from './tree.ts'

/** The changes that one client request makes to the tree, together with who requested them. */
export interface ZnodeTransaction extends TreeEdit {
  readonly session: Session
  /** The client's identities, or `null` to skip ACL checks. */
  readonly identities: AuthIdentities | null
}

export type OpOutcome<Value> =
  | { readonly err: 0; readonly response: Value }
  | { readonly err: Exclude<ZkErrorCode, 0>; readonly response: null }

export const okOutcome = <Value>(response: Value): OpOutcome<Value> => ({ err: 0, response })
export const errorOutcome = (name: Exclude<keyof typeof ZK_ERRORS, 'Ok'>): OpOutcome<never> => ({
  err: ZK_ERRORS[name],
  response: null,
})

/** Undoes the whole edit. */
export function rollBackTreeEdit(edit: TreeEdit): void {
  for (const undo of edit.undo.splice(0).reverse()) undo()
  edit.changes.length = 0
}

/** Puts a new node into the tree. */
export function addNode(
  edit: TreeEdit,
  path: string,
  { node, parent }: { node: Znode; parent: Znode },
): void {
  const { tree, zxid } = edit
  const { createCount, pzxid } = parent
  parent.createCount = (createCount + 1) | 0
  parent.pzxid = zxid
  attachZnodeToParent(tree, path, node)
  edit.changes.push({ type: 'created', path, acl: node.acl, parentAcl: parent.acl })
  edit.undo.push(() => {
    detachZnodeFromParent(tree, path, node)
    Object.assign(parent, { createCount, pzxid })
  })
  updateQuotaUsage(edit, path, { count: 1, bytes: node.data?.length ?? 0 })
}

/** Takes a node without children out of the tree. */
export function removeNode(edit: TreeEdit, path: string, node: Znode): void {
  const { tree, zxid } = edit
  detachZnodeFromParent(tree, path, node)
  const parent = nodeAt(tree, parentPath(path))
  edit.changes.push({ type: 'deleted', path, acl: node.acl, parentAcl: parent?.acl ?? node.acl })
  if (parent === undefined) return // cannot happen: a parent is deleted only after its children
  const { pzxid } = parent
  parent.pzxid = zxid
  edit.undo.push(() => {
    attachZnodeToParent(tree, path, node)
    parent.pzxid = pzxid
  })
  updateQuotaUsage(edit, path, { count: -1, bytes: -(node.data?.length ?? 0) })
}
