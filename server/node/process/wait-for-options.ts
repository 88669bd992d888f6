/** Gets the cluster's options, which a data server needs before it can open its log and its stores. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Logger } from 'pino'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import type { ClusterOptions } from '../../../protocol/cluster.ts'
import { CLUSTER_ZNODE_PATHS, clusterOptionsFromJson } from '../../../runtime/cluster-znodes.ts'
import type { ControlPlaneEnvironment } from '../../../runtime/control-environment.ts'
import {
  COORDINATOR_ACCESS_DENIED_MESSAGE,
  INITIAL_SESSION_TIMEOUT_MS,
} from '../../data/membership/cluster-verifier.ts'

interface WaitOptions {
  readonly coordinators: readonly string[]
  readonly sessionTimeoutMs: number | null
  readonly logger: Logger
}

/** A server that has saved options waits this long for the coordinators, and then starts without them. */
const COORDINATORS_WAIT_MS = 5000
const REMINDER_EVERY_MS = 5000
const OPTIONS_POLL_MS = 100

/**
 * Waits until the cluster's first manager has written the options. A server that has belonged to the cluster
 * before also starts without the coordinators. It serves nothing until they admit it, but it can report which
 * data it has.
 *
 * @param saved - the options on the server's disk, or null if it is new.
 */
export async function waitForClusterOptions(
  { coordinators, sessionTimeoutMs, logger }: WaitOptions,
  { openSession }: Pick<ControlPlaneEnvironment, 'openSession'>,
  saved: ClusterOptions | null,
): Promise<ClusterOptions> {
  const client = openSession({
    servers: coordinators,
    sessionTimeoutMs: sessionTimeoutMs ?? INITIAL_SESSION_TIMEOUT_MS,
  })
  let isPastDeadline = false
  const deadlineTimer = setTimeout(() => {
    isPastDeadline = true
    if (saved !== null) void client.close() // this aborts the pending request
  }, COORDINATORS_WAIT_MS)
  const reminder = setInterval(
    () => logger.warn({ coordinators }, 'waiting for the coordinators and the cluster options'),
    REMINDER_EVERY_MS,
  )
  let loggedInvalidVersion: number | null = null
  let hasLoggedDenial = false
  // Every failure is retried, and the reminder shows that. Only denied access needs the operator.
  const onReadFailed = (error: unknown) => {
    if (isCoordinatorError(error, 'NO_AUTH') && !hasLoggedDenial) {
      logger.error(COORDINATOR_ACCESS_DENIED_MESSAGE)
      hasLoggedDenial = true
    }
    return null
  }
  try {
    for (;;) {
      const znode = await client.getData(CLUSTER_ZNODE_PATHS.cluster).catch(onReadFailed)
      const found = znode && clusterOptionsFromJson(Buffer.from(znode.data).toString('utf8'))
      if (found !== null) return chooseOptions({ found, saved })
      if (isPastDeadline && saved !== null) {
        logger.warn(
          { coordinators },
          'no coordinator answers: this server started with its saved cluster options. It serves nothing until they admit it',
        )
        return saved
      }
      if (znode !== null && znode.stat.version !== loggedInvalidVersion) {
        loggedInvalidVersion = znode.stat.version
        logger.error(
          `${CLUSTER_ZNODE_PATHS.cluster} has no valid cluster options: waiting until it is corrected`,
        )
      }
      await sleep(OPTIONS_POLL_MS)
    }
  } finally {
    clearInterval(reminder)
    clearTimeout(deadlineTimer)
    await client.close()
  }
}

/**
 * Keeps the saved options if the coordinators serve another cluster or an older generation.
 * `ClusterMembershipAgent` handles that mismatch later.
 */
function chooseOptions({
  found,
  saved,
}: {
  found: ClusterOptions
  saved: ClusterOptions | null
}): ClusterOptions {
  if (saved === null) return found
  const isCurrent = found.clusterId === saved.clusterId && (found.generation ?? 0) >= (saved.generation ?? 0)
  return isCurrent ? found : saved
}
