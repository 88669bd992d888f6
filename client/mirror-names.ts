/**
 * Converts between the keys of a mirror and its *names*. A key is UTF-8 text without the view's prefix. The core
 * stores it under its name, which has one character for each byte, so that names sort in byte order.
 */
import { isUtf8 } from 'node:buffer'
import { KEY_BYTES_MAX } from '../protocol/limits.ts'
import { badArgumentError, parseKeyArgument, parsePrefixArgument } from './arguments.ts'
import { type KeyRange, rangeWithin } from './core/key-range.ts'
import type { RangeOptions } from './options.ts'

const ASCII = /^[\0-\x7f]+$/

/** Parses the keys that the application gives to the mirror of one prefix. @internal */
export class MirrorNames {
  readonly #prefix: string
  readonly #prefixBytes: string

  constructor(prefix: string) {
    this.#prefix = prefix
    this.#prefixBytes = parsePrefixArgument(prefix)
  }

  /** Returns the name of a key. */
  ofKey(key: string): string {
    if (typeof key !== 'string') throw badArgumentError(`a key must be a string, not ${typeof key}`)
    const { length } = this.#prefixBytes
    if (length + key.length <= KEY_BYTES_MAX && ASCII.test(key)) return key
    const name = unescapeName(key)
    const wholeKey = name === null ? this.#prefix + key : Buffer.from(this.#prefixBytes + name, 'latin1')
    return parseKeyArgument(wholeKey).slice(length)
  }

  /** Returns the name of a range's bound, which may be empty even if the prefix is. */
  ofBound(bound: string): string {
    return bound === '' ? '' : this.ofKey(bound)
  }

  ofRange({ prefix = '', after, start, end }: RangeOptions<string>): KeyRange {
    const parse = (bound: string | undefined) => (bound === undefined ? null : this.ofBound(bound))
    return rangeWithin({
      prefix: this.ofBound(prefix),
      after: parse(after),
      start: parse(start),
      end: parse(end),
    })
  }
}

/**
 * Returns the key that the application sees. In a name that is not UTF-8, each byte above 127 becomes U+FFFD
 * and the lone surrogate U+DC00 + byte. No UTF-8 decodes to that, so each name has a text of its own.
 */
export function nameToText(name: string): string {
  if (ASCII.test(name)) return name
  const bytes = Buffer.from(name, 'latin1')
  if (isUtf8(bytes)) return bytes.toString()
  return name.replace(/[\x80-\xff]/g, (byte) => String.fromCharCode(0xfffd, 0xdc00 + byte.charCodeAt(0)))
}

/** Returns the name that `nameToText` has escaped in this text, or null if it is an ordinary text. */
function unescapeName(text: string): string | null {
  const name = text.replace(/\ufffd[\udc80-\udcff]/g, (pair) =>
    String.fromCharCode(pair.charCodeAt(1) - 0xdc00),
  )
  return name !== text && nameToText(name) === text ? name : null
}
