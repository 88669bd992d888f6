/**
 * check-invariants.mjs compares *the table* of invariants in protocol/invariants.ts with *the page* that
 * documents them, with the code and with the tests.
 */
import { describe, expect, test } from 'vitest'
import { runScript, tree } from './tree.ts'

const VALID_PAGE = `# Invariants

## NoRust

**A link isn't** rusty.

Asserted in \`chain/a.ts\`.

## EvenCount
links come
in pairs
`

// The invariant names here are invented. With real names, check-invariants.mjs would count this file as a
// test of those invariants.
const VALID_PROJECT = {
  'protocol/invariants.ts': `
    export const INVARIANTS = {
      NoRust: 'a link isn\\'t rusty', // shiny
      'EvenCount': 'links come ' +
        'in pairs',
    } as const
  `,
  'docs/internals/INVARIANTS.md': VALID_PAGE,
  'chain/a.ts': "invariant('NoRust', true, () => '')\ninvariant('EvenCount', true, () => '')",
  'test/chain/a.test.ts': "test('NoRust holds', () => {})",
  'test/scenarios/b.txt': '# EvenCount',
}

/**
 * Runs the script on the valid project with some files changed or left out. Returns its output without the
 * summary line.
 */
function offencesOf(
  changes: Readonly<Record<string, string>>,
  without: readonly string[] = [],
): readonly string[] {
  const files = Object.fromEntries(
    Object.entries({ ...VALID_PROJECT, ...changes }).filter(([path]) => !without.includes(path)),
  )
  const { status, lines } = runScript('check-invariants.mjs', '--root', tree(files))
  expect(lines.at(-1)).toMatch(/^invariants: /)
  expect(status).toBe(lines.length > 1 ? 1 : 0)
  return lines.slice(0, -1)
}

test('the check passes if the table, the page, the code and the tests agree', () => {
  expect(offencesOf({})).toEqual([])
})

describe('the table', () => {
  test('is reported if it is missing', () => {
    expect(offencesOf({}, ['protocol/invariants.ts'])).toEqual([
      expect.stringMatching(/^protocol\/invariants\.ts:1: there is no such file/),
    ])
  })

  test('is reported if it is not a literal', () => {
    expect(offencesOf({ 'protocol/invariants.ts': 'export const INVARIANTS = make()' })).toEqual([
      expect.stringContaining('found no `INVARIANTS = {`'),
    ])
    expect(offencesOf({ 'protocol/invariants.ts': 'export const INVARIANTS = {\n A: b,\n}' })).toEqual([
      'protocol/invariants.ts:2: after A expected a colon and a plain string, the statement',
    ])
  })
})

describe('the page', () => {
  const offencesOfPage = (text: string) => offencesOf({ 'docs/internals/INVARIANTS.md': text })

  test('is reported with all required sections if it is missing', () => {
    expect(offencesOf({}, ['docs/internals/INVARIANTS.md'])).toEqual([
      expect.stringMatching(/^docs\/internals\/INVARIANTS\.md:1: .*NoRust, EvenCount$/),
    ])
  })

  test('is reported if it lacks a section', () => {
    expect(offencesOfPage("## NoRust\na link isn't rusty\n")).toEqual([
      'protocol/invariants.ts:4: EvenCount has no section in docs/internals/INVARIANTS.md; add "## EvenCount" that opens with: links come in pairs',
    ])
  })

  test('is reported for a differing statement, an unknown or repeated name, or a missing file', () => {
    const page = [
      VALID_PAGE.replace('in pairs', 'in threes'), // lines 1 to 12, with the section EvenCount at line 9
      '## NoRust', // line 13
      'a link is rusty',
      '## Shine', // line 15
      '',
      '`chain/gone.ts`', // line 17
      '',
    ]
    expect(offencesOfPage(page.join('\n'))).toEqual([
      'docs/internals/INVARIANTS.md:9: EvenCount opens with "links come in threes", but protocol/invariants.ts says "links come in pairs"',
      'docs/internals/INVARIANTS.md:13: NoRust has a second section',
      'docs/internals/INVARIANTS.md:15: "Shine" is not a name in protocol/invariants.ts',
      'docs/internals/INVARIANTS.md:17: Shine mentions chain/gone.ts, which does not exist',
    ])
  })

  test('may show headings in a fenced block', () => {
    expect(offencesOfPage([VALID_PAGE, '```', '## Shine', '```', ''].join('\n'))).toEqual([])
  })
})

test('an invariant that the code names only in a comment is reported as not asserted', () => {
  const code = "invariant('EvenCount', true, () => '') // 'NoRust'"
  expect(offencesOf({ 'chain/a.ts': code })).toEqual([
    expect.stringMatching(/^protocol\/invariants\.ts:3: NoRust is asserted nowhere/),
  ])
})

test('an invariant must be named by a test, and a longer word that contains its name does not count', () => {
  expect(offencesOf({ 'test/chain/a.test.ts': "test('NoRustAtAll', () => {})" })).toEqual([
    expect.stringMatching(/^protocol\/invariants\.ts:3: NoRust is named by no test/),
  ])
})
