import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import { parseMemberNumber } from '../../../coordinator/process/options.ts'
import type { SimCluster } from '../cluster.ts'
import { openSimCoordinatorSession } from './sim-session.ts'

/** The name of the operator's process. Without a login, only a client on the same machine may reconfigure. */
const LOOPBACK = '127.0.0.1'
const RETRY_MS = 500
const SESSION_TIMEOUT_MS = 4000

/**
 * Replaces a coordinator with one that has a new id, as `catenary coordinator replace` does. It retries until
 * the ensemble accepts the change. Call it at most once in a run.
 *
 * @returns a function that says whether the replacement is complete.
 */
export function replaceCoordinator(cluster: SimCluster, oldName: string): () => boolean {
  const { name } = cluster.addCoordinator()
  cluster.start(name)
  // This is the syntax of ZooKeeper's `reconfig`. The simulated network ignores the ports.
  const change = {
    joining: `server.${parseMemberNumber(name)}=${name}:1:1001;${name}:1`,
    leaving: String(parseMemberNumber(oldName)),
  }
  const process = cluster.addProcess(LOOPBACK)
  let isDone = false
  process.start(() => {
    const session = openSimCoordinatorSession(
      { process, network: cluster.network },
      { servers: cluster.coordinatorNames, sessionTimeoutMs: SESSION_TIMEOUT_MS, renewExpired: true },
    )
    const attempt = async (): Promise<void> => {
      try {
        await session.reconfig(change)
        isDone = true
      } catch (error) {
        if (!isCoordinatorError(error)) throw error
        process.promiseTimers.after(RETRY_MS, () => void attempt())
      }
    }
    process.promiseTimers.after(RETRY_MS, () => void attempt())
  })
  return () => isDone
}
