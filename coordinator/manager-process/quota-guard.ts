/**
 * In ZooKeeper any client may set a quota on any subtree, because `/zookeeper/quota` is open to all. A client
 * that sets a quota on `/catenary` could block all of the cluster's writes there. So the cluster deletes such
 * quotas, and restricts the ACL of the znode that would hold them. This uses only standard ZooKeeper
 * operations, so it also works with Apache ZooKeeper.
 */
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import type { Acl } from '../../protocol/zookeeper/records.ts'
import { setAclRecursively } from './recursive-acl.ts'

const QUOTA_ROOT_PATH = '/zookeeper/quota'
export const CLUSTER_QUOTA_PATH = `${QUOTA_ROOT_PATH}/catenary`
/**
 * Name of a dummy child that keeps other clients from deleting the znode `CLUSTER_QUOTA_PATH`. Any client may
 * delete a child of `/zookeeper/quota`, but ZooKeeper never deletes a znode that has children.
 */
const PLACEHOLDER_CHILD = 'kept'
/**
 * Maximum number of attempts to guard the znode `CLUSTER_QUOTA_PATH`. An attempt fails if another client
 * deletes that znode before we have created its child `PLACEHOLDER_CHILD`.
 */
const ATTEMPTS_MAX = 20

interface GuardedQuota {
  /** False if another client controls the quota znode, and so can set limits. */
  readonly isGuarded: boolean
  /** Names of the quota znodes that another client had created, and that we have deleted. */
  readonly deleted: readonly string[]
}

/**
 * Deletes any quota on `/catenary`, and keeps other clients from setting one.
 *
 * @throws {CoordinatorError} if the connection broke.
 */
export async function guardQuotaZnode(client: CoordinatorClient, acl: readonly Acl[]): Promise<GuardedQuota> {
  // A client with a chroot (a path prefix) cannot see `/zookeeper/quota`, so it has nothing to guard.
  if ((await client.exists(QUOTA_ROOT_PATH)) === null) return { isGuarded: true, deleted: [] }
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    try {
      await createIfMissing(client, CLUSTER_QUOTA_PATH, acl)
      const { refused } = await setAclRecursively(client, CLUSTER_QUOTA_PATH, acl)
      if (refused.includes(CLUSTER_QUOTA_PATH)) break
      await createIfMissing(client, `${CLUSTER_QUOTA_PATH}/${PLACEHOLDER_CHILD}`, acl)
      const others = (await client.getChildren(CLUSTER_QUOTA_PATH)).filter(
        (name) => name !== PLACEHOLDER_CHILD,
      )
      for (const name of others) await deleteRecursively(client, `${CLUSTER_QUOTA_PATH}/${name}`)
      return { isGuarded: true, deleted: others }
    } catch (error) {
      if (isCoordinatorError(error, 'NO_AUTH', 'QUOTA_EXCEEDED')) break
      if (!isCoordinatorError(error, 'NO_NODE', 'NOT_EMPTY', 'BAD_VERSION')) throw error
    }
  }
  return { isGuarded: false, deleted: [] }
}

/**
 * Creates a znode if it is missing. It checks first, because another client's ACL or quota on the parent
 * could make a needless `create` fail.
 */
async function createIfMissing(client: CoordinatorClient, path: string, acl: readonly Acl[]): Promise<void> {
  if ((await client.exists(path)) !== null) return
  try {
    await client.create(path, null, { acl })
  } catch (error) {
    if (!isCoordinatorError(error, 'NODE_EXISTS')) throw error
  }
}

async function deleteRecursively(client: CoordinatorClient, path: string): Promise<void> {
  for (const name of await client.getChildren(path)) await deleteRecursively(client, `${path}/${name}`)
  await client.delete(path)
}
