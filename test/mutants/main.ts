/**
 * Mutation testing: builds the project without one safety rule at a time, and prints how the simulator or the
 * model checker detects the bug.
 */
import { availableParallelism } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import Table from 'cli-table3'
import { truncateLongWords } from '../../sim/checker/explain/text.ts'
import { hunt, type Kill } from './hunt.ts'
import { MUTANTS, type Mutant } from './mutants.ts'
import { Workshop } from './workshop.ts'

const names = (key: 'seed' | 'exploring' | 'story') =>
  MUTANTS.flatMap(({ name, noticed }) => (key in noticed ? [name] : [])).join(', ')

const HELP = `Leaves out one rule of the protocols after another, and lets the simulator or the exploration notice it.

  npm run mutants                           all rules
  npm run mutants -- no-lease-check         those whose name has this in it
  npm run mutants -- no-lease-check --keep  keeps the build, and prints the command that repeats the failure

Rules that a seed notices: ${names('seed')}

Rules that a short story notices: ${names('story')}

Rules that are left to the exploration of a move, without a seed: ${names('exploring')}`

const project = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..')
const { values, positionals: words } = readCommandLine()
if (values.help) {
  console.log(HELP)
  process.exit(0)
}
const chosen = MUTANTS.filter(({ name }) => words.length === 0 || words.some((word) => name.includes(word)))
if (chosen.length === 0) {
  console.error(`no rule has a name like ${words.join(' or ')}\n\n${HELP}`)
  process.exit(2)
}

const workshop = new Workshop(project)
process.once('exit', () => {
  if (!values.keep) workshop.close()
})
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1))

const kills = new Map<Mutant, Kill | null>()
const waiting = [...chosen]
await Promise.all(Array.from({ length: Math.min(availableParallelism(), 4) }, work))
report()
if (values.keep) showCommands()

function readCommandLine() {
  try {
    const options = { keep: { type: 'boolean' }, help: { type: 'boolean', short: 'h' } } as const
    return parseArgs({ options, allowPositionals: true })
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : error}\n\n${HELP}`)
    process.exit(2)
  }
}

async function work(): Promise<void> {
  for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
    const kill = await hunt(workshop.build(mutant), mutant)
    kills.set(mutant, kill)
    const outcome =
      kill === null ? 'ALIVE' : `${kill.by}: ${truncateLongWords(kill.what.split('\n')[0] ?? '')}`
    console.error(`${kills.size}/${chosen.length} ${mutant.name}: ${outcome}`)
  }
}

function report(): void {
  const table = new Table({
    head: ['left out', 'killed by', 'as'],
    style: { head: [], border: [] },
    colWidths: [null, null, 80],
    wordWrap: true,
  })
  for (const mutant of chosen) {
    const kill = kills.get(mutant) ?? null
    table.push([mutant.name, kill?.by ?? 'ALIVE', kill === null ? '' : truncateLongWords(kill.what)])
  }
  console.log(table.toString())
  const alive = chosen.filter((mutant) => !kills.get(mutant))
  console.log(`${chosen.length} mutants, ${alive.length} alive`)
  if (alive.length > 0) process.exitCode = 1
}

/** Prints the commands that reproduce each failure, in the build that lacks the rule. */
function showCommands(): void {
  for (const mutant of chosen) {
    const kill = kills.get(mutant)
    if (kill) console.log(`\n${mutant.name} fails again with:\n  ${kill.again}`)
  }
  console.log(`\nThe builds are kept until you delete ${workshop.root}`)
}
