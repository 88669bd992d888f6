import type { KvInput, KvOutput, KvVersionedValue } from '../operations.ts'
import {
  canWriteConditionFail,
  type ModelKeyState,
  stateAfterRead,
  stateAfterUnversionedWrite,
  stateAfterWrite,
  stateIfWriteConditionHeld,
} from './key-state.ts'

/** The state (value and version) of each key that one operation uses. */
type KeyStates = ReadonlyMap<string, ModelKeyState>

/** The keys that an operation reads or writes. */
export function kvOperationKeys(input: KvInput): readonly string[] {
  if (input.f === 'multi-get') return input.keys
  if (input.f !== 'txn') return [input.key]
  const { compares, reads, writes } = input
  return [...new Set([...compares.map(({ key }) => key), ...reads, ...writes.map(({ key }) => key)])]
}

/**
 * Applies one operation to the states of its keys. Returns null if the recorded answer is impossible. An
 * operation without an answer (`output` is null) is assumed to succeed. The search covers the other case,
 * that it failed, by leaving the operation out.
 *
 * @param isVersioned - whether the history records versions.
 * @returns the new states. A key that has not changed keeps its state object.
 */
export function stepKeyValueModel(
  keyStates: KeyStates,
  input: KvInput,
  output: KvOutput | null,
  isVersioned: boolean,
): KeyStates | null {
  if (input.f === 'multi-get') return applyReads(keyStates, input.keys, output?.values ?? [])
  if (input.f === 'txn') return stepTransaction(keyStates, input, output, isVersioned)
  const keyState = keyStates.get(input.key)
  if (keyState === undefined) return null
  const write: Write = (from, value, version) =>
    isVersioned ? stateAfterWrite(from, value, version) : stateAfterUnversionedWrite(value)
  const next = stepKey(keyState, input, output, write)
  if (next === null) return null
  return next === keyState ? keyStates : new Map([[input.key, next]])
}

type Write = (from: ModelKeyState, value: string | null, version: number | undefined) => ModelKeyState | null
type OneKeyInput = Exclude<KvInput, { f: 'multi-get' | 'txn' }>

function stepKey(
  keyState: ModelKeyState,
  input: OneKeyInput,
  output: KvOutput | null,
  write: Write,
): ModelKeyState | null {
  const version = output?.version
  switch (input.f) {
    case 'get':
      return output?.found === undefined ? keyState : stateAfterRead(keyState, output.found)
    case 'put':
      return write(keyState, input.value, version)
    case 'append':
      return write(keyState, `${keyState.value ?? ''}${input.value}`, version)
    case 'delete':
      // A delete reports version 0 exactly if the key did not exist.
      if (keyState.value === null) return version === undefined || version === 0 ? keyState : null
      return version === 0 ? null : write(keyState, null, version)
    case 'increment': {
      const sum = INTEGER_PATTERN.test(keyState.value ?? '0')
        ? Number(keyState.value ?? '0') + input.by
        : null
      const reported = output?.number ?? sum
      return sum === null || reported !== sum ? null : write(keyState, String(sum), version)
    }
    case 'cas': {
      if (output?.matched === false) {
        const afterRead = output.current === undefined ? keyState : stateAfterRead(keyState, output.current)
        return afterRead !== null && canWriteConditionFail(afterRead, input.expect) ? afterRead : null
      }
      const matching = stateIfWriteConditionHeld(keyState, input.expect)
      return matching === null ? null : write(matching, input.value, version)
    }
  }
}

/** Matches a value that can be incremented. A safe integer has at most 16 digits. */
const INTEGER_PATTERN = /^-?\d{1,16}$/

function stepTransaction(
  keyStates: KeyStates,
  input: Extract<KvInput, { f: 'txn' }>,
  output: KvOutput | null,
  isVersioned: boolean,
): KeyStates | null {
  let after: KeyStates | null = applyReads(keyStates, input.reads, output?.reads ?? [])
  if (after === null) return null
  if (output?.applied === false) {
    const afterReads = after
    const canFail = input.compares.some(({ key, expect }) => {
      const keyState = afterReads.get(key)
      return keyState !== undefined && canWriteConditionFail(keyState, expect)
    })
    return canFail ? after : null
  }
  for (const { key, expect } of input.compares) {
    after = updateKey(after, key, (keyState) => stateIfWriteConditionHeld(keyState, expect))
    if (after === null) return null
  }
  // If a key is written several times, the last write wins. All writes get the transaction's version. Even if
  // that version is unknown, it is newer than each key's previous one.
  const writes = new Map(input.writes.map((write) => [write.key, write.value]))
  const newestVersion = Math.max(0, ...[...writes.keys()].map((key) => keyStates.get(key)?.version ?? 0))
  const version = output?.version
  for (const [key, value] of writes) {
    after = updateKey(after, key, (keyState) => {
      if (!isVersioned) return stateAfterUnversionedWrite(value)
      return stateAfterWrite(
        version === undefined ? { ...keyState, version: newestVersion } : keyState,
        value,
        version,
      )
    })
    if (after === null) return null
  }
  return after
}

function applyReads(
  keyStates: KeyStates,
  keys: readonly string[],
  observed: readonly (KvVersionedValue | null)[],
): KeyStates | null {
  let after: KeyStates | null = keyStates
  for (const [i, key] of keys.entries()) {
    const value = observed[i]
    if (value === undefined) continue // a transaction that was not applied may omit its reads
    after = updateKey(after, key, (keyState) => stateAfterRead(keyState, value))
    if (after === null) return null
  }
  return after
}

function updateKey(
  keyStates: KeyStates,
  key: string,
  change: (keyState: ModelKeyState) => ModelKeyState | null,
): KeyStates | null {
  const keyState = keyStates.get(key)
  const next = keyState === undefined ? null : change(keyState)
  if (next === null) return null
  return next === keyState ? keyStates : new Map(keyStates).set(key, next)
}
