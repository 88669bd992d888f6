// Runs the checks that take too long for CI, and keeps a record of what has passed on which commit
// (docs/internals/TESTING.md).

import { execFileSync, spawn } from 'node:child_process'
import { createHash, randomInt } from 'node:crypto'
import { once } from 'node:events'
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'

const FOLDER = '.long-checks'
const RECORD = join(FOLDER, 'record.json')
const TEST_SUFFIX = '.long.test.ts'
const SIMULATION_WORKERS_MAX = 8

const HELP = `Usage: npm run test:long -- [AREA...] [--minutes N]

Runs the long tests, all mutants, and fresh seeds. What has passed on the present code is not repeated, so
an interrupted run goes on where it was. The record and the logs are in ${FOLDER}: delete it to begin anew.

  AREA         mutants, seeds, seeds/PROFILE, or a folder or file below test/, such as server/redis or cluster/mirrors
  --minutes N  the time for all fresh seeds, half of it for large ones. Default: 60`

const { areas, minutes } = readCommandLine()
/**
 * A check has a `name` and the `args` of Node.js. With `sharesMachine`, it may run beside another one. A search
 * of seeds also has `minutes`, the value of `--minutes`.
 */
const checks = [
  ...testChecks(),
  { name: 'mutants', args: ['dist/test/mutants/main.js'] },
  ...(await seedChecks()),
]
const isInArea = ({ name }, area) => `${name}/`.startsWith(join(area, '/'))
for (const area of areas)
  if (!checks.some((check) => isInArea(check, area))) refuse(`There is no area "${area}".`)
const chosen = checks.filter((check) => areas.length === 0 || areas.some((area) => isInArea(check, area)))

mkdirSync(FOLDER, { recursive: true })
/** The last result of each check, by its name. */
const record = existsSync(RECORD) ? JSON.parse(readFileSync(RECORD, 'utf8')) : {}
const revision = describeRevision()
const running = new Set()
let isInterrupted = false
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
  process.on(signal, () => {
    isInterrupted = true
    for (const child of running) process.kill(-child.pid, signal)
  })

const due = chosen.filter((check) => !hasPassed(check))
console.log(`${due.length} of ${chosen.length} checks have yet to pass on ${revision}.`)
const sharing = due.filter(({ sharesMachine }) => sharesMachine)
// Two workers take their checks from the same queue.
await Promise.all([runQueue(sharing), runQueue(sharing)])
await runQueue(due.filter(({ sharesMachine }) => !sharesMachine))
printRecord()
process.exitCode = chosen.every(hasPassed) ? 0 : 1

