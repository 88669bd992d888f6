/**
 * Checks the order of the zxids against what clients could observe: real time for writes and syncs, and
 * session order for all operations.
 */
import { isOperationCompleted } from '../event-list.ts'
import { operationLabel } from '../explain/labels.ts'
import type { ZnodeOperation } from './tree-machine.ts'

/** Operations that contradict each other, with the reason. */
export interface ZxidOrderViolation {
  readonly reason: string
  readonly operations: readonly ZnodeOperation[]
}

export const isZnodeWrite = ({ input: { f } }: ZnodeOperation): boolean =>
  f === 'create' || f === 'set' || f === 'remove'
/** The zxid of the answer, or 0 if the operation has no answer. */
export const operationZxid = ({ output }: ZnodeOperation): number => output?.zxid ?? 0
export const isSuccessfulWrite = (operation: ZnodeOperation): boolean =>
  isZnodeWrite(operation) && operation.output !== null && operation.output.error === null

const byCall = (a: ZnodeOperation, b: ZnodeOperation) => a.call - b.call || a.id - b.id

export function findZxidOrderViolation(
  operations: readonly ZnodeOperation[],
  bounds: ZxidLowerBounds,
): ZxidOrderViolation | null {
  const completed = operations.filter(isOperationCompleted)
  return (
    findDuplicateZxid(completed) ??
    findSessionOrderViolation(completed) ??
    findRealTimeViolation(completed, bounds)
  )
}

/**
 * Maps the id of each operation X to the operation with the greatest zxid among those that completed
 * before X was called.
 */
export type ZxidLowerBounds = ReadonlyMap<number, ZnodeOperation>

export function computeZxidLowerBounds(operations: readonly ZnodeOperation[]): ZxidLowerBounds {
  const calls = [...operations].sort(byCall)
  const returns = operations.filter(isOperationCompleted).sort((a, b) => a.return - b.return)
  const bounds = new Map<number, ZnodeOperation>()
  let newestCompleted: ZnodeOperation | null = null
  let next = 0
  for (const operation of calls) {
    for (; next < returns.length; next++) {
      const completed = returns[next]
      if (completed === undefined || completed.return >= operation.call) break
      if (newestCompleted === null || operationZxid(completed) > operationZxid(newestCompleted))
        newestCompleted = completed
    }
    if (newestCompleted !== null) bounds.set(operation.id, newestCompleted)
  }
  return bounds
}

function findDuplicateZxid(completed: readonly ZnodeOperation[]): ZxidOrderViolation | null {
  const writes = new Map<number, ZnodeOperation>()
  for (const write of completed.filter(isSuccessfulWrite)) {
    const other = writes.get(operationZxid(write))
    if (other !== undefined)
      return violation(
        `${describeZnodeOperation(other)} and ${describeZnodeOperation(write)} were given the same zxid ${operationZxid(write)}`,
        other,
        write,
      )
    writes.set(operationZxid(write), write)
  }
  return null
}

function findSessionOrderViolation(completed: readonly ZnodeOperation[]): ZxidOrderViolation | null {
  const newest = new Map<string, ZnodeOperation>()
  for (const operation of [...completed].sort(byCall)) {
    const before = newest.get(operation.process)
    if (before !== undefined && operationZxid(operation) < operationZxid(before))
      return violation(
        `${describeZnodeOperation(operation)} was answered at zxid ${operationZxid(operation)}, although its session had seen zxid ${operationZxid(before)} by ${describeZnodeOperation(before)}`,
        before,
        operation,
      )
    newest.set(operation.process, operation)
  }
  return null
}

/** Checks real-time order: a write or a sync must come after everything that was observed before its call. */
function findRealTimeViolation(
  completed: readonly ZnodeOperation[],
  bounds: ZxidLowerBounds,
): ZxidOrderViolation | null {
  for (const operation of completed) {
    if (!isZnodeWrite(operation) && operation.input.f !== 'sync') continue
    const before = bounds.get(operation.id)
    if (before === undefined) continue
    const isZxidTooLow = isSuccessfulWrite(operation)
      ? operationZxid(operation) <= operationZxid(before)
      : operationZxid(operation) < operationZxid(before)
    if (isZxidTooLow)
      return violation(
        `${describeZnodeOperation(operation)} has zxid ${operationZxid(operation)}, although zxid ${operationZxid(before)} had been seen before it began, by ${describeZnodeOperation(before)}`,
        before,
        operation,
      )
  }
  return null
}

const violation = (reason: string, ...operations: readonly ZnodeOperation[]): ZxidOrderViolation => ({
  reason,
  operations,
})

/** Describes an operation by its input, its session, and the times of its call and return. */
export const describeZnodeOperation = (operation: ZnodeOperation): string =>
  `${operationLabel(operation).split(' → ')[0]} (session ${operation.process}, ${operation.call} to ${operation.return})`
