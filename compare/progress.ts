/** Displays the progress of a comparison: a bar in a terminal, otherwise one line for each measurement. */
import cliProgress from 'cli-progress'
import { latencyText, rateText } from '../runtime/number-text.ts'
import { durationText, planMs } from './estimate.ts'
import type { Plan } from './plan.ts'
import type { Point, Run } from './results.ts'
import { loopText, type RunnerProgress } from './runner.ts'
import type { Visit } from './visit.ts'

export class ProgressBar implements RunnerProgress {
  readonly #totalMs: number
  readonly #rounds: number
  readonly #bar: cliProgress.SingleBar | null
  readonly #beganMs = performance.now()
  #doneMs = 0
  #skippedMs = 0
  #where = ''

  constructor(plan: Plan) {
    this.#totalMs = planMs(plan)
    this.#rounds = plan.rounds
    const options = {
      format: '{bar} {percentage}%  {left} left  {where}  {doing}',
      barsize: 24,
      hideCursor: true,
      clearOnComplete: true,
      linewrap: false,
      forceRedraw: true,
      // The runner handles Ctrl-C, because it must stop the processes that it has started.
      gracefulExit: false,
    }
    const { shades_classic } = cliProgress.Presets
    this.#bar = process.stdout.isTTY ? new cliProgress.SingleBar(options, shades_classic) : null
    const left = durationText(this.#totalMs)
    this.#bar?.start(Math.max(1, Math.round(this.#totalMs)), 0, { left, where: '', doing: '' })
  }

  visit(visit: Visit, title: string): void {
    const condition = [
      visit.durability === 'durable' ? '' : visit.durability,
      visit.replicas === 3 ? '' : `${visit.replicas} replicas`,
      visit.chains === 1 ? '' : `${visit.chains} chains`,
    ].filter((word) => word !== '')
    this.#where = `[${visit.round}/${this.#rounds}] ${[title, ...condition].join(', ')}`
    this.#bar?.update({ where: this.#where, doing: '' })
  }

  doing(text: string): void {
    this.#bar?.update({ doing: text, left: this.#leftText() })
  }

  measured({ workload, loop, variant, experiment, x }: Omit<Point, 'runs'>, { load }: Run): void {
    if (this.#bar !== null) return
    const condition = `${workload.name}, ${workload.valueBytes} B, ${loopText(loop)}${x === null ? '' : ` (${x})`}`
    const found = `${rateText(load.perSecond)}, median ${latencyText(load.all.p50Us)}, p99 ${latencyText(load.all.p99Us)}`
    this.#line(`${this.#where}  ${experiment}: ${condition}, ${variant}: ${found}; ${this.#leftText()} left`)
  }

  spent(ms: number): void {
    this.#doneMs = Math.min(this.#totalMs, this.#doneMs + ms)
    this.#bar?.update(Math.round(this.#doneMs), { left: this.#leftText() })
  }

  skipped(ms: number): void {
    this.#skippedMs += ms
    this.spent(ms)
  }

  problem(system: string, what: string): void {
    this.#line(`PROBLEM  ${system}: ${what}`)
  }

  end(): void {
    this.#bar?.stop()
  }

  /**
   * Formats the remaining time. It is the plan's estimate, corrected by how long the finished work really
   * took.
   */
  #leftText(): string {
    const tookMs = performance.now() - this.#beganMs
    const doneMs = this.#doneMs - this.#skippedMs
    const pace = doneMs < 0.03 * this.#totalMs ? 1 : tookMs / doneMs
    return durationText((this.#totalMs - this.#doneMs) * pace)
  }

  #line(text: string): void {
    process.stdout.write(`${this.#bar === null ? '' : '\r\x1b[2K'}${text}\n`)
  }
}
