import type { MultiOp } from '../../protocol/zookeeper/multi.ts'
import { ACL_PERMISSION_BITS, CREATE_FLAGS, ZNODE_TTL_MS_MAX } from '../../protocol/zookeeper/ops.ts'
import type { Acl } from '../../protocol/zookeeper/records.ts'
import type { CreateOptions } from './api.ts'
import { CoordinatorError } from './errors.ts'

/** The ACL that lets everybody do everything. The name is ZooKeeper's. */
export const OPEN_ACL_UNSAFE: readonly Acl[] = [
  { perms: ACL_PERMISSION_BITS.all, id: { scheme: 'world', id: 'anyone' } },
]

type CreateOperation = Extract<MultiOp, { readonly type: 'create' | 'createContainer' | 'createTTL' }>

/**
 * Builds the operation that creates a znode. Plain znodes, containers and TTL znodes each have their own
 * operation.
 *
 * @throws {CoordinatorError} `BAD_ARGUMENTS`: the options contradict each other, or `ttlMs` is out of range.
 */
export function buildCreateZnodeOperation(
  path: string,
  data: Uint8Array | null,
  options: CreateOptions & { readonly acl: readonly Acl[] },
): CreateOperation {
  const { ephemeral = false, sequential = false, container = false, ttlMs, acl } = options
  const fields = { path, data, acl }
  if (ephemeral && (container || ttlMs !== undefined))
    throw invalidOptionsError(path, 'an ephemeral znode takes neither container nor ttlMs: leave them out')
  if (container && (sequential || ttlMs !== undefined))
    throw invalidOptionsError(path, 'a container takes neither sequential nor ttlMs: leave them out')
  if (container) return { type: 'createContainer', ...fields, flags: CREATE_FLAGS.container }
  if (ttlMs !== undefined) {
    if (!Number.isSafeInteger(ttlMs) || ttlMs < 1 || ttlMs > ZNODE_TTL_MS_MAX)
      throw invalidOptionsError(path, `ttlMs must be an integer from 1 to 2^40 - 1, not ${ttlMs}`)
    const flags = sequential ? CREATE_FLAGS.sequentialTtl : CREATE_FLAGS.ttl
    return { type: 'createTTL', ...fields, flags, ttlMs: BigInt(ttlMs) }
  }
  const flags = (ephemeral ? CREATE_FLAGS.ephemeral : 0) | (sequential ? CREATE_FLAGS.sequential : 0)
  return { type: 'create', ...fields, flags }
}

const invalidOptionsError = (path: string, problem: string) =>
  new CoordinatorError('BAD_ARGUMENTS', `create ${path}: ${problem}`)
