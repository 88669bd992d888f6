import type { KvVersionedValue, KvWriteCondition } from '../operations.ts'
import { UNOBSERVED_VALUE_PLACEHOLDER } from './observed-values.ts'

/**
 * The state of one key in the model. `version` is the log position of its newest write or delete. If no
 * answer has revealed that position yet, `isExact` is false, and the true position is `version` or greater.
 */
export interface ModelKeyState {
  readonly value: string | null
  readonly version: number
  readonly isExact: boolean
}

export const keyStateFingerprint = ({ value, version, isExact }: ModelKeyState): string =>
  `${version}${isExact ? '=' : '<'}${value === null ? '' : `:${value}`}`

/**
 * Returns the key's state after a read has returned `shown`, or null if a read cannot return that in this
 * state.
 */
export function stateAfterRead(cell: ModelKeyState, shown: KvVersionedValue | null): ModelKeyState | null {
  if (shown === null || cell.value === null) return shown === null && cell.value === null ? cell : null
  if (shown.value !== cell.value) return null
  return shown.version === undefined ? cell : atVersion(cell, shown.version)
}

/**
 * Returns the key's state with its version fixed to `version`, or null if the key cannot have that version.
 */
function atVersion(cell: ModelKeyState, version: number): ModelKeyState | null {
  if (cell.isExact) return cell.version === version ? cell : null
  return version >= cell.version ? { ...cell, version, isExact: true } : null
}

/**
 * Returns the key's state after a write. Versions of a key only grow, because they are positions in its
 * chain's log.
 *
 * @param version - undefined if it is unknown.
 * @returns null if the version is impossible.
 */
export function stateAfterWrite(
  cell: ModelKeyState,
  value: string | null,
  version: number | undefined,
): ModelKeyState | null {
  if (version === undefined) return { value, version: cell.version + 1, isExact: false }
  return version > cell.version ? { value, version, isExact: true } : null
}

/**
 * Returns the key's state after a write, in a history that records no versions. The version is always 0, so
 * states with the same value are equal.
 */
export const stateAfterUnversionedWrite = (value: string | null): ModelKeyState => ({
  value,
  version: 0,
  isExact: false,
})

/**
 * Returns the key's state, given that the condition of a conditional write held. Returns null if the
 * condition cannot hold in this state.
 */
export function stateIfWriteConditionHeld(
  cell: ModelKeyState,
  expect: KvWriteCondition,
): ModelKeyState | null {
  if ('version' in expect) return cell.value === null ? null : atVersion(cell, expect.version)
  return cell.value === expect.value ? cell : null
}

/** Whether the condition of a conditional write can fail in this state of the key. */
export function canWriteConditionFail(cell: ModelKeyState, expect: KvWriteCondition): boolean {
  if ('version' in expect) return cell.value === null || !cell.isExact || cell.version !== expect.version
  return cell.value !== expect.value
}

export function describeKeyState({ value, version, isExact }: ModelKeyState): string {
  if (value === null) return 'absent'
  const known = version === 0 ? '' : isExact ? ` (version ${version})` : ` (version ${version} or later)`
  return `${value === UNOBSERVED_VALUE_PLACEHOLDER ? 'a value that no answer shows' : JSON.stringify(value)}${known}`
}
