import { ZK_ERRORS, type ZkErrorCode } from '../../protocol/zookeeper/errors.ts'
import type { AuthIdentities } from './identities.ts'
import { parentPath } from './paths.ts'
import { updateQuotaUsage } from './quota.ts'
import {
  deleteZnodeFromTree,
  insertZnodeIntoTree,
  type Session,
  type TreeEdit,
  type Znode,
  znodeAt,
} from './tree.ts'

/** The changes that one client request makes to the tree, together with who requested them. */
export interface ZnodeTransaction extends TreeEdit {
  readonly session: Session
  /** The client's identities, or `null` to skip ACL checks. */
  readonly identities: AuthIdentities | null
}

/** The response to an operation, or its error code. An `err` of 0 is ZooKeeper's code for success. */
export type ZnodeOpOutcome<Value> =
  | { readonly err: 0; readonly response: Value }
  | { readonly err: Exclude<ZkErrorCode, 0>; readonly response: null }

export const okOutcome = <Value>(response: Value): ZnodeOpOutcome<Value> => ({ err: 0, response })
export const errorOutcome = (name: Exclude<keyof typeof ZK_ERRORS, 'Ok'>): ZnodeOpOutcome<never> => ({
  err: ZK_ERRORS[name],
  response: null,
})

/** Undoes the whole edit. */
export function rollBackTreeEdit(edit: TreeEdit): void {
  for (const undo of edit.undo.splice(0).reverse()) undo()
  edit.changes.length = 0
}

/** Puts a new znode into the tree. Updates its parent and the quota, and records the change for watches. */
export function addZnodeWithUndo(
  edit: TreeEdit,
  path: string,
  { node, parent }: { node: Znode; parent: Znode },
): void {
  const { tree, zxid } = edit
  const { createCount, pzxid } = parent
  parent.createCount = (createCount + 1) | 0 // wraps at 32 bits, as in ZooKeeper
  parent.pzxid = zxid
  insertZnodeIntoTree(tree, path, node)
  edit.changes.push({ type: 'created', path, acl: node.acl, parentAcl: parent.acl })
  edit.undo.push(() => {
    deleteZnodeFromTree(tree, path, node)
    Object.assign(parent, { createCount, pzxid })
  })
  updateQuotaUsage(edit, path, { count: 1, bytes: node.data?.length ?? 0 })
}

/**
 * Takes a znode without children out of the tree. Updates its parent and the quota, and records the change
 * for watches.
 */
export function removeZnodeWithUndo(edit: TreeEdit, path: string, node: Znode): void {
  const { tree, zxid } = edit
  const parent = znodeAt(tree, parentPath(path))
  if (parent === undefined) throw new Error(`${path} has no parent, although a parent outlives its children`)
  deleteZnodeFromTree(tree, path, node)
  edit.changes.push({ type: 'deleted', path, acl: node.acl, parentAcl: parent.acl })
  const { pzxid } = parent
  parent.pzxid = zxid
  edit.undo.push(() => {
    insertZnodeIntoTree(tree, path, node)
    parent.pzxid = pzxid
  })
  updateQuotaUsage(edit, path, { count: -1, bytes: -(node.data?.length ?? 0) })
}
