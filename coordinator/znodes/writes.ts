/**
 * The writes of one transaction. Each write is checked against the tree as the earlier writes left it. The
 * checks run in ZooKeeper's order, because clients see which check failed first.
 */

import { invariant, unreachable } from '../../protocol/invariants.ts'
import { ZK_ERRORS, type ZkErrorCode } from '../../protocol/zookeeper/errors.ts'
import type { MultiOp, MultiResult } from '../../protocol/zookeeper/multi.ts'
import {
  ACL_PERMISSION_BITS,
  ANY_VERSION,
  type ZkRequestOfOp,
  type ZkResponseOfOp,
} from '../../protocol/zookeeper/ops.ts'
import { isAllowedByAcl, validateAndExpandAcl } from './acl.ts'
import { applyZnodeCreate } from './creates.ts'
import { BUILT_IN_PATHS, hasSlashAndNoNul, isValidPath, parentPath } from './paths.ts'
import { fitsQuota, updateQuotaUsage } from './quota.ts'
import {
  errorOutcome,
  okOutcome,
  removeZnodeWithUndo,
  rollBackTreeEdit,
  type ZnodeOpOutcome,
  type ZnodeTransaction,
} from './transaction.ts'
import { replaceZnodeAcl, replaceZnodeData, znodeAt, znodeStat } from './tree.ts'

/**
 * Applies all operations or none. On the first failure every operation answers with an error, and nothing has
 * changed.
 */
export function applyMulti(txn: ZnodeTransaction, ops: readonly MultiOp[]): ZkResponseOfOp<'multi'> {
  const results: MultiResult[] = []
  for (const op of ops) {
    const outcome = applyZnodeWriteOp(txn, op)
    if (outcome.err !== 0) {
      rollBackTreeEdit(txn)
      return { type: 'multi', results: failureResults(ops.length, results.length, outcome.err) }
    }
    results.push(outcome.response)
  }
  return { type: 'multi', results }
}

/** As in ZooKeeper, operations before the failed one report `Ok`, and later ones `RuntimeInconsistency`. */
function failureResults(count: number, failedIndex: number, err: ZkErrorCode): MultiResult[] {
  return Array.from({ length: count }, (_, i) => {
    if (i < failedIndex) return { type: 'error', err: ZK_ERRORS.Ok }
    return { type: 'error', err: i === failedIndex ? err : ZK_ERRORS.RuntimeInconsistency }
  })
}

export function applyZnodeWriteOp(
  txn: ZnodeTransaction,
  op: MultiOp,
): ZnodeOpOutcome<Exclude<MultiResult, { type: 'error' }>> {
  switch (op.type) {
    case 'create':
    case 'create2':
    case 'createContainer':
    case 'createTTL':
      return applyZnodeCreate(txn, op)
    case 'delete':
      return deleteZnode(txn, op)
    case 'setData':
      return setData(txn, op)
    case 'check':
      return checkVersion(txn, op)
    default:
      return unreachable(op)
  }
}

function deleteZnode(
  txn: ZnodeTransaction,
  request: ZkRequestOfOp<'delete'>,
): ZnodeOpOutcome<ZkResponseOfOp<'delete'>> {
  const { tree, identities } = txn
  const { path, version } = request
  if (!hasSlashAndNoNul(path) || BUILT_IN_PATHS.includes(path)) return errorOutcome('BadArguments')
  const parent = znodeAt(tree, parentPath(path))
  if (parent === undefined) return errorOutcome('NoNode')
  if (!isAllowedByAcl(parent.acl, ACL_PERMISSION_BITS.delete, identities)) return errorOutcome('NoAuth')
  const node = tree.nodes.get(path)
  if (node === undefined) return errorOutcome('NoNode')
  if (!versionMatches(version, node.dataVersion)) return errorOutcome('BadVersion')
  if (node.children.size > 0) return errorOutcome('NotEmpty')
  removeZnodeWithUndo(txn, path, node)
  return okOutcome({ type: 'delete' })
}

