/** Gives the recorded history to the checker, one group of keys after the other. */
import { setImmediate as nextIteration } from 'node:timers/promises'
import { checkLinearizability } from '../../workbench/sim/checker/check.ts'
import { keyValueModel } from '../../workbench/sim/checker/models/key-value.ts'
import type { HistoryEvent } from '../../workbench/sim/checker/operations.ts'
import { combineVerdicts, type LinearizabilityVerdict } from '../../workbench/sim/checker/verdict.ts'
import { eventsToOperations } from '../../workbench/sim/client/history-recorder.ts'

/**
 * Greatest number of search states that the linearizability checker may visit for one group of keys. If it is
 * reached, the result is `unknown`.
 */
const CONFIGURATIONS_MAX = 5_000_000
const GROUP_SECONDS_MAX = 20

export async function checkHistory(
  events: readonly HistoryEvent[],
  { signal, progress }: { signal: AbortSignal; progress: (text: string) => void },
): Promise<LinearizabilityVerdict> {
  const groups = keyValueModel.partition(eventsToOperations(events))
  const verdicts: LinearizabilityVerdict[] = []
  for (const { operations } of groups) {
    signal.throwIfAborted()
    const deadline = performance.now() + GROUP_SECONDS_MAX * 1000
    const limits = { configurationsMax: CONFIGURATIONS_MAX, expired: () => performance.now() > deadline }
    verdicts.push(checkLinearizability(operations, { model: 'transactions', limits }))
    progress(`checked ${verdicts.length} of ${groups.length} groups of keys`)
    await nextIteration()
  }
  return combineVerdicts('transactions', verdicts)
}

/** The parts that are not linearizable, or whose result is unknown. */
export const failedOrUnknownPartitions = ({ parts }: LinearizabilityVerdict) =>
  parts.filter(({ conclusion }) => conclusion !== 'linearizable')
