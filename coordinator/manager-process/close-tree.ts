/** Closes a tree that everybody could write before the cluster had a secret. */
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import type { Acl } from '../../protocol/zookeeper/records.ts'

interface ClosedTree {
  /** Number of znodes that were open, or that others could use besides. */
  readonly closed: number
  /** Znodes that keep their access list, because it does not let this client change it. */
  readonly refused: readonly string[]
}

/**
 * Gives this znode and every znode below it this access list. It works from the top down: unauthenticated
 * clients can create nothing below a closed znode, so that none of theirs is overlooked. Where nothing has to
 * be changed, it only looks.
 *
 * @throws {CoordinatorError} the connection broke: what was done stays done.
 */
export async function closeTree(
  client: CoordinatorClient,
  top: string,
  acl: readonly Acl[],
): Promise<ClosedTree> {
  const refused: string[] = []
  let closed = 0
  const close = async (path: string): Promise<void> => {
    try {
      const found = await client.getAcl(path)
      if (!isSame(found.acl, acl)) {
        await client.setAcl(path, acl, found.stat.aversion)
        closed++
      }
      const names = await client.getChildren(path)
      // All at once: a manager that has just been elected has other work to do.
      await Promise.all(names.map((name) => close(`${path}/${name}`)))
    } catch (error) {
      if (isCoordinatorError(error, 'NO_AUTH')) refused.push(path)
      else if (!isCoordinatorError(error, 'NO_NODE')) throw error // gone meanwhile
    }
  }
  await close(top)
  return { closed, refused }
}

const isSame = (one: readonly Acl[], other: readonly Acl[]): boolean =>
  one.length === other.length &&
  one.every(({ perms, id }, i) => {
    const its = other[i]
    return its?.perms === perms && its.id.scheme === id.scheme && its.id.id === id.id
  })
