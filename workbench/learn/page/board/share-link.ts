/** Encodes a run for a URL: its options, its actions, and the time that it had reached. */
import type { TimedVisitorAction } from './action.ts'
import { decodeBase64UrlJson, encodeBase64UrlJson } from './base64url.ts'
import { type BoardOptions, DEFAULT_BOARD_OPTIONS } from './options.ts'
import {
  isValidationFailure,
  parseBoardOptions,
  parseTimedVisitorActions,
  type ValidationFailure,
  validateRunEndTime,
} from './validate.ts'

/** Everything that is needed to replay a run. A shared link or a scenario text contains it. */
export interface RunRecording {
  readonly options: BoardOptions
  readonly actions: readonly TimedVisitorAction[]
  /** Virtual time that the run had reached. */
  readonly untilMs: number
}

const FORMAT_VERSION = '1'
const LENGTH_MAX = 200_000

/**
 * Encodes a run for a URL, as `1.` followed by base64url of JSON. The JSON has the options that differ from
 * the defaults, one row for each action, and the end time in microseconds. A row holds the microseconds since
 * the previous action, the number of simulator events since then, and the action itself.
 */
export function encodeRunRecordingForUrl({ options, actions, untilMs }: RunRecording): string {
  const changedOptions = Object.fromEntries(
    Object.entries(options).filter(
      ([name, value]) => DEFAULT_BOARD_OPTIONS[name as keyof BoardOptions] !== value,
    ),
  )
  let lastUs = 0
  let lastAfter = 0
  const rows = actions.map(({ atMs, after, action }) => {
    const atUs = Math.round(atMs * 1000)
    const row = [atUs - lastUs, after === undefined ? null : after - lastAfter, action]
    lastUs = atUs
    lastAfter = after ?? lastAfter
    return row
  })
  return `${FORMAT_VERSION}.${encodeBase64UrlJson([changedOptions, rows, Math.round(untilMs * 1000)])}`
}

/** Decodes a link. It accepts any text and never throws. */
export function decodeRunRecordingFromUrl(text: string): RunRecording | ValidationFailure {
  if (text.length > LENGTH_MAX)
    return { error: `This link is ${text.length} characters long; at most ${LENGTH_MAX} are possible.` }
  const [version, base64url = ''] = text.split('.', 2)
  if (version !== FORMAT_VERSION)
    return { error: 'This link is of another version of the page, or was cut: it must begin with “1.”.' }
  const data = decodeBase64UrlJson(base64url)
  if (!Array.isArray(data) || data.length !== 3)
    return { error: 'This link is damaged: a part of it may be missing. Copy it again, whole.' }
  const [changedOptions, rows, untilUs] = data
  return parseRunRecording(
    changedOptions,
    rowsToTimedActions(rows),
    typeof untilUs === 'number' ? untilUs / 1000 : untilUs,
  )
}

/** Checks the content of a link or a scenario after it was parsed. */
export function parseRunRecording(
  changedOptions: unknown,
  givenActions: unknown,
  untilMs: unknown,
): RunRecording | ValidationFailure {
  const options = parseBoardOptions(changedOptions)
  if (isValidationFailure(options)) return { error: `This run cannot be shown: ${options.error}.` }
  const actions = parseTimedVisitorActions(givenActions)
  if (isValidationFailure(actions)) return { error: `This run cannot be shown: ${actions.error}.` }
  const endTimeError = validateRunEndTime(untilMs)
  if (endTimeError !== null) return { error: `This run cannot be shown: ${endTimeError}.` }
  return { options, actions, untilMs: untilMs as number }
}

/**
 * Converts relative times and event counts to absolute ones. Malformed rows are left unchanged, so that the
 * validation can report them.
 */
function rowsToTimedActions(rows: unknown): unknown {
  if (!Array.isArray(rows)) return rows
  let atUs = 0
  let after = 0
  return rows.map((row: unknown) => {
    if (!Array.isArray(row) || typeof row[0] !== 'number') return row
    const [elapsedUs, eventCount, action] = row
    atUs += elapsedUs
    if (eventCount === null) return { atMs: atUs / 1000, action }
    after += Number(eventCount)
    return { atMs: atUs / 1000, after, action }
  })
}
