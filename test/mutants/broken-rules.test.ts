/**
 * A mutant is a deliberate bug that is patched into marked code. The mutation tests run rarely, so these fast
 * tests check that the code for each mutant still exists.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseSync } from 'rolldown/utils'
import { expect, test } from 'vitest'
import { marksIn } from './anchors.ts'
import { MUTANTS } from './mutants.ts'
import { mutated } from './mutate.ts'

const project = fileURLToPath(new URL('../..', import.meta.url))
const marks = marksIn(project)

const sortedNames = (named: readonly { name: string }[]) => named.map(({ name }) => name).sort()

test('each mutant has exactly one line "// Mutant: name", and each such line has a mutant', () => {
  expect(sortedNames(marks)).toEqual(sortedNames(MUTANTS))
})

test('each mutant can change the code below its line', () => {
  for (const mutant of MUTANTS)
    for (const { file } of marks.filter(({ name }) => name === mutant.name)) {
      const code = mutated(mutant, file, readFileSync(join(project, file), 'utf8'), 'change')
      expect(parseSync(file, code).errors, mutant.name).toEqual([])
    }
})