function setData(
  txn: ZnodeTransaction,
  request: ZkRequestOfOp<'setData'>,
): ZnodeOpOutcome<ZkResponseOfOp<'setData'>> {
  const { tree } = txn
  const { path, version } = request
  if (!isValidPath(path)) return errorOutcome('BadArguments')
  const node = znodeAt(tree, path)
  if (node === undefined) return errorOutcome('NoNode')
  if (!isAllowedByAcl(node.acl, ACL_PERMISSION_BITS.write, txn.identities)) return errorOutcome('NoAuth')
  const growth = { count: 0, bytes: (request.data?.length ?? 0) - (node.data?.length ?? 0) }
  if (!fitsQuota(tree, path, growth)) return errorOutcome('QuotaExceeded')
  if (!versionMatches(version, node.dataVersion)) return errorOutcome('BadVersion')
  const { data, dataVersion, mzxid, mtimeWallMs } = node
  replaceZnodeData(tree, node, request.data?.slice() ?? null)
  node.dataVersion = nextZnodeVersion(dataVersion)
  node.mzxid = txn.zxid
  node.mtimeWallMs = txn.timeWallMs
  txn.changes.push({ type: 'data-changed', path, acl: node.acl })
  txn.undo.push(() => {
    replaceZnodeData(tree, node, data)
    Object.assign(node, { dataVersion, mzxid, mtimeWallMs })
  })
  updateQuotaUsage(txn, path, growth)
  return okOutcome({ type: 'setData', stat: znodeStat(node) })
}

/** Changes a znode's ACL. This fires no watch. It needs no undo, because it is never part of a `multi`. */
export function applySetAcl(
  txn: ZnodeTransaction,
  request: ZkRequestOfOp<'setACL'>,
): ZnodeOpOutcome<ZkResponseOfOp<'setACL'>> {
  const { path, version } = request
  if (!isValidPath(path)) return errorOutcome('BadArguments')
  const acl = validateAndExpandAcl(request.acl, txn.identities)
  if (acl === null) return errorOutcome('InvalidAcl')
  const node = znodeAt(txn.tree, path)
  if (node === undefined) return errorOutcome('NoNode')
  if (!isAllowedByAcl(node.acl, ACL_PERMISSION_BITS.admin, txn.identities)) return errorOutcome('NoAuth')
  if (!versionMatches(version, node.aclVersion)) return errorOutcome('BadVersion')
  replaceZnodeAcl(txn.tree, node, acl)
  node.aclVersion = nextZnodeVersion(node.aclVersion)
  return okOutcome({ type: 'setACL', stat: znodeStat(node) })
}

function checkVersion(
  txn: ZnodeTransaction,
  request: ZkRequestOfOp<'check'>,
): ZnodeOpOutcome<ZkResponseOfOp<'check'>> {
  if (!isValidPath(request.path)) return errorOutcome('BadArguments')
  const node = znodeAt(txn.tree, request.path)
  if (node === undefined) return errorOutcome('NoNode')
  if (!isAllowedByAcl(node.acl, ACL_PERMISSION_BITS.read, txn.identities)) return errorOutcome('NoAuth')
  if (!versionMatches(request.version, node.dataVersion)) return errorOutcome('BadVersion')
  return okOutcome({ type: 'check' })
}

const versionMatches = (wanted: number, actual: number): boolean =>
  wanted === ANY_VERSION || wanted === actual

/** Returns the next value of a znode's version counter, which wraps at 32 bits and skips `ANY_VERSION`. */
export function nextZnodeVersion(version: number): number {
  const next = (version + 1) | 0
  return next === ANY_VERSION ? 0 : next
}

/** Deletes a session and its ephemeral znodes. */
export function endSession(txn: ZnodeTransaction): void {
  const { tree, session } = txn
  for (const path of [...session.ephemerals]) {
    const node = tree.nodes.get(path)
    invariant(
      'EphemeralOwner',
      node !== undefined && node.ephemeralOwner === session.id && node.children.size === 0,
      () => `${path} is not an ephemeral of session ${session.id.toString(16)}`,
    )
    // Mutant: ephemerals-survive
    removeZnodeWithUndo(txn, path, node)
  }
  tree.sessions.delete(session.id)
}
