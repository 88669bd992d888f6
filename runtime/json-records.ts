/** The JSON forms of keys, values, changes and errors, for the command line and HTTP. */
import { isUtf8 } from 'node:buffer'
import type { Change, WriteOutcome } from '../client/index.ts'
import { ERRORS, type ErrorCode, type StoreError } from '../protocol/errors.ts'

/** Returns `{ [name]: text }`, or `{ [name]Base64: ... }` if the bytes are not UTF-8. */
export function bytesToJsonField(name: string, bytes: Uint8Array): Record<string, string> {
  const { buffer, byteOffset, byteLength } = bytes
  const view = Buffer.from(buffer, byteOffset, byteLength)
  return isUtf8(view) ? { [name]: view.toString('utf8') } : { [`${name}Base64`]: view.toString('base64') }
}

/**
 * Decodes base64 strictly. Node's decoder alone skips invalid characters, so a corrupt value would be stored.
 * Unlike the portable decoder in protocol/base64.ts, this one makes no call per byte, so it suits large values.
 *
 * @returns null if the text is not base64.
 */
export function fromBase64(text: string): Buffer | null {
  // Check the length separately. A regular expression that repeats a group of four characters would overflow
  // the stack for a large value.
  return text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text) ? Buffer.from(text, 'base64') : null
}

/** Whether nothing but the time to live of a hash, or of another collection, has changed. */
export const isExpiryOnlyChange = ({ type, field }: Change): boolean =>
  type !== null && type !== 'string' && field === null

/** Returns the JSON form of a change. `keysOnly` leaves out the value. */
export function keyChangeToJson(change: Change, { keysOnly = false } = {}): Record<string, unknown> {
  const { chain, seq, keyBytes, fieldBytes, type, value, snapshot, expiresAt } = change
  const showsValue = value !== null && !keysOnly && !isExpiryOnlyChange(change)
  return {
    chain,
    seq,
    ...bytesToJsonField('key', keyBytes),
    ...(type === null || type === 'string' ? {} : { type }),
    ...(fieldBytes === null ? {} : bytesToJsonField('field', fieldBytes)),
    ...(value === null ? { deleted: true } : {}),
    ...(showsValue ? bytesToJsonField('value', value) : {}),
    ...(expiresAt === null ? {} : { expiresAt: expiresAt.toISOString() }),
    ...(snapshot ? { snapshot } : {}),
  }
}

/** Returns the JSON form of a write's outcome. It leaves out the key's current value. */
export function writeOutcomeToJson(outcome: WriteOutcome): Record<string, unknown> {
  if (outcome.applied) return { applied: true, version: outcome.version }
  if (outcome.current === null) return { applied: false, current: { found: false } }
  const { version, expiresAt } = outcome.current
  const expiry = expiresAt === null ? {} : { expiresAt: expiresAt.toISOString() }
  return { applied: false, current: { found: true, version, ...expiry } }
}

export const errorToJson = ({ code, message, outcome }: StoreError) => ({ error: { code, message, outcome } })

const HTTP_STATUS: Partial<Record<ErrorCode, number>> = {
  BAD_ARGUMENT: 400,
  CROSS_CHAIN: 400,
  NOT_A_NUMBER: 400,
  UNAUTHENTICATED: 401,
  FORBIDDEN: 403,
  WRONG_TYPE: 409,
  POSITION_LOST: 410,
  TOO_LARGE: 413,
  OVERLOADED: 429,
  CLOSED: 503,
  TIMEOUT: 504,
  DISK_FULL: 507,
}

export function httpStatusOfError({ code, kind }: StoreError): number {
  // 429 would blame the caller, but an overdue request has waited behind other clients.
  if (kind === 'overdue') return 503
  return HTTP_STATUS[code] ?? (ERRORS[code].retry === 'never' ? 500 : 503)
}
