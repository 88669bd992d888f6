import type { CoordinatorClient } from '../coordinator/api.ts'
import { checkCoordinatorOptionFields } from '../coordinator/option-fields.ts'
import {
  enqueueAndAwaitTurn,
  type HeldZnode,
  HOLD_OPTION_FIELDS,
  type HoldOptions,
  hasZnodeLabelPrefix,
  precedingZnode,
} from './held-znode.ts'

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
  checkCoordinatorOptionFields('acquireWriteLock', options, HOLD_OPTION_FIELDS)
  return enqueueAndAwaitTurn(client, { ...options, parent: path, label: 'write', blockedBy: precedingZnode })
}

/**
 * Acquires a shared lock for reading. It waits for all earlier writers, even for writers that are still
 * waiting themselves, so writers do not starve. All readers behind one writer wake up together. That is not a
 * herd effect, because all of them get the lock.
 *
 * Departs: after a wait, the ZooKeeper paper's pseudocode checks its old list of waiters again, and so finds
 * the same writer for ever. We read the list again after each wait.
 *
 * @throws as `acquireLock`.
 */
export async function acquireReadLock(
  client: CoordinatorClient,
  path: string,
  options: HoldOptions = {},
): Promise<HeldZnode> {
  checkCoordinatorOptionFields('acquireReadLock', options, HOLD_OPTION_FIELDS)
  return enqueueAndAwaitTurn(client, { ...options, parent: path, label: 'read', blockedBy: writerBefore })
}

function writerBefore(own: string, queue: readonly string[]): string | null {
  return queue.slice(0, queue.indexOf(own)).findLast((name) => hasZnodeLabelPrefix(name, 'write')) ?? null
}
