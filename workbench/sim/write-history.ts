import { writeFileSync } from 'node:fs'
import type { HistoryEvent, HistoryHeader } from './checker/operations.ts'

/** Writes events as a history that `catenary check` reads. */
export function writeHistoryFile(
  file: string,
  events: readonly HistoryEvent[],
  about: Readonly<Record<string, string | number>>,
  model: HistoryHeader['model'] = 'transactions',
): void {
  const header: HistoryHeader = { format: 'catenary-history', version: 1, model, about }
  writeFileSync(file, `${[header, ...events].map((line) => JSON.stringify(line)).join('\n')}\n`)
}
