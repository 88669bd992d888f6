/** Connects commands to the data servers. */

import { type Client, connect, type StoreError } from '../../client/index.ts'
import { flag } from '../options/option-kinds.ts'
import { locate, silenceText } from './locate.ts'
import { type TargetArguments, targetOptions } from './options.ts'
import { credentialsOf, RefusedError, type Target, targetOf } from './target.ts'

export const storeOptions = targetOptions

export const jsonOption = {
  json: flag('Print JSON, for other programs'),
} as const

/** The time for connecting, unless `--timeout` is shorter. A long `--timeout` gives half of itself. */
const CONNECT_MS = 5_000

/** Connects, calls `work`, and closes the connections in any case. */
export const withStore = async <Result>(
  args: TargetArguments,
  work: (client: Client) => Promise<Result>,
): Promise<Result> => withClient(targetOf(args), work)

/** Does what `withStore` does, for a target that is known already. */
export async function withClient<Result>(
  target: Target,
  work: (client: Client) => Promise<Result>,
): Promise<Result> {
  const client = await connectStore(target)
  try {
    return await work(client)
  } finally {
    await client.close()
  }
}

/** Returns the options for the client's `connect`. */
export function connectOptionsOf(target: Target) {
  const { servers, transport, cluster, clusterId, tls, timeoutMs } = target
  return {
    servers,
    transport,
    cluster,
    ...(clusterId !== undefined && { clusterId }),
    ...credentialsOf(target),
    ...(tls && transport === 'tcp' && { tls }),
    timeoutMs,
    connectTimeoutMs: Math.max(Math.min(timeoutMs, CONNECT_MS), Math.floor(timeoutMs / 2)),
  }
}

export async function connectStore(target: Target): Promise<Client> {
  // Every command keeps the profile's addresses up to date. `connect` reports whatever goes wrong here.
  const refreshed = target.profile === null ? null : locate(target).catch(() => null)
  try {
    return await connect(connectOptionsOf(target))
  } catch (error) {
    const { code, message, cause } = error as StoreError
    if (code === 'UNAUTHENTICATED' || code === 'OTHER_CLUSTER') throw new RefusedError(target, message)
    if (code !== 'TIMEOUT') throw error
    const tries = cause instanceof Error ? [{ error: cause.message }] : []
    throw new Error(silenceText(target, tries), { cause: error })
  } finally {
    await refreshed
  }
}
