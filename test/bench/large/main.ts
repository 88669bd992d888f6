/**
 * Measures a large store on three real nodes with little memory, and prints the tables of
 * docs/comparing/PERFORMANCE.md. It needs Linux, and the right to make control groups. The exit status is 1 if a
 * requirement fails.
 *
 *     npm run bench large -- --help
 */
import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { availableParallelism, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { asError } from '../../../runtime/as-error.ts'
import { formatBinaryBytes, formatDecimalBytes } from '../../../runtime/number-text.ts'
import { openControlGroups } from '../../../workbench/compare/control-groups.ts'
import { buildOutputPath } from '../../../workbench/compare/systems/built-files.ts'
import * as joins from './join-steps.ts'
import { type ClusterOptions, limitMemory, MeasuredCluster, SETTINGS } from './measured-cluster.ts'
import * as repairs from './repair-steps.ts'
import { Report, tell } from './report.ts'
import { KEY_BYTES, LABEL_BYTES } from './rows.ts'
import type { Step, StepContext } from './step.ts'
import * as upkeep from './upkeep-steps.ts'

/** The scrub compares the members after all repairs. The last step reads what has gone through all others. */
const STEPS: Readonly<Record<string, Step>> = {
  load: upkeep.load,
  'join-pace': joins.joinPace,
  'slow-join': joins.slowJoin,
  join: joins.join,
  'restarted-join': joins.restartedJoin,
  start: repairs.cleanStart,
  kills: repairs.startsAfterKills,
  'short-absence': repairs.shortAbsence,
  'long-absence': repairs.longAbsence,
  bit: repairs.flippedBit,
  'three-bits': repairs.threeFlippedBits,
  compaction: upkeep.compaction,
  scrub: upkeep.scrub,
  backup: upkeep.backup,
  restore: upkeep.restore,
  read: upkeep.readAll,
}
/** After each step, this many rows are read at every member. */
const SAMPLE_ROWS = 100

const USAGE = `Usage: npm run bench large -- [OPTIONS]

Loads three real nodes that have TLS, logins and little memory. It then measures joins, starts, absences,
flipped bits, a compaction, a scrub, a backup and a restore beside clients, and checks the data after each
step. It says whether each requirement of a large store holds, and ends with status 1 if one does not.

It needs Linux, about eight times the store's size on the disk, and a machine that does nothing else. If it
may not make control groups, it says that memory was not limited.

  --megabytes 1000     the size of the keys and values at each replica
  --keys N             the number of keys, instead of --megabytes
  --value-bytes 27000  the size of a value; a key has ${KEY_BYTES} bytes
  --scattered          write the keys in no order, which takes longer
  --memory 1024        the MiB of each node, including its page cache; 0 for no limit
  --missed 100         the MB that an absent member misses
  --seconds 5          the time for which a rate is measured
  --only A,B           run only these steps; an empty directory is always loaded
  --skip A,B           leave these steps out
  --directory PATH     keep the nodes there, or use those of an earlier run, with their rows
  --build PATH         measure another checkout that has been built
  --base PATH          compare the step join-pace with that checkout

The steps: ${Object.keys(STEPS).join(', ')}

Examples:
  npm run bench large -- --megabytes 5000 --directory /var/tmp/large
  npm run bench large -- --keys 10000000 --value-bytes 100
  npm run bench large -- --only join-pace --base ../before`

const { values } = parseArgs({
  options: {
    megabytes: { type: 'string', default: '1000' },
    keys: { type: 'string' },
    'value-bytes': { type: 'string', default: '27000' },
    scattered: { type: 'boolean', default: false },
    memory: { type: 'string', default: '1024' },
    missed: { type: 'string', default: '100' },
    seconds: { type: 'string', default: '5' },
    only: { type: 'string' },
    skip: { type: 'string' },
    directory: { type: 'string' },
    build: { type: 'string', default: buildOutputPath('..') },
    base: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})

function exitWithUsage(problem: string | null): never {
  console.error(problem === null ? USAGE : `${problem}\n${USAGE}`)
  process.exit(problem === null ? 0 : 2)
}

function numberOption(name: keyof typeof values, least: number): number {
  const number = Number(values[name])
  return Number.isInteger(number) && number >= least
    ? number
    : exitWithUsage(`--${name} must be a whole number from ${least}`)
}

function selectSteps(): [string, Step][] {
  const [only, skipped] = [values.only?.split(',') ?? Object.keys(STEPS), values.skip?.split(',') ?? []]
  const unknown = [...only, ...skipped].find((name) => !Object.hasOwn(STEPS, name))
  if (unknown !== undefined) exitWithUsage(`there is no step "${unknown}"`)
  return Object.entries(STEPS).filter(
    ([name]) => name === 'load' || (only.includes(name) && !skipped.includes(name)),
  )
}

/** @returns the limit, or why there is none. */
function openMemoryLimit(bytes: number): NonNullable<ClusterOptions['memory']> | string {
  if (bytes === 0) return '--memory is 0'
  try {
    const groups = openControlGroups('memory', (trial, name) => limitMemory(trial, name, bytes))
    process.on('exit', () => groups.close())
    return { groups, bytes }
  } catch (error) {
    return asError(error).message
  }
}

/** Runs the steps. One that fails does not end the run, unless it leaves no data to go on with. */
async function runSteps(steps: readonly [string, Step][], context: StepContext): Promise<void> {
  const { cluster, report } = context
  const ended: string[] = []
  for (const [name, step] of steps) {
    tell(`--- ${name}`)
    try {
      await step(context)
      if (cluster.nodes[0].isRunning)
        await cluster.withClient((client) => cluster.rows.checkSample(client, SAMPLE_ROWS))
      if (cluster.nodes.some(({ hasDied }) => hasDied)) throw new Error('a node has died')
      ended.push(name)
    } catch (error) {
      report.require({ text: `the step ${name} ends`, holds: false, measured: asError(error).message })
      if (!cluster.saved.isLoaded) return
    } finally {
      cluster.save()
    }
  }
  report.require({
    text: 'no node dies, no request fails, and all data that is read is right',
    holds: ended.length === steps.length,
    measured: `in ${ended.length} of ${steps.length} steps`,
  })
}

if (values.help) exitWithUsage(null)
const steps = selectSteps()
const valueBytes = numberOption('value-bytes', LABEL_BYTES + 1)
const count =
  values.keys === undefined
    ? Math.ceil((1e6 * numberOption('megabytes', 1)) / (KEY_BYTES + valueBytes))
    : numberOption('keys', 1)
const [windowMs, missedBytes] = [1000 * numberOption('seconds', 1), 1e6 * numberOption('missed', 1)]
const limit = openMemoryLimit(2 ** 20 * numberOption('memory', 0))
const memory = typeof limit === 'string' ? null : limit
const directory = resolve(values.directory ?? mkdtempSync(join(tmpdir(), 'catenary-large-')))
const rows = { count, valueBytes, isScattered: values.scattered, changes: [] }
const cluster = new MeasuredCluster({ directory, build: values.build, rows, memory })
const { spec, bytes } = cluster.rows
const { base } = values
const openBase =
  base === undefined
    ? null
    : () =>
        new MeasuredCluster({
          directory: join(directory, 'base'),
          build: base,
          rows: { ...spec, changes: [] },
          memory,
        })
const heading = [
  `${formatDecimalBytes(bytes)} at each replica: ${spec.count.toLocaleString('en')} ${spec.isScattered ? 'scattered' : 'ordered'} keys with values of ${spec.valueBytes} bytes.`,
  typeof limit === 'string'
    ? `MEMORY WAS NOT LIMITED (${limit}).`
    : `Each node has ${formatBinaryBytes(limit.bytes)} of memory.`,
  `Node.js ${process.versions.node}, ${availableParallelism()} cores for everything, settings \`${SETTINGS.join(' ')}\`.`,
].join('\n')

const isKept = values.directory !== undefined
for (const signal of ['SIGINT', 'SIGTERM'])
  process.on(signal, async () => {
    await cluster.end('kill')
    if (!isKept) await rm(directory, { recursive: true })
    process.exit(1)
  })
tell(`${heading}\nThe nodes and their logs are in ${directory}.`)
const report = new Report()
await runSteps(steps, { cluster, report, windowMs, missedBytes, openBase })
await cluster.end(isKept ? 'stop' : 'kill')
console.log(`${heading}\n\n${report}`)
if (!isKept && !report.hasFailed) await rm(directory, { recursive: true })
else tell(`The nodes and their logs stay in ${directory}.`)
process.exit(report.hasFailed ? 1 : 0)
