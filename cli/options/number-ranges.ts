import type { Arguments } from 'yargs'
import { PORT_MAX } from '../../protocol/address.ts'
import { CACHE_DELEGATION_MS_MAX } from '../../protocol/leases.ts'
import { SLOT_COUNT } from '../../protocol/slots.ts'
import { UsageError } from './parse-values.ts'

/**
 * The least and greatest allowed value of options that take a whole number, in every command that has them.
 * A numeric option that is not listed here is checked by its own command.
 */
const RANGES: Readonly<Record<string, readonly [min: number, max: number]>> = {
  port: [0, PORT_MAX],
  'http-port': [0, PORT_MAX],
  chains: [1, SLOT_COUNT],
  replicas: [1, 100],
  'session-timeout': [100, 3_600_000],
  'silence-timeout': [300, 3_600_000],
  'gather-time': [0, 3_600_000],
  'delegation-time': [0, CACHE_DELEGATION_MS_MAX],
  'late-after': [50, CACHE_DELEGATION_MS_MAX],
  'group-commit-ms': [0, 50],
  'store-delay-ms': [100, 600_000],
  'join-rate': [1, 100],
  'table-mib': [0, 16_384],
  cities: [1, Number.POSITIVE_INFINITY],
}

/** Checks the options that `RANGES` lists. yargs checks nothing: it even reads `--port abc` as NaN. */
export function validateNumericOptions(argv: Arguments): true {
  for (const [name, [min, max]] of Object.entries(RANGES)) {
    const value = argv[name]
    // The maximum itself is always valid, although it may be Infinity, which is not an integer.
    if (typeof value === 'number' && value !== max) requireIntegerInRange(value, `--${name}`, min, max)
  }
  return true
}

/** @throws {UsageError} if the number is not in the range, or is not a whole number. */
export const requireIntegerInRange = (value: number, option: string, min: number, max: number): number =>
  requireInRange(value, option, [min, max], 'whole number')

/** @throws {UsageError} if the number is not in the range. */
export const requireNumberInRange = (value: number, option: string, min: number, max: number): number =>
  requireInRange(value, option, [min, max], 'number')

function requireInRange(
  value: number,
  option: string,
  [min, max]: readonly [number, number],
  kind: 'number' | 'whole number',
): number {
  if (value >= min && value <= max && (kind === 'number' || Number.isInteger(value))) return value
  const range = max === Number.POSITIVE_INFINITY ? `from ${min} on` : `from ${min} to ${max}`
  const given = Number.isNaN(value) ? 'the given value is not a number' : `not ${value}`
  throw new UsageError(`${option}: use a ${kind} ${range}; ${given}`)
}
