/** The terminal interface of the torture test: progress, a table, a verdict and an exit status. */

import { clearLine, cursorTo } from 'node:readline'
import {
  createInterruptAbortSignal,
  EXIT_CODE_INTERRUPTED,
  formatShortDuration,
  formatTable,
} from '../../cli/output/print.ts'
import { truncateLongWords } from '../../workbench/sim/checker/explain/text.ts'
import type { LinearizabilityVerdict } from '../../workbench/sim/checker/verdict.ts'
import { failedOrUnknownPartitions } from './checker.ts'
import type { FaultImpactStats } from './fault-impact.ts'

export interface TortureTalk {
  say(text: string): void
  progress(text: string): void
  /** Aborts the run. The torture then cleans up and throws. */
  readonly signal: AbortSignal
}

export interface TortureResult {
  readonly figures: readonly FaultImpactStats[]
  /** Null if the history was not checked, because a power cut was allowed to lose writes. */
  readonly checked: LinearizabilityVerdict | null
  /** Problems besides the history, such as a logged bug, or a cluster that does not recover. */
  readonly problems: readonly string[]
  /** The folder of the logs and the other files, or null if none are kept. */
  readonly out: string | null
}

const UNKNOWN = 3
const NOT_CHECKED =
  'The history is not checked: with this durability, a power cut may lose acknowledged writes.'
/** Time between progress lines if the output is not a terminal. */
const QUIET_PROGRESS_MS = 10_000

/**
 * @param command - the command line that repeats the run.
 * @returns the exit status.
 */
export async function runTorture(
  command: string,
  run: (talk: TortureTalk) => Promise<TortureResult>,
): Promise<number> {
  const signal = createInterruptAbortSignal()
  const screen = new Screen()
  try {
    const result = await run({
      say: (text) => screen.say(text),
      progress: (text) => screen.progress(text),
      signal,
    })
    screen.clear()
    return report(result, command)
  } catch (error) {
    screen.clear()
    if (signal.aborted) {
      screen.say('stopped; every process has ended')
      return EXIT_CODE_INTERRUPTED
    }
    throw error
  }
}

function report({ figures, checked, problems, out }: TortureResult, command: string): number {
  console.log(`${faultTable(figures)}\n\n${checked === null ? NOT_CHECKED : verdictTable(checked)}`)
  for (const problem of problems) console.log(`\nPROBLEM: ${problem}`)
  if (out !== null) {
    console.log(`\nThe logs and other files of this run: ${out}`)
    const doubtful = checked === null ? [] : failedOrUnknownPartitions(checked)
    for (const [i, { conclusion, name }] of doubtful.entries())
      console.log(`${conclusion}: ${truncateLongWords(name)}: catenary check ${out}/part-${i + 1}.ndjson`)
  }
  const isWrong = checked?.conclusion === 'not-linearizable' || problems.length > 0
  const status = isWrong ? 1 : checked?.conclusion === 'unknown' ? UNKNOWN : 0
  const well = `${checked === null ? '' : 'linearizable, and '}back to full strength`
  const words = [well, 'WRONG', '', 'the checker could not tell'][status]
  console.log(`\nVerdict: ${words}. Once more: ${command}`)
  return status
}

function faultTable(figures: TortureResult['figures']): string {
  const head = ['fault', 'count', 'ok', 'failed', 'indefinite', 'reads stalled', 'writes stalled']
  const rows = figures.map(({ kind, count, ok, failed, indefinite, readStallMs, writeStallMs }) => [
    kind,
    count,
    ok,
    failed,
    indefinite,
    ...[readStallMs, writeStallMs].map(formatShortDuration),
  ])
  return `${formatTable(head, rows, (column) => column > 0)}
  Operations that ended while a fault of the kind lasted; faults overlap. all: the whole time.
  failed: did not happen, or was a read. indefinite: a write without an answer; it may have happened.
  stalled: the longest time in which not one read (write) of any client was answered.`
}

function verdictTable({ conclusion, operations, parts }: LinearizabilityVerdict): string {
  const count = (wanted: typeof conclusion) => parts.filter((part) => part.conclusion === wanted).length
  return formatTable(
    ['groups of keys', 'operations', 'not linearizable', 'unknown', 'verdict'],
    [[parts.length, operations, count('not-linearizable'), count('unknown'), conclusion]],
  )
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
