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

/** Whether a node of this cluster may still run 0.5.0, or go back to it. New formats must then wait. */
export const mayGoBackToRelease05 = (options: Pick<ClusterOptions, 'protocolVersion'>): boolean =>
  protocolVersionOf(options) <= RELEASE_0_5_PROTOCOL_VERSION

/**
 * Returns the sentence that tells a user why something has to wait.
 * @param feature - the subject of the sentence, for example `Raising the fencing tokens`.
 */
export const describeWaitForUpgrade = (feature: string): string =>
  `${feature} needs a format that 0.5.0 cannot read, so it waits for \`catenary upgrade finish\``
