/** The demo's cluster grows under load: by a replica, and then by a chain. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { LocalCluster } from '../../sim/local-cluster/local-cluster.ts'
import { LocalOperator } from '../../sim/local-cluster/local-operator.ts'
import type { Load, Period } from './load.ts'

const CALM_MS = 2000

/**
 * Grows the demo's cluster onto the spare server. The clients run at full speed meanwhile, so that their
 * measured throughput is meaningful.
 */
export async function grow(
  cluster: LocalCluster,
  load: Load,
  say: (text: string) => void,
): Promise<Period[]> {
  const operator = new LocalOperator(cluster)
  const reports: Period[] = []
  const period = async (what: string, during: () => Promise<void> = () => sleep(CALM_MS)) =>
    reports.push(await load.measure(what, during))
  try {
    load.isPaced = false
    for (const server of cluster.servers) if (!server.isRunning) server.start()
    say('a fourth server starts, and the clients stop pausing')
    await sleep(CALM_MS)
    await period('1 chain of 3')
    say('catenary scale --replicas 4')
    await period('a replica joins', () =>
      operator.scaleReplicas(4).then(() => operator.untilMembers('c0', 4)),
    )
    await period('1 chain of 4')
    say('catenary scale --chains 2')
    await period('half of the slots move', () =>
      operator.scaleChains(2).then(() => operator.untilSlotsRest()),
    )
    await period('2 chains of 4')
    return reports
  } finally {
    await operator.close()
  }
}
