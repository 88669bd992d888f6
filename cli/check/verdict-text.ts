import { operationLabel } from '../../workbench/sim/checker/explain/labels.ts'
import { truncateLongWords } from '../../workbench/sim/checker/explain/text.ts'
import type { ParsedHistory } from '../../workbench/sim/checker/formats/history.ts'
import type { CheckerModelName, HistoryOperation } from '../../workbench/sim/checker/operations.ts'
import {
  type HistoryPartitionVerdict,
  type LinearizabilityVerdict,
  SKIPPED_PARTITION_REASON,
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
  const notChecked = parts.filter(({ reason }) => reason === SKIPPED_PARTITION_REASON).length
  const troubled = parts.filter(
    (part) => part.conclusion !== 'linearizable' && part.reason !== SKIPPED_PARTITION_REASON,
  )
  const wrongFirst = [...troubled].sort((a, b) => rank(a) - rank(b))
  const lines = [`${name}: ${CONCLUSIONS[conclusion]} (${size})`]
  if (nilReads !== null) lines.push(`  ${describeNilReads(nilReads)}`)
  for (const part of wrongFirst.slice(0, PARTS_MAX))
    lines.push(
      '',
      truncateLongWords(`  ${shownName(part, model)}: ${part.reason ?? CONCLUSIONS[part.conclusion]}`),
      ...partLines(part),
    )
  if (troubled.length > PARTS_MAX) lines.push('', `  and ${troubled.length - PARTS_MAX} more like these`)
  if (notChecked > 0)
    lines.push('', `  ${formatCount(notChecked, 'other part')}: ${SKIPPED_PARTITION_REASON}`)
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
  const other = taken === 'absent' ? 'unknown' : 'absent'
  const means = taken === 'absent' ? 'the key was absent' : 'the value is unknown'
  return `${formatCount(count, 'read')} returned nil, taken to mean that ${means}; see --nil ${other}`
}

const rank = ({ conclusion }: HistoryPartitionVerdict) => (conclusion === 'not-linearizable' ? 0 : 1)

function partLines(part: HistoryPartitionVerdict): readonly string[] {
  const lines = []
  const explained = `the longest order found has ${part.longestPrefix.length} of ${formatCount(part.operations.length, 'operation')}`
  const state = truncateLongWords(part.stateAfter)
  const shortened = state.length > STATE_CHARS_MAX ? `${state.slice(0, STATE_CHARS_MAX)}…` : state
  lines.push(`  ${explained}; after it: ${shortened}`)
  const { smallest } = part
  if (smallest === null) return lines
  const shown = smallest.slice(0, OPERATIONS_MAX)
  lines.push(
    `  ${formatCount(smallest.length, 'operation')} alone that cannot be explained:`,
    ...operationLines(shown),
  )
  if (smallest.length > shown.length) lines.push(`    … and ${smallest.length - shown.length} more`)
  return lines
}

function shownName({ name }: HistoryPartitionVerdict, model: CheckerModelName): string {
  if (name === 'all') return 'all together'
  return `${model === 'znodes' ? 'below' : 'key'} ${JSON.stringify(name)}`
}

function operationLines(operations: readonly HistoryOperation[]): readonly string[] {
  const rows = operations.map((operation) => [
    time(operation.call),
    operation.return === Number.POSITIVE_INFINITY ? 'open' : time(operation.return),
    operation.process,
    operationLabel(operation),
  ])
  const table = [['from', 'to', 'who', ''], ...rows]
  const widths = [0, 1, 2].map((column) => Math.max(...table.map((row) => row[column]?.length ?? 0)))
  return table.map(([from = '', to = '', who = '', what = '']) => {
    const cells = [
      from.padStart(widths[0] ?? 0),
      to.padStart(widths[1] ?? 0),
      who.padEnd(widths[2] ?? 0),
      what,
    ]
    return `    ${cells.join('  ')}`.trimEnd()
  })
}

const time = (value: number) => String(Math.round(value * 1000) / 1000)
const formatCount = (count: number, what: string) => `${count} ${what}${count === 1 ? '' : 's'}`
