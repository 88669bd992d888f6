/**
 * Checks a history of znodes: writes are linearizable, and reads are ordered within each session (ZooKeeper
 * §2.3). Every answer has a zxid, so the order is known. The check compares that order with real time and
 * with the sessions (order.ts), and replays the writes on a model tree. Only the positions of writes with an
 * unknown outcome need a search.
 */
import { indexHistory } from '../event-list.ts'
import type { SearchBudget } from '../limits.ts'
import type { HistoryPart } from '../models/model.ts'
import type { HistoryOperation } from '../operations.ts'
import { type LinearizationSearchResult, searchLinearization } from '../search.ts'
import { type HistoryPartVerdict, WHOLE_HISTORY_NAME } from '../verdict.ts'
import {
  computeZxidLowerBounds,
  describeZnodeOperation,
  findZxidOrderViolation,
  isSuccessfulWrite,
  isZnodeWrite,
  operationZxid,
  type ZxidLowerBounds,
  type ZxidOrderViolation,
} from './order.ts'
import { parentZnodePath } from './tree.ts'
import { type ZnodeOperation, ZnodeTreeStateMachine } from './tree-machine.ts'

/** @param partition - whether to check the subtrees below the root separately, which is faster. */
export function checkZnodeHistory(
  history: readonly HistoryOperation[],
  partition: boolean,
  budget: SearchBudget,
): readonly HistoryPartVerdict[] {
  const operations = history as readonly ZnodeOperation[]
  const bounds = computeZxidLowerBounds(operations)
  const violation = findZxidOrderViolation(operations, bounds)
  if (violation !== null) return [violationVerdict(operations, violation)]
  const parts = partition ? splitBySubtree(operations) : [{ name: WHOLE_HISTORY_NAME, operations }]
  return parts.map((part) =>
    checkTree(part.name, part.operations as readonly ZnodeOperation[], bounds, budget),
  )
}

/**
 * Splits a history by the subtrees below the root, so that each can be checked separately. That is not
 * possible if an operation counts or lists the root's children.
 */
function splitBySubtree(operations: readonly ZnodeOperation[]): readonly HistoryPart[] {
  const usesRootChildren = operations.some(
    ({ input }) =>
      (input.f === 'children' && input.path === '/') ||
      (input.f === 'create' && input.sequential === true && parentZnodePath(input.path) === '/'),
  )
  if (usesRootChildren || operations.length === 0) return [{ name: WHOLE_HISTORY_NAME, operations }]
  const parts = new Map<string, ZnodeOperation[]>()
  for (const operation of operations) {
    const { input } = operation
    const name = 'path' in input ? `/${input.path.split('/')[1] ?? ''}` : '/'
    const part = parts.get(name) ?? []
    parts.set(name, part)
    part.push(operation)
  }
  return [...parts]
    .map(([name, own]) => ({ name, operations: own }))
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}

function checkTree(
  name: string,
  operations: readonly ZnodeOperation[],
  bounds: ZxidLowerBounds,
  budget: SearchBudget,
): HistoryPartVerdict {
  const indexedHistory = indexHistory(inZxidOrder(operations, bounds))
  const ordered = indexedHistory.operations as readonly ZnodeOperation[]
  const machine = new ZnodeTreeStateMachine(ordered)
  const result = searchLinearization(indexedHistory, machine, budget, name)
  const explanation =
    result.conclusion === 'not-linearizable' ? explain(operations, ordered, machine, result) : null
  return {
    name,
    conclusion: result.conclusion,
    reason: result.limit ?? explanation?.reason ?? null,
    operations,
    longestPrefix: result.path.map((index) => ordered[index]?.id ?? -1),
    stateAfter: machine.describe(result.stateAfter),
    smallest: explanation?.operations ?? null,
    configurationsVisited: result.configurations,
  }
}

/**
 * Rewrites the times of the history, so that they follow the order of the zxids. An answered operation
 * happens exactly at its zxid. A write with an unknown outcome may never happen, or may happen after the
 * greatest zxid that any client had seen before its call.
 */