function readCommandLine() {
  try {
    const options = { minutes: { type: 'string', default: '60' }, help: { type: 'boolean' } }
    const { values, positionals } = parseArgs({ options, allowPositionals: true })
    if (values.help) {
      console.log(HELP)
      process.exit(0)
    }
    const minutes = Number(values.minutes)
    if (!(minutes > 0 && minutes < Infinity)) refuse('--minutes needs a number above 0.')
    return { areas: positionals.map((area) => area.replace(/^test\//, '').replace(TEST_SUFFIX, '')), minutes }
  } catch (error) {
    refuse(error.message)
  }
}

function refuse(problem) {
  console.error(`${problem}\n\n${HELP}`)
  process.exit(2)
}

/** Each file is a check. Two run at a time, unless they measure time. */
function testChecks() {
  const files = readdirSync('test', { recursive: true }).filter((file) => file.endsWith(TEST_SUFFIX))
  return files.sort().map((file) => ({
    name: file.replace(TEST_SUFFIX, ''),
    args: ['node_modules/vitest/vitest.mjs', 'run', `test/${file}`],
    sharesMachine: !file.startsWith('cluster/timed/'),
  }))
}

/** Returns the searches of fresh seeds. The profiles share half of the time, and large seeds get the rest. */
async function seedChecks() {
  const { PROFILE_NAMES } = await import(pathToFileURL('dist/workbench/sim/profiles.js'))
  const sim = [
    'dist/cli/main.js',
    'sim',
    '--from',
    randomInt(2 ** 31),
    '--workers',
    Math.min(availableParallelism(), SIMULATION_WORKERS_MAX),
  ]
  const check = (name, share, ...options) => ({
    name: `seeds/${name}`,
    args: [...sim, '--minutes', (minutes * share).toPrecision(3), ...options],
    minutes,
  })
  return [
    ...PROFILE_NAMES.map((name) => check(name, 0.5 / PROFILE_NAMES.length, '--profile', name)),
    check('large', 0.5),
  ]
}

/** Names the commit. Uncommitted changes add their hash, so that a result counts only for the same code. */
function describeRevision() {
  const git = (command, input) =>
    execFileSync('git', command.split(' '), { input, encoding: 'utf8', maxBuffer: 2 ** 30 })
  const commit = git('rev-parse --short=8 HEAD').trim()
  const newFiles = git('ls-files --others --exclude-standard')
  const changes = git('diff HEAD --binary') + newFiles + git('hash-object --stdin-paths', newFiles)
  if (changes === '') return commit
  return `${commit} with changes ${createHash('sha256').update(changes).digest('hex').slice(0, 8)}`
}

/** Whether a check has passed on the present code. A search of seeds must also have been long enough. */
function hasPassed({ name, minutes = 0 }) {
  const last = record[name]
  return last?.outcome === 'passed' && last.revision === revision && last.minutes >= minutes
}

async function runQueue(queue) {
  while (queue.length > 0 && !isInterrupted) await run(queue.shift())
}

/** Runs a check, and saves its result in the record. */
async function run({ name, args, minutes = 0 }) {
  const [log, report] = ['log', 'json'].map((ending) =>
    join(FOLDER, `${name.replaceAll('/', '.')}.${ending}`),
  )
  rmSync(report, { force: true })
  console.log(`${name} begins: node ${args.join(' ')}`)
  const beganMs = performance.now()
  const status = await runNode(args, { log, report })
  if (isInterrupted) return
  const outcome = status === 0 ? 'passed' : 'FAILED'
  if (status !== 0) console.log(readFileSync(log, 'utf8'))
  console.log(`${name} ${outcome} after ${Math.round((performance.now() - beganMs) / 1000)} s`)
  record[name] = {
    outcome,
    revision: describeRevision() === revision ? revision : 'code that changed during the run',
    minutes,
    skippedCount:
      status === 0 && existsSync(report) ? JSON.parse(readFileSync(report, 'utf8')).numPendingTests : 0,
  }
  writeFileSync(`${RECORD}.new`, JSON.stringify(record, null, 2))
  renameSync(`${RECORD}.new`, RECORD)
}

/** Runs Node.js, and returns its exit status. Vitest also writes a report. */
async function runNode(args, { log, report }) {
  const output = openSync(log, 'w')
  const env = { ...process.env, CATENARY_TEST_BUILT: '1', CATENARY_TEST_REPORT: report }
  // A process group of its own lets an interruption also reach the processes that the check has started.
  const child = spawn(process.execPath, args, { env, detached: true, stdio: ['ignore', output, output] })
  closeSync(output)
  running.add(child)
  const [status] = await once(child, 'exit')
  running.delete(child)
  return status
}

function printRecord() {
  const groups = new Map()
  for (const { name } of chosen) {
    const last = record[name]
    const result = last === undefined ? 'not run' : `${last.outcome} on ${last.revision}`
    const title = last?.minutes > 0 ? `${result}, with --minutes ${last.minutes}` : result
    const item = last?.skippedCount > 0 ? `${name} (${last.skippedCount} skipped)` : name
    groups.set(title, [...(groups.get(title) ?? []), item])
  }
  for (const [title, names] of groups) console.log(`\n${title}: ${names.join(', ')}`)
  const passedCount = checks.filter(hasPassed).length
  console.log(`\n${passedCount} of all ${checks.length} long checks have passed on ${revision}.`)
}
