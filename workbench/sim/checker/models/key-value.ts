import { StringInterner } from '../../interner.ts'
import { NO_OPERATION } from '../event-list.ts'
import { extractOperationFacts, toKeyValueOperation } from '../explain/facts.ts'
import { ILLEGAL_MODEL_TRANSITION, type ModelStateMachine, ModelTransitionCache } from '../machine.ts'
import type { HistoryOperation, KvInput, KvOutput } from '../operations.ts'
import { WHOLE_HISTORY_NAME } from '../verdict.ts'
import { describeKeyState, keyStateFingerprint, type ModelKeyState } from './key-state.ts'
import { kvOperationKeys, stepKeyValueModel } from './key-value-step.ts'
import type { HistoryPart, SequentialModel } from './model.ts'
import { ObservedValues } from './observed-values.ts'

type KvOperation = HistoryOperation<KvInput, KvOutput>

/**
 * The model of a store with many keys, with or without versions. Two keys are checked separately unless
 * multi-key operations connect them.
 */
export const keyValueModel: SequentialModel = {
  partition: (operations) => partitionByKeys(operations as readonly KvOperation[]),
  machine: (operations, initial) => new KeyValueMachine(operations.map(toKeyValueOperation), initial),
}

/** The model of a single value with the operations read, write and compare-and-set. */
export const registerModel: SequentialModel = {
  partition: (operations) => [{ name: WHOLE_HISTORY_NAME, operations }],
  machine: keyValueModel.machine,
}

/** Groups the keys that operations connect. Returns a function that maps a key to its group's root key. */
function connectKeys(operations: readonly KvOperation[]): (key: string) => string {
  // This is a union-find structure over the keys, with path compression.
  const parents = new Map<string, string>()
  const rootOf = (key: string): string => {
    let root = key
    for (let parent = parents.get(root); parent !== undefined && parent !== root; parent = parents.get(root))
      root = parent
    for (let at = key; at !== root;) {
      const parent = parents.get(at) ?? root
      parents.set(at, root)
      at = parent
    }
    return root
  }
  for (const { input } of operations) {
    const [first = '', ...others] = kvOperationKeys(input)
    if (!parents.has(first)) parents.set(first, first)
    for (const other of others) {
      if (!parents.has(other)) parents.set(other, other)
      parents.set(rootOf(other), rootOf(first))
    }
  }
  return rootOf
}

/**
 * Splits a history into parts that can be checked independently. Operations that share a key, directly or
 * through other operations, are in the same part.
 */
function partitionByKeys(operations: readonly KvOperation[]): readonly HistoryPart[] {
  const rootOf = connectKeys(operations)
  const parts = new Map<string, { keys: Set<string>; operations: KvOperation[] }>()
  for (const operation of operations) {
    const keys = kvOperationKeys(operation.input)
    const root = rootOf(keys[0] ?? '')
    const part = parts.get(root) ?? { keys: new Set(), operations: [] }
    parts.set(root, part)
    for (const key of keys) part.keys.add(key)
    part.operations.push(operation)
  }
  return [...parts.values()]
    .map(({ keys, operations: own }) => ({ name: [...keys].sort().join(', '), operations: own }))
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}

/**
 * The sequential model of a key-value store. A state has the value and version of each key, sorted by key.
 */
class KeyValueMachine implements ModelStateMachine {
  readonly start: number
  readonly step: (state: number, operation: number) => number
  readonly #operations: readonly KvOperation[]
  readonly #keys: readonly string[]
  /** The keys of each operation, as indices into `#keys`. */
  readonly #positions: readonly (readonly number[])[]
  readonly #isReadByOperation: readonly boolean[]
  readonly #prerequisites: Int32Array
  readonly #isVersioned: boolean
  readonly #hasMultiKeyOperations: boolean
  readonly #observedValues: ObservedValues
  readonly #keyStates = new StringInterner<ModelKeyState>()
  readonly #states = new StringInterner<Int32Array>()

  constructor(operations: readonly KvOperation[], initial: string | null) {
    this.#operations = operations
    this.#keys = [...new Set(operations.flatMap(({ input }) => kvOperationKeys(input)))].sort()
    const positions = new Map(this.#keys.map((key, i) => [key, i]))
    this.#positions = operations.map(({ input }) =>
      kvOperationKeys(input).map((key) => positions.get(key) ?? 0),
    )
    this.#isReadByOperation = operations.map((operation) => extractOperationFacts(operation).isRead)
    this.#prerequisites = versionOrder(operations)
    this.#observedValues = new ObservedValues(operations)
    this.#hasMultiKeyOperations = this.#positions.some((each) => each.length > 1)
    this.#isVersioned = operations.some(mentionsVersions)
    // An absent key starts at version 0. The version of an initial value is unknown.
    const isExact = this.#isVersioned && initial === null
    const initialId = this.#keyStateId({ value: initial, version: 0, isExact })
    this.start = this.#stateId(new Int32Array(this.#keys.length).fill(initialId))
    const cache = new ModelTransitionCache(operations.length, (state, operation) =>
      this.#step(state, operation),
    )
    this.step = (state, operation) => cache.step(state, operation)
  }

