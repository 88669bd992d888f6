import { checkLinearizability } from '../../../sim/checker/check.ts'
import type { Operation } from '../../../sim/checker/operations.ts'
import type { Verdict } from '../../../sim/checker/verdict.ts'
import type { StageFrame } from './frame.ts'

/**
 * Converts the clients' calls and answers in an animated scenario into operations for the linearizability
 * checker. The number of the animation frame serves as the time.
 */
function operationsOf(frames: readonly StageFrame[]): readonly Operation[] {
  return (frames.at(-1)?.operations ?? []).map(({ client, input, output, from, to }, id) => ({
    id,
    process: client,
    input,
    output,
    call: from,
    return: to ?? Number.POSITIVE_INFINITY,
  }))
}

/**
 * Checks the clients' history in an animated scenario for linearizability. Returns null if it has no client
 * operations.
 */
export function checkSceneLinearizable(frames: readonly StageFrame[]): Verdict | null {
  const operations = operationsOf(frames)
  return operations.length === 0 ? null : checkLinearizability(operations, { model: 'key-value' })
}
