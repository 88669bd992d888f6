/**
 * Mutation testing: builds the project without one safety rule at a time, and prints how a profile, a story
 * or the exploration detects the bug.
 */
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { requireIntegerInRange } from '../../cli/options/number-ranges.ts'
import { UsageError } from '../../cli/options/parse-values.ts'
import { truncateLongWords } from '../../workbench/sim/checker/explain/text.ts'
import { simulate } from '../../workbench/sim/simulate.ts'
import { runProgram } from '../support/run-program.ts'
import { hunt, type Kill } from './hunt.ts'
import { MUTANTS, type Mutant } from './mutants.ts'
import { Workshop } from './workshop.ts'

const HELP = `npm run mutants -- [WORD...] [options]

Leaves out one rule of the protocols after another. A profile of the simulator, a story or the exploration must
notice that.

  WORD       only the rules that have this word in their name, or that this profile notices
  --from N   the first seed of each profile. Default: 1.
  --keep     keeps the builds, and prints the commands that repeat the failures

The rules: ${MUTANTS.map(({ name }) => name).join(', ')}`

await runProgram(HELP, async () => {
  const options = { from: { type: 'string', default: '1' }, keep: { type: 'boolean' } } as const
  const { values, positionals } = parseArgs({ options, allowPositionals: true })
  const firstSeed = requireIntegerInRange(Number(values.from), '--from', 0, 2 ** 31)
  const chosen = positionals.length === 0 ? MUTANTS : [...new Set(positionals.flatMap(findMutants))]

  const workshop = new Workshop(join(import.meta.dirname, '..', '..', '..'))
  if (!values.keep) process.once('exit', () => workshop.close())
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1))

  const kills = await huntAll(workshop, chosen, firstSeed)
  await discardFalseKills(kills)
  if (values.keep) {
    for (const [{ name }, { again }] of kills) console.log(`\n${name} fails again with:\n  ${again}`)
    console.log(`\nThe builds are kept until you delete ${workshop.root}`)
  }
  const alive = chosen.filter((mutant) => !kills.has(mutant))
  for (const { name, rule } of alive) console.log(`ALIVE: ${name}, which lacks the rule that ${rule}`)
  console.log(`${chosen.length} mutants, ${alive.length} alive`)
  return alive.length === 0 ? 0 : 1
})

function findMutants(word: string): Mutant[] {
  const found = MUTANTS.filter(
    ({ name, noticed }) => name.includes(word) || ('profile' in noticed && noticed.profile === word),
  )
  if (found.length === 0) throw new UsageError(`no rule has a name or a profile like ${word}`)
  return found
}

/** Hunts several mutants at a time, and returns those that were killed. */
async function huntAll(
  workshop: Workshop,
  mutants: readonly Mutant[],
  firstSeed: number,
): Promise<Map<Mutant, Kill>> {
  const kills = new Map<Mutant, Kill>()
  const waiting = [...mutants]
  let doneCount = 0
  const huntOne = async (mutant: Mutant) => {
    const kill = await hunt(workshop.build(mutant), mutant, firstSeed)
    if (kill === null) return 'ALIVE'
    kills.set(mutant, kill)
    return `${kill.by}: ${truncateLongWords(kill.what.split('\n')[0] ?? '')}`
  }
  const work = async () => {
    for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
      const beganMs = performance.now()
      const outcome = await huntOne(mutant).catch((error) => `NO VERDICT: ${error}`)
      const seconds = Math.round((performance.now() - beganMs) / 1000)
      console.log(`${++doneCount}/${mutants.length} ${mutant.name} (${seconds} s): ${outcome}`)
    }
  }
  await Promise.all(Array.from({ length: Math.min(availableParallelism(), 4) }, work))
  return kills
}

/** Repeats each killing seed with all rules in place. If it fails then too, it says nothing about a mutant. */
async function discardFalseKills(kills: Map<Mutant, Kill>): Promise<void> {
  const passed = new Set<string>()
  for (const [mutant, { by, run }] of kills) {
    if (run === undefined || passed.has(by)) continue
    const { failure } = await simulate(run)
    if (failure === null) passed.add(by)
    else {
      console.log(`${by} also fails without the mutant ${mutant.name}: ${failure.what}`)
      kills.delete(mutant)
    }
  }
}
