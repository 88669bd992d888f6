import type { StageFrame } from '../../learn/page/stage/frame.ts'
import { check } from '../../sim/checker/check.ts'
import type { Operation } from '../../sim/checker/operations.ts'
import type { Verdict } from '../../sim/checker/verdict.ts'

/**
 * Converts the calls and answers of a stage's clients into the checker's operations. The frame number serves
 * as the time.
 */
export function operationsOf(frames: readonly StageFrame[]): readonly Operation[] {
  return (frames.at(-1)?.operations ?? []).map(({ client, input, output, from, to }, id) => ({
    id,
    process: client,
    input,
    output,
    call: from,
    return: to ?? Number.POSITIVE_INFINITY,
  }))
}

/** Returns the checker's verdict, or null if the stage has no client operations. */
export function checkStage(frames: readonly StageFrame[]): Verdict | null {
  const operations = operationsOf(frames)
  return operations.length === 0 ? null : check(operations, { model: 'key-value' })
}
