/** Checks that a server with a wrong wall clock stops being a head, and synchronizes the servers' clocks. */
import { CLOCK_OFFSET_MS_MAX } from '../../protocol/health.ts'
import type { ChainId } from '../../protocol/ids.ts'
import { hasFixedMembers } from '../../protocol/replication.ts'
import type { SimCluster } from './cluster.ts'
import { advanceTimeUntilOrFail } from './finish.ts'
import type { SimDataServer } from './server/sim-data-server.ts'

/** Time limit for replacing a head with a wrong clock. It includes the backoff after a failed rotation. */
const HEAD_MOVES_WITHIN_S = 60

/**
 * Waits until no chain of three or more members has a head with a wrong clock. A clock is wrong if all other
 * servers agree on a very different time. Fails the run after a timeout. Call it when no chain lacks members.
 */
export async function checkHeadsHaveRightClocks(cluster: SimCluster): Promise<void> {
  const { servers } = cluster
  if (hasFixedMembers(cluster.shape.replication)) return
  const apartMs = (a: SimDataServer, b: SimDataServer) => Math.abs(a.process.wallMs() - b.process.wallMs())
  // The factors of 2 leave a margin around the limit, so that only clear cases count.
  const isOutlier = (server: SimDataServer) => {
    const others = servers.filter((other) => other !== server)
    return others.every(
      (a) =>
        apartMs(a, server) > 2 * CLOCK_OFFSET_MS_MAX &&
        others.every((b) => apartMs(a, b) < CLOCK_OFFSET_MS_MAX / 2),
    )
  }
  const hasWrongHead = (chain: ChainId) => {
    const [head, ...others] = cluster.members(chain)
    return head !== undefined && others.length >= 2 && isOutlier(head)
  }
  await advanceTimeUntilOrFail(
    cluster,
    'no head has a wrong clock',
    HEAD_MOVES_WITHIN_S,
    () => !cluster.chains.some(hasWrongHead),
  )
}

/** Sets the wall clocks of all servers to the latest one, so that none jumps backwards. */
export function setWallClocks({ servers }: SimCluster): void {
  const latestMs = Math.max(...servers.map(({ process }) => process.wallMs()))
  for (const { process } of servers) process.skewWallClock(latestMs - process.wallMs())
}
