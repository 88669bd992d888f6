/**
 * Checks that three nodes with a CPU quota carry a fleet of clients again after each fault, and measures how
 * long that takes. It needs Linux and root. The exit status is 1 if a phase fails.
 *
 *     npm run bench fleet -- --help
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { asError } from '../../../runtime/as-error.ts'
import { buildOutputPath } from '../../../workbench/compare/systems/built-files.ts'
import { buildOfCommit, LAST_RELEASE_COMMIT } from '../../support/build-of-commit.ts'
import { tell } from '../large/report.ts'
import { Fleet, openFleetNetwork } from './fleet.ts'
import { measureIdleCosts } from './idle-costs.ts'
import { Monitor } from './monitor.ts'
import { beginSteadyLoad, overload, partition, password, type Run, restart } from './phases.ts'

const LOADED_PHASES = { restart, partition, overload, password }
const PHASE_NAMES = ['idle', ...Object.keys(LOADED_PHASES)]

const USAGE = `Usage: npm run bench fleet -- [OPTIONS]
  --clients 1000   the number of clients
  --rate 50        the requests per second of all clients
  --quota PERCENT  each node's share of a core, instead of twice what the nodes use on average
  --window 15      the seconds for which a load is measured, and for which a recovery must last
  --long 60        the seconds of the overload, and the fewest in which the clients are replaced
  --patience 180   the seconds that a recovery may take
  --only A,B       run only these phases: ${PHASE_NAMES.join(', ')}
  --build PATH     take the nodes from another checkout that has been built; \`base\` is the last release`

const { values } = parseArgs({
  options: {
    clients: { type: 'string', default: '1000' },
    rate: { type: 'string', default: '50' },
    quota: { type: 'string' },
    window: { type: 'string', default: '15' },
    long: { type: 'string', default: '60' },
    patience: { type: 'string', default: '180' },
    only: { type: 'string' },
    build: { type: 'string', default: buildOutputPath('..') },
    help: { type: 'boolean', default: false },
  },
})

function exitWithUsage(problem: string | null): never {
  console.error(problem === null ? USAGE : `${problem}\n${USAGE}`)
  process.exit(problem === null ? 0 : 2)
}

function numberOption(name: keyof typeof values): number {
  const number = Number(values[name])
  return Number.isInteger(number) && number > 0
    ? number
    : exitWithUsage(`--${name} must be a whole number from 1`)
}

if (values.help) exitWithUsage(null)
const only = values.only?.split(',') ?? PHASE_NAMES
for (const name of only) if (!PHASE_NAMES.includes(name)) exitWithUsage(`there is no phase "${name}"`)
const options = {
  clientCount: numberOption('clients'),
  rate: numberOption('rate'),
  quotaPercent: values.quota === undefined ? null : numberOption('quota'),
  windowSeconds: numberOption('window'),
  longSeconds: numberOption('long'),
  patienceSeconds: numberOption('patience'),
}
const build = values.build === 'base' ? buildOfCommit(LAST_RELEASE_COMMIT) : values.build

let keepsLogs = true
function exitWithoutLogs(status: number): never {
  keepsLogs = false
  process.exit(status)
}
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => exitWithoutLogs(1))

const network = await openFleetNetwork()
const directory = mkdtempSync(join(tmpdir(), 'catenary-fleet-'))
const fleet = new Fleet(network, { directory, entry: resolve(build, 'dist/cli/main.js') })
const results: string[] = []
process.on('exit', () => {
  fleet.close()
  console.log(`\n${results.join('\n')}`)
  if (keepsLogs) tell(`The nodes and their logs stay in ${directory}.`)
  else rmSync(directory, { recursive: true, maxRetries: 5 })
})

function report(result: string): void {
  results.push(result)
  tell(result)
}

try {
  tell(`The nodes and their logs are in ${directory}.`)
  await fleet.start()
  const run: Run = { ...options, fleet, monitor: new Monitor(fleet), report }
  if (only.includes('idle')) await measureIdleCosts(run)
  const phases = Object.entries(LOADED_PHASES).filter(([name]) => only.includes(name))
  if (phases.length > 0) await beginSteadyLoad(run)
  for (const [, phase] of phases) await phase(run)
  exitWithoutLogs(0)
} catch (error) {
  report(`FAILED: ${asError(error).message}`)
  process.exit(1)
}
