/** Parses the values of command-line arguments. */
import { readFileSync } from 'node:fs'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { type ConsistencyOption, StoreError } from '../../client/index.ts'
import { MILLIS_MAX } from '../../protocol/limits.ts'
import { decodeUserText } from '../../protocol/user-text.ts'

/** An invalid command line. The exit status is 2, and the message says how to correct it. */
export class UsageError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'UsageError'
  }
}

/**
 * Returns the message of an error that a wrong command line has caused, and null for any other error. An
 * argument that a client library refuses counts too, because it came from the command line.
 */
export function usageErrorMessage(error: unknown): string | null {
  const isUsage =
    error instanceof UsageError ||
    (error instanceof StoreError && error.code === 'BAD_ARGUMENT') ||
    isCoordinatorError(error, 'BAD_ARGUMENTS')
  return isUsage && error instanceof Error ? error.message : null
}

const MS_PER_UNIT: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
}

/** Reads `500ms`, `10s` or `1.5h` as milliseconds. A unit is required. */
export function parseDurationMs(text: string, option: string): number {
  const match = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(text)
  const ms = Number(match?.[1]) * (MS_PER_UNIT[match?.[2] ?? ''] ?? Number.NaN)
  if (ms > 0 && ms <= MILLIS_MAX) return ms
  throw new UsageError(
    `${option} ${JSON.stringify(text)}: use a number above 0 and a unit, such as 500ms, 10s, 5m, 2h or 7d`,
  )
}

/** Reads a whole number of at least `min`. */
export function parseWholeNumber(text: string, option: string, min = Number.MIN_SAFE_INTEGER): number {
  const number = /^[+-]?\d+$/.test(text) ? Number(text) : Number.NaN
  if (Number.isSafeInteger(number) && number >= min) return number
  const lowerBound = min === Number.MIN_SAFE_INTEGER ? '' : ` from ${min} on`
  throw new UsageError(`${option} ${JSON.stringify(text)}: use a whole number${lowerBound}`)
}

/** Reads `strong`, `eventual`, `age:MS` or `versions:N` (CRAQ §2.4). */
export function parseConsistencyOption(text: string): ConsistencyOption {
  if (text === 'strong' || text === 'eventual') return text
  const match = /^(age|versions):(\d+)$/.exec(text)
  const bound = Number(match?.[2])
  if (match?.[1] === 'age' && bound > 0) return { maxAgeMs: bound }
  if (match?.[1] === 'versions' && Number.isSafeInteger(bound)) return { maxVersions: bound }
  throw new UsageError(
    `--consistency ${JSON.stringify(text)}: use strong, eventual, age:MILLISECONDS or versions:COUNT`,
  )
}

/**
 * Reads the file that an option names, as UTF-8.
 * @throws {UsageError} if it cannot be read.
 */
export function readFileNamedByOption(option: string, path: string): string {
  try {
    return decodeUserText(readFileSync(path))
  } catch (error) {
    throw new UsageError(`${option} ${path} cannot be read: ${(error as Error).message}`)
  }
}
