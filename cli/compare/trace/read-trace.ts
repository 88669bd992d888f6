/** Reads a recorded trace from a file, as a stream. */
import { ExperimentError } from '../../../workbench/compare/description/experiment-error.ts'
import type { Trace } from '../../../workbench/compare/description/trace.ts'
import { describeLeftOut } from '../../../workbench/compare/report/trace-description.ts'
import type { WindowLimits } from '../../../workbench/compare/trace/replay-window.ts'
import { TraceSummarizer } from '../../../workbench/compare/trace/trace-summarizer.ts'
import type { DataFile } from '../../files/data-file.ts'
import { LineError } from '../../files/numbered-lines.ts'
import { isMonitorOutput, readMonitorOutput } from './monitor-lines.ts'
import { TraceClock } from './trace-clock.ts'
import type { TraceEntry } from './trace-entry.ts'
import { readTraceTable, readTwitterTrace, twitterSeparatorOf } from './trace-tables.ts'

export interface TraceOptions {
  /** The part of the trace that counts, or null for all of it. */
  readonly window: { readonly fromMs: number; readonly toMs: number } | null
  /** Limits the requests that are kept for a replay. With null, none are kept. */
  readonly replay: WindowLimits | null
}

/** A recording that was interrupted has a broken line or two. With more than this share, the file is refused. */
const BAD_SHARE_MAX = 0.1
/** The share of bad lines is not checked before this many lines, unless the file ends. */
const LINES_BEFORE_REFUSAL = 10_000

/**
 * Reads up to the end of the window. The first bytes of the file decide its format.
 *
 * @throws {LineError} many lines cannot be read, or are out of order.
 * @throws {ExperimentError} there is nothing to replay.
 */
export async function readTrace(file: DataFile, { window, replay }: TraceOptions): Promise<Trace> {
  const { fromMs, toMs } = window ?? { fromMs: 0, toMs: Number.POSITIVE_INFINITY }
  const summarizer = new TraceSummarizer({ fromMs, replay })
  let nowMs = 0
  const isInWindow = () => nowMs >= fromMs && nowMs < toMs
  const clock = new TraceClock((request) => {
    nowMs = request.atMs
    if (isInWindow()) summarizer.add(request)
  })
  const problems = { count: 0, first: null as LineError | null }
  let lineCount = 0
  const checkProblems = () => {
    for (const { count, first } of [problems, clock.late])
      if (first !== null && count > Math.max(1, BAD_SHARE_MAX * lineCount)) throw first
  }

  for await (const entries of readEntries(file)) {
    for (const entry of entries) {
      if (entry.type === 'request') clock.add(entry)
      else if (entry.type === 'left-out') {
        if (isInWindow()) summarizer.leaveOut(entry.name)
      } else {
        problems.count++
        problems.first ??= new LineError(entry.line, entry.problem)
        if (isInWindow())
          summarizer.leaveOut(`a line that cannot be read, such as line ${problems.first.line}`)
      }
    }
    lineCount += entries.length
    if (lineCount >= LINES_BEFORE_REFUSAL) checkProblems()
    if (nowMs >= toMs) break
  }
  clock.flush()
  checkProblems()
  if (summarizer.count > 0) return summarizer.finish(nowMs >= toMs ? toMs : null)
  if (nowMs > 0)
    throw new ExperimentError(
      nowMs < fromMs
        ? `it ends after ${Math.ceil(nowMs / 1000)} s, before the window`
        : 'no request is in the window',
    )
  if (problems.first !== null) throw problems.first
  throw new ExperimentError(
    `it has no read and no write of a key. ${describeLeftOut(summarizer.leftOut)}`.trim(),
  )
}

function readEntries({ first, chunks }: DataFile): AsyncIterable<TraceEntry[]> {
  const start = new TextDecoder().decode(first)
  if (isMonitorOutput(start)) return readMonitorOutput(chunks)
  const separator = twitterSeparatorOf(start)
  return separator === null ? readTraceTable(chunks) : readTwitterTrace(chunks, separator)
}
