/**
 * Some of the broken rules in workbench/sim/broken/ have a mutant: a patch that removes the rule from the
 * code below a mark, which is a comment with the mutant's name. The mutation tests run rarely, so these fast
 * tests check that every patch still applies.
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

test('each mutant has exactly one mark, and each mark has a mutant', () => {
  expect(MUTANTS).not.toEqual([])
  expect(sortedNames(marks)).toEqual(sortedNames(MUTANTS))
})

test('each mutant changes the code below its mark, and the result can be parsed', () => {
  for (const mutant of MUTANTS) {
    const { file } =
      marks.find(({ name }) => name === mutant.name) ?? expect.fail(`${mutant.name} has no mark`)
    const original = readFileSync(join(project, file), 'utf8')
    // The patched code may call a function of this name. It is only parsed, so the function need not exist.
    const replacementName = 'change'
    const code = mutated(mutant, file, original, replacementName)
    expect(code, mutant.name).not.toBe(original)
    expect(parseSync(file, code).errors, mutant.name).toEqual([])
  }
})
