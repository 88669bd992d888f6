/**
 * Versions of the protocol, which let two releases work together during a rolling upgrade. Each build names a
 * range of versions. Two peers tell each other their ranges when they connect, and agree on the newest
 * version that both have. "Changing a message" in CONTRIBUTING.md says when a change needs a new version.
 */

/** The versions of the protocol that a build speaks. */
export interface ProtocolVersionRange {
  /**
   * The oldest version that this build supports. The build uses the features of this version without asking,
   * so every peer must support it.
   */
  readonly oldest: number
  /**
   * The newest version that this build supports. It can decode the messages of all versions up to this one.
   */
  readonly newest: number
}

/** The first protocol version that supports rolling upgrades. It is assumed where no version is stated. */
export const FIRST_UPGRADABLE_PROTOCOL_VERSION = 9

/**
 * The protocol versions of this build. `oldest` must not exceed the `newest` of the previous release, or the
 * two releases could not work together during a rolling upgrade.
 */
export const SUPPORTED_PROTOCOL_VERSIONS: ProtocolVersionRange = { oldest: 12, newest: 12 }

/** Returns the newest version that both sides speak; null if they have none in common. */
export function newestCommonProtocolVersion(
  ours: ProtocolVersionRange,
  theirs: ProtocolVersionRange,
): number | null {
  const version = Math.min(ours.newest, theirs.newest)
  return version >= Math.max(ours.oldest, theirs.oldest) ? version : null
}

/** Tells an operator what to do about a peer that has no version in common with us. */
export function describeVersionMismatch(
  ours: ProtocolVersionRange,
  peer: string,
  theirs: ProtocolVersionRange,
): string {
  const name = JSON.stringify(peer)
  const older = theirs.newest < ours.oldest ? name : 'this process'
  const ranges = `${name} speaks ${rangeText(theirs)}, and this process speaks ${rangeText(ours)}`
  return `no common protocol version: ${ranges}. Upgrade ${older}, as "Upgrading" in docs/operating/UPGRADING.md says`
}

const rangeText = ({ oldest, newest }: ProtocolVersionRange): string =>
  oldest === newest ? `version ${newest}` : `versions ${oldest} to ${newest}`
