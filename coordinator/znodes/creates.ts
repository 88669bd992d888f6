import { unreachable } from '../../protocol/invariants.ts'
import type { MultiOp } from '../../protocol/zookeeper/multi.ts'
import {
  ACL_PERMISSION_BITS,
  CREATE_FLAGS,
  type ZkResponseOfOp,
  ZNODE_TTL_MS_MAX,
} from '../../protocol/zookeeper/ops.ts'
import { isAllowedByAcl, validateAndExpandAcl } from './acl.ts'
import { NO_SESSION } from './command.ts'
import { hasSlashAndNoNul, isValidPath, parentPath, sequenceSuffix } from './paths.ts'
import { fitsQuota } from './quota.ts'
import {
  addZnodeWithUndo,
  errorOutcome,
  okOutcome,
  type ZnodeOpOutcome,
  type ZnodeTransaction,
} from './transaction.ts'
import { newZnode, type ZnodeLifetime, znodeAt, znodeStat } from './tree.ts'

/** A request to create a znode. Only these operations of a `multi` have an ACL. */
export type CreateRequest = Extract<MultiOp, { readonly acl: unknown }>

type CreateResponse = ZkResponseOfOp<'create' | 'create2' | 'createContainer' | 'createTTL'>

/** The kind of znode that a request asks for, decoded from its operation and its flags. */
interface CreateMode {
  readonly ephemeral: boolean
  readonly sequential: boolean
  readonly lifetime: ZnodeLifetime
}

const PERSISTENT: CreateMode = { ephemeral: false, sequential: false, lifetime: 'endless' }

/** Returns the mode of a request, or null if its flags or its TTL are invalid for its operation. */
function modeOfRequest(request: CreateRequest): CreateMode | null {
  const { flags } = request
  switch (request.type) {
    case 'create':
    case 'create2':
      return modeOfFlags(flags)
    case 'createContainer':
      // Also accept flags of 0 (`persistent`). Some clients do not set the container flag, because the
      // operation `createContainer` already implies it.
      if (flags !== CREATE_FLAGS.container && flags !== CREATE_FLAGS.persistent) return null
      return { ...PERSISTENT, lifetime: 'container' }
    case 'createTTL': {
      if (request.ttlMs < 1n || request.ttlMs > ZNODE_TTL_MS_MAX) return null
      if (flags === CREATE_FLAGS.ttl) return { ...PERSISTENT, lifetime: 'ttl' }
      if (flags === CREATE_FLAGS.sequentialTtl) return { ...PERSISTENT, sequential: true, lifetime: 'ttl' }
      return null
    }
    default:
      return unreachable(request)
  }
}

/** Returns the mode of a `create` or `create2` request, or null if these do not allow the flags. */
function modeOfFlags(flags: number): CreateMode | null {
  switch (flags) {
    case CREATE_FLAGS.persistent:
    case CREATE_FLAGS.container: // as in ZooKeeper 3.8, only `createContainer` makes a container
      return PERSISTENT
    case CREATE_FLAGS.ephemeral:
      return { ...PERSISTENT, ephemeral: true }
    case CREATE_FLAGS.sequential:
      return { ...PERSISTENT, sequential: true }
    case CREATE_FLAGS.ephemeralSequential:
      return { ...PERSISTENT, ephemeral: true, sequential: true }
    default:
      return null
  }
}

/** Creates a znode. The checks run in ZooKeeper's order, because clients see which check failed first. */
export function applyZnodeCreate(
  txn: ZnodeTransaction,
  request: CreateRequest,
): ZnodeOpOutcome<CreateResponse> {
  const { tree, zxid, timeWallMs, identities } = txn
  const mode = modeOfRequest(request)
  if (mode === null || !hasSlashAndNoNul(request.path)) return errorOutcome('BadArguments')
  const acl = validateAndExpandAcl(request.acl, identities)
  if (acl === null) return errorOutcome('InvalidAcl')
  const parent = znodeAt(tree, parentPath(request.path))
  if (parent === undefined) return errorOutcome('NoNode')
  if (!isAllowedByAcl(parent.acl, ACL_PERMISSION_BITS.create, identities)) return errorOutcome('NoAuth')
  const path = mode.sequential ? request.path + sequenceSuffix(parent.createCount) : request.path
  // Check the whole path only now: a sequential path such as `/queue/` is valid only with its suffix.
  if (!isValidPath(path)) return errorOutcome('BadArguments')
  if (tree.nodes.has(path)) return errorOutcome('NodeExists')
  if (parent.ephemeralOwner !== NO_SESSION) return errorOutcome('NoChildrenForEphemerals')
  const bytes = request.data?.length ?? 0
  if (!fitsQuota(tree, path, { count: 1, bytes })) return errorOutcome('QuotaExceeded')

  const node = newZnode({
    data: request.data?.slice() ?? null, // copy, because the data is a view of the log entry
    acl,
    czxid: zxid,
    mzxid: zxid,
    pzxid: zxid,
    ctimeWallMs: timeWallMs,
    mtimeWallMs: timeWallMs,
    ephemeralOwner: mode.ephemeral ? txn.session.id : NO_SESSION,
    lifetime: mode.lifetime,
    ttlMs: request.type === 'createTTL' ? Number(request.ttlMs) : 0,
  })
  addZnodeWithUndo(txn, path, { node, parent })
  const { type } = request
  return type === 'create' ? okOutcome({ type, path }) : okOutcome({ type, path, stat: znodeStat(node) })
}
