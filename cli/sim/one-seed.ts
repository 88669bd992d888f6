import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { truncateLongWords } from '../../workbench/sim/checker/explain/text.ts'
import { describeScheduledFault, type FaultPlan } from '../../workbench/sim/faults/plan.ts'
import { planToJson } from '../../workbench/sim/faults/plan-json.ts'
import { shrinkFaultPlan } from '../../workbench/sim/faults/shrink.ts'
import type { SimulationResult } from '../../workbench/sim/result.ts'
import { type SimulationOptions, simulate } from '../../workbench/sim/simulate.ts'
import { renderVerdictPage } from '../../workbench/sim/verdict-page/render.ts'
import { formatHistoryFile } from '../../workbench/sim/write-history.ts'
import { writeOutputFile } from '../output/output-file.ts'
import { printJson, printToStderr, printToStdout } from '../output/print.ts'
import { describeCodeRevision } from './code-revision.ts'
import { formatSimulationFailure, replayCommandLine } from './replay-command.ts'

/** The parsed command line of `catenary sim`. */
export interface SimCommandOptions {
  /** Describes the simulated cluster and its faults. */
  readonly options: Omit<SimulationOptions, 'seed' | 'trace'>
  /** The file from which the fault plan was read, or null if the seed chooses the faults. */
  readonly planFile: string | null
  /** Whether to print every event of the run. */
  readonly trace: boolean
  /** Whether to search for the fewest faults with which a failing run still fails. */
  readonly shrink: boolean
  /** Whether to continue with further seeds after a failure. */
  readonly goOn: boolean
  /** The number of threads that simulate seeds, if there are many seeds. */
  readonly workers: number
  /** The directory for the files that explain the failure of a single seed, or null to write no files. */
  readonly out: string | null
  readonly json: boolean
}

const PLAN_FILE_NAME = 'plan.json'
/** The width of the column of the trace that names the simulated process. */
const TRACE_NAME_WIDTH = 14

/**
 * Simulates one seed, and prints the result. If the run fails, the exit status is 1, and the run is shrunk
 * and saved if `command` asks for that.
 */
export async function simulateOneSeed(seed: number, command: SimCommandOptions): Promise<void> {
  const startMs = performance.now()
  const printTraceLine = (atUs: number, who: string, what: string) =>
    printToStdout(`${(atUs / 1e6).toFixed(6)} ${who.padEnd(TRACE_NAME_WIDTH)} ${truncateLongWords(what)}`)
  let result = await simulate({
    ...command.options,
    seed,
    ...(command.trace ? { trace: printTraceLine } : {}),
  })
  if (result.failure !== null && command.shrink) result = await shrinkFailingRun(result, command)
  const seconds = (performance.now() - startMs) / 1000
  if (result.failure !== null) process.exitCode = 1
  if (command.out !== null && result.failure !== null) writeFailureFiles(command.out, result)

  if (command.json)
    return printJson({
      ...result,
      history: undefined,
      znodeHistory: undefined,
      commit: describeCodeRevision(),
    })
  if (command.trace) printToStdout('')
  printResult(result, seconds)
  if (result.failure === null) return
  printToStdout('')
  printToStdout(`commit: ${describeCodeRevision()}`)
  printToStdout(`again:  ${replayCommandLineForRun(seed, command)}`)
  if (command.out !== null) printToStdout(`more:   ${command.out}`)
}

/**
 * Returns the command line that repeats this simulation run. If its fault plan was shrunk but not saved, the
 * command shrinks the plan again and saves it.
 */
export function replayCommandLineForRun(
  seed: number,
  { options, planFile, shrink, out }: Pick<SimCommandOptions, 'options' | 'planFile' | 'shrink' | 'out'>,
): string {
  if (!shrink) return replayCommandLine(seed, options, planFile)
  if (out !== null) return replayCommandLine(seed, options, join(out, PLAN_FILE_NAME))
  return `${replayCommandLine(seed, options, planFile)} --shrink --out failure`
}

function printResult(result: SimulationResult, seconds: number): void {
  const { operations, znodeOperations, failure } = result
  const formatCounts = ({ ok, failed, unknown }: typeof operations) =>
    `${ok} done, ${failed} refused, ${unknown} with an unknown outcome`
  printToStdout(`seed ${result.seed}: ${failure === null ? 'all is well' : 'FAILED'}`)
  printToStdout(
    `  ${result.virtualSeconds.toFixed(1)} virtual seconds in ${seconds.toFixed(2)} s, ${result.events} events, trace ${result.traceHash}`,
  )
  printToStdout(`  clients of the store: ${formatCounts(operations)}`)
  printToStdout(`  clients of the coordinators: ${formatCounts(znodeOperations)}`)
  if (result.redis !== null) printToStdout(`  clients of Redis: ${formatCounts(result.redis.operations)}`)
  if (result.suspension !== null) printToStdout(`  the run ended early: ${result.suspension}`)
  if (result.undecided > 0) printToStdout(`  not decided by the checker: ${result.undecided} keys`)
  for (const line of formatInjectedFaults(result)) printToStdout(line)
  if (failure !== null) printToStdout(`\n${formatSimulationFailure(failure)}`)
}

/** Formats the faults that the simulation injected, each with its time as the trace shows it. */
export function formatInjectedFaults({
  plan: { actions: faults },
  faultsDone,
  faultsFromSeconds,
}: Pick<SimulationResult, 'plan' | 'faultsDone' | 'faultsFromSeconds'>): readonly string[] {
  const laterCount = faults.length - faultsDone
  return [
    `  faults: ${faultsDone}${laterCount === 0 ? '' : ` (${laterCount} more were planned for after the failure)`}`,
    ...faults
      .slice(0, faultsDone)
      .map(
        (fault) =>
          `    ${(faultsFromSeconds + fault.atMs / 1000).toFixed(3)} s: ${describeScheduledFault(fault)}`,
      ),
  ]
}

/** Shrinks a failing run: removes faults as long as the run still has a failure of the same kind. */
async function shrinkFailingRun(
  result: SimulationResult,
  command: SimCommandOptions,
): Promise<SimulationResult> {
  const failureKind = result.failure?.kind
  let smallestRun = result
  let tries = 0
  await shrinkFaultPlan(result.plan, async (plan: FaultPlan) => {
    const rerun = await simulate({ ...command.options, seed: result.seed, plan })
    const failsAlike = rerun.failure?.kind === failureKind
    if (failsAlike && countFaults(rerun) <= countFaults(smallestRun)) smallestRun = rerun
    tries++
    printToStderr(`shrinking: ${tries} tries, ${countFaults(smallestRun)} faults left`)
    return failsAlike
  })
  return smallestRun
}

const countFaults = ({ plan }: SimulationResult): number => plan.actions.length

function writeFailureFiles(directory: string, result: SimulationResult): void {
  mkdirSync(directory, { recursive: true })
  const { failure, history, znodeHistory, plan, seed } = result
  const write = (file: string, text: string) =>
    writeOutputFile(join(directory, file), text, { content: 'the failed run' })
  write('history.ndjson', formatHistoryFile(history, { seed }))
  write('znodes.ndjson', formatHistoryFile(znodeHistory, { seed }, 'znodes'))
  write(PLAN_FILE_NAME, planToJson(plan))
  if (failure?.verdict) write('history.html', renderVerdictPage(failure.verdict, { title: `Seed ${seed}` }))
}
