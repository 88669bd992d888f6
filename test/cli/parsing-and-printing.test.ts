import { describe, expect, test } from 'vitest'
import { parseZnodePath } from '../../cli/coordinators/znodes.ts'
import { escapeDashArguments, unescapeDashArguments } from '../../cli/options/dash-arguments.ts'
import {
  parseConsistencyOption,
  parseDurationMs,
  parseWholeNumber,
  UsageError,
} from '../../cli/options/parse-values.ts'
import { escapeForTerminal, escapeToOneLine, quoteForMessage } from '../../cli/output/bytes-as-text.ts'
import { bytesToJsonField } from '../../runtime/json-records.ts'

describe('parsing of arguments', () => {
  test('durations need a unit', () => {
    expect(['500ms', '10s', '1.5m', '2h', '7d'].map((text) => parseDurationMs(text, '--x'))).toEqual([
      500, 10_000, 90_000, 7_200_000, 604_800_000,
    ])
    for (const text of ['10', '0s', '-1s', '1w', '', 's'])
      expect(() => parseDurationMs(text, '--x')).toThrow(UsageError)
  })

  test('a whole number may have a sign, but no fraction or exponent, and must be a safe integer', () => {
    expect(parseWholeNumber('-5', 'by')).toBe(-5)
    expect(parseWholeNumber('+5', 'by')).toBe(5)
    expect(parseWholeNumber('007', 'by')).toBe(7)
    for (const text of ['1e3', '1.0', '', 'x', '9007199254740992'])
      expect(() => parseWholeNumber(text, 'by')).toThrow(UsageError)
  })

  test('a whole number below the minimum is refused', () => {
    const min = 1
    expect(() => parseWholeNumber('0', '--limit', min)).toThrow(/from 1 on/)
  })

  test('a consistency is strong, eventual, or bounded by age or by versions', () => {
    expect(['strong', 'eventual', 'age:500', 'versions:0'].map(parseConsistencyOption)).toEqual([
      'strong',
      'eventual',
      { maxAgeMs: 500 },
      { maxVersions: 0 },
    ])
    for (const text of ['age', 'age:0', 'age:x', 'versions:-1', ''])
      expect(() => parseConsistencyOption(text)).toThrow(UsageError)
  })

  test('a znode path must be absolute, and loses its trailing slash', () => {
    expect(['/', '/a', '/a/b/'].map(parseZnodePath)).toEqual(['/', '/a', '/a/b'])
    for (const text of ['', 'a', '/a//b']) expect(() => parseZnodePath(text)).toThrow(UsageError)
  })

  test('a lone dash and the arguments after -- are not taken for options', () => {
    const words = escapeDashArguments(['put', '--if-absent', '-', '--', '-k', 'v', '--'])
    // The escape is a leading NUL character, which no real argument can contain.
    expect(words).toEqual(['put', '--if-absent', '\0-', '\0-k', 'v', '\0--'])

    // After yargs has parsed the words, the escapes are removed from strings and from lists.
    const argv = { _: ['put'], $0: 'catenary', key: '\0-k', rest: ['\0-', 'v', 3] }
    unescapeDashArguments(argv)
    expect(argv).toEqual({ _: ['put'], $0: 'catenary', key: '-k', rest: ['-', 'v', 3] })
  })
})

describe('printing of bytes', () => {
  const bytes = Buffer.from([0x61, 0x00, 0xff, 0x5c, 0x0a]) // a, NUL, not UTF-8, backslash, line feed

  test('text keeps tabs and line breaks unless it must fit one line, and cannot control a terminal', () => {
    expect(escapeForTerminal(Buffer.from('ä\\n\tb\n'))).toBe('ä\\n\tb\n')
    expect(escapeToOneLine(Buffer.from('ä\tb\n'))).toBe('ä\\tb\\n')
    expect(escapeForTerminal(Buffer.from('\x1b[2J\x9b'))).toBe('\\x1b[2J\\x9b')
  })

  test('bytes that are not text are escaped for a terminal, and encoded as base64 in JSON', () => {
    expect(escapeForTerminal(bytes)).toBe('a\\x00\\xff\\\\\\n')
    expect(bytesToJsonField('value', bytes)).toEqual({ valueBase64: bytes.toString('base64') })
    expect(bytesToJsonField('value', Buffer.from('a'))).toEqual({ value: 'a' })
  })

  test('long names in messages are shortened', () => {
    expect(quoteForMessage('k'.repeat(100))).toBe(`"${'k'.repeat(60)}..."`)
  })
})
