/** Parses Redis replies in the RESP3 format. */
import { StoreError } from '../protocol/errors.ts'

/**
 * A value that a script has returned. A whole number beyond ±(2^53 - 1) is a `bigint`; a table that has
 * `map` or `set` becomes a `Map` or a `Set`.
 */
export type ScriptValue =
  | null
  | boolean
  | number
  | bigint
  | string
  | readonly ScriptValue[]
  | ReadonlyMap<ScriptValue, ScriptValue>
  | ReadonlySet<ScriptValue>

/** An error reply. */
export class RedisErrorReply {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

/** @throws {StoreError} `SCRIPT_FAILED`: the reply is an error. */
export function toScriptValue(reply: Uint8Array): ScriptValue {
  const value = parseRedisReply(reply, (bytes) => bytes.toString('utf8'))
  if (value instanceof RedisErrorReply) throw new StoreError('SCRIPT_FAILED', value.text)
  return value as ScriptValue
}

/**
 * Parses one reply.
 * @param toBulk - converts the bytes of a string to the value to return.
 */
export function parseRedisReply<Bulk>(reply: Uint8Array, toBulk: (bytes: Buffer) => Bulk) {
  const { buffer, byteOffset, byteLength } = reply
  const bytes = Buffer.from(buffer, byteOffset, byteLength)
  let at = 0

  const readLine = (): string => {
    const end = bytes.indexOf('\r\n', at)
    const text = bytes.toString('utf8', at, end)
    at = end + 2
    return text
  }
  const readBulk = (length: number): Buffer => {
    const from = at
    at += length + 2
    return bytes.subarray(from, from + length)
  }
  const readList = (length: number): unknown[] => Array.from({ length }, readValue)

  function readValue(): unknown {
    const type = String.fromCharCode(bytes[at++] ?? 0)
    const header = readLine()
    switch (type) {
      case '+':
        return toBulk(Buffer.from(header))
      case '$':
        return header === '-1' ? null : toBulk(readBulk(Number(header)))
      case '=': // verbatim string: skip its three-letter format and the colon
        return toBulk(readBulk(Number(header)).subarray(4))
      case ':':
      case '(':
        return Number.isSafeInteger(Number(header)) ? Number(header) : BigInt(header)
      case ',':
        return toNumber(header)
      case '#':
        return header === 't'
      case '*':
        return header === '-1' ? null : readList(Number(header))
      case '~':
        return new Set(readList(Number(header)))
      case '%':
        return new Map(Array.from({ length: Number(header) }, () => [readValue(), readValue()] as const))
      case '-':
        return new RedisErrorReply(header)
      case '!':
        return new RedisErrorReply(readBulk(Number(header)).toString('utf8'))
      default:
        return null
    }
  }
  return readValue()
}

const INFINITE: Readonly<Record<string, number>> = { inf: Infinity, '-inf': -Infinity }

const toNumber = (text: string): number => INFINITE[text] ?? Number(text)
