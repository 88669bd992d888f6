import { formatCount } from '../../runtime/number-text.ts'
import { operationLabel } from '../../workbench/sim/checker/explain/labels.ts'
import { truncateLongWords } from '../../workbench/sim/checker/explain/text.ts'
import type { ParsedHistory } from '../../workbench/sim/checker/formats/history.ts'
import type { CheckerModelName, HistoryOperation } from '../../workbench/sim/checker/operations.ts'
import {
  type HistoryPartVerdict,
  type LinearizabilityVerdict,
  SKIPPED_PART_REASON,
  WHOLE_HISTORY_NAME,
  wasPartSkipped,
} from '../../workbench/sim/checker/verdict.ts'

/**
 * A history is checked in independent parts. If some parts were not found linearizable, at most this many of
 * them are printed in detail.
 */
const PARTS_MAX = 5
/** The maximum number of operations that are printed for one part of a history. */
const OPERATIONS_MAX = 40
const STATE_CHARS_MAX = 300

const CONCLUSIONS = {
  linearizable: 'linearizable',
  'not-linearizable': 'NOT linearizable',
  unknown: 'unknown',
} as const

/** Formats the result of a check for the terminal. */
export function formatVerdictLines(
  name: string,
  verdict: LinearizabilityVerdict,
  nilReads: ParsedHistory['nilReads'],
  seconds: number,
): readonly string[] {
  const { conclusion, model, operations, parts } = verdict
  const size = `${model}, ${formatCount(operations, 'operation')} in ${formatCount(parts.length, 'part')}, ${seconds.toFixed(2)} s`
  const skippedCount = parts.filter(wasPartSkipped).length
  const failedOrUnknown = parts.filter((part) => part.conclusion !== 'linearizable' && !wasPartSkipped(part))
  const violationsFirst = [...failedOrUnknown].sort((a, b) => Number(isViolation(b)) - Number(isViolation(a)))
  const lines = [`${name}: ${CONCLUSIONS[conclusion]} (${size})`]
  if (nilReads !== null) lines.push(`  ${describeNilReads(nilReads)}`)
  for (const part of violationsFirst.slice(0, PARTS_MAX))
    lines.push(
      '',
      truncateLongWords(`  ${formatPartName(part, model)}: ${part.reason ?? CONCLUSIONS[part.conclusion]}`),
      ...formatPartDetails(part),
    )
  if (failedOrUnknown.length > PARTS_MAX)
    lines.push('', `  and ${failedOrUnknown.length - PARTS_MAX} more like these`)
  if (skippedCount > 0) lines.push('', `  ${formatCount(skippedCount, 'other part')}: ${SKIPPED_PART_REASON}`)
  return lines
}

export function verdictToJson(
  file: string,
  verdict: LinearizabilityVerdict,
  nilReads: ParsedHistory['nilReads'],
  seconds: number,
): Record<string, unknown> {
  return {
    file,
    conclusion: verdict.conclusion,
    model: verdict.model,
    operations: verdict.operations,
    seconds: Math.round(seconds * 1000) / 1000,
    ...(nilReads === null ? {} : { nilReads }),
    parts: verdict.parts.map((part) => ({ ...part, operations: part.operations.length })),
  }
}

function describeNilReads({ count, taken }: NonNullable<ParsedHistory['nilReads']>): string {
  const otherMeaning = taken === 'absent' ? 'unknown' : 'absent'
  const meaningText = taken === 'absent' ? 'the key was absent' : 'the value is unknown'
  return `${formatCount(count, 'read')} returned nil, taken to mean that ${meaningText}; see --nil ${otherMeaning}`
}

const isViolation = ({ conclusion }: HistoryPartVerdict) => conclusion === 'not-linearizable'

function formatPartDetails(part: HistoryPartVerdict): readonly string[] {
  const explained = `the longest order found has ${part.longestPrefix.length} of ${formatCount(part.operations.length, 'operation')}`
  const state = truncateLongWords(part.stateAfter)
  const shortened = state.length > STATE_CHARS_MAX ? `${state.slice(0, STATE_CHARS_MAX)}…` : state
  const lines = [`  ${explained}; after it: ${shortened}`]
  // This is the smallest set of operations that the checker has found to be not linearizable by itself.
  const { smallest } = part
  if (smallest === null) return lines
  const shown = smallest.slice(0, OPERATIONS_MAX)
  lines.push(
    `  ${formatCount(smallest.length, 'operation')} alone that cannot be explained:`,
    ...formatOperationTable(shown),
  )
  if (smallest.length > shown.length) lines.push(`    … and ${smallest.length - shown.length} more`)
  return lines
}

function formatPartName({ name }: HistoryPartVerdict, model: CheckerModelName): string {
  if (name === WHOLE_HISTORY_NAME) return 'all together'
  return `${model === 'znodes' ? 'below' : 'key'} ${JSON.stringify(name)}`
}

function formatOperationTable(operations: readonly HistoryOperation[]): readonly string[] {
  const rows = operations.map((operation) => ({
    from: formatTime(operation.call),
    to: operation.return === Number.POSITIVE_INFINITY ? 'open' : formatTime(operation.return),
    who: operation.process,
    label: operationLabel(operation),
  }))
  const table = [{ from: 'from', to: 'to', who: 'who', label: '' }, ...rows]
  const width = (column: 'from' | 'to' | 'who') => Math.max(...table.map((row) => row[column].length))
  return table.map(({ from, to, who, label }) => {
    const cells = [from.padStart(width('from')), to.padStart(width('to')), who.padEnd(width('who')), label]
    return `    ${cells.join('  ')}`.trimEnd()
  })
}

const formatTime = (value: number) => String(Math.round(value * 1000) / 1000)
