import type { CheckerModelName, HistoryOperation } from '../operations.ts'

type HistoryFormat = 'catenary' | 'jepsen' | 'edn'

/** A history that was parsed from a file, ready for `checkLinearizability`. */
export interface ParsedHistory {
  readonly format: HistoryFormat
  readonly model: CheckerModelName
  /** The value before the first operation, or null for none. */
  readonly initial: string | null
  /** The operations. Failed ones are left out, because they did not happen. */
  readonly operations: readonly HistoryOperation[]
  /** The origin of the history, as the file describes it. */
  readonly about: Readonly<Record<string, string | number>>
  /**
   * Whether the file ends in the middle of a line, because the recording stopped early. That line is ignored.
   */
  readonly isTruncated: boolean
  /**
   * The number of reads that returned `nil`, and whether `nil` was taken to mean "no value" or "result
   * unknown". Null if there are no such reads, or if `nil` has only one meaning in the file's format.
   */
  readonly nilReads: { readonly count: number; readonly taken: 'absent' | 'unknown' } | null
}

/**
 * The file is not a valid history. The message names the line, counted from 1, and the field if there is one.
 */
export class HistoryError extends Error {
  readonly line: number
  readonly field: string | null

  constructor(where: { readonly line: number; readonly field?: string }, what: string) {
    const { line, field = null } = where
    super(`line ${line}${field === null ? '' : `, ${field}`}: ${what}`)
    this.name = 'HistoryError'
    this.line = line
    this.field = field
  }
}

/** A line that is not empty. */
export interface HistoryLine {
  readonly number: number
  readonly text: string
  /** The line is the last one of the file and has no line end. */
  readonly isUnfinished: boolean
}

export function splitHistoryLines(text: string): readonly HistoryLine[] {
  const raw = text.split('\n')
  return raw
    .map((line, i) => ({ number: i + 1, text: line, isUnfinished: i === raw.length - 1 }))
    .filter((line) => line.text.trim() !== '')
}

const QUOTE_LENGTH_MAX = 60
const ELLIPSIS = '...'

/** Shortens a piece of the history file, so that an error message can quote it. */
export function truncateForErrorMessage(text: string): string {
  const shown =
    text.length > QUOTE_LENGTH_MAX ? `${text.slice(0, QUOTE_LENGTH_MAX - ELLIPSIS.length)}${ELLIPSIS}` : text
  return JSON.stringify(shown)
}
