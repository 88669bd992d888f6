import { readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { runScenario } from './run-scenario.ts'

/**
 * Folder for scenarios exported from the teaching page. Remove the hash from an exported
 * file, so that it stays valid when the code changes.
 */
const FOLDER = new URL('./scenarios/', import.meta.url)

for (const file of readdirSync(FOLDER).sort())
  test(`the scenario ${file} ends as its "expect" lines say`, async () => {
    const { failures } = await runScenario(readFileSync(new URL(file, FOLDER), 'utf8'))
    expect(failures).toEqual([])
  })
