/** Writes replies in RESP2 or RESP3 into one buffer. */
import { printNumber, textOf } from './numbers.ts'
import { ReplyError, ReplyTooLong } from './reply-error.ts'

const FIRST_BYTES = 64 * 1024
const KEPT_BYTES_MAX = 1024 * 1024
/** The maximum length of an error message, which may quote the client's input. */
const ERROR_BYTES_MAX = 128 * 1024
const SHORT_BYTES = 64
const SHORT_TEXT_BYTES = 24
const [CR, LF, DOLLAR, COLON, STAR, ZERO, MINUS, UNDERSCORE] = [13, 10, 36, 58, 42, 48, 45, 95]

type Field = string | number | readonly string[]

export class ReplyWriter {
  /** RESP version that the client has asked for. */
  protocol: 2 | 3 = 2
  #buffer: Buffer
  #length = 0
  readonly #bytesMax: number

  /** Writing more than `bytesMax` throws `ReplyTooLong`. Default: no limit. */
  constructor(bytes = FIRST_BYTES, bytesMax = Number.POSITIVE_INFINITY) {
    this.#buffer = Buffer.allocUnsafeSlow(bytes)
    this.#bytesMax = bytesMax
  }

  get length(): number {
    return this.#length
  }

  /** The bytes written so far. The next reply may overwrite them after `reset(false)`. */
  get written(): Buffer {
    return this.#buffer.subarray(0, this.#length)
  }

  /**
   * The whole underlying buffer: the written bytes, followed by unused space. It is cheaper than `written`,
   * which creates a new `Buffer` view. Use it only if you can find the end of the reply yourself.
   */
  get memory(): Buffer {
    return this.#buffer
  }

  /** Whether the reply that begins at this position is null. */
  isNullAt(at: number): boolean {
    return this.#buffer[at] === UNDERSCORE || (this.#buffer[at] === DOLLAR && this.#buffer[at + 1] === MINUS)
  }

  /** Discards everything that was written after the first `length` bytes. */
  rewind(length: number): void {
    this.#length = length
  }

