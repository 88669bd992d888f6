/** Finds foreign coordinators: those of another cluster that listen at the address of one of our members. */
import type { EnsembleConfig } from '../../coordinator/znodes/ensemble-rows.ts'
import type { CoordinatorProbeResult } from '../../server/node/cluster/coordinator-probe.ts'
import { withCoordinatorSession } from '../connection/connect-coordinators.ts'
import type { DiscoveredClusterTarget } from '../connection/discover-cluster.ts'
import { ensembleConfigToJson, readEnsembleConfig } from './ensemble-members.ts'

/** The `state` that `markForeignCoordinators` gives to the probe of a foreign coordinator. */
export const FOREIGN_STATE = 'belongs to another cluster'

const ANSWER_TIMEOUT_MS = 3000
const membersAsText = (config: EnsembleConfig) => JSON.stringify(ensembleConfigToJson(config).members)

/** Returns the coordinators whose member list differs from `config`. Reading that list needs no login. */
export async function findForeignCoordinators<Probe extends CoordinatorProbeResult>(
  target: DiscoveredClusterTarget,
  config: EnsembleConfig,
  probes: readonly Probe[],
): Promise<Probe[]> {
  const serving = probes.filter(({ serves }) => serves)
  // Leave out the cluster's id, so that a coordinator of another cluster can be asked, too.
  const { clusterId: _, ...targetWithoutId } = target
  const fetchConfig = ({ client }: CoordinatorProbeResult) =>
    withCoordinatorSession(
      { ...targetWithoutId, ticket: null, coordinators: [client], timeoutMs: ANSWER_TIMEOUT_MS },
      {},
      readEnsembleConfig,
    ).catch(() => null)
  const configs = await Promise.all(serving.map(fetchConfig))
  const differs = (other?: EnsembleConfig | null) =>
    other != null && membersAsText(other) !== membersAsText(config)
  const foreign = serving.filter((_, i) => differs(configs[i]))
  if (foreign.length === 0) return []
  // The lists also differ if the membership has just changed. To rule that out, ask a coordinator that
  // agreed with `config` again, and report nothing if its list has changed too.
  const agreeing = serving.find((_, i) => configs[i] != null && !differs(configs[i]))
  return agreeing === undefined || differs(await fetchConfig(agreeing)) ? [] : foreign
}

/** Returns a copy of `probes` in which each foreign coordinator counts as a member that does not answer. */
export async function markForeignCoordinators<Probe extends CoordinatorProbeResult>(
  target: DiscoveredClusterTarget,
  config: EnsembleConfig,
  probes: readonly Probe[],
): Promise<Probe[]> {
  const foreign = await findForeignCoordinators(target, config, probes)
  return probes.map((probe) =>
    foreign.includes(probe) ? { ...probe, answers: false, serves: false, state: FOREIGN_STATE } : probe,
  )
}
