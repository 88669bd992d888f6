/** Connects commands to the data servers. */

import { type Client, connect, type StoreError } from '../../client/index.ts'
import { flagOption } from '../options/option-kinds.ts'
import { discoverCluster, noServerAnsweredMessage } from './discover-cluster.ts'
import { useForwardedPortIfNeeded } from './forwarded-port.ts'
import type { ClusterTargetArguments } from './options.ts'
import { type ClusterTarget, RefusedError, resolveClusterTarget, toConnectOptions } from './target.ts'

export const jsonOption = {
  json: flagOption('Print JSON, for other programs'),
} as const

/** Connects, calls `work`, and closes the connections in any case. */
export const withStoreClient = async <Result>(
  args: ClusterTargetArguments,
  work: (client: Client) => Promise<Result>,
): Promise<Result> => withStoreClientForTarget(resolveClusterTarget(args), work)

/** Does what `withStoreClient` does, for a target that is known already. */
export async function withStoreClientForTarget<Result>(
  target: ClusterTarget,
  work: (client: Client) => Promise<Result>,
): Promise<Result> {
  const client = await connectStore(target)
  try {
    return await work(client)
  } finally {
    // Writes are left only if the work has failed or was interrupted. They must not go on.
    await client.close({ timeoutMs: 0 })
  }
}

/**
 * Connects to the data servers. If the target comes from the profile, it also updates the addresses there.
 * @throws {RefusedError} a server does not accept the login, or belongs to another cluster.
 */
export async function connectStore(target: ClusterTarget): Promise<Client> {
  await useForwardedPortIfNeeded(target)
  // Discovery updates the addresses in the profile. Its errors are ignored, because `connect` reports them.
  const profileUpdate = target.profile === null ? null : discoverCluster(target).catch(() => null)
  try {
    return await connect(toConnectOptions(target))
  } catch (error) {
    const { code, message, cause } = error as StoreError
    if (code === 'UNAUTHENTICATED' || code === 'OTHER_CLUSTER') throw new RefusedError(target, message)
    if (code !== 'TIMEOUT') throw error
    const attempts = cause instanceof Error ? [{ error: cause.message }] : []
    throw new Error(noServerAnsweredMessage(target, attempts), { cause: error })
  } finally {
    await profileUpdate
  }
}
