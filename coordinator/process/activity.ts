import { setTimeout as sleep } from 'node:timers/promises'
import { ACTIVITY_LIMITS, type ActivityReport, type BusyClient } from '../../protocol/activity.ts'
import { hex } from '../zookeeper/admin-output.ts'
import type { ClientConnectionInfo } from '../zookeeper/server-view.ts'

/**
 * Reports the busiest connections of the ZooKeeper port, by reading their counters twice, `windowMs` apart.
 * A connection is named by its session. `keys` stays empty, because requests are not counted per znode.
 */
export async function reportCoordinatorActivity(
  connections: () => readonly ClientConnectionInfo[],
): Promise<ActivityReport> {
  const before = new Map(connections().map((connection) => [connection, readCounters(connection)]))
  const beganMs = performance.now()
  await sleep(ACTIVITY_LIMITS.windowMs, undefined, { ref: false })
  const seconds = (performance.now() - beganMs) / 1000
  const clients = Array.from(new Set([...before.keys(), ...connections()]), (connection): BusyClient => {
    const { remote: address, session, traffic } = connection
    const { received = 0, errors = 0 } = before.get(connection) ?? {}
    const name = hex(session)
    return {
      client: { listener: 'zookeeper', address, user: '', name, usesOldPassword: false },
      requestsPerSecond: (traffic.received - received) / seconds,
      writesPerSecond: null,
      errorsPerSecond: (traffic.errors - errors) / seconds,
    }
  })
    .filter(({ requestsPerSecond }) => requestsPerSecond > 0)
    .sort((a, b) => b.requestsPerSecond - a.requestsPerSecond)
    .slice(0, ACTIVITY_LIMITS.rowsMax)
  return { clients, keys: [], slowRequests: [], oldPasswordClients: [] }
}

const readCounters = ({ traffic: { received, errors } }: ClientConnectionInfo) => ({ received, errors })