  /**
   * Empties the writer. @param isInUse - true if the socket still needs the written bytes. A new buffer is
   * then allocated.
   */
  reset(isInUse: boolean): void {
    if (isInUse || this.#buffer.length > KEPT_BYTES_MAX) this.#buffer = Buffer.allocUnsafeSlow(FIRST_BYTES)
    this.#length = 0
  }

  #room(bytes: number): void {
    const needed = this.#length + bytes
    if (needed <= this.#buffer.length) return
    if (needed > this.#bytesMax) throw new ReplyTooLong(this.#bytesMax)
    const larger = Buffer.allocUnsafeSlow(Math.min(this.#bytesMax, Math.max(needed, 2 * this.#buffer.length)))
    this.#buffer.copy(larger, 0, 0, this.#length)
    this.#buffer = larger
  }

  raw(bytes: Uint8Array): void {
    this.#room(bytes.length)
    this.#buffer.set(bytes, this.#length)
    this.#length += bytes.length
  }

  /** Does the same as `raw` for a range of the bytes. */
  rawOf(bytes: Uint8Array, start: number, end: number): void {
    if (end - start > SHORT_BYTES) return this.raw(bytes.subarray(start, end))
    this.#room(end - start)
    const buffer = this.#buffer
    let at = this.#length
    for (let i = start; i < end; i++) buffer[at++] = bytes[i] as number
    this.#length = at
  }

  /**
   * Writes a reply that a replica has already encoded in RESP.
   * @throws {ReplyError} the reply is an error. It is thrown so that the caller can count it in the
   * statistics.
   */
  relay(made: Uint8Array | undefined): void {
    if (made?.[0] === MINUS) throw new ReplyError(textOf(made.subarray(1, -2)))
    if (made !== undefined) this.raw(made)
  }

  /** Writes text in which each character stands for one byte. */
  #latin(text: string): void {
    const { length } = text
    this.#room(length)
    const [buffer, at] = [this.#buffer, this.#length]
    // For a few bytes, a loop is faster than a native call.
    if (length <= SHORT_TEXT_BYTES) for (let i = 0; i < length; i++) buffer[at + i] = text.charCodeAt(i)
    else buffer.write(text, at, 'latin1')
    this.#length += length
  }

  /** Writes a RESP header line: the type byte, a number, and CRLF. */
  #head(mark: number, number: number): void {
    this.#room(32)
    const buffer = this.#buffer
    let at = this.#length
    buffer[at++] = mark
    if (number >= 0 && number < 10) buffer[at++] = ZERO + number
    else {
      const digits = String(number)
      for (let i = 0; i < digits.length; i++) buffer[at++] = digits.charCodeAt(i)
    }
    buffer[at++] = CR
    buffer[at++] = LF
    this.#length = at
  }

  simple(text: string): void {
    this.#latin(`+${text}\r\n`)
  }

  ok(): void {
    this.#latin('+OK\r\n')
  }

  /** Writes an error. Its first word is the error code, as in `ERR syntax error`. */
  error(text: string): void {
    this.#latin(`-${text.slice(0, ERROR_BYTES_MAX).replace(/[\r\n]/g, ' ')}\r\n`)
  }

  integer(number: number | bigint): void {
    if (typeof number === 'bigint') this.#latin(`:${number}\r\n`)
    else this.#head(COLON, number)
  }

  boolean(yes: boolean): void {
    if (this.protocol === 3) this.#latin(yes ? '#t\r\n' : '#f\r\n')
    else this.integer(yes ? 1 : 0)
  }

  /** Writes a number that need not be an integer. */
  double(number: number): void {
    if (this.protocol === 3) this.#latin(`,${printNumber(number)}\r\n`)
    else this.text(printNumber(number))
  }

  null(): void {
    this.#latin(this.protocol === 3 ? '_\r\n' : '$-1\r\n')
  }

  nullArray(): void {
    this.#latin(this.protocol === 3 ? '_\r\n' : '*-1\r\n')
  }

  bulk(bytes: Uint8Array): void {
    const { length } = bytes
    this.#head(DOLLAR, length)
    this.#room(length + 2)
    const buffer = this.#buffer
    let at = this.#length
    if (length <= SHORT_BYTES) for (let i = 0; i < length; i++) buffer[at++] = bytes[i] as number
    else {
      buffer.set(bytes, at)
      at += length
    }
    buffer[at++] = CR
    buffer[at++] = LF
    this.#length = at
  }

  /** Writes a part of `bytes` as a bulk string. */
  bulkOf(bytes: Uint8Array, start: number, end: number): void {
    this.#head(DOLLAR, end - start)
    this.rawOf(bytes, start, end)
    this.#latin('\r\n')
  }

  bulkOrNull(bytes: Uint8Array | null): void {
    if (bytes === null) this.null()
    else this.bulk(bytes)
  }

  /** Writes a bulk string; each character stands for one byte. */
  text(text: string): void {
    this.#head(DOLLAR, text.length)
    this.#latin(text)
    this.#latin('\r\n')
  }

  /** Writes a bulk string in UTF-8. */
  unicode(text: string): void {
    this.bulk(Buffer.from(text, 'utf8'))
  }

  /** Writes text for people, which `redis-cli` prints as it is. */
  verbatim(text: string): void {
    if (this.protocol === 2) return this.unicode(text)
    const bytes = Buffer.from(`txt:${text}`, 'utf8')
    this.#latin(`=${bytes.length}\r\n`)
    this.raw(bytes)
    this.#latin('\r\n')
  }

  array(count: number): void {
    this.#head(STAR, count)
  }

  /** Begins a map: `count` pairs have to follow. */
  map(count: number): void {
    if (this.protocol === 3) this.#latin(`%${count}\r\n`)
    else this.array(2 * count)
  }

  set(count: number): void {
    if (this.protocol === 3) this.#latin(`~${count}\r\n`)
    else this.array(count)
  }

  /** Begins a push message, which is not a reply to a request. */
  push(count: number): void {
    if (this.protocol === 3) this.#latin(`>${count}\r\n`)
    else this.array(count)
  }

  texts(texts: readonly string[]): void {
    this.array(texts.length)
    for (const text of texts) this.text(text)
  }

  textOrNull(text: string | null | undefined): void {
    if (text === null || text === undefined) this.null()
    else this.text(text)
  }

  textSet(texts: readonly string[]): void {
    this.set(texts.length)
    for (const text of texts) this.text(text)
  }

  /** Writes an array or a set of simple strings. */
  lines(lines: readonly string[], form: 'array' | 'set' = 'array'): void {
    this[form](lines.length)
    for (const line of lines) this.simple(line)
  }

  /** Writes a whole map. */
  fields(fields: Readonly<Record<string, Field>>): void {
    this.map(Object.keys(fields).length)
    this.pairs(fields)
  }

  /** Writes pairs of a map that `map` has begun. */
  pairs(fields: Readonly<Record<string, Field>>): void {
    for (const [name, value] of Object.entries(fields)) {
      this.text(name)
      if (typeof value === 'string') this.text(value)
      else if (typeof value === 'number') this.integer(value)
      else this.texts(value)
    }
  }
}
