/** Chooses the operations of a history that a page has room for, and spaces them for the chart. */
import { operationLabel } from '../checker/explain/labels.ts'
import { escapeUnprintable, truncateText } from '../checker/explain/text.ts'
import { CHARACTER_WIDTH_PX, type ChartOperation } from './history-chart.ts'
import type { ExplanationStep } from './steps.ts'

const STEPS_MAX = 40
const LABEL_LENGTH_MAX = 48
/** Minimum distance between two events, in pixels. */
const EVENT_GAP_PX_MIN = 12

/**
 * Selects the operations to display: the culprits, which cause the failure, and the operations nearest in
 * time to the last culprit. If there is no culprit, it selects the operations nearest to the end of the order
 * that the checker found.
 */
export function selectExcerpt(steps: readonly ExplanationStep[]): readonly ExplanationStep[] {
  const focus =
    steps.findLast(({ isCulprit }) => isCulprit) ?? steps.findLast(({ position }) => position !== null)
  const focusTime = focus?.operation.call ?? 0
  const distance = ({ operation: { call, return: end } }: ExplanationStep) =>
    Math.max(0, call - focusTime, focusTime - (end === Infinity ? call : end))
  const ranked = steps.toSorted(
    (a, b) => Number(b.isCulprit) - Number(a.isCulprit) || distance(a) - distance(b),
  )
  const kept = new Set(ranked.slice(0, STEPS_MAX))
  return steps.filter((step) => kept.has(step))
}

/**
 * Gives each event (a call or an answer) an x coordinate in pixels. It shows only the order of events, not
 * their times, because only the order matters for linearizability. A call is moved right until it no longer
 * overlaps the previous label of its client.
 */
export function layOutOperations(steps: readonly ExplanationStep[]): {
  operations: ChartOperation[]
  width: number
} {
  const events = steps.flatMap((step) => [
    { step, time: step.operation.call, isCall: true },
    { step, time: step.operation.return, isCall: false },
  ])
  // At equal times, sort a call before an answer, because the checker treats the two operations as
  // overlapping.
  const inOrder = events
    .filter(({ time }) => time !== Infinity)
    .sort((a, b) => a.time - b.time || Number(b.isCall) - Number(a.isCall))
  const bars = new Map<ExplanationStep, ChartOperation>()
  const labelEnds = new Map<string, number>()
  let x = -EVENT_GAP_PX_MIN
  for (const { step } of inOrder) {
    const { operation, position } = step
    const begun = bars.get(step)
    x += EVENT_GAP_PX_MIN
    if (begun !== undefined) {
      bars.set(step, { ...begun, to: x })
      continue
    }
    const client = truncateText(escapeUnprintable(operation.process), LABEL_LENGTH_MAX)
    const label = truncateText(operationLabel(operation), LABEL_LENGTH_MAX)
    const text = position === null ? label : `${position}. ${label}`
    x = Math.max(x, labelEnds.get(client) ?? 0)
    labelEnds.set(client, x + text.length * CHARACTER_WIDTH_PX + EVENT_GAP_PX_MIN)
    bars.set(step, { id: operation.id, client, text, from: x, to: null })
  }
  return { operations: [...bars.values()], width: Math.max(x, ...labelEnds.values()) }
}
