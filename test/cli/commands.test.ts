/** Checks that the code of a command is loaded only when the command is used. */
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'
import { loadCommands } from '../../cli/commands.ts'

const wordsOf = async (first: string): Promise<string[]> =>
  (await loadCommands(first)).flatMap(({ command, aliases = [] }) =>
    [command, aliases].flat().map((form) => form?.split(' ')[0] ?? ''),
  )

test('a command is loaded alone, by each of its names', async () => {
  const all = await wordsOf('')
  expect(all.length).toBeGreaterThan(20)
  for (const word of all) expect(await wordsOf(word)).toContain(word)
  expect(await wordsOf('get')).toEqual(['get'])
  expect(await wordsOf('del')).toEqual(['delete', 'del'])
  expect(await wordsOf('set')).toEqual(['put', 'set'])
})

test.each(['', '--help', '--config', 'stauts', 'toString'])(
  'all commands are loaded for %j',
  async (first) => {
    expect(await wordsOf(first)).toEqual(await wordsOf('--version'))
  },
)

/**
 * Matches the path in a static or dynamic import of our own code. It skips type imports, which load nothing.
 */
const IMPORT = /(?:^(?:import|export) (?!type )[^'=]*|\bimport\(\s*)'(\.[^']+\.ts)'/gm

test('`catenary server` and the other commands of a cluster load only the protocols of the workbench', () => {
  const loaded = new Set(['cli/cluster-commands.ts', 'cli/command-line.ts'])
  const forbidden: string[] = []
  for (const file of loaded) {
    const source = readFileSync(join(import.meta.dirname, '../..', file), 'utf8')
    for (const [, specifier = ''] of source.matchAll(IMPORT)) {
      const imported = join(dirname(file), specifier)
      if (/^workbench\/(?!protocols\/)/.test(imported)) forbidden.push(`${file} imports ${imported}`)
      else loaded.add(imported)
    }
  }
  expect([...loaded].some((file) => file.startsWith('chain/'))).toBe(true)
  expect(forbidden).toEqual([])
})
