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

Checks that a load which the cluster carried before a fault is carried again after it. Three nodes with TLS
and logins serve 1,000 clients: 560 native ones, 40 with a mirror, 200 of ioredis, and 200 of HTTP with
keep-alive. One request in 47 is a write, and a request fails after 10 s. A node's CPU quota covers its data
server and its coordinator, also while they start.

It needs Linux, root, ip, nsenter, and a machine that does nothing else.

  --clients 1000   the number of clients
  --rate 50        the requests per second of all clients
  --quota PERCENT  each node's share of a core, instead of twice what the nodes use on average
  --window 15      the seconds for which a load is measured, and for which a recovery must last
  --long 60        the seconds of the overload, and the fewest in which the clients are replaced
  --patience 180   the seconds that a recovery may take
  --only A,B       run only these phases: ${PHASE_NAMES.join(', ')}
  --build PATH     take the nodes from another checkout that has been built; \`base\` is the last release

The phases:
  idle       adds idle clients of each kind, and divides the growth of the data servers' memory and CPU time
             by the new connections. The kernel's socket buffers are not counted, and with few clients the
             noise is larger than the costs.
  restart    kills all nodes and starts them again. The times count from the start of the processes.
  partition  drops all packets between nodes, and between nodes and clients, for 10 s.
  overload   makes every third request a write, measures the capacity with 200 requests in flight, and then
             offers three times that rate, whether or not it is served.
  password   runs "user passwd --keep-old", replaces one client after the other, and runs "--drop-old".
             No request may fail.

After each fault, it reports the seconds until the chain is whole, and until 90 % of the rate is served within
2 s, also for each kind of client and for the writes. All that must last for --window. A chain that has lost
no member counts as whole. Rates are averages over 5 s, so these times can be that much too long. Then every
mirror must answer with a new write from its memory. The first phase that fails ends the run with status 1,
and the nodes' logs are kept.

The clients run in two processes, each with its own address, and derive SCRAM's key once in each process.
An HTTP client has at most six connections, and its further requests wait in the client. Every progress line
shows the clients' CPU use and the longest stall of their event loops. If they stall for a second or more,
the clients are starved, and the times say little about the nodes.`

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
