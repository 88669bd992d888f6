import { checkLinearizability } from '../../../sim/checker/check.ts'
import type { HistoryOperation } from '../../../sim/checker/operations.ts'
import type { LinearizabilityVerdict } from '../../../sim/checker/verdict.ts'
import type { SlideshowFrame } from './frame.ts'

/**
 * Converts the clients' calls and answers in a slideshow into operations for the linearizability
 * checker. The number of the frame serves as the time.
 */
function operationsOf(frames: readonly SlideshowFrame[]): readonly HistoryOperation[] {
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
 * Checks the clients' history in a slideshow for linearizability. Returns null if the slideshow has no client
 * operations.
 */
export function checkSlideshowLinearizable(frames: readonly SlideshowFrame[]): LinearizabilityVerdict | null {
  const operations = operationsOf(frames)
  return operations.length === 0 ? null : checkLinearizability(operations, { model: 'key-value' })
}
