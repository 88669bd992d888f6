/**
 * Shows the progress of a comparison on standard error: a bar in a terminal, otherwise a line now and then.
 */
import cliProgress from 'cli-progress'
import { printToStderr } from '../output/print.ts'

const BAR_STEPS = 1000
const CLEAR_LINE = '\r\x1b[2K'
const LINE_EVERY_MS = 15_000
/** The share of the run that must have passed before the remaining time can be estimated. */
const ESTIMATE_SHARE_MIN = 0.01

export class ComparisonProgressBar {
  readonly #beganMs = performance.now()
  readonly #bar: cliProgress.SingleBar | null
  #lastLineAtMs = Number.NEGATIVE_INFINITY

  constructor() {
    const options = {
      format: '{bar} {percentage}%  {left}  {activity}',
      barsize: 24,
      clearOnComplete: true,
      linewrap: false,
      // The command handles Ctrl-C, because it must stop the processes that it has started.
      gracefulExit: false,
    }
    const { shades_classic } = cliProgress.Presets
    this.#bar = process.stderr.isTTY ? new cliProgress.SingleBar(options, shades_classic) : null
    this.#bar?.start(BAR_STEPS, 0, { left: '', activity: '' })
  }

  /** @param share - how much of the run's time has probably passed, from 0 to 1. */
  show(share: number, activity: string): void {
    const nowMs = performance.now()
    const secondsLeft = Math.ceil(((nowMs - this.#beganMs) * (1 - share)) / share / 1000)
    const left =
      share < ESTIMATE_SHARE_MIN
        ? 'starting'
        : `${Math.floor(secondsLeft / 60)}:${String(secondsLeft % 60).padStart(2, '0')} left`
    this.#bar?.update(Math.round(BAR_STEPS * share), { left, activity })
    if (this.#bar !== null || nowMs - this.#lastLineAtMs < LINE_EVERY_MS) return
    this.#lastLineAtMs = nowMs
    printToStderr(`${Math.round(100 * share)} %, ${left}: ${activity}`)
  }

  /** Prints a line that stays, above the bar. */
  printLine(text: string): void {
    if (this.#bar !== null) process.stderr.write(CLEAR_LINE)
    printToStderr(text)
  }

  end(): void {
    this.#bar?.stop()
  }
}
