import { isOperationCompleted } from '../event-list.ts'
import type { HistoryOperation } from '../operations.ts'
import { extractOperationFacts, type ObservedKeyValue, type OperationFacts } from './facts.ts'
import { operationLabel } from './labels.ts'
import { formatLabelValue } from './text.ts'

interface OperationWithFacts {
  readonly operation: HistoryOperation
  readonly facts: OperationFacts
}

/**
 * Explains a failing history in words, if it shows a common kind of bug. Otherwise reports only that no order
 * explains the history.
 *
 * @param part - all operations of the failing part of the history.
 * @param initial - the value of each key before the first operation.
 */
export function explainLinearizabilityViolation(
  part: readonly HistoryOperation[],
  shrunkOperations: readonly HistoryOperation[],
  initial: string | null,
): string {
  const all = part.map(withFacts)
  const shrunk = shrunkOperations.map(withFacts)
  for (const reader of shrunk) {
    if (!isOperationCompleted(reader.operation)) continue
    for (const observed of reader.facts.observations) {
      const explanation =
        explainUnwrittenValue(reader, observed, all, initial) ??
        explainStaleRead(reader, observed, shrunk) ??
        explainMissedAppend(reader, observed, shrunk) ??
        explainNonMonotonicRead(reader, observed, shrunk)
      if (explanation !== null) return explanation
    }
  }
  return (
    explainOppositeOrders(shrunk) ??
    explainLostUpdate(shrunk, all) ??
    explainVersionOrder(shrunk) ??
    explainLostIncrement(shrunk) ??
    'no order of these operations explains them'
  )
}

const withFacts = (operation: HistoryOperation): OperationWithFacts => ({
  operation,
  facts: extractOperationFacts(operation),
})
const endedBefore = (a: HistoryOperation, b: HistoryOperation) => a.return < b.call
const formatTime = (value: number) => String(Math.round(value * 1000) / 1000)
/** Describes an operation without its answer. The callers add the answer in their own words. */
const describeCall = ({ operation }: OperationWithFacts) =>
  `${operationLabel(operation).split(' → ')[0]} (process ${operation.process}, ${formatInterval(operation)})`
const formatInterval = ({ call, return: end }: HistoryOperation) =>
  end === Number.POSITIVE_INFINITY ? `from ${formatTime(call)}` : `${formatTime(call)} to ${formatTime(end)}`

/**
 * Finds the operations that can have written this value. Returns null if that cannot be determined, because
 * the key has appends or writes of unknown values.
 */
function writersOf(
  observed: ObservedKeyValue,
  candidates: readonly OperationWithFacts[],
): readonly OperationWithFacts[] | null {
  const writes = candidates.flatMap((each) => each.facts.writes.filter(({ key }) => key === observed.key))
  if (writes.some(({ isAppend, value }) => isAppend || value === undefined)) return null
  return candidates.filter(({ facts }) =>
    facts.writes.some((write) => write.key === observed.key && write.value === observed.value),
  )
}

/** Describes a read of a value that nothing wrote, or whose first write began after the read had ended. */
function explainUnwrittenValue(
  reader: OperationWithFacts,
  observed: ObservedKeyValue,
  all: readonly OperationWithFacts[],
  initial: string | null,
): string | null {
  const others = all.filter(({ operation }) => operation.id !== reader.operation.id)
  const writers = writersOf(observed, others)
  if (writers === null || observed.value === initial) return null
  const finding = `${describeCall(reader)} found ${describeObserved(observed)}`
  if (writers.length === 0) return `${finding}, which nothing wrote`
  const [first] = [...writers].sort((a, b) => a.operation.call - b.operation.call)
  if (first === undefined || !endedBefore(reader.operation, first.operation)) return null
  return `${finding} before anything wrote it: ${describeCall(first)} began later`
}

/**
 * Describes a stale read: its value was overwritten before the read began. The text names the overwriting
 * write.
 */
