import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { HistoryEvent, HistoryOperation } from '../../workbench/sim/checker/operations.ts'
import type { LinearizabilityVerdict } from '../../workbench/sim/checker/verdict.ts'
import { renderVerdictPage } from '../../workbench/sim/verdict-page/render.ts'
import { writeHistoryFile } from '../../workbench/sim/write-history.ts'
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

/** Writes the history of each part that was not found to be linearizable, and a page that shows them. */
export function writeDoubtfulParts(
  out: string,
  events: readonly HistoryEvent[],
  verdict: LinearizabilityVerdict,
  { seed, command }: { readonly seed: number; readonly command: string },
): void {
  const parts = failedOrUnknownPartitions(verdict)
  for (const [i, { operations }] of parts.entries())
    writeHistoryFile(join(out, `part-${i + 1}.ndjson`), eventsForOperations(events, operations), {
      seed,
      command,
    })
  if (parts.length > 0) writeVerdictPage(join(out, 'page.html'), verdict, { command })
}
