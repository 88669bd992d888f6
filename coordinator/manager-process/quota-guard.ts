/**
 * ZooKeeper lets everybody set quotas on every tree: `/zookeeper/quota` is open to the world. An
 * unauthenticated client who limits `/catenary` can stop everything that the cluster wants to write there. So
 * the cluster allows no quota on its tree, and keeps the znode for it closed. It uses only ZooKeeper's own
 * means, which Apache ZooKeeper has as well.
 */
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import type { Acl } from '../../protocol/zookeeper/records.ts'
import { closeTree } from './close-tree.ts'

const QUOTAS = '/zookeeper/quota'
export const CLUSTER_QUOTA = `${QUOTAS}/catenary`
/**
 * Name of the child that protects the znode: everybody may delete below `/zookeeper/quota`, but not a znode
 * that has a child.
 */
const KEPT = 'kept'
/** Number of tries: an unauthenticated client may delete the znode before it has its child. */
const TRIES_MAX = 20

interface GuardedQuota {
  /** False: somebody else holds the znode, and may set limits. */
  readonly isGuarded: boolean
  /** Znodes of limits that somebody had set; they have been deleted. */
  readonly deleted: readonly string[]
}

/** @throws {CoordinatorError} the connection broke. */
export async function guardQuota(client: CoordinatorClient, acl: readonly Acl[]): Promise<GuardedQuota> {
  // Below a chroot there are no quotas.
  if ((await client.exists(QUOTAS)) === null) return { isGuarded: true, deleted: [] }
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    try {
      await ensure(client, CLUSTER_QUOTA, acl)
      const { refused } = await closeTree(client, CLUSTER_QUOTA, acl)
      if (refused.includes(CLUSTER_QUOTA)) break
      await ensure(client, `${CLUSTER_QUOTA}/${KEPT}`, acl)
      const others = (await client.getChildren(CLUSTER_QUOTA)).filter((name) => name !== KEPT)
      for (const name of others) await deleteAll(client, `${CLUSTER_QUOTA}/${name}`)
      return { isGuarded: true, deleted: others }
    } catch (error) {
      if (isCoordinatorError(error, 'NO_AUTH', 'QUOTA_EXCEEDED')) break
      if (!isCoordinatorError(error, 'NO_NODE', 'NOT_EMPTY', 'BAD_VERSION')) throw error
    }
  }
  return { isGuarded: false, deleted: [] }
}

/**
 * Creates a znode where it is missing. It looks first: an unauthenticated client may have closed the parent,
 * or limited it.
 */
async function ensure(client: CoordinatorClient, path: string, acl: readonly Acl[]): Promise<void> {
  if ((await client.exists(path)) !== null) return
  try {
    await client.create(path, null, { acl })
  } catch (error) {
    if (!isCoordinatorError(error, 'NODE_EXISTS')) throw error
  }
}

async function deleteAll(client: CoordinatorClient, path: string): Promise<void> {
  for (const name of await client.getChildren(path)) await deleteAll(client, `${path}/${name}`)
  await client.delete(path)
}
