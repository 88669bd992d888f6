import { ZK_ERRORS, type ZkErrorCode } from '../../protocol/zookeeper/errors.ts'
import type { Identities } from './identities.ts'
import { parentOf } from './paths.ts'
import { countInQuota } from './quota.ts'
import { attach, detach, type Edit, nodeAt, type Session, type Znode } from './tree.ts'

/** The changes that one client request makes to the tree, together with who requested them. */
export interface Transaction extends Edit {
  readonly session: Session
  /** The client's identities, or `null` to skip ACL checks. */
  readonly identities: Identities | null
}

export type Outcome<Value> =
  | { readonly err: 0; readonly response: Value }
  | { readonly err: Exclude<ZkErrorCode, 0>; readonly response: null }

export const done = <Value>(response: Value): Outcome<Value> => ({ err: 0, response })
export const failed = (name: Exclude<keyof typeof ZK_ERRORS, 'Ok'>): Outcome<never> => ({
  err: ZK_ERRORS[name],
  response: null,
})

/** Undoes the whole edit. */
export function rollBack(edit: Edit): void {
  for (const undo of edit.undo.splice(0).reverse()) undo()
  edit.changes.length = 0
}

/** Puts a new node into the tree. */
export function addNode(edit: Edit, path: string, { node, parent }: { node: Znode; parent: Znode }): void {
  const { tree, zxid } = edit
  const { createCount, pzxid } = parent
  parent.createCount = (createCount + 1) | 0
  parent.pzxid = zxid
  attach(tree, path, node)
  edit.changes.push({ type: 'created', path, acl: node.acl, parentAcl: parent.acl })
  edit.undo.push(() => {
    detach(tree, path, node)
    Object.assign(parent, { createCount, pzxid })
  })
  countInQuota(edit, path, { count: 1, bytes: node.data?.length ?? 0 })
}

/** Takes a node without children out of the tree. */
export function removeNode(edit: Edit, path: string, node: Znode): void {
  const { tree, zxid } = edit
  detach(tree, path, node)
  const parent = nodeAt(tree, parentOf(path))
  edit.changes.push({ type: 'deleted', path, acl: node.acl, parentAcl: parent?.acl ?? node.acl })
  if (parent === undefined) return // cannot happen: a parent is deleted only after its children
  const { pzxid } = parent
  parent.pzxid = zxid
  edit.undo.push(() => {
    attach(tree, path, node)
    parent.pzxid = pzxid
  })
  countInQuota(edit, path, { count: -1, bytes: -(node.data?.length ?? 0) })
}
