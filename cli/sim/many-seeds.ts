import { SoakRunner } from '../../workbench/sim/soak/soak.ts'
import type { SoakRunReport } from '../../workbench/sim/soak/task.ts'
import { SoakTotals } from '../../workbench/sim/soak/totals.ts'
import { printJson, printToStderr, printToStdout, waitForInterrupt } from '../output/print.ts'
import { describeCodeRevision } from './code-revision.ts'
import type { SimCommandOptions } from './one-seed.ts'
import { formatSimulationFailure, replayCommandLine } from './replay-command.ts'

/** The time between updates of the progress line on a terminal. */
const TERMINAL_PROGRESS_EVERY_MS = 500
/** The time between progress lines if standard error is a file or a pipe. */
const LOG_PROGRESS_EVERY_MS = 10_000
const ERASE_LINE = '\r\x1b[K'

/**
 * Simulates consecutive seeds, and prints the failures and the totals. It stops after `range.seeds` seeds or
 * `range.minutes` minutes, at Ctrl-C, or at the first failure unless `command.goOn` is set. If a run fails,
 * the exit status is 1.
 * @param range.from - the first seed.
 * @param range.minutes - Infinity if there is no time limit.
 */
export async function simulateManySeeds(
  range: { readonly from: number; readonly seeds: number; readonly minutes: number },
  command: SimCommandOptions,
): Promise<void> {
  const startMs = performance.now()
  const untilMs = startMs + range.minutes * 60_000
  const totals = new SoakTotals()
  const describeRemaining = () => {
    if (range.minutes !== Number.POSITIVE_INFINITY)
      return `${Math.max(0, Math.round((untilMs - performance.now()) / 1000))} s left`
    return `${range.seeds - totals.seeds} seeds left`
  }
  const isTerminal = process.stderr.isTTY === true
  const showProgress = () => {
    const line = totals.progress(performance.now() - startMs, describeRemaining())
    process.stderr.write(isTerminal ? ERASE_LINE + line : `${line}\n`)
  }

  const soak = new SoakRunner({
    options: command.options,
    fromSeed: range.from,
    seeds: range.seeds,
    untilMs,
    workers: command.workers,
    goOn: command.goOn,
    onReport: (report) => {
      totals.add(report)
      if (report.failure === null || command.json) return
      if (isTerminal) process.stderr.write(ERASE_LINE)
      printFailure(report, command)
    },
  })

  const timer = setInterval(showProgress, isTerminal ? TERMINAL_PROGRESS_EVERY_MS : LOG_PROGRESS_EVERY_MS)
  void waitForInterrupt().then(() => soak.stop())
  try {
    await soak.run()
  } finally {
    clearInterval(timer)
    if (isTerminal) process.stderr.write(ERASE_LINE)
  }
  if (totals.failures.length > 0) process.exitCode = 1
  printTotals(totals, performance.now() - startMs, command)
}

function printFailure(report: SoakRunReport, { options }: SimCommandOptions): void {
  const { failure, seed } = report
  if (failure === null) return
  printToStdout(`seed ${seed} FAILED: ${formatSimulationFailure(failure)}`)
  printToStdout(`commit: ${describeCodeRevision()}`)
  printToStdout(`again:  ${replayCommandLine(seed, options)}`)
}

function printTotals(totals: SoakTotals, elapsedMs: number, command: SimCommandOptions): void {
  if (command.json) {
    const { failures, ...numbers } = totals
    printJson({ ...numbers, speed: totals.speed, elapsedMs, failures, commit: describeCodeRevision() })
    return
  }
  const verdict = totals.failures.length === 0 ? 'all is well' : `${totals.failures.length} failed`
  const perSecond = ((totals.seeds / elapsedMs) * 1000).toFixed(1)
  printToStderr('')
  printToStdout(
    `${totals.seeds} seeds in ${(elapsedMs / 1000).toFixed(0)} s (${perSecond} a second): ${verdict}`,
  )
  printToStdout(
    `${totals.virtualSeconds.toFixed(0)} virtual seconds, ${totals.speed.toFixed(0)} virtual seconds per second on one core, ${totals.events} events`,
  )
  printToStdout(
    `${totals.ok} operations done, ${totals.failed} refused, ${totals.unknown} with an unknown outcome; ${totals.faults} faults`,
  )
  printToStdout(describeSuspendedRuns(totals))
  if (totals.undecided > 0)
    printToStdout(`the checker could not decide the histories of ${totals.undecided} keys`)
}

/** Says how many runs had faults beyond what the store's guarantees assume. Such a run is not a failure. */
function describeSuspendedRuns({ suspendedSeeds, seeds }: SoakTotals): string {
  const percent = ((100 * suspendedSeeds.length) / Math.max(seeds, 1)).toFixed(1)
  const example = suspendedSeeds.length === 0 ? '' : `, for example seed ${suspendedSeeds[0]}`
  return `${suspendedSeeds.length} runs (${percent} %) ended early because their faults suspended the guarantees${example}`
}
