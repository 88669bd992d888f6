import { unreachable } from '../../protocol/invariants.ts'
import { ZK_ERRORS, type ZkErrorCode } from '../../protocol/zookeeper/errors.ts'
import type { MultiReadResult } from '../../protocol/zookeeper/multi.ts'
import { ACL_PERMISSION_BITS, type ZkRequestOfOp, type ZkResponse } from '../../protocol/zookeeper/ops.ts'
import { aclWithoutPasswordDigests, isAllowedByAcl } from './acl.ts'
import { type AuthIdentities, identityUserName, parseIdentities } from './identities.ts'
import { TREE_AND_CONNECTION_LIMITS } from './limits.ts'
import { type ZnodeTree, znodeAt, znodeStat } from './tree.ts'

export type ZnodeReadRequest = ZkRequestOfOp<'exists' | 'getData' | 'getChildren' | 'getChildren2'>

export interface ZnodeReadResult {
  readonly err: ZkErrorCode
  readonly response: ZkResponse | null
}

const errorResult = (err: ZkErrorCode): ZnodeReadResult => ({ err, response: null })
const successResult = (response: ZkResponse): ZnodeReadResult => ({ err: ZK_ERRORS.Ok, response })

/**
 * Answers a read from the local tree, at `tree.zxid`. Paths are not validated: an invalid path is simply not
 * found. `exists` does not check the ACL, as in ZooKeeper 3.8.
 */
export function answerZnodeRead(
  tree: ZnodeTree,
  request: ZnodeReadRequest,
  identities: AuthIdentities,
): ZnodeReadResult {
  const node = znodeAt(tree, request.path)
  if (node === undefined) return errorResult(ZK_ERRORS.NoNode)
  if (request.type === 'exists') return successResult({ type: 'exists', stat: znodeStat(node) })
  if (!isAllowedByAcl(node.acl, ACL_PERMISSION_BITS.read, identities)) return errorResult(ZK_ERRORS.NoAuth)
  switch (request.type) {
    case 'getData':
      return successResult({ type: 'getData', data: node.data, stat: znodeStat(node) })
    case 'getChildren':
      return successResult({ type: 'getChildren', children: [...node.children] })
    case 'getChildren2':
      return successResult({ type: 'getChildren2', children: [...node.children], stat: znodeStat(node) })
    default:
      return unreachable(request)
  }
}

/**
 * Answers a `multiRead`: several reads in one request. Each read succeeds or fails on its own. Once the
 * reply is longer than its limit, the remaining reads are refused. No watch is set.
 */
export function answerMultiRead(
  tree: ZnodeTree,
  { ops }: ZkRequestOfOp<'multiRead'>,
  identities: AuthIdentities,
): ZnodeReadResult {
  let bytes = 0
  const results = ops.map((op): MultiReadResult => {
    if (bytes > TREE_AND_CONNECTION_LIMITS.multiReadBytesMax)
      return { type: 'error', err: ZK_ERRORS.ThrottledOp }
    const { err, response } = answerZnodeRead(tree, op, identities)
    if (response?.type !== 'getData' && response?.type !== 'getChildren') return { type: 'error', err }
    bytes += response.type === 'getData' ? (response.data?.length ?? 0) : bytesOfNames(response.children)
    return response
  })
  return successResult({ type: 'multiRead', results })
}

const LENGTH_PREFIX_BYTES = 4
const bytesOfNames = (names: readonly string[]) =>
  names.reduce((sum, { length }) => sum + length + LENGTH_PREFIX_BYTES, 0)

/** Returns a znode's ACL. The password digests are hidden unless the client may administer the znode. */
export function answerGetAcl(tree: ZnodeTree, path: string, identities: AuthIdentities): ZnodeReadResult {
  const node = znodeAt(tree, path)
  if (node === undefined) return errorResult(ZK_ERRORS.NoNode)
  if (!isAllowedByAcl(node.acl, ACL_PERMISSION_BITS.read | ACL_PERMISSION_BITS.admin, identities))
    return errorResult(ZK_ERRORS.NoAuth)
  const acl = isAllowedByAcl(node.acl, ACL_PERMISSION_BITS.admin, identities)
    ? node.acl
    : aclWithoutPasswordDigests(node.acl)
  return successResult({ type: 'getACL', acl, stat: znodeStat(node) })
}

/** Counts the znodes below `path`, at any depth. */
export function answerGetAllChildrenNumber(
  tree: ZnodeTree,
  path: string,
  identities: AuthIdentities,
): ZnodeReadResult {
  const node = znodeAt(tree, path)
  if (node === undefined) return errorResult(ZK_ERRORS.NoNode)
  if (!isAllowedByAcl(node.acl, ACL_PERMISSION_BITS.read, identities)) return errorResult(ZK_ERRORS.NoAuth)
  return successResult({ type: 'getAllChildrenNumber', total: node.descendants })
}

/** Lists the session's own ephemeral znodes, in order of creation. */
export function answerGetEphemerals(tree: ZnodeTree, session: bigint, prefix: string): ZnodeReadResult {
  const paths = [...(tree.sessions.get(session)?.ephemerals ?? [])]
  return successResult({ type: 'getEphemerals', paths: paths.filter((path) => path.startsWith(prefix)) })
}

/** Lists the client's identities. For a digest identity only the user name is returned. */
export function answerWhoAmI(identities: AuthIdentities): ZnodeReadResult {
  const shown = parseIdentities(identities).map((id) => ({ scheme: id.scheme, user: identityUserName(id) }))
  return successResult({ type: 'whoAmI', identities: shown })
}