function inZxidOrder(
  operations: readonly ZnodeOperation[],
  bounds: ZxidLowerBounds,
): readonly ZnodeOperation[] {
  const answered = operations
    .filter(({ output }) => output !== null)
    .sort(
      (a, b) =>
        operationZxid(a) - operationZxid(b) ||
        Number(isSuccessfulWrite(b)) - Number(isSuccessfulWrite(a)) ||
        a.call - b.call,
    )
  // The i-th answered operation lasts from 2i to 2i + 1. A write with an unknown outcome is called in the
  // gap before the first answered operation whose zxid is above the write's lower bound.
  const retimed = answered.map((operation, i) => ({ ...operation, call: 2 * i, return: 2 * i + 1 }))
  const unknownWrites = operations
    .filter((operation) => operation.output === null && isZnodeWrite(operation))
    .map((operation) => {
      const bound = bounds.get(operation.id)
      const first = bound === undefined ? 0 : countUpTo(answered, operationZxid(bound))
      return { ...operation, call: 2 * first - 0.5, return: Number.POSITIVE_INFINITY }
    })
  return [...retimed, ...unknownWrites]
}

/** Counts the operations with this zxid or a smaller one. `answered` must be sorted by zxid. */
function countUpTo(answered: readonly ZnodeOperation[], zxid: number): number {
  let low = 0
  let high = answered.length
  while (low < high) {
    const middle = (low + high) >>> 1
    const operation = answered[middle]
    if (operation !== undefined && operationZxid(operation) <= zxid) low = middle + 1
    else high = middle
  }
  return low
}

/**
 * Explains a failure: finds the first answer that contradicts the znode tree as it was at that answer's zxid,
 * and the writes that produced that tree.
 */
function explain(
  operations: readonly ZnodeOperation[],
  ordered: readonly ZnodeOperation[],
  machine: ZnodeTreeStateMachine,
  result: LinearizationSearchResult,
): ZxidOrderViolation {
  const taken = new Set(result.path)
  const unexplained = ordered.find((_, index) => !taken.has(index))
  const original = operations.find(({ id }) => id === unexplained?.id)
  if (unexplained === undefined || original === undefined)
    return { reason: 'no order explains them', operations }
  const { errors, answer } = machine.outcome(result.stateAfter, unexplained)
  const expected = errors.length > 0 ? errors.join(' or ') : describeAnswer(answer)
  const reported = unexplained.output?.error ?? describeAnswer(unexplained.output ?? {})
  const related = operations.filter(
    (operation) => operation === original || mayAffect(operation, unexplained),
  )
  return {
    reason: `${describeZnodeOperation(original)} was answered ${reported} at zxid ${operationZxid(unexplained)}, where the tree says ${expected}`,
    operations: related,
  }
}

function describeAnswer(answer: object): string {
  const reported = Object.entries(answer).filter(([name]) => name !== 'zxid' && name !== 'error')
  if (reported.length === 0) return 'that it worked'
  return reported.map(([name, value]) => `${name} ${JSON.stringify(value)}`).join(', ')
}

/**
 * Whether the answer of `affected` may depend on the write `operation`. The write must not come after
 * `affected`, and must concern the same znode, its parent or a child.
 */
function mayAffect(operation: ZnodeOperation, affected: ZnodeOperation): boolean {
  if (!isZnodeWrite(operation) || !('path' in operation.input) || !('path' in affected.input)) return false
  if (
    operation.output !== null &&
    (operation.output.error !== null || operationZxid(operation) > operationZxid(affected))
  )
    return false
  const path = operation.output?.path ?? operation.input.path
  const other = affected.input.path
  return path === other || parentZnodePath(path) === other || path === parentZnodePath(other)
}

function violationVerdict(
  operations: readonly ZnodeOperation[],
  violation: ZxidOrderViolation,
): HistoryPartVerdict {
  const ids = new Set(violation.operations.map(({ id }) => id))
  const firstZxid = Math.min(...violation.operations.map(operationZxid))
  const before = operations
    .filter(
      (operation) =>
        operation.output !== null && !ids.has(operation.id) && operationZxid(operation) < firstZxid,
    )
    .sort((a, b) => operationZxid(a) - operationZxid(b))
  return {
    name: WHOLE_HISTORY_NAME,
    conclusion: 'not-linearizable',
    reason: violation.reason,
    operations,
    longestPrefix: before.map(({ id }) => id),
    stateAfter: `everything before zxid ${firstZxid}`,
    smallest: violation.operations,
    configurationsVisited: 0,
  }
}
