// Runs all tests in two parallel vitest processes. The first runs the tests that depend on real time. The
// second runs the other tests (the vitest project `virtual`) at a low priority, so it uses the CPU while the
// first waits. If arguments are given, the script runs a single vitest process with them.
// Usage: node scripts/run-tests.mjs [arguments of vitest run]

import { spawn } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const VITEST = [process.execPath, join(import.meta.dirname, '../node_modules/vitest/vitest.mjs'), 'run']
/**
 * At this niceness, Linux gives a process a third of a normal CPU share. With a smaller share, the process
 * would starve on a busy machine.
 */
const NICENESS = '5'

const running = []
for (const signal of ['SIGINT', 'SIGTERM'])
  process.on(signal, () => {
    for (const child of running) child.kill(signal)
  })

const args = process.argv.slice(2)
process.exitCode = args.length > 0 ? (await run([...VITEST, ...args])).status : await runBoth()

async function runBoth() {
  const folder = mkdtempSync(join(tmpdir(), 'catenary-reports-'))
  const reports = ['real.json', 'virtual.json'].map((name) => join(folder, name))
  const [real, virtual] = await Promise.all([
    run([...VITEST, '--project=!virtual'], { report: reports[0] }),
    // `--no-cache` stops this process from writing vitest's file of test durations, because the other vitest
    // process writes the same file.
    run(['nice', '-n', NICENESS, ...VITEST, '--project=virtual', '--no-cache'], {
      report: reports[1],
      holdsOutput: true,
    }),
  ])
  process.stdout.write(virtual.output)
  const wanted = process.env.CATENARY_TEST_REPORT
  if (wanted !== undefined && reports.every(existsSync))
    writeFileSync(wanted, JSON.stringify(joinReports(reports.map((path) => JSON.parse(readFileSync(path))))))
  rmSync(folder, { recursive: true })
  console.log(`tests in real time ${verdictOf(real)}, tests in virtual time ${verdictOf(virtual)}`)
  return real.status || virtual.status
}

/** Merges two JSON reports of vitest. The counts are the fields whose names begin with `num`. */
function joinReports([one, other]) {
  const counts = Object.keys(one).filter((name) => name.startsWith('num'))
  return {
    ...Object.fromEntries(counts.map((name) => [name, one[name] + other[name]])),
    startTime: Math.min(one.startTime, other.startTime),
    success: one.success && other.success,
    testResults: [...one.testResults, ...other.testResults],
  }
}

function verdictOf({ status }) {
  return status === 0 ? 'passed' : 'FAILED (see above)'
}

/**
 * Runs a program until it exits. With `holdsOutput`, its output is buffered and returned, so that it does not
 * mix with another program's.
 */
function run([program, ...words], { report = process.env.CATENARY_TEST_REPORT, holdsOutput = false } = {}) {
  const child = spawn(program, words, {
    env: { ...process.env, CATENARY_TEST_REPORT: report },
    stdio: holdsOutput ? ['ignore', 'pipe', 'pipe'] : 'inherit',
  })
  running.push(child)
  const chunks = []
  for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk) => chunks.push(chunk))
  child.on('error', (error) => console.error(`cannot run ${program}: ${error.message}`))
  return new Promise((resolve) => {
    child.on('close', (status) => resolve({ status: status ?? 1, output: Buffer.concat(chunks) }))
  })
}
