/**
 * Explains a history step by step: the longest valid order that the checker found, and why no other operation
 * can follow it.
 */
import { checkLinearizability } from '../checker/check.ts'
import type { CheckerModelName, HistoryOperation } from '../checker/operations.ts'
import type { HistoryPartVerdict } from '../checker/verdict.ts'
import { canReplayModel, formatReplayedState, type ReplayedKeyValueState, replayOperation } from './states.ts'

export interface ExplanationStep {
  readonly operation: HistoryOperation
  /** The position in the order that was found, from 1. Null: the operation is not in that order. */
  readonly position: number | null
  /** Whether the operation is one of those that make the history fail. */
  readonly isCulprit: boolean
  /** The state after the operation, or the reason why it is not in the order. */
  readonly remark: string
}

/**
 * The limits of the second search, which `explainShrunkHistory` runs. A *configuration* here is a state of
 * that search (see ../checker/search.ts).
 */
const SEARCHED_OPERATIONS_MAX = 24
const SEARCHED_CONFIGURATIONS_MAX = 20_000

/**
 * Explains all operations of one part of a history, in the order that the verdict names. But if the verdict
 * has a smallest failing subset, this only marks that subset. The order would mislead then: the search stops
 * as soon as a failure is certain, which can be long before the operation with the wrong answer.
 */
export function explainFullHistory(model: CheckerModelName, part: HistoryPartVerdict): ExplanationStep[] {
  if (part.smallest !== null) return unorderedSteps(part.operations, part.smallest)
  return orderedSteps(model, part, part.longestPrefix)
}

/**
 * Explains a history that was shrunk to the fewest operations that still fail. If it is cheap, a valid order
 * is searched for again, because the verdict's order depends on operations that shrinking has removed.
 */
export function explainShrunkHistory(
  model: CheckerModelName,
  smallest: readonly HistoryOperation[],
): ExplanationStep[] {
  if (!canReplayModel(model) || smallest.length > SEARCHED_OPERATIONS_MAX)
    return unorderedSteps(smallest, smallest)
  const limits = { configurationsMax: SEARCHED_CONFIGURATIONS_MAX }
  const [recheck] = checkLinearizability(smallest, { model, partition: false, limits }).parts
  if (recheck?.conclusion !== 'not-linearizable') return unorderedSteps(smallest, smallest)
  return orderedSteps(model, recheck, extendOrder(smallest, recheck.longestPrefix))
}

/**
 * Appends operations to a valid order as long as one fits, so that the order ends just before the wrong
 * answer. An order is a list of the operations' ids.
 */
function extendOrder(operations: readonly HistoryOperation[], order: readonly number[]): readonly number[] {
  const state: ReplayedKeyValueState = new Map()
  for (const id of order) for (const one of operations) if (one.id === id) replayOperation(state, one)
  const remaining = operations.filter(({ id }) => !order.includes(id))
  const fitting = findPossibleNext(remaining).find(
    (operation) => replayOperation(new Map(state), operation) === null,
  )
  // The history is known to fail, so one operation must stay outside the order, even if it seems to fit.
  if (fitting === undefined || remaining.length === 1) return order
  return extendOrder(operations, [...order, fitting.id])
}

/** Lists operations in the order of their calls, and marks those that contradict each other. */
function unorderedSteps(
  operations: readonly HistoryOperation[],
  culprits: readonly HistoryOperation[],
): ExplanationStep[] {
  const ids = new Set(culprits.map(({ id }) => id))
  return operations.toSorted(byCall).map((operation) => {
    const isCulprit = ids.has(operation.id)
    return { operation, position: null, isCulprit, remark: isCulprit ? 'is part of the contradiction' : '' }
  })
}

function orderedSteps(
  model: CheckerModelName,
  { conclusion, operations }: Pick<HistoryPartVerdict, 'conclusion' | 'operations'>,
  order: readonly number[],
): ExplanationStep[] {
  const remaining = new Map(operations.toSorted(byCall).map((operation) => [operation.id, operation]))
  const state: ReplayedKeyValueState | null = canReplayModel(model) ? new Map() : null
  const steps: ExplanationStep[] = []
  for (const id of order) {
    const operation = remaining.get(id)
    if (operation === undefined) continue
    remaining.delete(id)
    if (state !== null) replayOperation(state, operation)
    const remark = state === null ? '' : `⇒ ${formatReplayedState(state)}`
    steps.push({ operation, position: steps.length + 1, isCulprit: false, remark })
  }
  // A search that hit a limit has not proved a violation.
  const culpritReasons =
    conclusion === 'not-linearizable' ? findCulprits([...remaining.values()], state) : null
  for (const operation of remaining.values()) {
    const reason = culpritReasons?.get(operation)
    const defaultRemark =
      operation.return === Infinity ? 'had no answer, and need not have happened' : 'not reached'
    steps.push({
      operation,
      position: null,
      isCulprit: reason !== undefined,
      remark: reason ?? defaultRemark,
    })
  }
  return steps
}

/**
 * Finds the operations that real time allows to come next: those that were called before any remaining
 * operation had returned (Wing & Gong 1993, §3).
 */
function findPossibleNext(remaining: readonly HistoryOperation[]): HistoryOperation[] {
  const firstEnd = remaining.reduce((first, operation) => Math.min(first, operation.return), Infinity)
  return remaining.filter((operation) => operation.return !== Infinity && operation.call <= firstEnd)
}

/**
 * Finds the operations that prevent the order from continuing, each with the reason. It prefers operations
 * whose answer contradicts the current state.
 */
function findCulprits(
  remaining: readonly HistoryOperation[],
  state: ReplayedKeyValueState | null,
): Map<HistoryOperation, string> {
  const next = findPossibleNext(remaining)
  const contradicting = next.flatMap((operation) => {
    const reason = state === null ? null : replayOperation(new Map(state), operation)
    return reason === null ? [] : [[operation, reason] as const]
  })
  return new Map(
    contradicting.length > 0 ? contradicting : next.map((operation) => [operation, 'cannot come next']),
  )
}

const byCall = (a: HistoryOperation, b: HistoryOperation): number => a.call - b.call
