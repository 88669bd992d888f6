import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { MUTANTS } from '../mutants/mutants.ts'
import { edited } from '../mutants/mutate.ts'

const project = fileURLToPath(new URL('../..', import.meta.url))

/** A change of the source can make an edit useless. The mutants themselves run too rarely to show it. */
test('every rule can still be left out of the source', () => {
  for (const mutant of MUTANTS) {
    const source = readFileSync(join(project, mutant.file), 'utf8')
    expect(edited(source, mutant), mutant.name).not.toBe(source)
    expect(mutant.find, `${mutant.name}: comments may change at any time`).not.toMatch(/\/\*|\/\/ /)
  }
})
