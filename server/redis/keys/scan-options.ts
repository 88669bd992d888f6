/** Reads the arguments of SCAN. */
import { parseIntegerArgument } from '../resp/numbers.ts'
import { ReplyError, throwSyntaxError } from '../resp/reply-error.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'
import { readGlobPatternArgument } from './glob.ts'

const DEFAULT_COUNT = 10

interface ScanOptions {
  /** The pattern of MATCH, or null without that option. */
  readonly pattern: string | null
  readonly count: number
  /** The type name of TYPE in lower case, or null without that option. */
  readonly type: string | null
}

/**
 * Reads the options, which follow the command's name and the cursor.
 * @throws {ReplyError} an option is unknown, or its value is missing or invalid.
 */
export function readScanOptions(args: RespRequestArguments): ScanOptions {
  let pattern: string | null = null
  let count = DEFAULT_COUNT
  let type: string | null = null
  for (let i = 2; i < args.count; i += 2) {
    const option = args.upper(i)
    if (i + 1 >= args.count) throwSyntaxError()
    if (option === 'COUNT') {
      count = parseIntegerArgument(args, i + 1)
      if (count < 1) throwSyntaxError()
    } else if (option === 'MATCH') pattern = readGlobPatternArgument(args, i + 1)
    else if (option === 'TYPE') type = args.lower(i + 1)
    else throwSyntaxError()
  }
  return { pattern, count, type }
}

/** @throws {ReplyError} the cursor is not an unsigned 64-bit integer. */
export function readScanCursor(args: RespRequestArguments): string {
  const cursor = args.text(1)
  if (!/^\d{1,20}$/.test(cursor) || BigInt(cursor) >= 2n ** 64n) throw new ReplyError('ERR invalid cursor')
  return cursor
}
