import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { fromText, toText } from '../../../workbench/console/ui/keys/bytes.ts'
import { toEditableValue, toShownText } from '../../../workbench/console/ui/keys/value-text.ts'

const IS_JSON = true
/** `JSON.parse` and `JSON.stringify` would change the numbers, escapes and members of this text. */
const ODD_JSON = String.raw`{"b":9007199254740993,"2":1.0,"b":1e3,"s":"\u00e9\/ {\",:\\","e":[],"n":[{},-0]}`

/** Returns the stored text after the user has replaced a part of the editor's text. */
function afterEdit(stored: string, { from, to }: { from: string; to: string }): string | null {
  const { text, encode } = toEditableValue(fromText(stored))
  expect(text).toContain(from)
  return toText(encode(text.replace(from, to)))
}

test('saving without an edit changes no byte', async () => {
  // \ufeff is the byte order mark.
  const pieces = ['\r', '\n', '\r\n', '\ufeff', ' ', 'é', '\0', '{', '}', '[', ']', '"a"', ':', ',', '1.0']
  const texts = fc.oneof(
    fc.array(fc.constantFrom(...pieces)).map((parts) => parts.join('')),
    fc
      .tuple(fc.constantFrom('', '\ufeff', ' '), fc.json(), fc.constantFrom(...pieces, ''))
      .map((parts) => parts.join('')),
  )
  const anyBytes = fc.uint8Array().map((bytes) => String.fromCharCode(...bytes))
  await fc.assert(
    fc.property(fc.oneof(texts.map(fromText), anyBytes), (bytes) => {
      const { text, encode } = toEditableValue(bytes)
      expect(text, 'a browser would change a carriage return').not.toContain('\r')
      expect(encode(text)).toBe(bytes)
    }),
    { numRuns: 1000 },
  )
})

describe('JSON', () => {
  test('is indented, and keeps every token', () => {
    expect(toShownText(fromText(`\ufeff${ODD_JSON}`), IS_JSON)).toBe(String.raw`{
  "b": 9007199254740993,
  "2": 1.0,
  "b": 1e3,
  "s": "\u00e9\/ {\",:\\",
  "e": [],
  "n": [
    {},
    -0
  ]
}`)
  })

  test('is indented even if it is cut off, but not if it is very deep', () => {
    expect(toShownText('{"a":["b, c', IS_JSON)).toBe('{\n  "a": [\n    "b, c')
    const deep = '['.repeat(50_000) + ']'.repeat(50_000)
    expect(toShownText(deep, IS_JSON)).toBe(deep)
    expect(toEditableValue(deep).text).toBe(deep)
  })

  test.each([
    [ODD_JSON, ODD_JSON.replace('1.0', '2.0')],
    ['\ufeff{"a":1.0}\r\n', '\ufeff{"a":2.0}\r\n'],
    ['{"a": 1.0, "b": [1, 2]}', '{"a": 2.0, "b": [1, 2]}'],
    ['{ "a" : 1.0 }', '{ "a" : 2.0 }'],
    ['{\r\n\t"a": 1.0\r\n}\r\n', '{\r\n\t"a": 2.0\r\n}\r\n'],
  ])('%j keeps its layout when 1.0 is changed to 2.0', (stored, expected) => {
    expect(afterEdit(stored, { from: '1.0', to: '2.0' })).toBe(expected)
  })

  test('that has become invalid is saved as it was typed', () => {
    expect(afterEdit('{"a":1}', { from: '1', to: 'b c' })).toBe('{\n  "a": b c\n}')
  })
})

// The editor shows every line end as \n, so `from` and `to` have no \r.
describe('line ends after an edit', () => {
  test.each([
    { stored: 'a\r\nb\r\n', from: 'b', to: 'x\ny', saved: 'a\r\nx\r\ny\r\n' },
    { stored: 'a\r\nb', from: 'b', to: 'b\nc', saved: 'a\r\nb\r\nc' },
    { stored: 'a\rb\r', from: 'a', to: 'new\na', saved: 'new\ra\rb\r' },
  ])('a new line in $stored gets the most common line end', ({ stored, saved, ...edit }) => {
    expect(afterEdit(stored, edit)).toBe(saved)
  })

  test.each([
    { stored: 'a\nb\r\nc\nd\r', from: 'b', to: 'x', saved: 'a\nx\r\nc\nd\r' },
    { stored: 'a\nb\r\nc\nd\r', from: 'a\n', to: '', saved: 'b\r\nc\nd\r' },
    { stored: 'a\nb\r\nc\nd\n', from: 'a\nb\nc', to: 'x\ny\nb\nz', saved: 'x\ny\nb\r\nz\nd\n' },
  ])('each old line keeps its own line end when $from becomes $to', ({ stored, saved, ...edit }) => {
    expect(afterEdit(stored, edit)).toBe(saved)
  })

  test('an emptied line after a CR ends with CR, because CR and LF would merge into one line end', () => {
    expect(afterEdit('a\rb\nc', { from: 'b', to: '' })).toBe('a\r\rc')
  })
})
