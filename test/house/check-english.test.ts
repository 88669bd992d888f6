import { expect, test } from 'vitest'
import { runScript, tree } from './tree.ts'

function offencesOf(source: string, path = 'chain/a.ts'): readonly string[] {
  const { status, lines } = runScript('check-english.mjs', '--root', tree({ [path]: source }), 'chain')
  expect(lines.at(-1)).toMatch(/^english: 1 files, /)
  expect(status).toBe(lines.length > 1 ? 1 : 0)
  return lines.slice(0, -1)
}

test('no line of a comment is wider than 110 columns', () => {
  const long = 'x'.repeat(107)
  expect(offencesOf(`// ${long}\n/*\n ${long}xx\n*/\nconst a = '// ${long}'\n`)).toEqual([])
  expect(offencesOf(`a() // ${long}\n/**\n * ${long}x\n */\n`)).toEqual([
    'chain/a.ts:1: a comment of 114 columns; 110 is the limit',
    'chain/a.ts:3: a comment of 111 columns; 110 is the limit',
  ])
  expect(offencesOf(`// biome-ignore lint/a: ${long}\n`)).toEqual([])
})

test('a doc comment begins with what the thing is or does', () => {
  expect(offencesOf('/** Forwards it. */\n/** A key. As it was. */\n// Of all keys.\n')).toEqual([])
  expect(offencesOf('/** Of all keys. */\n/**\n * As above.\n */\n')).toEqual([
    'chain/a.ts:1: a doc comment begins with "Of": say first what the thing is or does',
    'chain/a.ts:2: a doc comment begins with "As": say first what the thing is or does',
  ])
})

test('no comment begins with "The same", though a later sentence may', () => {
  expect(offencesOf('// A key.\n// The same key.\n/** A key. The same key. */\n')).toEqual([])
  expect(offencesOf('// The same key.\n/**\n * The same.\n */\n')).toEqual([
    'chain/a.ts:1: a comment begins with "The same": say what',
    'chain/a.ts:2: a comment begins with "The same": say what',
  ])
})

test('comments, messages and documents say "no longer"', () => {
  const phrase = (gap: string) => `not any${gap}more`
  const at = (place: string) => `chain/${place}: write "no longer", or "nothing more"`
  expect(offencesOf('// It has many more.\n')).toEqual([])
  expect(offencesOf(`a('${phrase(' ')}')\n// ${phrase('\n// ')}\n`)).toEqual([at('a.ts:1'), at('a.ts:2')])
  expect(offencesOf(`\n${phrase(' ')}\n`, 'chain/a.md')).toEqual([at('a.md:2')])
})
