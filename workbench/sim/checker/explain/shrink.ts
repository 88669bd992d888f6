/**
 * Shrinks a failing history to a small part that fails for the same reason (delta debugging, Zeller 1999). It
 * uses only steps that keep a correct history correct: cutting the history off at some time, dropping reads,
 * and dropping writes together with all operations that may have observed them. So if the small history is
 * not linearizable, neither is the whole.
 */
import { isOperationCompleted } from '../event-list.ts'
import type { HistoryOperation } from '../operations.ts'
import { WriteDependentsFinder } from './dependence.ts'
import { extractOperationFacts } from './facts.ts'

/**
 * Returns true if a history is proved not to be linearizable. Returns false if it is linearizable, or if the
 * search reached its limit first.
 */
type Fails = (operations: readonly HistoryOperation[]) => boolean

/** Greatest number of smaller histories to try while shrinking. */
const TRIES_MAX = 3000

export function shrinkHistory(
  operations: readonly HistoryOperation[],
  fails: Fails,
): readonly HistoryOperation[] {
  let tries = 0
  const failsWithinBudget: Fails = (candidate) => {
    tries++
    return tries <= TRIES_MAX && fails(candidate)
  }
  const prefix = shortestPrefix(operations, failsWithinBudget)
  const shrunk = dropUnneededOperations(prefix, failsWithinBudget)
  // Shrinking may have removed the answers of some operations. So return the remaining operations in their
  // original form.
  const ids = new Set(shrunk.map(({ id }) => id))
  return operations.filter(({ id }) => ids.has(id))
}

/** Finds the shortest prefix of the history that already fails. */
function shortestPrefix(operations: readonly HistoryOperation[], fails: Fails): readonly HistoryOperation[] {
  const ends = [
    ...new Set(operations.filter(isOperationCompleted).map((operation) => operation.return)),
  ].sort((a, b) => a - b)
  let best = operations
  let low = 0
  let high = ends.length - 1
  while (low < high) {
    const middle = (low + high) >>> 1
    const candidate = cutOffAt(operations, ends[middle] ?? 0)
    if (fails(candidate)) {
      best = candidate
      high = middle
    } else low = middle + 1
  }
  return best
}

function cutOffAt(operations: readonly HistoryOperation[], end: number): readonly HistoryOperation[] {
  return operations
    .filter(({ call }) => call <= end)
    .map((operation) =>
      operation.return <= end ? operation : { ...operation, output: null, return: Number.POSITIVE_INFINITY },
    )
    .filter((operation) => isOperationCompleted(operation) || !extractOperationFacts(operation).isRead)
}

/** Drops large groups of operations first, then smaller ones, until no single operation can be dropped. */
function dropUnneededOperations(
  operations: readonly HistoryOperation[],
  fails: Fails,
): readonly HistoryOperation[] {
  const dependentsFinder = new WriteDependentsFinder(operations.map(extractOperationFacts))
  let present = operations.map((_, i) => i)
  let groupSize = Math.max(1, present.length >>> 1)
  for (;;) {
    let hasDroppedAny = false
    let from = 0
    while (from < present.length) {
      const kept = new Set(present)
      const group = present.slice(from, from + groupSize)
      const dropped = dependentsFinder.closure(group, (i) => kept.has(i))
      const rest = present.filter((i) => !dropped.has(i))
      if (rest.length > 0 && fails(pick(operations, rest))) {
        present = rest
        hasDroppedAny = true
      } else from += groupSize
    }
    if (groupSize === 1 && !hasDroppedAny) return pick(operations, present)
    groupSize = Math.max(1, groupSize >>> 1)
  }
}

const pick = (
  operations: readonly HistoryOperation[],
  indices: readonly number[],
): readonly HistoryOperation[] => indices.flatMap((i) => operations[i] ?? [])
