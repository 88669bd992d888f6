import type { CoordinatorClient } from '../coordinator/api.ts'
import { isCoordinatorError } from '../coordinator/errors.ts'
import { checkCoordinatorOptionFields } from '../coordinator/option-fields.ts'
import {
  enqueueAndAwaitTurn,
  HeldZnode,
  HOLD_OPTION_FIELDS,
  type HoldOptions,
  precedingZnode,
} from './held-znode.ts'
import { createWithParents, createZnodeOnceAndUse, findOwnZnodeByData } from './own-znode.ts'
import { waitUntilDeleted } from './retry-and-wait.ts'

/**
 * Acquires a lock. Waiters are served in order of arrival (ZooKeeper §2.4, *Simple Locks without Herd
 * Effect*). Each waiter watches only the one before it, so each release wakes only one waiter. At most one
 * client holds the lock *as the coordinator sees it*. A holder that was paused may not have noticed that it
 * lost the lock: give `token` to what the lock guards, and stop when `signal` aborts.
 *
 * @param path - a znode used only for this lock. If it is missing, it is created as a container.
 * @throws {CoordinatorError} `SESSION_EXPIRED`, `CLOSED`, or the reason of `options.signal`. Nothing is held
 * then.
 *
 * @example
 * await using lock = await acquireLock(zk, '/locks/report')
 * await store.put('report', text, { ifVersion })  // and see docs/using/RECIPES.md for lock.token
 */
export async function acquireLock(
  client: CoordinatorClient,
  path: string,
  options: HoldOptions = {},
): Promise<HeldZnode> {
  checkCoordinatorOptionFields('acquireLock', options, HOLD_OPTION_FIELDS)
  return enqueueAndAwaitTurn(client, { ...options, parent: path, label: 'lock', blockedBy: precedingZnode })
}

/**
 * The paper's first lock (ZooKeeper §2.4, *Simple Locks*): one znode that everybody tries to create, and
 * everybody watches. It is here for comparison. Each release wakes up all waiters. The fastest one gets the
 * lock, whether or not it has waited longest.
 *
 * @param path - the lock's znode itself. Missing parents are created as containers.
 */
export async function acquireSimpleLock(
  client: CoordinatorClient,
  path: string,
  options: HoldOptions = {},
): Promise<HeldZnode> {
  checkCoordinatorOptionFields('acquireSimpleLock', options, HOLD_OPTION_FIELDS)
  const { signal } = options
  for (;;) {
    const id = client.platform.uniqueId()
    const creator = {
      find: () => findOwnZnodeByData(client, path, id),
      create: () => tryCreate(client, path, id),
    }
    const held = await createZnodeOnceAndUse(
      client,
      creator,
      () => HeldZnode.of(client, path, options),
      signal,
    )
    if (held !== null) return held
    await waitUntilDeleted(client, path, options)
  }
}

/** @returns null if another client holds the lock. */
async function tryCreate(client: CoordinatorClient, path: string, id: string): Promise<string | null> {
  try {
    return await createWithParents(client, path, id, { ephemeral: true })
  } catch (error) {
    if (isCoordinatorError(error, 'NODE_EXISTS')) return null
    throw error
  }
}
