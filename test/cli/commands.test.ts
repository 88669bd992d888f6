/** Checks that the code of a command is loaded only when the command is used. */
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'
import { loadCommands } from '../../cli/commands.ts'

/** Returns the names and aliases of the commands that are loaded if the command line begins with `first`. */
const loadedNames = async (first: string): Promise<string[]> =>
  (await loadCommands(first)).flatMap(({ command, aliases = [] }) =>
    [command, aliases].flat().map((form) => form?.split(' ')[0] ?? ''),
  )

test('each name of a command loads that command', async () => {
  const all = await loadedNames('')
  expect(all.length).toBeGreaterThan(20)
  for (const word of all) expect(await loadedNames(word)).toContain(word)
})

test('a command is loaded without the other commands', async () => {
  expect(await loadedNames('get')).toEqual(['get'])
  expect(await loadedNames('del')).toEqual(['delete', 'del'])
  expect(await loadedNames('set')).toEqual(['put', 'set'])
})

test.each(['', '--help', '--version', '--config', 'stauts', 'toString'])(
  'all commands are loaded for %j, which is not a command',
  async (first) => {
    const names = await loadedNames(first)
    expect(names).toEqual(expect.arrayContaining(['get', 'server', 'sim']))
    expect(names).toEqual(await loadedNames(''))
  },
)

/**
 * Matches the path in a static or dynamic import of our own code. It skips type imports, which load nothing.
 */
const IMPORT = /(?:^(?:import|export) (?!type )[^'=]*|\bimport\(\s*)'(\.[^']+\.ts)'/gm

test('`catenary server` and the other commands of a cluster import nothing from workbench/ except its protocols', () => {
  const loaded = new Set(['cli/cluster-commands.ts', 'cli/command-line.ts'])
  const forbidden: string[] = []
  // The loop also visits the files that it adds to the set.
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
