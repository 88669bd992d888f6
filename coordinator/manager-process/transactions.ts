import type { MultiStep } from '../../client/coordinator/api.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import {
  CLUSTER_ZNODE_PATHS,
  chainConfigPath,
  chainResetOrderPath,
  leaseFencePath,
  replicaReportsParentPath,
} from '../../runtime/cluster-znodes.ts'
import { type ChainConfigProposal, type LeaseFenceWrite, MISSING_ZNODE_VERSION } from '../manager/view.ts'
import type { VersionedClusterOptions } from './cluster-znode.ts'

/**
 * Returns the transaction that writes a proposed chain configuration to its znode. The transaction fails if
 * the configuration has changed since the manager read it.
 */
export function buildConfigWriteTransaction(
  proposal: ChainConfigProposal,
  { options, version }: VersionedClusterOptions,
): MultiStep[] {
  const { chain, config, expectedVersion, pair, fenced = [], step, reason } = proposal
  const path = chainConfigPath(chain)
  // The reason is stored for people who read the znode, and for the log output of the chain's head. It is not
  // part of the configuration.
  const toJson = (one: ChainConfig) => JSON.stringify({ ...one, clusterId: options.clusterId, reason })
  const json = toJson(config)
  // Also check the version of the cluster's znode. Checking only the chain's znode is not enough: if all
  // znodes were lost and created again, the new chain znode may have the old one's version by chance.
  const steps: MultiStep[] = [{ type: 'check', path: CLUSTER_ZNODE_PATHS.cluster, version }]
  // Another manager may have lifted the fence of a dropped member. That member could then have a new lease.
  // Mutant: drop-ignores-fence
  for (const fence of fenced)
    steps.push({ type: 'check', path: leaseFencePath(fence.server), version: fence.version })
  if (expectedVersion === MISSING_ZNODE_VERSION)
    steps.push(
      { type: 'create', path, data: json },
      { type: 'create', path: replicaReportsParentPath(chain), data: null },
    )
  else steps.push({ type: 'setData', path, data: json, version: expectedVersion })
  if (pair !== undefined) {
    const data = toJson(pair.config)
    steps.push({ type: 'setData', path: chainConfigPath(pair.chain), data, version: pair.expectedVersion })
  }
  // Delete the operator's reset order in the same transaction, so that the chain cannot be reset twice.
  if (step === 'reset') steps.push({ type: 'delete', path: chainResetOrderPath(chain) })
  return steps
}

/** Returns the transaction that raises or lifts a fence, unless it has changed since the manager read it. */
export function buildLeaseFenceTransaction(
  { server, isRaised, version }: LeaseFenceWrite,
  cluster: VersionedClusterOptions,
): MultiStep[] {
  const path = leaseFencePath(server)
  const data = JSON.stringify({ isRaised })
  return [
    { type: 'check', path: CLUSTER_ZNODE_PATHS.cluster, version: cluster.version },
    version === MISSING_ZNODE_VERSION
      ? { type: 'create', path, data }
      : { type: 'setData', path, data, version },
  ]
}
