import { unreachable } from '../../protocol/invariants.ts'
import type { MultiOp } from '../../protocol/zookeeper/multi.ts'
import { ACL_PERMISSION_BITS, CREATE_FLAGS, type ZkResponseOfOp } from '../../protocol/zookeeper/ops.ts'
import { isAllowedByAcl, validateAndExpandAcl } from './acl.ts'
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

export type CreateRequest = Extract<MultiOp, { readonly acl: unknown }>

type CreateResponse = ZkResponseOfOp<'create' | 'create2' | 'createContainer' | 'createTTL'>

interface CreateMode {
  readonly ephemeral: boolean
  readonly sequential: boolean
  readonly lifetime: ZnodeLifetime
}

const ORDINARY: CreateMode = { ephemeral: false, sequential: false, lifetime: 'endless' }
/** ZooKeeper's limit: it stores a TTL in 40 bits. */
const TTL_MS_MAX = 2n ** 40n - 1n

/** Returns `null` if the operation does not allow these flags, or if the TTL is invalid. */
function createModeOf(request: CreateRequest): CreateMode | null {
  const { flags } = request
  switch (request.type) {
    case 'create':
    case 'create2':
      return plainModeOf(flags)
    case 'createContainer':
      // Also accept flags of 0 (`persistent`). Some clients do not set the container flag, because the
      // operation `createContainer` already implies it.
      if (flags !== CREATE_FLAGS.container && flags !== CREATE_FLAGS.persistent) return null
      return { ...ORDINARY, lifetime: 'container' }
    case 'createTTL': {
      if (request.ttlMs < 1n || request.ttlMs > TTL_MS_MAX) return null
      if (flags === CREATE_FLAGS.ttl) return { ...ORDINARY, lifetime: 'ttl' }
      return flags === CREATE_FLAGS.sequentialTtl ? { ...ORDINARY, sequential: true, lifetime: 'ttl' } : null
    }
    default:
      return unreachable(request)
  }
}

function plainModeOf(flags: number): CreateMode | null {
  switch (flags) {
    case CREATE_FLAGS.persistent:
    case CREATE_FLAGS.container: // an ordinary znode, as in ZooKeeper 3.8; containers need createContainer
      return ORDINARY
    case CREATE_FLAGS.ephemeral:
      return { ...ORDINARY, ephemeral: true }
    case CREATE_FLAGS.sequential:
      return { ...ORDINARY, sequential: true }
    case CREATE_FLAGS.ephemeralSequential:
      return { ...ORDINARY, ephemeral: true, sequential: true }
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
  const mode = createModeOf(request)
  if (mode === null || !hasSlashAndNoNul(request.path)) return errorOutcome('BadArguments')
  const acl = validateAndExpandAcl(request.acl, identities)
  if (acl === null) return errorOutcome('InvalidAcl')
  const parent = znodeAt(tree, parentPath(request.path))
  if (parent === undefined) return errorOutcome('NoNode')
  if (!isAllowedByAcl(parent.acl, ACL_PERMISSION_BITS.create, identities)) return errorOutcome('NoAuth')
  const path = mode.sequential ? request.path + sequenceSuffix(parent.createCount) : request.path
  if (!isValidPath(path)) return errorOutcome('BadArguments')
  if (tree.nodes.has(path)) return errorOutcome('NodeExists')
  if (parent.ephemeralOwner !== 0n) return errorOutcome('NoChildrenForEphemerals')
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
    ephemeralOwner: mode.ephemeral ? txn.session.id : 0n,
    lifetime: mode.lifetime,
    ttlMs: request.type === 'createTTL' ? Number(request.ttlMs) : 0,
  })
  addZnodeWithUndo(txn, path, { node, parent })
  const { type } = request
  return type === 'create' ? okOutcome({ type, path }) : okOutcome({ type, path, stat: znodeStat(node) })
}
