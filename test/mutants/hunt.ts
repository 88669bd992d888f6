import { execFile } from 'node:child_process'
import { dirname, join } from 'node:path'
import type { MutantKillingSimulationOptions } from '../../sim/broken/rule.ts'
import type { Mutant } from './mutants.ts'

/** The failure that exposed a mutant (a build with one deliberate bug). */
export interface Kill {
  /** What found the failure: the simulator's seed, or the number of states that the model checker visited. */
  readonly by: string
  readonly what: string
  /** The shell command that reproduces the failure. It works until the mutant's build is deleted. */
  readonly again: string
}

interface SimReport {
  readonly failures: readonly { readonly seed: number; readonly failure: { kind: string; what: string } }[]
}

interface ExploreReport {
  readonly states: number
  /** The number of states that were left when the search stopped. */
  readonly frontier: number
  readonly violation: { readonly message: string } | null
}

/**
 * The maximum number of seeds to simulate. The bugs that are hardest to find show in about one of several
 * hundred seeds.
 */
const SEEDS_MAX = 2_000

/**
 * Matches the JavaScript errors that show that a mutant (a deliberate bug) is outdated: it no longer fits the
 * code that it patches.
 */
const MISFIT = /is not (defined|a function|iterable)|Cannot (read|set|destructure) propert/

/**
 * Runs the simulator or the model checker of a mutant build, in which one safety rule is removed, and looks
 * for a failure. `cli` is the path of that build's program.
 *
 * @returns the failure, or null if none was found.
 * @throws if the program itself breaks, a search is cut off, or the mutant no longer matches the code. None
 * of these shows whether the missing rule is detected.
 */
export async function hunt(cli: string, { name, noticed }: Mutant, seeds = SEEDS_MAX): Promise<Kill | null> {
  const kill = await ('exploring' in noticed
    ? explore(cli, noticed.exploring)
    : 'story' in noticed
      ? tell(cli, noticed.story)
      : simulate(cli, noticed, seeds))
  if (kill !== null && MISFIT.test(kill.what)) throw new Error(`${name} is out of date: ${kill.what}`)
  return kill
}

async function tell(cli: string, title: string): Promise<Kill | null> {
  const teller = join(dirname(cli), '..', 'test', 'mutants', 'tell-story.js')
  const { failure } = await reportOf<{ readonly failure: string | null }>(teller, [title])
  return failure === null ? null : { by: 'a story', what: failure, again: `node ${teller} '${title}'` }
}

async function explore(cli: string, options: string): Promise<Kill | null> {
  const explorer = join(dirname(cli), '..', 'test', 'explore', 'main.js')
  const words = ['move', ...options.split(' ')]
  const { states, frontier, violation } = await reportOf<ExploreReport>(explorer, words)
  if (violation === null && frontier > 0)
    throw new Error(`move ${options}: the search was cut off after ${states} states; is the machine busy?`)
  return (
    violation && {
      by: `${states} states`,
      what: violation.message,
      again: ['node', explorer, ...words].join(' '),
    }
  )
}

async function simulate(
  cli: string,
  noticed: MutantKillingSimulationOptions,
  seeds: number,
): Promise<Kill | null> {
  // Give the number of clients explicitly. Otherwise some seeds would simulate no data servers.
  const clients = noticed.redis ? ['--redis'] : ['--clients', '8']
  const chosen = [...clients, ...(noticed.faults === undefined ? [] : ['--faults', noticed.faults])]
  const range = ['--from', `${noticed.seed}`, '--seeds', `${seeds}`]
  const report = await reportOf<SimReport>(cli, ['sim', ...range, ...chosen])
  const [first] = report.failures
  if (first === undefined) return null
  const { seed, failure } = first
  const again = ['node', cli, 'sim', '--seed', `${seed}`, ...chosen].join(' ')
  return { by: `seed ${seed}`, what: `${failure.kind}: ${failure.what}`, again }
}

const reportOf = <Report>(cli: string, words: readonly string[]) =>
  new Promise<Report>((resolve, reject) => {
    execFile(process.execPath, [cli, ...words, '--json'], { maxBuffer: 2 ** 28 }, (error, out) => {
      if ((error === null || error.code === 1) && out.startsWith('{')) resolve(JSON.parse(out))
      else reject(error ?? new Error(`${cli} printed no report: ${out}`))
    })
  })
