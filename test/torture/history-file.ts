import { writeFileSync } from 'node:fs'
import type { HistoryEvent, HistoryOperation } from '../../sim/checker/operations.ts'
import type { LinearizabilityVerdict } from '../../sim/checker/verdict.ts'
import { renderVerdictPage } from '../../sim/verdict-page/render.ts'
import { failedOrUnknownPartitions } from './checker.ts'

/** Returns the calls and answers in the history that belong to these operations. */
export function eventsForOperations(
  events: readonly HistoryEvent[],
  operations: readonly HistoryOperation[],
): readonly HistoryEvent[] {
  const ids = new Set(operations.map(({ id }) => id))
  return events.filter(({ op }) => ids.has(op))
}

/** Writes an HTML page with a timeline for each part that was not found to be linearizable. */
export function writeVerdictPage(
  file: string,
  verdict: LinearizabilityVerdict,
  { command }: { readonly command: string },
): void {
  const parts = failedOrUnknownPartitions(verdict)
  const operations = parts.reduce((sum, part) => sum + part.operations.length, 0)
  const options = { title: 'Torture', source: command }
  writeFileSync(file, renderVerdictPage({ ...verdict, operations, parts }, options))
}
