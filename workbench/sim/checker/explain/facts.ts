import type {
  HistoryOperation,
  KvInput,
  KvOutput,
  KvVersionedValue,
  KvWriteCondition,
  RegisterInput,
  RegisterOutput,
} from '../operations.ts'

/** A key and its value. A null value means that the key is absent. */
export interface ObservedKeyValue {
  readonly key: string
  readonly value: string | null
  readonly version?: number
}

/**
 * The facts that an operation and its answer reveal about its keys, in a form common to all models. A history
 * of a single register is treated as a history of the key ''.
 */
export interface OperationFacts {
  /** The operation changed nothing, so removing it cannot make a correct history incorrect. */
  readonly isRead: boolean
  /**
   * The operation's writes. `value` is undefined if it is unknown. `isAppend` is true if `value` was appended
   * to the key's old value.
   */
  readonly writes: readonly {
    readonly key: string
    readonly value: string | null | undefined
    readonly isAppend: boolean
    readonly version?: number
  }[]
  /** Values that the operation found. Its answer either contains them or implies them. */
  readonly observations: readonly ObservedKeyValue[]
  /**
   * Values that the operation is known not to have found, such as the expected value of a compare-and-set
   * that failed.
   */
  readonly ruledOut: readonly ObservedKeyValue[]
  /**
   * Keys that the answer depends on, although it does not show their values. A condition on a key's version
   * is an example.
   */
  readonly opaqueKeys: readonly string[]
}

const NO_FACTS: OperationFacts = { isRead: false, writes: [], observations: [], ruledOut: [], opaqueKeys: [] }

/**
 * Converts an operation on a single register into a key-value operation on the key ''. Values become text, so
 * 5 and "5" are the same value. A key-value operation is returned unchanged.
 */
export function toKeyValueOperation(operation: HistoryOperation): HistoryOperation<KvInput, KvOutput> {
  const input = operation.input as KvInput | RegisterInput
  if (input.f !== 'read' && input.f !== 'write' && (input.f !== 'cas' || 'key' in input))
    return operation as HistoryOperation<KvInput, KvOutput>
  const { value, matched } = (operation.output ?? {}) as RegisterOutput
  const convert = (kvInput: KvInput, output: KvOutput) => ({
    ...operation,
    input: kvInput,
    output: operation.output === null ? null : output,
  })
  if (input.f === 'write') return convert({ f: 'put', key: '', value: String(input.value) }, {})
  if (input.f === 'read')
    return convert({ f: 'get', key: '' }, { found: value == null ? null : { value: String(value) } })
  const expect = { value: String(input.expect) }
  return convert(
    { f: 'cas', key: '', expect, value: String(input.value) },
    matched === undefined ? {} : { matched },
  )
}

export function extractOperationFacts(operation: HistoryOperation): OperationFacts {
  const { input, output } = toKeyValueOperation(operation)
  const version = output?.version
  const versionField = version === undefined ? {} : { version }
  switch (input.f) {
    case 'get':
      return { ...NO_FACTS, isRead: true, observations: observedValues([input.key], [output?.found]) }
    case 'multi-get':
      return { ...NO_FACTS, isRead: true, observations: observedValues(input.keys, output?.values) }
    case 'put':
    case 'append': {
      const isAppend = input.f === 'append'
      return { ...NO_FACTS, writes: [{ key: input.key, value: input.value, isAppend, ...versionField }] }
    }
    case 'delete':
      // Version 0 means that the key did not exist, so the delete changed nothing.
      if (version === 0) return { ...NO_FACTS, isRead: true, observations: [{ key: input.key, value: null }] }
      return {
        ...NO_FACTS,
        writes: [{ key: input.key, value: null, isAppend: false, ...versionField }],
        opaqueKeys: version === undefined ? [] : [input.key],
      }
    case 'increment': {
      const value = output?.number === undefined ? undefined : String(output.number)
      return {
        ...NO_FACTS,
        writes: [{ key: input.key, value, isAppend: false, ...versionField }],
        opaqueKeys: [input.key],
      }
    }
    case 'cas':
      return casFacts(input, output, versionField)
    case 'txn':
      return transactionFacts(input, output, versionField)
  }
}

function casFacts(
  input: Extract<KvInput, { f: 'cas' }>,
  output: KvOutput | null,
  versionField: { version?: number },
): OperationFacts {
  const { key, expect, value } = input
  if (output?.matched !== false)
    return {
      ...NO_FACTS,
      ...factsOfMetCondition(key, expect),
      writes: [{ key, value, isAppend: false, ...versionField }],
    }
  if (output.current !== undefined)
    return { ...NO_FACTS, isRead: true, observations: observedValues([key], [output.current]) }
  if ('version' in expect) return { ...NO_FACTS, isRead: true, opaqueKeys: [key] }
  return { ...NO_FACTS, isRead: true, ruledOut: [{ key, value: expect.value }] }
}

function transactionFacts(
  input: Extract<KvInput, { f: 'txn' }>,
  output: KvOutput | null,
  versionField: { version?: number },
): OperationFacts {
  const compares = input.compares.map(({ key, expect }) => factsOfMetCondition(key, expect))
  const reads = observedValues(input.reads, output?.reads)
  if (output?.applied === false)
    return {
      ...NO_FACTS,
      isRead: true,
      observations: reads,
      opaqueKeys: input.compares.map(({ key }) => key),
    }
  return {
    isRead: input.writes.length === 0,
    writes: input.writes.map(({ key, value }) => ({ key, value, isAppend: false, ...versionField })),
    observations: [...reads, ...compares.flatMap(({ observations }) => observations)],
    ruledOut: [],
    opaqueKeys: compares.flatMap(({ opaqueKeys }) => opaqueKeys),
  }
}

function factsOfMetCondition(
  key: string,
  expect: KvWriteCondition,
): Pick<OperationFacts, 'observations' | 'opaqueKeys'> {
  return 'version' in expect
    ? { observations: [], opaqueKeys: [key] }
    : { observations: [{ key, value: expect.value }], opaqueKeys: [] }
}

/** Pairs the keys with the values in an answer. It skips a key whose value the answer does not include. */
const observedValues = (
  keys: readonly string[],
  found: readonly (KvVersionedValue | null | undefined)[] = [],
): ObservedKeyValue[] =>
  keys.flatMap((key, i) => {
    const value = found[i]
    return value === undefined ? [] : [{ key, ...(value ?? { value: null }) }]
  })
