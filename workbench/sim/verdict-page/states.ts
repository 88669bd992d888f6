/** Replays an order of operations, to describe the state after each of them. */
import { extractOperationFacts, toKeyValueOperation } from '../checker/explain/facts.ts'
import { formatLabelValue, truncateText } from '../checker/explain/text.ts'
import type { ModelKeyState } from '../checker/models/key-state.ts'
import { applyToKeyValueModel, kvOperationKeys } from '../checker/models/key-value-step.ts'
import type { CheckerModelName, HistoryOperation } from '../checker/operations.ts'

/**
 * The value and version of each key that has been used so far. A history of a single register uses the key
 * ''.
 */
export type ReplayedKeyValueState = Map<string, ModelKeyState>

/** Whether the states of this model can be replayed. */
export const canReplayModel = (model: CheckerModelName): boolean => model !== 'znodes'

/**
 * Applies one operation.
 *
 * @returns why its answer does not fit the state before it; null where it fits.
 */
export function replayOperation(state: ReplayedKeyValueState, operation: HistoryOperation): string | null {
  const { input, output } = toKeyValueOperation(operation)
  const { shows } = extractOperationFacts(operation)
  // In some history formats a key starts with the value '', and in others it starts absent. Accept both here,
  // because the checker has already verified the initial value.
  const isEmpty = (key: string) => shows.some((shown) => shown.key === key && shown.value === '')
  const untouched = (key: string): ModelKeyState => ({
    value: isEmpty(key) ? '' : null,
    version: 0,
    isExact: false,
  })
  const before = new Map(kvOperationKeys(input).map((key) => [key, state.get(key) ?? untouched(key)]))
  const after = applyToKeyValueModel(before, input, output, true)
  for (const [key, keyState] of after ?? []) state.set(key, keyState)
  if (after !== null) return null
  const wrong = shows.find(({ key, value }) => before.get(key)?.value !== value)
  if (wrong === undefined) return `does not fit here, where ${formatReplayedState(before)}`
  return `read ${formatLabelValue(wrong.value, 80)}, but here the value is ${cellText(before.get(wrong.key))}`
}

/** The whole state in one line, cut to `max` characters. */
export function formatReplayedState(state: ReadonlyMap<string, ModelKeyState>, max = 160): string {
  const keys = [...state.keys()].sort()
  if (keys.length === 0) return 'nothing written yet'
  const words = keys.map((key) =>
    key === '' ? cellText(state.get(key)) : `${formatLabelValue(key, 24)} = ${cellText(state.get(key))}`,
  )
  return truncateText(words.join(', '), max)
}

function cellText(keyState: ModelKeyState | undefined): string {
  if (keyState === undefined) return 'absent'
  return `${formatLabelValue(keyState.value, 80)}${keyState.isExact ? ` (v${keyState.version})` : ''}`
}
