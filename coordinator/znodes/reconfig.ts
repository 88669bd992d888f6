/**
 * ZooKeeper's `reconfig` request changes the set of coordinators. This file keeps its replicated state: the
 * requested members, and the znode `/zookeeper/config`, which shows the committed members. The leader moves
 * from the current members to the requested ones, one member at a time.
 */

import { ZK_ERRORS, type ZkErrorCode } from '../../protocol/zookeeper/errors.ts'
import {
  ACL_PERMISSION_BITS,
  ANY_VERSION,
  type ZkRequestOfOp,
  type ZkResponse,
} from '../../protocol/zookeeper/ops.ts'
import { isAllowedByAcl } from './acl.ts'
import {
  type EnsembleConfig,
  type EnsembleRow,
  ensembleConfigToText,
  formatEnsembleRows,
  hasEnsembleRowSyntax,
  parseEnsembleConfig,
  rowsAfterReconfig,
} from './ensemble-rows.ts'
import type { ZnodeTransaction } from './transaction.ts'
import { replaceZnodeData, type ZnodeChange, type ZnodeTree, znodeAt, znodeStat } from './tree.ts'
import { nextZnodeVersion } from './writes.ts'

export const ENSEMBLE_CONFIG_PATH = '/zookeeper/config'

/** How a log entry affects a `reconfig` (a change of the set of coordinators). */
export type ReconfigTransition =
  /** The `reconfig` has started. Its client is answered when it ends. */
  | { readonly type: 'begun' }
  /** The running `reconfig` has finished, or was abandoned. */
  | { readonly type: 'ended'; readonly err: ZkErrorCode }

interface ReconfigEffects {
  readonly err?: ZkErrorCode
  readonly response?: ZkResponse | null
  readonly changes?: readonly ZnodeChange[]
  readonly reconfig?: ReconfigTransition
}

const decoder = new TextDecoder()
const encoder = new TextEncoder()

/** Returns the content of `/zookeeper/config`, or null if the ensemble has not stored its members yet. */
function currentConfig(tree: ZnodeTree): EnsembleConfig | null {
  const data = znodeAt(tree, ENSEMBLE_CONFIG_PATH)?.data
  return data === null || data === undefined ? null : parseEnsembleConfig(decoder.decode(data))
}

/**
 * Validates a `reconfig` request and records the requested members. A request that changes nothing is
 * answered at once. If `identities` is null, no ACL is checked (see `ZnodeCommand`).
 */
export function beginReconfig(
  { tree, identities }: ZnodeTransaction,
  request: ZkRequestOfOp<'reconfig'>,
): ReconfigEffects {
  const node = znodeAt(tree, ENSEMBLE_CONFIG_PATH)
  const isAuthorized = node !== undefined && isAllowedByAcl(node.acl, ACL_PERMISSION_BITS.write, identities)
  const current = currentConfig(tree)
  // A new ensemble has not stored its first members yet, so the client must try again later.
  if (current === null) return { err: isAuthorized ? ZK_ERRORS.ReconfigInProgress : ZK_ERRORS.NoAuth }
  // Run the checks in ZooKeeper's order, with the ACL last. The tests of kazoo (a Python client) depend on
  // it: they send invalid requests without authenticating, and expect the validation errors.
  if (request.currentConfigId !== ANY_VERSION && request.currentConfigId !== current.version)
    return { err: ZK_ERRORS.BadVersion }
  const rows = rowsAfterReconfig(current.rows, {
    joining: request.joining ?? '',
    leaving: request.leaving ?? '',
    newMembers: request.newMembers ?? '',
  })
  const hasValidSyntax = [request.joining, request.newMembers].every((text) =>
    hasEnsembleRowSyntax(text ?? ''),
  )
  if (!hasValidSyntax) return { err: ZK_ERRORS.BadArguments }
  if (!isAuthorized) return { err: ZK_ERRORS.NoAuth }
  if (rows === null) return { err: ZK_ERRORS.BadArguments }
  if (tree.reconfig !== null) return { err: ZK_ERRORS.ReconfigInProgress }
  if (formatEnsembleRows(rows) === formatEnsembleRows(current.rows))
    return { response: buildReconfigResponse(tree) }
  tree.reconfig = formatEnsembleRows(rows)
  return { reconfig: { type: 'begun' } }
}

/** Builds the response to a finished `reconfig`: the content of `/zookeeper/config`. */
export function buildReconfigResponse(tree: ZnodeTree): ZkResponse | null {
  const node = znodeAt(tree, ENSEMBLE_CONFIG_PATH)
  return node === undefined ? null : { type: 'reconfig', data: node.data, stat: znodeStat(node) }
}

/**
 * Applies a committed change of the Raft members: updates `/zookeeper/config`, and ends the running
 * `reconfig` if its requested members have been reached.
 */
export function applyEnsembleMembership(
  tree: ZnodeTree,
  { rows, zxid }: { readonly rows: readonly EnsembleRow[]; readonly zxid: number },
): ReconfigEffects {
  const node = znodeAt(tree, ENSEMBLE_CONFIG_PATH)
  if (node === undefined) return {}
  replaceZnodeData(tree, node, encoder.encode(ensembleConfigToText({ rows, version: zxid })))
  node.dataVersion = nextZnodeVersion(node.dataVersion)
  node.mzxid = zxid
  const changes: ZnodeChange[] = [{ type: 'data-changed', path: ENSEMBLE_CONFIG_PATH, acl: node.acl }]
  if (tree.reconfig !== formatEnsembleRows(rows)) return { changes }
  tree.reconfig = null
  return { changes, reconfig: { type: 'ended', err: ZK_ERRORS.Ok } }
}

/** Abandons the running `reconfig`. Membership changes that were already made are not undone. */
export function abandonReconfig(tree: ZnodeTree): ReconfigEffects {
  if (tree.reconfig === null) return {}
  tree.reconfig = null
  return { reconfig: { type: 'ended', err: ZK_ERRORS.NewConfigNoQuorum } }
}
