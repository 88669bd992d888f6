/**
 * Lets this build work beside release 0.3.0. Until an operator finishes the upgrade, no process writes
 * anything that 0.3.0 refuses or misreads, so every node can go back (PROTOCOL, "Versions").
 *
 * Every file with this name exists only for 0.3.0. The release after the next one deletes them all.
 */
import { protocolVersionOf } from './chain-config.ts'
import type { ClusterOptions } from './cluster.ts'

/** The only protocol version that 0.3.0 speaks. */
export const RELEASE_0_3_PROTOCOL_VERSION = 9

/** The only format of data directories on which 0.3.0 starts. */
export const RELEASE_0_3_DIRECTORY_FORMAT = 6

/** Whether a node of this cluster may still run 0.3.0, or go back to it. New formats must then wait. */
export const mayGoBackToRelease03 = (options: Pick<ClusterOptions, 'protocolVersion'>): boolean =>
  protocolVersionOf(options) <= RELEASE_0_3_PROTOCOL_VERSION

/**
 * Returns the sentence that tells a user why something has to wait.
 * @param feature - the subject of the sentence, for example `Raising the fencing tokens`.
 */
export const describeWaitForUpgrade = (feature: string): string =>
  `${feature} needs a format that 0.3.0 cannot read, so it waits for \`catenary upgrade finish\``
