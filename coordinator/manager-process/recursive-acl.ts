/**
 * Restricts the ACLs (access control lists) of the cluster's znodes. This is needed when an operator gives a
 * running cluster its first shared secret. Until then, every client could write those znodes.
 */
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import type { Acl } from '../../protocol/zookeeper/records.ts'

interface AclChangeResult {
  /** Number of znodes whose ACL we replaced, because the old ACL gave access to other clients. */
  readonly changedCount: number
  /** Znodes whose ACL we could not replace, because our session lacks the permission. */
  readonly refused: readonly string[]
}

/**
 * Sets this ACL on a znode and on every znode below it. It works from the top down: other clients cannot
 * create children under a restricted znode, so no znode is missed. A znode that already has the ACL is only
 * read.
 *
 * @throws {CoordinatorError} if the connection broke, or another client changed an ACL at the same time
 * (`BAD_VERSION`). Changes made so far are kept.
 */
export async function setAclRecursively(
  client: CoordinatorClient,
  rootPath: string,
  acl: readonly Acl[],
): Promise<AclChangeResult> {
  const refused: string[] = []
  let changedCount = 0
  const setInSubtree = async (path: string): Promise<void> => {
    try {
      const found = await client.getAcl(path)
      if (!isSameAcl(found.acl, acl)) {
        await client.setAcl(path, acl, found.stat.aversion)
        changedCount++
      }
      const names = await client.getChildren(path)
      // Handle the children in parallel, because a newly elected manager has other work waiting.
      await Promise.all(names.map((name) => setInSubtree(`${path}/${name}`)))
    } catch (error) {
      if (isCoordinatorError(error, 'NO_AUTH')) refused.push(path)
      else if (!isCoordinatorError(error, 'NO_NODE')) throw error // NO_NODE: deleted meanwhile
    }
  }
  await setInSubtree(rootPath)
  return { changedCount, refused }
}

const isSameAcl = (one: readonly Acl[], other: readonly Acl[]): boolean =>
  one.length === other.length &&
  one.every(({ perms, id }, i) => {
    const otherEntry = other[i]
    return otherEntry?.perms === perms && otherEntry.id.scheme === id.scheme && otherEntry.id.id === id.id
  })
