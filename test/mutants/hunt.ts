import { execFile } from 'node:child_process'
import type { BySimulation } from '../../sim/broken/rule.ts'
import type { Mutant } from './mutants.ts'

/** How a mutant was noticed. */
export interface Kill {
  /** The seed, or the size of the exploration. */
  readonly by: string
  readonly what: string
  /** The command that repeats it, while the build is there. */
  readonly again: string
}

interface SimReport {
  readonly failures: readonly { readonly seed: number; readonly failure: { kind: string; what: string } }[]
}

interface ExploreReport {
  readonly states: number
  readonly violation: { readonly message: string } | null
}

/** The most seeds that are tried. The rarest mutants fail in about one seed of some hundreds. */
const SEEDS_MAX = 2_000

/** Errors of JavaScript that show that a mutant no longer fits the code that it changes. */
const MISFIT = /is not (defined|a function|iterable)|Cannot (read|set|destructure) propert/

/**
 * Looks for a failure of a command line that was built without a rule.
 *
 * @returns null where there is none.
 * @throws where the command itself breaks, or the mutant does not fit the code: that is no kill.
 */
export async function hunt(cli: string, { name, noticed }: Mutant, seeds = SEEDS_MAX): Promise<Kill | null> {
  const kill = await ('exploring' in noticed
    ? explore(cli, ['explore', 'move', ...noticed.exploring.split(' ')])
    : simulate(cli, noticed, seeds))
  if (kill !== null && MISFIT.test(kill.what)) throw new Error(`${name} is out of date: ${kill.what}`)
  return kill
}

async function explore(cli: string, words: readonly string[]): Promise<Kill | null> {
  const { states, violation } = await reportOf<ExploreReport>(cli, words)
  return (
    violation && { by: `${states} states`, what: violation.message, again: ['node', cli, ...words].join(' ') }
  )
}

async function simulate(cli: string, noticed: BySimulation, seeds: number): Promise<Kill | null> {
  // The number of clients is named, so that every seed has data servers.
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
