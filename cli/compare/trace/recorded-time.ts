/** Parses the times in a trace's table. */
import type { RecordedTime } from './trace-entry.ts'

export const TIME_RULE = 'write seconds such as 12.5, a Unix time, or a date such as 2027-01-31T12:00:00.25Z'

const MS_PER_UNIT: Readonly<Record<string, number>> = { s: 1000, ms: 1, us: 1e-3, ns: 1e-6 }
/** A Unix time of these decades is at least this large in each unit. As seconds, it would be millennia away. */
const UNIX_TIME_MIN = [
  { unit: 'ns', min: 1e17 },
  { unit: 'us', min: 1e14 },
  { unit: 'ms', min: 1e11 },
]
/** A spreadsheet shortens a large number to `1.8E+09`, so only a small one may have an exponent. */
const NUMBER = /^\d+(?:[.,]\d+)?(?:e-\d+|e\+0?[0-4])?$/i
const DATE = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d)(?:[.,](\d+))? ?(Z|UTC|[+-]\d\d:?\d\d)?$/i

/**
 * Returns null if the text is no time. A date without a zone counts as UTC.
 *
 * @param unit - the unit of a number. Default: seconds, unless it is a Unix time in a smaller unit.
 */
export function parseRecordedTime(text: string, unit?: string): RecordedTime | null {
  if (NUMBER.test(text)) {
    const value = Number(text.replace(',', '.'))
    const actualUnit = unit ?? UNIX_TIME_MIN.find(({ min }) => value >= min)?.unit ?? 's'
    const recordedMs = value * (MS_PER_UNIT[actualUnit] ?? Number.NaN)
    return { recordedMs, isWholeSecond: Number.isInteger(recordedMs / 1000) }
  }
  const [, day, time, fraction = '0', zone = 'Z'] = DATE.exec(text) ?? []
  const secondMs = Date.parse(`${day}T${time}${zone.toUpperCase().replace('UTC', 'Z')}`)
  if (day === undefined || Number.isNaN(secondMs)) return null
  return { recordedMs: secondMs + 1000 * Number(`0.${fraction}`), isWholeSecond: Number(fraction) === 0 }
}
