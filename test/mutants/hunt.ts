import { execFile } from 'node:child_process'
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

/**
 * Looks for a failure of a command line that was built without a rule.
 *
 * @returns null where there is none.
 * @throws where the command itself breaks, or the edit names a variable that is gone: that is no kill.
 */
export async function hunt(cli: string, mutant: Mutant): Promise<Kill | null> {
  const kill = await search(cli, mutant)
  if (kill?.what.includes(' is not defined')) throw new Error(`${mutant.name} is out of date: ${kill.what}`)
  return kill
}

async function search(cli: string, { noticed, faults, redis }: Mutant): Promise<Kill | null> {
  if ('exploring' in noticed) return explore(cli, ['explore', 'move', ...noticed.exploring.split(' ')])
  // The number of clients is named, so that every seed has data servers.
  const clients = redis ? ['--redis'] : ['--clients', '8']
  const chosen = [...clients, ...(faults === undefined ? [] : ['--faults', faults])]
  const noted = await simulate(cli, chosen, { from: noticed.by, seeds: 1 })
  return noted ?? simulate(cli, chosen, { from: 1, seeds: noticed.within })
}

async function explore(cli: string, words: readonly string[]): Promise<Kill | null> {
  const { states, violation } = await reportOf<ExploreReport>(cli, words)
  return (
    violation && { by: `${states} states`, what: violation.message, again: ['node', cli, ...words].join(' ') }
  )
}

async function simulate(
  cli: string,
  chosen: readonly string[],
  { seeds, from }: { readonly seeds: number; readonly from: number },
): Promise<Kill | null> {
  const report = await reportOf<SimReport>(cli, [
    'sim',
    '--seeds',
    `${seeds}`,
    '--from',
    `${from}`,
    ...chosen,
  ])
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
