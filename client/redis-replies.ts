/** Parses Redis replies in the RESP3 format. */
import { StoreError } from '../protocol/errors.ts'

/**
 * A value that a script has returned. A whole number beyond ±(2^53 - 1) is a `bigint`. A Lua table with the
 * field `map` or `set` becomes a `Map` or a `Set`.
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

const CRLF = '\r\n'
const CARRIAGE_RETURN = 13
const MINUS = 45
const DIGIT_ZERO = 48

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
 * Parses one complete reply of our own servers, so it does not validate the syntax. An error reply is
 * returned as a `RedisErrorReply`, and not thrown.
 *
 * @param toBulk - converts the bytes of a string to the value to return.
 */
export function parseRedisReply<Bulk>(reply: Uint8Array, toBulk: (bytes: Buffer) => Bulk) {
  const { buffer, byteOffset, byteLength } = reply
  const bytes = Buffer.from(buffer, byteOffset, byteLength)
  let at = 0

  const readLine = (): string => {
    const end = bytes.indexOf(CRLF, at)
    const text = bytes.toString('utf8', at, end)
    at = end + CRLF.length
    return text
  }
  const readLength = (): number => {
    let length = 0
    for (let byte = bytes[at]; byte !== undefined && byte !== CARRIAGE_RETURN; byte = bytes[++at])
      length = 10 * length + byte - DIGIT_ZERO
    at += CRLF.length
    return length
  }
  const readBulk = (length: number): Buffer => {
    const from = at
    at += length + CRLF.length
    return bytes.subarray(from, from + length)
  }
  const readList = (length: number): unknown[] => Array.from({ length }, readValue)

  function readValue(): unknown {
    const type = String.fromCharCode(bytes[at++] ?? 0)
    // A long reply consists of strings, so their lengths are read without making a text of each.
    if (type === '$' && bytes[at] !== MINUS) return toBulk(readBulk(readLength()))
    const header = readLine()
    switch (type) {
      case '+': // simple string
        return toBulk(Buffer.from(header))
      case '=': // verbatim string: skip its three-letter format and the colon
        return toBulk(readBulk(Number(header)).subarray(4))
      case ':': // integer
      case '(': // big number
        return Number.isSafeInteger(Number(header)) ? Number(header) : BigInt(header)
      case ',': // double
        return parseDouble(header)
      case '#': // boolean
        return header === 't'
      case '*': // array
        return header === '-1' ? null : readList(Number(header))
      case '~': // set
        return new Set(readList(Number(header)))
      case '%': // map
        return new Map(Array.from({ length: Number(header) }, () => [readValue(), readValue()] as const))
      case '-': // simple error
        return new RedisErrorReply(header)
      case '!': // bulk error
        return new RedisErrorReply(readBulk(Number(header)).toString('utf8'))
      default: // `_` and `$-1`, which are null
        return null
    }
  }
  return readValue()
}

const INFINITE: Readonly<Record<string, number>> = { inf: Infinity, '-inf': -Infinity }

const parseDouble = (text: string): number => INFINITE[text] ?? Number(text)
