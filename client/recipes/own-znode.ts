/**
 * A znode that a recipe creates, and that must not stay behind if the recipe fails or is cancelled.
 *
 * The reply to a `create` may be lost, or come when it is no longer awaited. If the client simply retried, it
 * would create two znodes. If it gave up, its znode would block other clients until its session ends. So
 * each such znode has a unique id, in its name or in its data, by which its creator finds it. Apache Curator
 * calls this *protection*.
 */
import type { CoordinatorClient, CreateOptions, ZnodeData } from '../coordinator/api.ts'
import { isCoordinatorError } from '../coordinator/errors.ts'
import { retryOnConnectionLoss } from './retry-and-wait.ts'

interface OwnZnode {
  readonly path: string
  /**
   * The zxid of the transaction that created the znode. It distinguishes our znode from a later one with
   * the same path. Null if the name is unique, so that no other znode can have that path.
   */
  readonly czxid: number | null
}

export interface ZnodeCreator<Path extends string | null> {
  /** Tries once to create the znode. Returns its path, or null if it cannot be created now. */
  readonly create: () => Promise<Path>
  /** Finds a znode that an earlier attempt has created, although its reply was lost. */
  readonly find: () => Promise<OwnZnode | null>
}

/**
 * A recipe (such as acquiring a lock) that fails deletes its znode before it throws. It waits at most this
 * long for the deletion, which then continues in the background.
 */
const CLEANUP_WAIT_MS = 250

/**
 * Creates a znode exactly once, even if replies are lost, and passes its path to `use`. If `use` fails, or
 * the signal aborts before `use` has succeeded, the znode is deleted as soon as a coordinator answers.
 *
 * @returns the result of `use`; null if `create` returned null.
 */
export async function createZnodeOnceAndUse<Result, Path extends string | null>(
  client: CoordinatorClient,
  { create, find }: ZnodeCreator<Path>,
  use: (path: string) => Promise<Result>,
  signal?: AbortSignal,
): Promise<Result | Exclude<Path, string>> {
  let lastAttempt: Promise<unknown> | null = null
  const findOrCreate = async (isFirst: boolean): Promise<string | Path> => {
    // On a retry, first look for the znode, because the earlier `create` may have been applied although its
    // reply was lost. If the znode is not there, that `create` can no longer be applied, because the session
    // has moved to a new connection.
    const found = isFirst ? null : await find()
    return found?.path ?? create()
  }
  try {
    const path = await retryOnConnectionLoss(() => {
      const attempt = findOrCreate(lastAttempt === null)
      lastAttempt = attempt
      return attempt
    }, signal)
    return typeof path === 'string' ? await use(path) : (path as Exclude<Path, string>)
  } catch (error) {
    if (lastAttempt !== null)
      await waitAtMost(client, CLEANUP_WAIT_MS, deleteIfCreated(client, find, lastAttempt))
    throw error
  }
}

/**
 * Deletes our znode if it was created.
 * @param lastAttempt - a request that may still be in flight, and may create the znode later.
 */
async function deleteIfCreated(
  client: CoordinatorClient,
  find: () => Promise<OwnZnode | null>,
  lastAttempt: Promise<unknown>,
): Promise<void> {
  await lastAttempt.catch(() => {})
  try {
    const own = await retryOnConnectionLoss(find)
    if (own !== null) await deleteOwnZnode(client, { ...own, isCertainlyOurs: true })
  } catch (error) {
    // Ignore a `CoordinatorError` here, so that the caller gets the original error, which caused this
    // cleanup. A `CoordinatorError` here means that the znode was already deleted with its session, or that
    // we may not delete it.
    if (!isCoordinatorError(error)) throw error
  }
}

