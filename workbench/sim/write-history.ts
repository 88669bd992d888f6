import { writeFileSync } from 'node:fs'
import type { HistoryEvent, HistoryHeader } from './checker/operations.ts'

/** Writes events as a history that `catenary check` reads. */
export function writeHistoryFile(file: string, ...history: Parameters<typeof formatHistoryFile>): void {
  writeFileSync(file, formatHistoryFile(...history))
}

/**
 * Returns the text of a history file: a header and the events, each as one line of JSON.
 *
 * @param about - the origin of the history, such as its seed. It is only displayed.
 */
export function formatHistoryFile(
  events: readonly HistoryEvent[],
  about: Readonly<Record<string, string | number>>,
  model: HistoryHeader['model'] = 'transactions',
): string {
  const header: HistoryHeader = { format: 'catenary-history', version: 1, model, about }
  return `${[header, ...events].map((line) => JSON.stringify(line)).join('\n')}\n`
}
