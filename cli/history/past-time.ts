import { CLOCK_OFFSET_MS_MAX } from '../../protocol/health.ts'
import { parseInstantMs } from '../options/parse-instant.ts'
import { parseDurationMs, UsageError } from '../options/parse-values.ts'

/** Reads the value of an option that is a time with its zone, or a time ago, in milliseconds since 1970. */
export function parsePastTime(text: string, option: string): number {
  if (/^[\d.]+[a-z]+$/.test(text)) return Date.now() - parseDurationMs(text, option)
  const wallMs = parseInstantMs(text)
  if (wallMs === null)
    throw new UsageError(
      `${option} ${JSON.stringify(text)}: use a time with its zone, such as 2027-01-04T09:30:00Z, or 10m for ten minutes ago`,
    )
  if (wallMs > Date.now() + CLOCK_OFFSET_MS_MAX) throw new UsageError(`${option} ${text} is in the future`)
  return wallMs
}