/** Resolves when `work` finishes or after `ms`, whichever comes first. */
export async function waitAtMost(client: CoordinatorClient, ms: number, work: Promise<void>): Promise<void> {
  let timer = { cancel: () => {} }
  const timeout = new Promise<void>((resolve) => {
    timer = client.platform.timers.after(ms, resolve)
  })
  try {
    await Promise.race([work, timeout])
  } finally {
    timer.cancel()
  }
}

/**
 * Returns the creator of an ephemeral, sequential znode with a unique id in its name. It creates a missing
 * `parent`.
 */
export function sequentialZnodeCreator(
  client: CoordinatorClient,
  options: {
    readonly parent: string
    readonly label: string
    readonly data?: ZnodeData
  },
): ZnodeCreator<string> {
  const { parent, label, data = null } = options
  const prefix = buildUniqueZnodePrefix(client, parent, label)
  return {
    find: () => findOwnZnodeByPrefix(client, parent, prefix),
    create: () => createWithParents(client, prefix, data, { ephemeral: true, sequential: true }),
  }
}

/**
 * Creates a znode, and its missing parents as containers. The coordinators delete those once they are empty, so
 * that the names of past locks do not pile up. That may happen between any two requests.
 */
export async function createWithParents(
  client: CoordinatorClient,
  path: string,
  data: ZnodeData,
  options: CreateOptions,
): Promise<string> {
  const parent = path.slice(0, path.lastIndexOf('/'))
  for (;;) {
    try {
      return await client.create(path, data, options)
    } catch (error) {
      // If the root is missing, the client's chroot does not exist.
      if (!isCoordinatorError(error, 'NO_NODE') || parent === '') throw error
      await client.ensurePath(parent, { container: true })
    }
  }
}

/** Returns the path of a sequential znode without its sequence number, such as `/locks/a/lock-<guid>-`. */
export const buildUniqueZnodePrefix = (client: CoordinatorClient, parent: string, label: string): string =>
  `${parent}/${label}-${client.platform.uniqueId()}-`

export function findOwnZnodeByPrefix(
  client: CoordinatorClient,
  parent: string,
  prefix: string,
): Promise<OwnZnode | null> {
  return unlessMissing(async () => {
    await client.sync(parent)
    const paths = (await client.getChildren(parent)).map((name) => `${parent}/${name}`)
    const path = paths.find((one) => one.startsWith(prefix))
    return path === undefined ? null : { path, czxid: null }
  })
}

/** Finds a znode by the unique id in its data, because others may use the same name. */
export function findOwnZnodeByData(
  client: CoordinatorClient,
  path: string,
  id: string,
): Promise<OwnZnode | null> {
  return unlessMissing(async () => {
    await client.sync(path)
    const { data, stat } = await client.getData(path)
    return new TextDecoder().decode(data) === id ? { path, czxid: stat.czxid } : null
  })
}

async function unlessMissing<Result>(read: () => Promise<Result>): Promise<Result | null> {
  try {
    return await read()
  } catch (error) {
    if (isCoordinatorError(error, 'NO_NODE')) return null
    throw error
  }
}

/**
 * Deletes a znode that we created, but not one that has replaced it since.
 *
 * @param own.isCertainlyOurs - whether the znode is certainly still ours, so that the first attempt need not
 * check.
 */
export async function deleteOwnZnode(
  client: CoordinatorClient,
  own: OwnZnode & { readonly isCertainlyOurs: boolean },
  signal?: AbortSignal,
): Promise<void> {
  const { path, czxid } = own
  let mustCheckOwner = !own.isCertainlyOurs
  try {
    await retryOnConnectionLoss(async () => {
      if (mustCheckOwner && czxid !== null) {
        await client.sync(path)
        if ((await client.exists(path))?.czxid !== czxid) return
      }
      mustCheckOwner = true // if this reply is lost, another client may create the same path before the retry
      await client.delete(path)
    }, signal)
  } catch (error) {
    if (!isCoordinatorError(error, 'NO_NODE', 'SESSION_EXPIRED', 'CLOSED')) throw error
  }
}
