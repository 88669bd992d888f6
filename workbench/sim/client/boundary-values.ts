/**
 * Operations with boundary values, such as the longest value or the greatest number. They test that a value
 * which one component accepts can also be read by all the others.
 */
import type { Expiry, WriteCommand } from '../../../protocol/commands.ts'
import { asMillis } from '../../../protocol/ids.ts'
import { BOUNDARY_VALUES_BY_FIELD } from '../boundary-values.ts'
import type { Rng } from '../kernel/rng.ts'
import type { DrawnKvOperation } from './kv-operations.ts'

/** Longest value in a simulated cluster. One value of 8 MiB would cost more than the rest of a run. */
export const SIM_VALUE_BYTES_MAX = 2048

/**
 * Replaces a time or a number in an operation with a boundary value. Expiry times are always in the far
 * future, because the linearizability checker does not model expiry.
 */
export function withBoundaryValues(rng: Rng, drawn: DrawnKvOperation): DrawnKvOperation {
  if (drawn.type === 'read') return drawn
  const { input, command } = drawn
  if (input.f === 'increment' && command.type === 'increment') {
    const by = rng.pick([BOUNDARY_VALUES_BY_FIELD.amount.least, BOUNDARY_VALUES_BY_FIELD.amount.greatest])
    return { type: 'write', input: { ...input, by }, command: { ...command, by } }
  }
  return { type: 'write', input, command: withFarExpiry(rng, command) }
}

function withFarExpiry(rng: Rng, command: WriteCommand): WriteCommand {
  if (command.type === 'transaction') {
    const writes = command.writes.map((write) =>
      write.type === 'put' ? { ...write, expiry: farExpiry(rng) } : write,
    )
    return { ...command, writes }
  }
  return 'expiry' in command ? { ...command, expiry: farExpiry(rng) } : command
}

const farExpiry = (rng: Rng): Expiry =>
  rng.chance(0.5)
    ? { type: 'set', atWallMs: asMillis(BOUNDARY_VALUES_BY_FIELD.expiresAtMs.greatest) }
    : { type: 'span', ms: asMillis(BOUNDARY_VALUES_BY_FIELD.durationMs.greatest) }

/** Pads a value to the maximum length, to one byte less, or to one byte more. */
export const padToBoundaryLength = (rng: Rng, value: string): string =>
  value.padEnd(SIM_VALUE_BYTES_MAX + rng.between(-1, 1), '.')
