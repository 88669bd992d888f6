/** The timestamp that orders the writes of one key in a protocol without a leader. */

import type { FieldReader } from '../../../protocol/codec/field-reader.ts'
import type { FieldWriter } from '../../../protocol/codec/field-writer.ts'
import { asVersion, type Version } from '../../../protocol/ids.ts'

/** Each write of a key has its own tag. Tags are ordered by counter, and the other fields break ties. */
export interface LogicalTimestampTag {
  /** A logical clock. It is higher than that of every write of the key that ended before this one began. */
  readonly counter: number
  /**
   * A number that changes when the writer restarts, because the writer may then reuse a counter. ABD takes
   * the server's incarnation. Hermes takes the epoch, because a restart begins a new one.
   */
  readonly incarnation: number
  /** The writer's position in the configuration, from 0. */
  readonly member: number
}

/** The tag of a key that was never written. Every other tag is higher. */
export const NO_TAG: LogicalTimestampTag = { counter: 0, incarnation: 0, member: 0 }

/**
 * Returns a negative number if `a` is lower, 0 if the tags are equal, and a positive number otherwise. Any
 * order would do for breaking ties. This one agrees with the versions that clients see.
 */
export const compareTags = (a: LogicalTimestampTag, b: LogicalTimestampTag): number =>
  a.counter - b.counter || tieBreakOf(a) - tieBreakOf(b) || a.incarnation - b.incarnation

export const isHigherTag = (a: LogicalTimestampTag, b: LogicalTimestampTag): boolean => compareTags(a, b) > 0
export const sameTag = (a: LogicalTimestampTag, b: LogicalTimestampTag): boolean => compareTags(a, b) === 0

// The low 16 bits of a version break ties: 5 bits for the member, and 11 for the incarnation.
const MEMBERS_MAX = 32
const INCARNATION_MODULUS = 2048

const tieBreakOf = ({ incarnation, member }: LogicalTimestampTag): number =>
  (incarnation % INCARNATION_MODULUS) * MEMBERS_MAX + member

/**
 * Returns the version that clients see. The version of a key never decreases. Versions of different keys say
 * nothing about each other.
 *
 * A version is one number, so it has only the low bits of the incarnation. Two writes of a key share a
 * version only if they are concurrent, come from the same position, and their incarnations differ by a
 * multiple of 2,048. In Hermes, which compares versions in conditions, a write would have to stay unfinished
 * for that many epochs.
 */
export const versionOfTag = (tag: LogicalTimestampTag): Version =>
  asVersion(tag.counter * INCARNATION_MODULUS * MEMBERS_MAX + tieBreakOf(tag))

export function encodeTagFields(
  writer: FieldWriter,
  { counter, incarnation, member }: LogicalTimestampTag,
): void {
  writer.count(counter)
  writer.count(incarnation)
  writer.byte(member)
}

export const decodeTagFields = (reader: FieldReader): LogicalTimestampTag => ({
  counter: reader.count(),
  incarnation: reader.count(),
  member: reader.byte(),
})
