/**
 * Lets this build work beside release 0.5.0. Until an operator finishes the upgrade, no process writes
 * anything that 0.5.0 refuses or misreads, so every node can go back (docs/internals/wire.md).
 *
 * Every file with this name exists only for 0.5.0. The release after the next one deletes them all.
 */
import { protocolVersionOf } from './chain-config.ts'
import type { ClusterOptions } from './cluster.ts'

/** The newest protocol version that 0.5.0 speaks. */
export const RELEASE_0_5_PROTOCOL_VERSION = 11

/** The newest format of data directories on which 0.5.0 starts. */
export const RELEASE_0_5_DIRECTORY_FORMAT = 8

/** Whether a node of this cluster may still run 0.5.0, or go back to it. New formats must then wait. */
export const mayGoBackToRelease05 = (options: Pick<ClusterOptions, 'protocolVersion'>): boolean =>
  protocolVersionOf(options) <= RELEASE_0_5_PROTOCOL_VERSION

/**
 * Returns the sentence that tells a user why something has to wait.
 * @param feature - the subject of the sentence, for example `Raising the fencing tokens`.
 */
export const describeWaitForUpgrade = (feature: string): string =>
  `${feature} needs a format that 0.5.0 cannot read, so it waits for \`catenary upgrade finish\``

/** Tells an operator what to do about a cluster that still has the formats of the release before 0.5.0. */
export const FINISH_EARLIER_UPGRADE =
  'The upgrade from 0.4.0 to 0.5.0 must be finished first: run 0.5.0 on all nodes, and then its `catenary upgrade finish`. ' +
  '"Upgrading" in docs/operating/UPGRADING.md has the steps.'

/**
 * Checks the cluster that an empty directory is about to join. A used directory is checked by its format.
 *
 * @throws {Error} if a node of that cluster may still run the release before 0.5.0.
 */
export function checkEarlierUpgradeIsFinished(options: Pick<ClusterOptions, 'protocolVersion'>): void {
  if (protocolVersionOf(options) < RELEASE_0_5_PROTOCOL_VERSION)
    throw new Error(`this build cannot join the cluster. ${FINISH_EARLIER_UPGRADE}`)
}
