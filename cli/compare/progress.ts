/**
 * Shows the progress of a comparison on standard error: a bar in a terminal, otherwise a line now and then.
 */
import cliProgress from 'cli-progress'
import { printToStderr } from '../output/print.ts'

const LINE_EVERY_MS = 15_000
/** Before this share of the work is done, its pace says too little about the time that is left. */
const SHARE_MIN = 0.01

export class ComparisonProgressBar {
  readonly #beganMs = performance.now()
  readonly #bar: cliProgress.SingleBar | null
  #lineMs = Number.NEGATIVE_INFINITY

  constructor() {
    const options = {
      format: '{bar} {percentage}%  {left}  {doing}',
      barsize: 24,
      clearOnComplete: true,
      linewrap: false,
      // The command handles Ctrl-C, because it must stop the processes that it has started.
      gracefulExit: false,
    }
    const { shades_classic } = cliProgress.Presets
    this.#bar = process.stderr.isTTY ? new cliProgress.SingleBar(options, shades_classic) : null
    this.#bar?.start(1000, 0, { left: '', doing: '' })
  }

  /** @param share - how much of the time has probably passed, from 0 to 1. */
  show(share: number, doing: string): void {
    const nowMs = performance.now()
    const seconds = Math.ceil(((nowMs - this.#beganMs) * (1 - share)) / share / 1000)
    const left =
      share < SHARE_MIN
        ? 'starting'
        : `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')} left`
    this.#bar?.update(Math.round(1000 * share), { left, doing })
    if (this.#bar !== null || nowMs - this.#lineMs < LINE_EVERY_MS) return
    this.#lineMs = nowMs
    printToStderr(`${Math.round(100 * share)} %, ${left}: ${doing}`)
  }

  /** Prints a line that stays, above the bar. */
  say(text: string): void {
    if (this.#bar !== null) process.stderr.write('\r\x1b[2K')
    printToStderr(text)
  }

  end(): void {
    this.#bar?.stop()
  }
}