  get bytes(): number {
    return this.#keyStates.bytes + this.#states.bytes
  }

  isRead(index: number): boolean {
    return this.#isReadByOperation[index] === true
  }

  mayObserve(next: number, open: number): boolean {
    const positions = this.#positions[open] ?? []
    // A put overwrites the key without reading it.
    if (!this.#hasMultiKeyOperations && this.#operations[next]?.input.f === 'put') return false
    if (positions.some((position) => this.#positions[next]?.includes(position))) return true
    // Normally an operation with an unknown outcome is tried only just before an operation that can observe
    // it. But a multi-key operation may observe several of them, so allow several in a row, even on different
    // keys.
    return this.#hasMultiKeyOperations && this.#operations[next]?.output === null
  }

  prerequisiteOf(index: number): number {
    return this.#prerequisites[index] ?? NO_OPERATION
  }

  describe(state: number): string {
    const keyStateIds = this.#states.value(state)
    const descriptions = this.#keys.map((key, i) => {
      const value = describeKeyState(this.#keyStates.value(keyStateIds[i] ?? 0))
      return key === '' ? `value ${value}` : `${key} = ${value}`
    })
    return descriptions.join(', ')
  }

  #step(state: number, index: number): number {
    const operation = this.#operations[index]
    const positions = this.#positions[index]
    if (operation === undefined || positions === undefined) return ILLEGAL_MODEL_TRANSITION
    const current = this.#states.value(state)
    const before = new Map(
      positions.map((position) => [
        this.#keys[position] ?? '',
        this.#keyStates.value(current[position] ?? 0),
      ]),
    )
    const after = stepKeyValueModel(before, operation.input, operation.output, this.#isVersioned)
    if (after === null) return ILLEGAL_MODEL_TRANSITION
    if (after === before) return state
    const next = current.slice()
    for (const position of positions) {
      const key = this.#keys[position] ?? ''
      const keyState = after.get(key)
      if (keyState !== undefined && keyState !== before.get(key))
        next[position] = this.#keyStateId(this.#canonicalize(key, keyState))
    }
    return this.#stateId(next)
  }

  /** Replaces a value that no answer shows with a placeholder, so that equivalent states get the same id. */
  #canonicalize(key: string, keyState: ModelKeyState): ModelKeyState {
    const value = keyState.value === null ? null : this.#observedValues.canonicalValue(key, keyState.value)
    return value === keyState.value ? keyState : { ...keyState, value }
  }

  #keyStateId(keyState: ModelKeyState): number {
    return this.#keyStates.id(keyStateFingerprint(keyState), keyState)
  }

  #stateId(keyStateIds: Int32Array): number {
    return this.#states.id(keyStateIds.join(','), keyStateIds)
  }
}

/**
 * Finds, for each operation, the one that precedes it when the operations on its key are sorted by version.
 * Versions only grow, so the search must keep this order. Operations with an unknown outcome have no version
 * and are not ordered.
 */
function versionOrder(operations: readonly KvOperation[]): Int32Array {
  const accessesByKey = new Map<
    string,
    { operation: number; version: number; isRead: boolean; call: number }[]
  >()
  for (const [i, operation] of operations.entries()) {
    const { isRead, observations, writes } = extractOperationFacts(operation)
    const [fact] = isRead ? observations : writes
    const hasOneKey = kvOperationKeys(operation.input).length === 1
    if (!hasOneKey || operation.output === null || fact?.version === undefined || fact.version === 0) continue
    const accesses = accessesByKey.get(fact.key) ?? []
    accessesByKey.set(fact.key, accesses)
    accesses.push({ operation: i, version: fact.version, isRead, call: operation.call })
  }
  const prerequisites = new Int32Array(operations.length).fill(NO_OPERATION)
  for (const accesses of accessesByKey.values()) {
    accesses.sort((a, b) => a.version - b.version || Number(a.isRead) - Number(b.isRead) || a.call - b.call)
    for (const [i, { operation }] of accesses.entries())
      prerequisites[operation] = accesses[i - 1]?.operation ?? NO_OPERATION
  }
  return prerequisites
}

/** Whether an operation has a condition on a version, or an answer with a version above 0. */
function mentionsVersions({ input, output }: KvOperation): boolean {
  if (input.f === 'cas' && 'version' in input.expect) return true
  if (input.f === 'txn' && input.compares.some(({ expect }) => 'version' in expect)) return true
  if (output === null) return false
  const versioned = [output, output.found, output.current, ...(output.values ?? []), ...(output.reads ?? [])]
  return versioned.some((each) => (each?.version ?? 0) > 0)
}
