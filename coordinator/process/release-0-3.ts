/**
 * Lets a coordinator work beside those of release 0.3.0, which neither name their data directories nor keep
 * those of a configuration. An ensemble that began with 0.3.0 admits directories after the upgrade.
 */
import { mayGoBackToRelease03 } from '../../protocol/release-0-3.ts'
import type { ZnodeTree } from '../znodes/tree.ts'
import { clusterOptionsInTree } from './cluster-options.ts'

/** Whether the tree has a cluster in which no process may run 0.3.0. */
export function isUpgradeFinished(tree: ZnodeTree): boolean {
  const options = clusterOptionsInTree(tree)
  return options !== null && !mayGoBackToRelease03(options)
}

/**
 * Whether a member that names no directory counts in an ensemble that admits directories. Such an ensemble
 * can hold a cluster that may still go back, if it was founded anew during the upgrade. An emptied
 * member does not count, because it has forgotten the ensemble's id.
 */
export const countsAsRelease03Member = (ensembleId: string, tree: ZnodeTree): boolean =>
  ensembleId !== '' && !isUpgradeFinished(tree)
