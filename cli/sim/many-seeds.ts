import { SoakRunner } from '../../workbench/sim/soak/soak.ts'
import type { SoakRunReport } from '../../workbench/sim/soak/task.ts'
import { SoakTotals } from '../../workbench/sim/soak/totals.ts'
import { printJson, printToStderr, printToStdout, waitForInterrupt } from '../output/print.ts'
import { describeCodeRevision } from './code-version.ts'
import type { SimCommandOptions } from './one-seed.ts'
import { formatSimulationFailure, replayCommandLine } from './replay-command.ts'

/** Time between progress lines on a terminal, and in a log. */
const TERMINAL_MS = 500
const LOG_MS = 10_000

export async function simulateManySeeds(
  amount: { readonly from: number; readonly seeds: number; readonly minutes: number },
  choice: SimCommandOptions,
): Promise<void> {
  const began = performance.now()
  const untilMs = began + amount.minutes * 60_000
  const tally = new SoakTotals()
  const left = () => {
    if (amount.minutes !== Number.POSITIVE_INFINITY)
      return `${Math.max(0, Math.round((untilMs - performance.now()) / 1000))} s left`
    return `${amount.seeds - tally.seeds} seeds left`
  }
  const terminal = process.stderr.isTTY === true
  const show = () => {
    const line = tally.progress(performance.now() - began, left())
    process.stderr.write(terminal ? `\r\x1b[K${line}` : `${line}\n`)
  }
  const soak = new SoakRunner({
    options: choice.options,
    fromSeed: amount.from,
    seeds: amount.seeds,
    untilMs,
    workers: choice.workers,
    goOn: choice.goOn,
    onReport: (report) => {
      tally.add(report)
      if (report.failure === null || choice.json) return
      if (terminal) process.stderr.write('\r\x1b[K')
      printReport(report, choice)
    },
  })
  const ticker = setInterval(show, terminal ? TERMINAL_MS : LOG_MS)
  void waitForInterrupt().then(() => soak.stop())
  try {
    await soak.run()
  } finally {
    clearInterval(ticker)
    if (terminal) process.stderr.write('\r\x1b[K')
  }
  finish(tally, performance.now() - began, choice)
}

function printReport(report: SoakRunReport, { options }: SimCommandOptions): void {
  const { failure, seed } = report
  if (failure === null) return
  printToStdout(`seed ${seed} FAILED: ${formatSimulationFailure(failure)}`)
  printToStdout(`commit: ${describeCodeRevision()}`)
  printToStdout(`again:  ${replayCommandLine(seed, options)}`)
}

function finish(tally: SoakTotals, elapsedMs: number, choice: SimCommandOptions): void {
  if (tally.failures.length > 0) process.exitCode = 1
  if (choice.json) {
    const { failures, ...numbers } = tally
    printJson({ ...numbers, speed: tally.speed, elapsedMs, failures, commit: describeCodeRevision() })
    return
  }
  const perSecond = ((tally.seeds / elapsedMs) * 1000).toFixed(1)
  printToStderr('')
  printToStdout(
    `${tally.seeds} seeds in ${(elapsedMs / 1000).toFixed(0)} s (${perSecond} a second): ${
      tally.failures.length === 0 ? 'all is well' : `${tally.failures.length} failed`
    }`,
  )
  printToStdout(
    `${tally.virtualSeconds.toFixed(0)} virtual seconds, ${tally.speed.toFixed(0)} virtual seconds a second of one core, ${tally.events} events`,
  )
  printToStdout(
    `${tally.ok} operations done, ${tally.failed} refused, ${tally.unknown} with an unknown outcome; ${tally.faults} faults`,
  )
  printToStdout(describeSuspendedRuns(tally))
  if (tally.undecided > 0)
    printToStdout(`${tally.undecided} histories of keys were not decided by the checker`)
}

function describeSuspendedRuns({ suspendedSeeds, seeds }: SoakTotals): string {
  const percent = ((100 * suspendedSeeds.length) / Math.max(seeds, 1)).toFixed(1)
  const example = suspendedSeeds.length === 0 ? '' : `, for example seed ${suspendedSeeds[0]}`
  return `${suspendedSeeds.length} runs (${percent} %) ended early because a promise was suspended${example}`
}
