import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { tree } from './tree.ts'

const SCRIPT = join(import.meta.dirname, '../../scripts/run-tests.mjs')
const CONFIG = `export default {
  test: {
    reporters: ['default', ['json', { outputFile: process.env.CATENARY_TEST_REPORT }]],
    projects: ['virtual', 'other'].map((name) => ({ test: { name, include: [name + '.js'], globals: true } })),
  },
}`

test('a failure in virtual time fails the run and is shown, and one report has the tests of both kinds', () => {
  const root = tree({
    'vitest.config.mjs': CONFIG,
    'virtual.js': "test('is wrong', () => expect('found').toBe('wanted'))",
    'other.js': "test('is right', () => {})",
  })
  const report = join(root, 'report.json')
  const { status, stdout } = spawnSync(process.execPath, [SCRIPT], {
    cwd: root,
    env: { ...process.env, CATENARY_TEST_REPORT: report },
    encoding: 'utf8',
  })
  expect(stdout).toContain("expected 'found' to be 'wanted'")
  expect(stdout).toMatch(/tests in real time passed, tests in virtual time FAILED.*\n$/)
  expect(status).toBe(1)
  const joined = JSON.parse(readFileSync(report, 'utf8'))
  expect(joined).toMatchObject({ numPassedTests: 1, numFailedTests: 1, success: false })
  expect(joined.testResults).toHaveLength(2)
})
