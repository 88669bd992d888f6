/** Options of SET: its condition, and the time at which the value expires. */
import type { Expiry, WriteCondition } from '../../../protocol/commands.ts'
import { asMillis } from '../../../protocol/ids.ts'
import { MILLIS_MAX } from '../../../protocol/limits.ts'
import { EXPIRY_NEVER, EXPIRY_UNCHANGED } from '../programs/program-keyspace.ts'
import { clampExpiryTime, parseInt64Argument } from '../resp/numbers.ts'
import { ReplyError, throwSyntaxError } from '../resp/reply-error.ts'
import type { RespRequestArguments } from '../resp/request-reader.ts'

interface SetOptions {
  readonly condition: WriteCondition | null
  readonly expiry: Expiry
  /** Whether the reply is the old value (option GET). */
  readonly returnsOld: boolean
}

const DEFAULT_OPTIONS: SetOptions = { condition: null, expiry: EXPIRY_NEVER, returnsOld: false }

/** How an expiry time is given: in seconds or milliseconds, from now or since 1970. */
export interface ExpiryArgumentFormat {
  readonly unitMs: number
  readonly relative: boolean
}

/** The command whose expiry argument is parsed. */
interface ExpiryContext {
  /** The current time. */
  readonly wallMs: number
  /** The command's name, for error messages. */
  readonly name: string
}

const EXPIRY_FORMATS: Readonly<Record<string, ExpiryArgumentFormat>> = {
  EX: { unitMs: 1000, relative: true },
  PX: { unitMs: 1, relative: true },
  EXAT: { unitMs: 1000, relative: false },
  PXAT: { unitMs: 1, relative: false },
}

/** The earliest expiry time. It is 1, because 0 means that a key never expires. */
const EARLIEST_WALL_MS = 1

export const isExpiryOption = (option: string): boolean => option in EXPIRY_FORMATS

/**
 * Parses the options from argument `first` on. As in Redis, NX or XX may be repeated.
 *
 * @param name - the command, for error messages.
 * @throws {ReplyError} an option is unknown, or conflicts with another one.
 */
export function parseSetCommandOptions(
  args: RespRequestArguments,
  first: number,
  wallMs: number,
  name = 'set',
): SetOptions {
  if (args.count <= first) return DEFAULT_OPTIONS
  let condition: WriteCondition | null = null
  let expiry: Expiry | null = null
  let returnsOld = false
  for (let i = first; i < args.count; i++) {
    const option = args.upper(i)
    const format = EXPIRY_FORMATS[option]
    if (format !== undefined && expiry === null && i + 1 < args.count) {
      i++
      expiry = parsePositiveExpiry(args, i, format, { wallMs, name })
    } else if (option === 'NX' && condition?.type !== 'present') condition ??= { type: 'absent' }
    else if (option === 'XX' && condition?.type !== 'absent') condition ??= { type: 'present' }
    else if (option === 'KEEPTTL' && expiry === null) expiry = EXPIRY_UNCHANGED
    else if (option === 'GET') returnsOld = true
    else throwSyntaxError()
  }
  return { condition, expiry: expiry ?? EXPIRY_NEVER, returnsOld }
}

/**
 * Parses an expiry argument that must be positive, as for SET.
 * @throws {ReplyError} the time is not positive, or has more than 64 bits.
 */
export function parsePositiveExpiry(
  args: RespRequestArguments,
  index: number,
  format: ExpiryArgumentFormat,
  context: ExpiryContext,
): Exclude<Expiry, { type: 'keep' }> {
  if (parseInt64Argument(args, index) <= 0n)
    throw new ReplyError(`ERR invalid expire time in '${context.name}' command`)
  return parseExpiryArgument(args, index, format, context)
}

/**
 * Parses an expiry argument. A relative time stays relative, and the head adds it to its own clock. This
 * server's clock is used only to refuse the values that Redis would refuse. A time that is not positive
 * becomes a time far in the past.
 *
 * @throws {ReplyError} the time has more than 64 bits.
 */
export function parseExpiryArgument(
  args: RespRequestArguments,
  index: number,
  { unitMs, relative }: ExpiryArgumentFormat,
  { wallMs, name }: ExpiryContext,
): Exclude<Expiry, { type: 'keep' }> {
  const ms = parseInt64Argument(args, index) * BigInt(unitMs)
  // This call only checks the range: the time must fit 64 bits both before and after the clock is added.
  clampExpiryTime(ms, name)
  const atWallMs = clampExpiryTime(ms + BigInt(relative ? Math.floor(wallMs) : 0), name)
  if (relative && ms > 0n) return { type: 'span', ms: asMillis(Math.min(Number(ms), MILLIS_MAX)) }
  if (relative) return { type: 'set', atWallMs: asMillis(EARLIEST_WALL_MS) }
  return { type: 'set', atWallMs: asMillis(Math.max(EARLIEST_WALL_MS, atWallMs)) }
}
