/** Replays an order of operations, to describe the state after each of them. */
import { extractOperationFacts, toKeyValueOperation } from '../checker/explain/facts.ts'
import { formatLabelValue, truncateText } from '../checker/explain/text.ts'
import type { ModelKeyState } from '../checker/models/key-state.ts'
import { kvOperationKeys, stepKeyValueModel } from '../checker/models/key-value-step.ts'
import type { CheckerModelName, HistoryOperation } from '../checker/operations.ts'

/**
 * The value and version of each key that has been used so far. A history of a single register uses the key
 * ''.
 */
export type ReplayedKeyValueState = Map<string, ModelKeyState>

const KEY_LENGTH_MAX = 24
const VALUE_LENGTH_MAX = 80
const STATE_LENGTH_MAX = 160

/** Whether the states of this model can be replayed. */
export const canReplayModel = (model: CheckerModelName): boolean => model !== 'znodes'

/**
 * Applies one operation to `state`. If its answer does not fit, `state` stays as it is.
 *
 * @returns why its answer does not fit the state before it; null if it fits.
 */
export function replayOperation(state: ReplayedKeyValueState, operation: HistoryOperation): string | null {
  const { input, output } = toKeyValueOperation(operation)
  const { observations } = extractOperationFacts(operation)
  // In some history formats a key starts with the value '', and in others it starts absent. Accept both here,
  // because the checker has already verified the initial value.
  const isEmpty = (key: string) =>
    observations.some((observed) => observed.key === key && observed.value === '')
  const initialState = (key: string): ModelKeyState => ({
    value: isEmpty(key) ? '' : null,
    version: 0,
    isExact: false,
  })
  const before = new Map(kvOperationKeys(input).map((key) => [key, state.get(key) ?? initialState(key)]))
  const isVersioned = true
  const after = stepKeyValueModel(before, input, output, isVersioned)
  for (const [key, keyState] of after ?? []) state.set(key, keyState)
  if (after !== null) return null
  const mismatch = observations.find(({ key, value }) => before.get(key)?.value !== value)
  if (mismatch === undefined) return `does not fit here, where ${formatReplayedState(before)}`
  return `read ${formatLabelValue(mismatch.value, VALUE_LENGTH_MAX)}, but here the value is ${formatKeyState(before.get(mismatch.key))}`
}

/** Formats the whole state as one line of at most `max` characters. */
export function formatReplayedState(
  state: ReadonlyMap<string, ModelKeyState>,
  max = STATE_LENGTH_MAX,
): string {
  const keys = [...state.keys()].sort()
  if (keys.length === 0) return 'nothing written yet'
  const entries = keys.map((key) =>
    key === ''
      ? formatKeyState(state.get(key))
      : `${formatLabelValue(key, KEY_LENGTH_MAX)} = ${formatKeyState(state.get(key))}`,
  )
  return truncateText(entries.join(', '), max)
}

function formatKeyState(keyState: ModelKeyState | undefined): string {
  if (keyState === undefined) return 'absent'
  return `${formatLabelValue(keyState.value, VALUE_LENGTH_MAX)}${keyState.isExact ? ` (v${keyState.version})` : ''}`
}
