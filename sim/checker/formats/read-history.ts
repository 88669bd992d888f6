import { excerptForError, HistoryError, type ParsedHistory, splitHistoryLines } from './history.ts'
import { isEdn, isJepsenLog, type NilReadMeaning, readEdn, readJepsenLog } from './jepsen.ts'
import { isNdjson, readNdjson } from './ndjson.ts'

/**
 * Reads a history in any of the formats that docs/CHECKER.md shows, and recognises the format.
 *
 * @param nil - the meaning of a read with the answer `nil` in Jepsen's formats.
 * @throws {HistoryError} the text has none of the formats, or is broken: an answer without its call, an id
 * that is used twice, a field that is missing or of the wrong type.
 *
 * @example
 * const { operations, model, initial } = readHistory(text)
 * const verdict = check(operations, { model, initial })
 */
export function readHistory(text: string, nil: NilReadMeaning = 'absent'): ParsedHistory {
  const whole = text.startsWith('\uFEFF') ? text.slice(1) : text
  const lines = splitHistoryLines(whole)
  const first = lines[0]
  if (first === undefined) throw new HistoryError({ line: 1 }, 'nothing is there')
  if (isNdjson(first.text)) return readNdjson(lines)
  if (isJepsenLog(lines)) return readJepsenLog(lines, nil)
  if (isEdn(first.text)) return readEdn(whole, nil)
  throw new HistoryError(
    { line: first.number },
    `no format that is known begins like this: ${excerptForError(first.text)}`,
  )
}
