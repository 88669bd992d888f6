/** Replays an order of operations, to describe the state after each of them. */
import { factsOf, keyValueOf } from '../checker/explain/facts.ts'
import { clip, valueText } from '../checker/explain/text.ts'
import type { Cell } from '../checker/models/cell.ts'
import { keysOf, stepKeyValue } from '../checker/models/key-value-step.ts'
import type { ModelName, Operation } from '../checker/operations.ts'

/**
 * The value and version of each key that has been used so far. A history of a single register uses the key
 * ''.
 */
export type FollowedState = Map<string, Cell>

/** Whether the states of this model can be replayed. */
export const canFollow = (model: ModelName): boolean => model !== 'znodes'

/**
 * Applies one operation.
 *
 * @returns why its answer does not fit the state before it; null where it fits.
 */
export function follow(state: FollowedState, operation: Operation): string | null {
  const { input, output } = keyValueOf(operation)
  const { shows } = factsOf(operation)
  // In some history formats a key starts with the value '', and in others it starts absent. Accept both here,
  // because the checker has already verified the initial value.
  const isEmpty = (key: string) => shows.some((shown) => shown.key === key && shown.value === '')
  const untouched = (key: string): Cell => ({ value: isEmpty(key) ? '' : null, version: 0, isExact: false })
  const before = new Map(keysOf(input).map((key) => [key, state.get(key) ?? untouched(key)]))
  const after = stepKeyValue(before, input, output, true)
  for (const [key, cell] of after ?? []) state.set(key, cell)
  if (after !== null) return null
  const wrong = shows.find(({ key, value }) => before.get(key)?.value !== value)
  if (wrong === undefined) return `does not fit here, where ${stateText(before)}`
  return `read ${valueText(wrong.value, 80)}, but here the value is ${cellText(before.get(wrong.key))}`
}

/** The whole state in one line, cut to `max` characters. */
export function stateText(state: ReadonlyMap<string, Cell>, max = 160): string {
  const keys = [...state.keys()].sort()
  if (keys.length === 0) return 'nothing written yet'
  const words = keys.map((key) =>
    key === '' ? cellText(state.get(key)) : `${valueText(key, 24)} = ${cellText(state.get(key))}`,
  )
  return clip(words.join(', '), max)
}

function cellText(cell: Cell | undefined): string {
  if (cell === undefined) return 'absent'
  return `${valueText(cell.value, 80)}${cell.isExact ? ` (v${cell.version})` : ''}`
}
