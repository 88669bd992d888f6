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

/** Returns a text that is the same for two states exactly if they are equal. */
export const keyStateFingerprint = ({ value, version, isExact }: ModelKeyState): string =>
  `${version}${isExact ? '=' : '<'}${value === null ? '' : `:${value}`}`

/**
 * Returns the key's state after a read has returned `observed`, or null if a read cannot return that in this
 * state.
 */
export function stateAfterRead(
  keyState: ModelKeyState,
  observed: KvVersionedValue | null,
): ModelKeyState | null {
  if (observed === null || keyState.value === null)
    return observed === null && keyState.value === null ? keyState : null
  if (observed.value !== keyState.value) return null
  return observed.version === undefined ? keyState : atVersion(keyState, observed.version)
}

/**
 * Returns the key's state with its version fixed to `version`, or null if the key cannot have that version.
 */
function atVersion(keyState: ModelKeyState, version: number): ModelKeyState | null {
  if (keyState.isExact) return keyState.version === version ? keyState : null
  return version >= keyState.version ? { ...keyState, version, isExact: true } : null
}

/**
 * Returns the key's state after a write. Versions of a key only grow, because they are positions in its
 * chain's log.
 *
 * @param version - undefined if it is unknown.
 * @returns null if the version is impossible.
 */
export function stateAfterWrite(
  keyState: ModelKeyState,
  value: string | null,
  version: number | undefined,
): ModelKeyState | null {
  if (version === undefined) return { value, version: keyState.version + 1, isExact: false }
  return version > keyState.version ? { value, version, isExact: true } : null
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
  keyState: ModelKeyState,
  expect: KvWriteCondition,
): ModelKeyState | null {
  if ('version' in expect) return keyState.value === null ? null : atVersion(keyState, expect.version)
  return keyState.value === expect.value ? keyState : null
}

/** Whether the condition of a conditional write can fail in this state of the key. */
export function canWriteConditionFail(keyState: ModelKeyState, expect: KvWriteCondition): boolean {
  if ('version' in expect)
    return keyState.value === null || !keyState.isExact || keyState.version !== expect.version
  return keyState.value !== expect.value
}

export function describeKeyState({ value, version, isExact }: ModelKeyState): string {
  if (value === null) return 'absent'
  const valueText =
    value === UNOBSERVED_VALUE_PLACEHOLDER ? 'a value that no answer shows' : JSON.stringify(value)
  if (version === 0) return valueText
  return `${valueText} (version ${version}${isExact ? '' : ' or later'})`
}
