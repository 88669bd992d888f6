import { closeSync, openSync, writeFileSync } from 'node:fs'
import type { HistoryEvent, HistoryHeader } from './checker/operations.ts'

/** Writes events as a history file of any size. `catenary check` reads up to half a gigabyte. */
export function writeHistoryFile(file: string, ...history: Parameters<typeof historyLines>): void {
  const descriptor = openSync(file, 'w')
  try {
    for (const line of historyLines(...history)) writeFileSync(descriptor, line)
  } finally {
    closeSync(descriptor)
  }
}

/** Returns the text that `writeHistoryFile` writes. */
export const formatHistoryFile = (...history: Parameters<typeof historyLines>): string =>
  [...historyLines(...history)].join('')

/**
 * Yields a header and the events, each as one line of JSON.
 *
 * @param about - the origin of the history, such as its seed. It is only displayed.
 */
function* historyLines(
  events: readonly HistoryEvent[],
  about: Readonly<Record<string, string | number>>,
  model: HistoryHeader['model'] = 'transactions',
): Generator<string> {
  const header: HistoryHeader = { format: 'catenary-history', version: 1, model, about }
  for (const line of [header, ...events]) yield `${JSON.stringify(line)}\n`
}
