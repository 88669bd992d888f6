/**
 * The members of the ensemble as replicated state: what a `reconfig` wants, and `/zookeeper/config`, which
 * follows the configurations of the log. In between the leader changes one server at a time.
 */
import { ZK_ERRORS, type ZkErrorCode } from '../../protocol/zookeeper/errors.ts'
import { PERMS, type RequestOf, type Response } from '../../protocol/zookeeper/ops.ts'
import { isAllowed } from './acl.ts'
import {
  configOf,
  type EnsembleConfig,
  type EnsembleRow,
  hasFormOfRows,
  textOfConfig,
  textOfRows,
  wantedRows,
} from './ensemble-rows.ts'
import type { Transaction } from './transaction.ts'
import { type Change, nodeAt, replaceData, statOf, type ZnodeTree } from './tree.ts'
import { nextVersion } from './writes.ts'

export const CONFIG_PATH = '/zookeeper/config'

/** The progress of a `reconfig` that an entry brings. */
export type ReconfigProgress =
  /** It is under way. Its client is answered when it ends. */
  | { readonly type: 'begun' }
  /** The one that was under way is done, or was given up. */
  | { readonly type: 'ended'; readonly err: ZkErrorCode }

interface ReconfigEffects {
  readonly err?: ZkErrorCode
  readonly response?: Response | null
  readonly changes?: readonly Change[]
  readonly reconfig?: ReconfigProgress
}

const decoder = new TextDecoder()
const encoder = new TextEncoder()

/** null: the ensemble has not written down its members yet. */
function currentConfig(tree: ZnodeTree): EnsembleConfig | null {
  const data = nodeAt(tree, CONFIG_PATH)?.data
  return data === null || data === undefined ? null : configOf(decoder.decode(data))
}

/** Notes what a client wants. `identities` null: no ACL is checked (see `Command`). */
export function beginReconfig(
  { tree, identities }: Transaction,
  request: RequestOf<'reconfig'>,
): ReconfigEffects {
  const node = nodeAt(tree, CONFIG_PATH)
  const mayAsk = node !== undefined && isAllowed(node.acl, PERMS.write, identities)
  const current = currentConfig(tree)
  if (current === null) return { err: mayAsk ? ZK_ERRORS.ReconfigInProgress : ZK_ERRORS.NoAuth }
  // This is ZooKeeper's order, in which the ACL comes last: kazoo's test suite asks as nobody for a wrong
  // version, and for nonsense.
  if (request.currentConfigId !== -1 && request.currentConfigId !== current.version)
    return { err: ZK_ERRORS.BadVersion }
  const rows = wantedRows(current.rows, {
    joining: request.joining ?? '',
    leaving: request.leaving ?? '',
    newMembers: request.newMembers ?? '',
  })
  const isSense = [request.joining, request.newMembers].every((text) => hasFormOfRows(text ?? ''))
  if (!isSense) return { err: ZK_ERRORS.BadArguments }
  if (!mayAsk) return { err: ZK_ERRORS.NoAuth }
  if (rows === null) return { err: ZK_ERRORS.BadArguments }
  if (tree.reconfig !== null) return { err: ZK_ERRORS.ReconfigInProgress }
  if (textOfRows(rows) === textOfRows(current.rows)) return { response: configResponse(tree) }
  tree.reconfig = textOfRows(rows)
  return { reconfig: { type: 'begun' } }
}

/** Answers a `reconfig` that is done with the content of `/zookeeper/config`. */
export function configResponse(tree: ZnodeTree): Response | null {
  const node = nodeAt(tree, CONFIG_PATH)
  return node === undefined ? null : { type: 'reconfig', data: node.data, stat: statOf(node) }
}

/** Applies a committed configuration of the log. */
export function applyConfiguration(
  tree: ZnodeTree,
  { rows, zxid }: { readonly rows: readonly EnsembleRow[]; readonly zxid: number },
): ReconfigEffects {
  const node = nodeAt(tree, CONFIG_PATH)
  if (node === undefined) return {}
  replaceData(tree, node, encoder.encode(textOfConfig({ rows, version: zxid })))
  node.dataVersion = nextVersion(node.dataVersion)
  node.mzxid = zxid
  const changes: Change[] = [{ type: 'data-changed', path: CONFIG_PATH, acl: node.acl, parentAcl: node.acl }]
  if (tree.reconfig !== textOfRows(rows)) return { changes }
  tree.reconfig = null
  return { changes, reconfig: { type: 'ended', err: 0 } }
}

/** The leader gives up. Changes that were made already stay. */
export function abandonReconfig(tree: ZnodeTree): ReconfigEffects {
  if (tree.reconfig === null) return {}
  tree.reconfig = null
  return { reconfig: { type: 'ended', err: ZK_ERRORS.NewConfigNoQuorum } }
}
