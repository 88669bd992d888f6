/** `catenary torture` for people: progress, a table, a verdict and an exit status. */

import { clearLine, cursorTo } from 'node:readline'
import { cutLongWords } from '../../sim/checker/explain/text.ts'
import { doubtfulIn } from '../../sim/torture/judge.ts'
import { faultTable, verdictTable } from '../../sim/torture/report.ts'
import {
  type TortureOptions,
  TortureRefusal,
  type TortureResult,
  torture,
} from '../../sim/torture/torture.ts'
import { UsageError } from '../arguments.ts'
import { abortOnSignal, INTERRUPTED } from '../output.ts'

const UNKNOWN = 3
/** Time between progress lines if the output is not a terminal. */
const QUIET_PROGRESS_MS = 10_000

/** @returns the exit status. */
export async function runTorture(options: TortureOptions): Promise<number> {
  const signal = abortOnSignal()
  const screen = new Screen()
  try {
    const result = await torture(options, {
      say: (text) => screen.say(text),
      progress: (text) => screen.progress(text),
      signal,
    })
    screen.clear()
    return report(result, options)
  } catch (error) {
    screen.clear()
    if (signal.aborted) {
      screen.say('stopped; every process has ended')
      return INTERRUPTED
    }
    throw error instanceof TortureRefusal ? new UsageError(error.message) : error
  }
}

function report({ figures, judged, problems, out }: TortureResult, { command }: TortureOptions): number {
  console.log(`${faultTable(figures)}\n\n${verdictTable(judged)}`)
  for (const problem of problems) console.log(`\nPROBLEM: ${problem}`)
  if (out !== null) {
    console.log(`\nHistory and logs: ${out}\nJudge it again:   catenary check ${out}/history.ndjson`)
    for (const [i, { judgement, name }] of doubtfulIn(judged).entries())
      console.log(`${judgement}: ${cutLongWords(name)}: catenary check ${out}/part-${i + 1}.ndjson`)
  }
  const isWrong = judged.judgement === 'not-linearizable' || problems.length > 0
  const status = isWrong ? 1 : judged.judgement === 'unknown' ? UNKNOWN : 0
  const words = ['linearizable, and back to full strength', 'WRONG', '', 'the checker could not tell'][status]
  console.log(`\nVerdict: ${words}. Once more: ${command}`)
  return status
}

class Screen {
  readonly #began = performance.now()
  readonly #isWatched = process.stdout.isTTY === true
  #progressAt = 0

  say(text: string): void {
    this.clear()
    console.log(`${this.#seconds()}  ${text}`)
  }

  progress(text: string): void {
    if (this.#isWatched) {
      this.clear()
      process.stdout.write(`${this.#seconds()}  ${text}`)
      return
    }
    if (performance.now() - this.#progressAt < QUIET_PROGRESS_MS) return
    this.#progressAt = performance.now()
    console.log(`${this.#seconds()}  ${text}`)
  }

  clear(): void {
    if (!this.#isWatched) return
    clearLine(process.stdout, 0)
    cursorTo(process.stdout, 0)
  }

  #seconds(): string {
    return `${((performance.now() - this.#began) / 1000).toFixed(1).padStart(6)} s`
  }
}
