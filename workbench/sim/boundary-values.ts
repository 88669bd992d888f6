/**
 * The boundary values of request fields, derived from the protocol's limits. Tests and workloads use them.
 */
import {
  COMMAND_KEY_BYTES_MAX,
  KEY_BYTES_MAX,
  KEY_COST_BYTES_MIN,
  MILLIS_MAX,
  VALUE_BYTES_MAX,
  WIRE_INTEGER_MAX,
} from '../../protocol/limits.ts'

export interface BoundaryValues {
  readonly least: number
  readonly greatest: number
  /** A value above `greatest`. For most fields it is the next integer. */
  readonly beyond: number
}

const upTo = (greatest: number, least = 0): BoundaryValues => ({ least, greatest, beyond: greatest + 1 })

export const BOUNDARY_VALUES_BY_FIELD = {
  keyBytes: upTo(KEY_BYTES_MAX, 1),
  valueBytes: upTo(VALUE_BYTES_MAX),
  /** How many short keys fit into one command. */
  keysPerCommand: upTo(COMMAND_KEY_BYTES_MAX / KEY_COST_BYTES_MIN, 1),
  /**
   * The expiry time of a key. A time above `greatest` is not an error, but is lowered to `greatest`. So
   * `beyond` is an arbitrary time far above it.
   */
  expiresAtMs: { ...upTo(MILLIS_MAX, 1), beyond: 2 ** 60 },
  durationMs: upTo(MILLIS_MAX, 1),
  /** The amount that an increment adds. */
  amount: upTo(WIRE_INTEGER_MAX, -WIRE_INTEGER_MAX),
  version: upTo(WIRE_INTEGER_MAX),
} as const satisfies Record<string, BoundaryValues>
