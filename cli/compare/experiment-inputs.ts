/** Reads the files that an experiment names: its trace, and its table of round trips. */
import type { ExperimentDescription } from '../../workbench/compare/description/description.ts'
import { checkTraceSettings } from '../../workbench/compare/description/experiment.ts'
import { ExperimentError } from '../../workbench/compare/description/experiment-error.ts'
import type { ExperimentInputs } from '../../workbench/compare/description/measurement-point.ts'
import { parseSweepParameterValues } from '../../workbench/compare/description/parameters.ts'
import { parseTraceWindow } from '../../workbench/compare/description/trace.ts'
import { defaultWindowLimits, UNCUT_WINDOW } from '../../workbench/compare/trace/replay-window.ts'
import { type DataFile, openDataFile } from '../files/data-file.ts'
import { LineError } from '../files/numbered-lines.ts'
import { readRoundTrips } from './round-trip-file.ts'
import type { TraceOptions } from './trace/read-trace.ts'

/** The format of a file is detected from this many bytes. */
const PEEK_BYTES = 16 * 1024

/**
 * @param options.isEstimateOnly - whether the trace needs no window for a replay.
 * @throws {ExperimentError} a file is missing or invalid.
 */
export async function readExperimentInputs(
  description: ExperimentDescription,
  options: { readonly isEstimateOnly: boolean },
): Promise<ExperimentInputs> {
  checkTraceSettings(description) // a large trace takes a while, so it should not be read in vain
  const { trace, latencies } = description
  const tables = latencies === undefined ? {} : { roundTrips: await readFile(latencies, readRoundTrips) }
  if (trace === undefined) return tables
  const traceOptions = traceOptionsOf(description, options)
  // The reader needs the table of all Redis commands, which no other experiment should have to load.
  const { readTrace } = await import('./trace/read-trace.ts')
  return { ...tables, trace: await readFile(trace, (file) => readTrace(file, traceOptions)) }
}

function traceOptionsOf(
  { window, speed = 1, cases = [{ name: '' }], simulate = false }: ExperimentDescription,
  { isEstimateOnly }: { readonly isEstimateOnly: boolean },
): TraceOptions {
  const speeds = cases.flatMap((one) => parseSweepParameterValues('speed', one.speed ?? speed))
  const limits = window === undefined ? defaultWindowLimits({ isSimulated: simulate, speeds }) : UNCUT_WINDOW
  return {
    window: window === undefined ? null : parseTraceWindow(window),
    replay: isEstimateOnly ? null : limits,
  }
}

/** Opens a file for `read`, and puts its name into each error. */
async function readFile<Content>(path: string, read: (file: DataFile) => Promise<Content>): Promise<Content> {
  let file: DataFile | undefined
  try {
    file = await openDataFile(path, PEEK_BYTES)
    return await read(file)
  } catch (error) {
    const { message, code } = error as NodeJS.ErrnoException
    const name = file?.name ?? path
    if (error instanceof LineError) throw new ExperimentError(`${name}, line ${error.line}: ${message}`)
    if (error instanceof ExperimentError) throw new ExperimentError(`${name}: ${message}`)
    throw code === 'ENOENT' ? new ExperimentError(`${name}: there is no such file`) : error
  } finally {
    file?.close()
  }
}
