/** Helpers for the sessions that a node opens at the coordinators. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { rowToEnsembleMember } from '../../coordinator/process/fetch-members.ts'
import type { EnsembleMember } from '../../coordinator/process/options.ts'
import type { EnsembleRow } from '../../coordinator/znodes/ensemble-rows.ts'
import { formatAddress } from '../../protocol/address.ts'
import { foreignCoordinatorRefusal, openClusterSession } from '../../runtime/cluster-session.ts'
import type { CoordinatorSecurityOptions } from '../../runtime/node-control-environment.ts'

const RETRY_MS = 100
const SYNC_TIMEOUT_MS = 5000

export const coordinatorClientAddresses = (members: readonly EnsembleMember[]): string[] =>
  members.map(({ host, clientPort }) => formatAddress({ host, port: clientPort }))

/** Runs `work`, and repeats it after a lost connection, an expired session or a missing znode. */
export async function retryOnSessionLossOrMissingZnode<Result>(work: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await work()
    } catch (error) {
      if (!isCoordinatorError(error, 'CONNECTION_LOSS', 'SESSION_EXPIRED', 'NO_NODE')) throw error
    }
    await sleep(RETRY_MS)
  }
}

/**
 * Runs `work` in a session of its own, and repeats it as `retryOnSessionLossOrMissingZnode` does.
 * @returns null if it has not succeeded within `timeoutMs`.
 */
export async function withTemporarySession<Result>(
  options: {
    members: readonly EnsembleMember[]
    clusterId: string | null
    access: CoordinatorSecurityOptions
    timeoutMs: number
  },
  work: (client: CoordinatorClient) => Promise<Result>,
): Promise<Result | null> {
  const { members, clusterId, access, timeoutMs } = options
  const client = openClusterSession(
    { servers: coordinatorClientAddresses(members), renewExpired: true, ...access },
    (theirClusterId) => foreignCoordinatorRefusal(clusterId, theirClusterId),
  )
  const timer = setTimeout(() => void client.close(), timeoutMs)
  try {
    return await retryOnSessionLossOrMissingZnode(() => work(client))
  } catch (error) {
    if (isCoordinatorError(error, 'CLOSED')) return null
    throw error
  } finally {
    clearTimeout(timer)
    await client.close()
  }
}

/** Counts the coordinators that answer `sync`, which they do once they have applied all that is committed. */
export async function countWorkingCoordinators(
  rows: readonly EnsembleRow[],
  cluster: { readonly clusterId: string | null; readonly access: CoordinatorSecurityOptions },
): Promise<number> {
  const answers = rows.map((row) =>
    withTemporarySession(
      { ...cluster, members: [rowToEnsembleMember(row)], timeoutMs: SYNC_TIMEOUT_MS },
      (client) => client.sync(),
    ),
  )
  return (await Promise.all(answers)).filter((answer) => answer !== null).length
}
