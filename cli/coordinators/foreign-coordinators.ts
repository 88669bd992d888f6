/** Tells the members of an ensemble from other coordinators that listen at their addresses. */
import type { EnsembleConfig } from '../../coordinator/znodes/ensemble-rows.ts'
import type { CoordinatorProbeResult } from '../../server/node/cluster/coordinator-probe.ts'
import { withCoordinatorSession } from '../connection/connect-coordinators.ts'
import type { DiscoveredClusterTarget } from '../connection/discover-cluster.ts'
import { ensembleConfigToJson, readEnsembleConfig } from './ensemble-members.ts'

const ANSWER_TIMEOUT_MS = 3000
const rowsOf = (config: EnsembleConfig) => JSON.stringify(ensembleConfigToJson(config).members)

/** Returns those of `seen` that list other members than `config` does. That list needs no login. */
export async function findForeignCoordinators<Seen extends CoordinatorProbeResult>(
  target: DiscoveredClusterTarget,
  config: EnsembleConfig,
  seen: readonly Seen[],
): Promise<Seen[]> {
  const serving = seen.filter(({ serves }) => serves)
  // Ask each one whatever its cluster is, because a foreign one is what we look for.
  const { clusterId: _, ...anyCluster } = target
  const ask = ({ client }: CoordinatorProbeResult) =>
    withCoordinatorSession(
      { ...anyCluster, ticket: null, coordinators: [client], timeoutMs: ANSWER_TIMEOUT_MS },
      {},
      readEnsembleConfig,
    ).catch(() => null)
  const configs = await Promise.all(serving.map(ask))
  const differs = (other?: EnsembleConfig | null) => other != null && rowsOf(other) !== rowsOf(config)
  const foreign = serving.filter((_, i) => differs(configs[i]))
  if (foreign.length === 0) return []
  // The members may have changed meanwhile. Then our own ensemble lists others by now, too.
  const own = serving.find((_, i) => configs[i] != null && !differs(configs[i]))
  return own === undefined || differs(await ask(own)) ? [] : foreign
}

/** Returns `seen`, in which a foreign coordinator counts as a member that does not answer. */
export async function discountForeignCoordinators<Seen extends CoordinatorProbeResult>(
  target: DiscoveredClusterTarget,
  config: EnsembleConfig,
  seen: readonly Seen[],
): Promise<Seen[]> {
  const foreign = await findForeignCoordinators(target, config, seen)
  return seen.map((one) =>
    foreign.includes(one) ? { ...one, answers: false, serves: false, state: FOREIGN_STATE } : one,
  )
}

export const FOREIGN_STATE = 'belongs to another cluster'
