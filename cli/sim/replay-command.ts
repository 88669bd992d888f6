import { relative } from 'node:path'
import { quoteForShell } from '../../runtime/shell-word.ts'
import { truncateLongWords } from '../../workbench/sim/checker/explain/text.ts'
import type { SimulationFailure } from '../../workbench/sim/result.ts'
import type { SimulationOptions } from '../../workbench/sim/simulate.ts'

/**
 * Returns the command line that repeats the simulation run with this seed. If a file with a fault plan is
 * given, the command uses those faults.
 */
export function replayCommandLine(
  seed: number,
  options: Omit<SimulationOptions, 'seed' | 'trace'>,
  planFile: string | null = null,
): string {
  const words = [`${cliInvocationCommand(process.argv[1])} sim --seed ${seed}`]
  if (options.profile !== undefined) words.push(`--profile ${options.profile}`)
  if (options.faults !== undefined) words.push(`--faults ${options.faults.join(',') || 'none'}`)
  if (options.servers !== undefined) words.push(`--servers ${options.servers}`)
  if (options.clients !== undefined) words.push(`--clients ${options.clients}`)
  if (options.chains !== undefined) words.push(`--chains ${options.chains}`)
  if (options.replication !== undefined) words.push(`--replication ${options.replication}`)
  if (options.redis !== undefined) words.push(options.redis ? '--redis' : '--no-redis')
  if (options.faultSeconds !== undefined) words.push(`--duration ${options.faultSeconds}`)
  if (planFile !== null) words.push(`--plan ${quoteForShell(planFile)}`)
  return words.join(' ')
}

/**
 * Returns the shell command that starts this program again. If it was started as a `.js` file, the command
 * names that file, because it may be another build than the one that `npx` finds, for example a mutant.
 * @param script - the path with which this program was started.
 */
export function cliInvocationCommand(script = 'catenary'): string {
  if (!script.endsWith('.js')) return 'npx catenary'
  const relativePath = relative(process.cwd(), script)
  return `node ${quoteForShell(relativePath.startsWith('..') ? script : relativePath)}`
}

/** Formats a simulation failure for the terminal: what failed, at which virtual time, and its details. */
export function formatSimulationFailure({
  kind,
  what,
  details,
  atSeconds,
}: Omit<SimulationFailure, 'verdict'>): string {
  const when = atSeconds === null ? '' : ` at ${atSeconds.toFixed(6)} s of virtual time`
  return truncateLongWords(`${kind}${when}: ${what}${details === '' ? '' : `\n${details}`}`)
}
