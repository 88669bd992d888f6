import { awaitUnlessAborted } from '../abort.ts'
import type { CoordinatorClient, ZnodeData } from '../coordinator/api.ts'
import { isCoordinatorError } from '../coordinator/errors.ts'
import { checkOptionsAndGetSignal, type RecipeOptions, retryOnConnectionLoss } from './retry-and-wait.ts'

/**
 * Updates a znode from its current content, safely under concurrent updates: read, compute, write if the
 * version is unchanged, otherwise start again (ZooKeeper §2.3, the conditional `setData`). It uses no lock.
 *
 * @param change - computes the new content from the old one, which is null if there is no such znode. It is
 * called again after each lost race, so it must have no side effects. Null leaves the znode as it is.
 * @returns the new content, or null if `change` returned null.
 * @throws {CoordinatorError} `CONNECTION_LOSS` with outcome `indefinite`: the reply to the write was lost,
 * and the znode has changed since, either by our write or by another client's. `NO_NODE`: the parent is
 * missing.
 *
 * @example
 * await update(zk, '/app/limits', (data) => JSON.stringify({ ...JSON.parse(text(data)), users: 20 }))
 */
export async function update(
  client: CoordinatorClient,
  path: string,
  change: (data: Uint8Array | null) => ZnodeData,
  options: RecipeOptions = {},
): Promise<Uint8Array | null> {
  const signal = checkOptionsAndGetSignal('update', options)
  for (;;) {
    const before = await retryOnConnectionLoss(() => read(client, path), signal)
    const next = bytesOf(change(before?.data ?? null))
    if (next === null) return null
    signal?.throwIfAborted()
    if (await awaitUnlessAborted(tryWrite(client, path, next, before?.version ?? null), signal)) return next
  }
}

interface VersionedData {
  readonly data: Uint8Array
  readonly version: number
}

async function read(client: CoordinatorClient, path: string): Promise<VersionedData | null> {
  try {
    const { data, stat } = await client.getData(path)
    return { data, version: stat.version }
  } catch (error) {
    if (isCoordinatorError(error, 'NO_NODE')) return null
    throw error
  }
}

/**
 * Tries the conditional write once. Returns false if the caller must read and try again.
 *
 * @param version - the znode's version when it was read, or null if there was no znode.
 */
async function tryWrite(
  client: CoordinatorClient,
  path: string,
  data: Uint8Array,
  version: number | null,
): Promise<boolean> {
  try {
    if (version === null) await client.create(path, data)
    else await client.setData(path, data, version)
    return true
  } catch (error) {
    const conflictCode = version === null ? 'NODE_EXISTS' : 'NO_NODE'
    if (isCoordinatorError(error, 'BAD_VERSION', conflictCode)) {
      await catchUp(client, path)
      return false
    }
    if (!isCoordinatorError(error, 'CONNECTION_LOSS')) throw error
    if (error.outcome === 'definite' || !(await mayHaveHappened(client, path, version))) return false
    throw error
  }
}

/**
 * Waits until the coordinator that we are connected to has the newest version of the znode. Without this
 * wait, the retries of a compare-and-set could read the same stale version many times.
 */
async function catchUp(client: CoordinatorClient, path: string): Promise<void> {
  await retryOnConnectionLoss(() => client.sync(path))
}

/**
 * Whether a write whose reply was lost with the connection may have been applied. If the znode still has its
 * old version, the write was not applied. Nor can it be applied later, because the session has moved to a new
 * connection.
 */
async function mayHaveHappened(
  client: CoordinatorClient,
  path: string,
  version: number | null,
): Promise<boolean> {
  const stat = await retryOnConnectionLoss(async () => {
    await client.sync(path)
    return client.exists(path)
  })
  return version === null ? stat !== null : stat?.version !== version
}

const encoder = new TextEncoder()
const bytesOf = (data: ZnodeData): Uint8Array | null =>
  typeof data === 'string' ? encoder.encode(data) : data
