// Prints the last line of a CI run, `N passed, N failed, N skipped`, from vitest's reports, and exits with the
// run's status. It names every test that was skipped.
// Usage: node scripts/test-summary.mjs --status <exit status of the run> <report>...

import { existsSync, readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'

const { values, positionals } = parseArgs({ options: { status: { type: 'string' } }, allowPositionals: true })
const status = Number(values.status)
if (positionals.length === 0 || !Number.isInteger(status)) {
  console.error('usage: node scripts/test-summary.mjs --status <number> <report>...')
  process.exit(2)
}

const reports = positionals.map(readReport)
const files = reports.flatMap((report) => report?.testResults ?? [])
const sum = (field) => reports.reduce((total, report) => total + (report?.[field] ?? 0), 0)

let failed = sum('numFailedTests')
const fail = (note) => {
  console.log(note)
  failed++
}
for (const { name, status: fileStatus, assertionResults: tests } of files) {
  for (const test of tests)
    if (!['passed', 'failed'].includes(test.status)) console.log(`${name}: skipped: ${test.fullName}`)
  if (fileStatus === 'failed' && tests.every((test) => test.status !== 'failed'))
    fail(`${name}: failed outside of its tests`)
}
if (reports.includes(null)) fail(`the tests did not run to their end (exit status ${status})`)
// A run with a non-zero exit status has at least one failure, whatever its reports say.
if (failed === 0 && (status !== 0 || reports.some(({ success }) => !success)))
  fail(`every test passed, but the run failed (exit status ${status}): see above`)

const skipped = sum('numPendingTests') + sum('numTodoTests')
console.log(`${sum('numPassedTests')} passed, ${failed} failed, ${skipped} skipped`)
process.exitCode = status !== 0 ? status : failed > 0 ? 1 : 0

function readReport(path) {
  if (!existsSync(path)) return null
  try {
    return JSON.parse(readFileSync(path, 'utf8'))
  } catch {
    return null // vitest was stopped while it wrote the report
  }
}