function explainStaleRead(
  reader: OperationWithFacts,
  observed: ObservedKeyValue,
  shrunk: readonly OperationWithFacts[],
): string | null {
  // The shrunk history includes the write of this value, because shrinking never drops a write
  // while it keeps a read of that write.
  const writers = writersOf(observed, shrunk)?.filter((writer) => writer !== reader)
  if (writers === undefined) return null
  const newer = shrunk.find(({ operation, facts }) => {
    const writesOtherValue = facts.writes.some(
      ({ key, value }) => key === observed.key && value !== observed.value,
    )
    return (
      writesOtherValue &&
      endedBefore(operation, reader.operation) &&
      writers.every((writer) => endedBefore(writer.operation, operation))
    )
  })
  if (newer === undefined) return null
  return `${describeCall(reader)} found ${describeObserved(observed)}, although ${describeCall(newer)} had ended before and nothing wrote ${describeObserved(observed)} again`
}

/**
 * Describes a read that misses an append. If a key is only appended to, the value that a read returns must
 * begin with what earlier reads returned, and contain every append that completed before the read.
 */
function explainMissedAppend(
  reader: OperationWithFacts,
  observed: ObservedKeyValue,
  shrunk: readonly OperationWithFacts[],
): string | null {
  const value = observed.value ?? ''
  const earlier = shrunk.filter(({ operation }) => endedBefore(operation, reader.operation))
  const writes = shrunk.flatMap(({ facts }) => facts.writes.filter(({ key }) => key === observed.key))
  if (writes.length === 0 || writes.some(({ isAppend }) => !isAppend)) return null
  for (const each of earlier) {
    for (const write of each.facts.writes)
      if (write.key === observed.key && !value.includes(write.value ?? ''))
        return `${describeCall(reader)} does not show what ${describeCall(each)} had appended before`
    for (const before of each.facts.observations)
      if (before.key === observed.key && !value.startsWith(before.value ?? ''))
        return `${describeCall(reader)} does not begin with what ${describeCall(each)} had found before`
  }
  return null
}

/** Describes a read that returns an older state than an earlier read did. */
function explainNonMonotonicRead(
  reader: OperationWithFacts,
  observed: ObservedKeyValue,
  shrunk: readonly OperationWithFacts[],
): string | null {
  for (const earlier of shrunk) {
    if (!endedBefore(earlier.operation, reader.operation)) continue
    for (const before of earlier.facts.observations) {
      if (before.key !== observed.key || before.version === undefined || observed.version === undefined)
        continue
      if (observed.version < before.version)
        return `${describeCall(reader)} found version ${observed.version}, although ${describeCall(earlier)} had found version ${before.version} before`
    }
    const newerValue = earlier.facts.observations.find(
      (before) =>
        before.key === observed.key &&
        before.value !== observed.value &&
        wasWrittenBefore(shrunk, observed, before),
    )
    if (newerValue !== undefined)
      return `${describeCall(reader)} found ${describeObserved(observed)}, although ${describeCall(earlier)} had found the newer ${describeObserved(newerValue)} before`
  }
  return null
}

/** Whether every write of the value `older` had ended before any write of the value `newer` began. */
function wasWrittenBefore(
  shrunk: readonly OperationWithFacts[],
  older: ObservedKeyValue,
  newer: ObservedKeyValue,
): boolean {
  const wrote = (observed: ObservedKeyValue) =>
    shrunk.filter(({ facts }) =>
      facts.writes.some(({ key, value }) => key === observed.key && value === observed.value),
    )
  const before = wrote(older)
  const after = wrote(newer)
  return after.length > 0 && before.every((a) => after.every((b) => endedBefore(a.operation, b.operation)))
}

/**
 * Describes the case that one client read the value A and then B, while another read B and then A, although
 * each value was written only once.
 */
