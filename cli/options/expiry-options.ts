/** The options with which `put`, `cas` and `incr` choose when a key expires. */
import type { ExpiryOptions } from '../../client/index.ts'
import { flagOption, stringOption } from './option-kinds.ts'
import { parseDurationMs, UsageError } from './parse-values.ts'

export const expiryOptions = {
  'expires-in': stringOption('Time after which the key expires, for example 10s'),
  'keep-expiry': flagOption('Keep the present expiry of the key, which is otherwise removed'),
}

export function readExpiryOptions(args: {
  readonly 'expires-in'?: string | undefined
  readonly 'keep-expiry'?: boolean
}): ExpiryOptions {
  const { 'expires-in': expiresIn, 'keep-expiry': keepExpiry } = args
  if (expiresIn === undefined) return keepExpiry ? { keepExpiry } : {}
  if (keepExpiry) throw new UsageError('use --expires-in or --keep-expiry, not both')
  return { expiresInMs: parseDurationMs(expiresIn, '--expires-in') }
}
