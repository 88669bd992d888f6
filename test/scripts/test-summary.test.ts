import { join } from 'node:path'
import { expect, test } from 'vitest'
import { type Outcome, runScript, tree } from './tree.ts'

/** The Vitest report of a run in which all five tests have passed. */
const GREEN = {
  numPassedTests: 5,
  numFailedTests: 0,
  numPendingTests: 0,
  numTodoTests: 0,
  success: true,
  testResults: [],
}

/** Runs the script on a Vitest report, or without a report file if that is null. `exitStatus` is Vitest's. */
function summary(report: object | string | null, { exitStatus }: { exitStatus: number }): Outcome {
  const text = typeof report === 'string' ? report : JSON.stringify(report)
  const root = tree(report === null ? {} : { 'report.json': text })
  return runScript('test-summary.mjs', '--status', String(exitStatus), join(root, 'report.json'))
}

test('a successful run prints its counts, and has status 0', () => {
  expect(summary(GREEN, { exitStatus: 0 })).toEqual({ status: 0, lines: ['5 passed, 0 failed, 0 skipped'] })
})

test('a skipped test is named, and skipped and todo tests are counted together', () => {
  const file = {
    name: 'a.test.ts',
    status: 'passed',
    assertionResults: [{ status: 'skipped', fullName: 'needs root' }],
  }
  expect(
    summary({ ...GREEN, numPendingTests: 1, numTodoTests: 1, testResults: [file] }, { exitStatus: 0 }).lines,
  ).toEqual(['a.test.ts: skipped: needs root', '5 passed, 0 failed, 2 skipped'])
})

test('the reports of several steps are added up', () => {
  const root = tree({ a: JSON.stringify(GREEN), b: JSON.stringify({ ...GREEN, numFailedTests: 1 }) })
  expect(runScript('test-summary.mjs', '--status', '0', join(root, 'a'), join(root, 'b'))).toEqual({
    status: 1,
    lines: ['10 passed, 1 failed, 0 skipped'],
  })
})

test('failed tests keep the exit status of the run, or give status 1 if that was 0', () => {
  const report = { ...GREEN, numFailedTests: 2, success: false }
  expect(summary(report, { exitStatus: 7 })).toEqual({ status: 7, lines: ['5 passed, 2 failed, 0 skipped'] })
  expect(summary(report, { exitStatus: 0 }).status).toBe(1)
})

test('a file that does not load counts as a failure', () => {
  const broken = { name: 'a.test.ts', status: 'failed', assertionResults: [] }
  const { status, lines } = summary({ ...GREEN, success: false, testResults: [broken] }, { exitStatus: 1 })
  expect(status).toBe(1)
  expect(lines).toEqual(['a.test.ts: failed outside of its tests', '5 passed, 1 failed, 0 skipped'])
})

test('a failure outside of all tests is not hidden', () => {
  // A run that `timeout` has ended has status 124. The summary counts the run itself as one failure.
  expect(summary(GREEN, { exitStatus: 124 })).toEqual({
    status: 124,
    lines: [
      'every test passed, but the run failed (exit status 124): see above',
      '5 passed, 1 failed, 0 skipped',
    ],
  })
  expect(summary({ ...GREEN, success: false }, { exitStatus: 0 }).status).toBe(1)
})

test.each([null, '{"numPas'])('a run whose report is missing or cut off counts as failed: %s', (report) => {
  expect(summary(report, { exitStatus: 2 })).toEqual({
    status: 2,
    lines: ['the tests did not run to their end (exit status 2)', '0 passed, 1 failed, 0 skipped'],
  })
  expect(summary(report, { exitStatus: 0 }).status).toBe(1)
})