function explainOppositeOrders(shrunk: readonly OperationWithFacts[]): string | null {
  const transitions = shrunk.flatMap((first) =>
    shrunk.flatMap((second) => {
      if (!endedBefore(first.operation, second.operation)) return []
      const from = first.facts.observations[0]
      const to = second.facts.observations[0]
      const isTransition =
        from !== undefined && to !== undefined && from.key === to.key && from.value !== to.value
      const hasOneOtherWriter = (observed: ObservedKeyValue) =>
        writersOf(observed, shrunk)?.filter((writer) => writer !== first).length === 1
      return isTransition && [from, to].every(hasOneOtherWriter) ? [{ first, second, from, to }] : []
    }),
  )
  for (const one of transitions) {
    const other = transitions.find(
      ({ from, to }) =>
        from.key === one.from.key && from.value === one.to.value && to.value === one.from.value,
    )
    if (other !== undefined)
      return `${describeCall(one.first)} and then ${describeCall(one.second)} found ${describeObserved(one.from)} and then ${describeObserved(one.to)}, but ${describeCall(other.first)} and then ${describeCall(other.second)} found them the other way round`
  }
  return null
}

/**
 * Describes a lost update: two conditional writes expected the same old value and both succeeded, although
 * that value was written only once.
 */
function explainLostUpdate(
  shrunk: readonly OperationWithFacts[],
  all: readonly OperationWithFacts[],
): string | null {
  const writers = shrunk.filter(
    ({ operation, facts }) => isOperationCompleted(operation) && facts.writes.length > 0,
  )
  for (const [i, one] of writers.entries())
    for (const two of writers.slice(i + 1)) {
      const base = one.facts.observations.find(
        (observed) =>
          replaces(one, observed) &&
          replaces(two, observed) &&
          (writersOf(observed, all)?.length ?? Infinity) <= 1,
      )
      if (base !== undefined)
        return `both ${describeCall(one)} and ${describeCall(two)} replaced ${describeObserved(base)}, which was there only once: one of the two updates is lost`
    }
  return null
}

/** Whether an operation found this value, and wrote another one to its key. */
const replaces = ({ facts }: OperationWithFacts, old: ObservedKeyValue): boolean =>
  facts.observations.some(({ key, value }) => key === old.key && value === old.value) &&
  facts.writes.some(({ key, value }) => key === old.key && value !== old.value)

/** Describes writes of one key whose versions contradict the order in which they were made. */
function explainVersionOrder(shrunk: readonly OperationWithFacts[]): string | null {
  for (const one of shrunk)
    for (const two of shrunk) {
      const explanation = one === two ? null : explainVersionsOfPair(one, two)
      if (explanation !== null) return explanation
    }
  return null
}

function explainVersionsOfPair(one: OperationWithFacts, two: OperationWithFacts): string | null {
  for (const a of one.facts.writes)
    for (const b of two.facts.writes) {
      if (a.key !== b.key || a.version === undefined || b.version === undefined) continue
      if (a.version === b.version)
        return `${describeCall(one)} and ${describeCall(two)} were given the same version`
      if (endedBefore(one.operation, two.operation) && b.version < a.version)
        return `${describeCall(two)} was given an older version than ${describeCall(one)}, which had ended before`
    }
  return null
}

/** Describes two positive increments of one key that returned the same sum. */
function explainLostIncrement(shrunk: readonly OperationWithFacts[]): string | null {
  const increments = shrunk.filter(
    ({ operation, facts }) =>
      isOperationCompleted(operation) &&
      (operation.input as { f: string }).f === 'increment' &&
      facts.writes[0]?.value !== undefined,
  )
  for (const [i, one] of increments.entries())
    for (const two of increments.slice(i + 1)) {
      const a = one.facts.writes[0]
      const b = two.facts.writes[0]
      const areBothPositive = [one, two].every(({ operation }) => (operation.input as { by: number }).by > 0)
      if (areBothPositive && a?.key === b?.key && a?.value === b?.value)
        return `${describeCall(one)} and ${describeCall(two)} both returned ${formatLabelValue(a?.value ?? null)}: one of the two is lost`
    }
  return null
}

const describeObserved = ({ value, version }: ObservedKeyValue) =>
  `${formatLabelValue(value)}${version === undefined ? '' : ` (version ${version})`}`
