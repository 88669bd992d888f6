import { execFile } from 'node:child_process'
import { dirname, join } from 'node:path'
import type { ProfileName } from '../../workbench/sim/profiles.ts'
import type { Mutant } from './mutants.ts'

/** The failure that exposed a mutant (a build with one deliberate bug). */
export interface Kill {
  /** The simulator's seed that found the failure, or the number of states that the model checker visited. */
  readonly by: string
  /** The simulation that failed, if a profile has killed the mutant. */
  readonly run?: { readonly profile: ProfileName; readonly seed: number }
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
 * The most seeds to try. Even a mutant that only one seed in 30 kills survives them by luck less than once
 * in ten million runs.
 */
const SEEDS_MAX = 500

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
export async function hunt(cli: string, { name, noticed }: Mutant, firstSeed: number): Promise<Kill | null> {
  const kill = await ('exploring' in noticed
    ? explore(cli, noticed.exploring)
    : 'story' in noticed
      ? tell(cli, noticed.story)
      : simulate(cli, noticed.profile, firstSeed))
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

async function simulate(cli: string, profile: ProfileName, firstSeed: number): Promise<Kill | null> {
  const range = ['--from', `${firstSeed}`, '--seeds', `${SEEDS_MAX}`]
  const [first] = (await reportOf<SimReport>(cli, ['sim', '--profile', profile, ...range])).failures
  if (first === undefined) return null
  const { seed, failure } = first
  return {
    by: `${profile}, seed ${seed}`,
    run: { profile, seed },
    what: `${failure.kind}: ${failure.what}`,
    again: `node ${cli} sim --seed ${seed} --profile ${profile}`,
  }
}

/** Simulations create much garbage, and the other cores are busy with other mutants. */
const GC_FLAGS = ['--max-semi-space-size=64', '--single-threaded-gc']

const reportOf = <Report>(cli: string, words: readonly string[]) =>
  new Promise<Report>((resolve, reject) => {
    // Node.js would load these certificates at each start.
    const env = { ...process.env, NODE_EXTRA_CA_CERTS: undefined }
    execFile(
      process.execPath,
      [...GC_FLAGS, cli, ...words, '--json'],
      { env, maxBuffer: 2 ** 28 },
      (error, out) => {
        if ((error === null || error.code === 1) && out.startsWith('{')) resolve(JSON.parse(out))
        else reject(error ?? new Error(`${cli} printed no report: ${out}`))
      },
    )
  })
