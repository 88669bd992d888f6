import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { operationLabel } from '../../../../workbench/sim/checker/explain/labels.ts'
import {
  escapeHtml,
  escapeUnprintable,
  formatLabelValue,
} from '../../../../workbench/sim/checker/explain/text.ts'
import { found, get, put } from './verdicts.ts'

describe('the label of a bar shows the operation and its result', () => {
  const rows: [input: unknown, output: unknown, label: string][] = [
    [put('x', '1'), {}, 'put x=1'],
    [get('x'), found('1', /* version */ 7), 'get x → 1 (v7)'],
    [get('x'), null, 'get x → ?'],
    [get('x'), found(null), 'get x → absent'],
    [{ f: 'cas', expect: 1, value: 2 }, { matched: false }, 'cas 1→2 ✗'],
    [
      { f: 'cas', key: 'x', expect: { version: 3 }, value: 'a b' },
      { matched: true, version: 4 },
      'cas x v3→“a b” ✓ (v4)',
    ],
    [{ f: 'increment', key: 'n', by: 2 }, { number: 5 }, 'increment n by 2 → 5'],
    [{ f: 'multi-get', keys: ['x', 'y'] }, { values: [{ value: '1' }, null] }, 'get x→1, y→absent'],
    [
      {
        f: 'txn',
        compares: [{ key: 'x', expect: { value: null } }],
        reads: ['y'],
        writes: [{ key: 'x', value: '1' }],
      },
      { applied: true, reads: [{ value: '2' }] },
      'txn if x=absent: read y→2; x:=1 ✓',
    ],
    [{ f: 'read' }, { value: 3 }, 'read → 3'],
    [{ f: 'read', path: '/a' }, { zxid: 2, error: 'NO_NODE' }, 'read /a ✗ NO_NODE'],
    [{ f: 'dance' }, {}, '{"f":"dance"}'], // an unknown operation is shown as JSON
  ]
  test.each(rows.map(([input, output, label]) => ({ input, output, label })))(
    '$label',
    ({ input, output, label }) => {
      expect(operationLabel({ id: 0, process: 'c', input, output, call: 0, return: 1 })).toBe(label)
    },
  )
})

describe('texts', () => {
  test('bytes are shown as text if they are text, and are escaped otherwise', () => {
    expect(escapeUnprintable('gr\xc3\xbcn')).toBe('grün') // one character for each byte of UTF-8
    expect(escapeUnprintable('\xff\n\0')).toBe('\\xff\\n\\x00')
    expect(escapeUnprintable('\u202e')).toBe('\\u{202e}') // it would reverse the direction of the text
    expect(escapeUnprintable('\\x41')).toBe('\\\\x41') // a backslash must not look like an escape
  })

  test('a long value is cut to the given length, including its ellipsis', () => {
    expect(formatLabelValue('x'.repeat(99), 9)).toBe('xxxxxxxx…')
  })

  test('no markup character and no control character is left after escaping', async () => {
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 0, max: 0x20ff }), { maxLength: 40 }), (codes) => {
        const text = String.fromCharCode(...codes)
        expect(escapeHtml(text)).not.toMatch(/[<>"']/)
        expect(escapeUnprintable(text)).not.toMatch(/[\0-\x1f\x7f]/)
      }),
    )
  })
})
