import { writeFileSync } from 'node:fs'
import type { HistoryEvent, Operation } from '../../sim/checker/operations.ts'
import type { Verdict } from '../../sim/checker/verdict.ts'
import { renderPage } from '../../sim/verdict-page/render.ts'
import { failedOrUnknownPartitions } from './checker.ts'

/** Returns the calls and answers in the history that belong to these operations. */
export function eventsForOperations(
  events: readonly HistoryEvent[],
  operations: readonly Operation[],
): readonly HistoryEvent[] {
  const ids = new Set(operations.map(({ id }) => id))
  return events.filter(({ op }) => ids.has(op))
}

/** Writes an HTML page with a timeline for each part that was not found to be linearizable. */
export function writeVerdictPage(
  file: string,
  verdict: Verdict,
  { command }: { readonly command: string },
): void {
  const parts = failedOrUnknownPartitions(verdict)
  const operations = parts.reduce((sum, part) => sum + part.operations.length, 0)
  const options = { title: 'Torture', source: command }
  writeFileSync(file, renderPage({ ...verdict, operations, parts }, options))
}
