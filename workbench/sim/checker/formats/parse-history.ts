import { HistoryError, type ParsedHistory, splitHistoryLines, truncateForErrorMessage } from './history.ts'
import { isEdn, isJepsenLog, type JepsenNilReadMeaning, parseEdnHistory, parseJepsenLog } from './jepsen.ts'
import { isNdjson, parseNdjsonHistory } from './ndjson.ts'

/**
 * Detects the format of a history and reads it. docs/learning/CHECKER.md shows the formats.
 *
 * @param nil - the meaning of a read with the answer `nil` in Jepsen's formats.
 * @throws {HistoryError} the text has none of the formats, or is broken: an answer without its call, an id
 * that is used twice, a field that is missing or of the wrong type.
 *
 * @example
 * const { operations, model, initial } = parseHistoryInAnyFormat(text)
 * const verdict = checkLinearizability(operations, { model, initial })
 */
export function parseHistoryInAnyFormat(text: string, nil: JepsenNilReadMeaning = 'absent'): ParsedHistory {
  const plainText = text.replace(/^\uFEFF/, '').replace(/\r\n?/g, '\n')
  const lines = splitHistoryLines(plainText)
  const first = lines[0]
  if (first === undefined) throw new HistoryError({ line: 1 }, 'the history is empty')
  if (isNdjson(first.text)) return parseNdjsonHistory(lines)
  if (isJepsenLog(lines)) return parseJepsenLog(lines, nil)
  if (isEdn(first.text)) return parseEdnHistory(plainText, nil)
  throw new HistoryError(
    { line: first.number },
    `no known format begins like this: ${truncateForErrorMessage(first.text)}`,
  )
}
