import { printToStderr } from '../output/print.ts'
import { ExpiredKeys } from './expired-keys.ts'
import { type NumberedRecord, placeOf, type RecordSource } from './read-records.ts'
import {
  type ImportExportRecord,
  IncompleteExportError,
  InvalidRecordError,
  type TextRecord,
} from './record.ts'

/** Decides which lines of one pass over a file are stored, and counts the others. */
export class RecordFilter {
  readonly #source: RecordSource
  readonly #onInvalid: 'fail' | 'report' | 'skip'
  readonly #expired = new ExpiredKeys()
  #invalidCount = 0
  #validCount = 0
  #hasEarlierLines = false

  constructor(source: RecordSource, onInvalid: 'fail' | 'report' | 'skip') {
    this.#source = source
    this.#onInvalid = onInvalid
  }

  /** Returns the record to store, or null. @throws if the line is invalid, and may not be skipped. */
  take({ line, record }: NumberedRecord): ImportExportRecord | TextRecord | null {
    if (record === null) this.#hasEarlierLines = true
    else if (record instanceof InvalidRecordError) {
      const problem = `${placeOf(this.#source, line)}: ${record.message}`
      // After a failed export, keys are missing, so that is more than one bad line.
      if (this.#onInvalid === 'fail' || record instanceof IncompleteExportError) throw new Error(problem)
      if (this.#onInvalid === 'report') printToStderr(`catenary: skipped ${problem}`)
      this.#invalidCount++
    } else {
      this.#validCount++
      if ('name' in record || !this.#expired.hasExpired(record)) return record
    }
    return null
  }

  /** @throws if no line was valid, unless an import was resumed at its end. */
  requireValidLine(): void {
    if (this.#validCount > 0 || (this.#hasEarlierLines && this.#invalidCount === 0)) return
    throw new Error(`${this.#source.name} has no ${this.#invalidCount > 0 ? 'valid line' : 'records'}`)
  }

  /** Appends the counts of what was skipped to a summary. */
  describe(summary: string): string {
    return [
      summary,
      ...(this.#expired.count > 0 ? [`expired keys skipped: ${this.#expired.count}`] : []),
      ...(this.#invalidCount > 0 ? [`invalid lines skipped: ${this.#invalidCount}`] : []),
    ].join('; ')
  }
}

/** Runs a step that comes before the first write. If it fails, its error says that the store is untouched. */
export async function beforeStoring<Result>(step: () => Promise<Result>): Promise<Result> {
  try {
    return await step()
  } catch (error) {
    if (error instanceof Error && error.name === 'Error') error.message += '\nNothing was stored'
    throw error
  }
}
