import type { CoordinatorClient } from '../coordinator/api.ts'
import { checkFields } from '../coordinator/option-fields.ts'
import { type HeldZnode, HOLD, type HoldOptions, isNamed, predecessor, standInLine } from './held-znode.ts'

/**
 * Acquires an exclusive lock for writing (ZooKeeper §2.4, *Read/Write Locks*). Waits for all earlier readers
 * and writers, as `acquireLock` does.
 *
 * @throws as `acquireLock`.
 */
export async function acquireWriteLock(
  client: CoordinatorClient,
  path: string,
  options: HoldOptions = {},
): Promise<HeldZnode> {
  checkFields('acquireWriteLock', options, HOLD)
  return standInLine(client, { ...options, parent: path, label: 'write', blockedBy: predecessor })
}

/**
 * Takes a lock for reading, together with other readers, after every earlier writer. Readers that come after
 * a waiting writer wait for it, so writers do not starve.
 *
 * Departs: the paper goes back to line 3, which looks at the old list of line 2 and finds the same writer for
 * ever. Following the correction in its FAQ, we read the list again after each wait. All readers behind one
 * writer wake up together. That is not a herd effect, because all of them get the lock.
 *
 * @throws as `acquireLock`.
 */
export async function acquireReadLock(
  client: CoordinatorClient,
  path: string,
  options: HoldOptions = {},
): Promise<HeldZnode> {
  checkFields('acquireReadLock', options, HOLD)
  return standInLine(client, { ...options, parent: path, label: 'read', blockedBy: writerBefore })
}

function writerBefore(own: string, line: readonly string[]): string | null {
  return line.slice(0, line.indexOf(own)).findLast((name) => isNamed(name, 'write')) ?? null
}
