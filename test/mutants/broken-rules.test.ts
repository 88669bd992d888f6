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
  expect(MUTANTS).not.toEqual([])
  expect(sortedNames(marks)).toEqual(sortedNames(MUTANTS))
})

test('each mutant changes the code below its line, and the result can be parsed', () => {
  for (const mutant of MUTANTS) {
    const { file } =
      marks.find(({ name }) => name === mutant.name) ?? expect.fail(`${mutant.name} has no line`)
    const original = readFileSync(join(project, file), 'utf8')
    const code = mutated(mutant, file, original, 'change')
    expect(code, mutant.name).not.toBe(original)
    expect(parseSync(file, code).errors, mutant.name).toEqual([])
  }
})
