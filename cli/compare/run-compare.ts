/**
 * The terminal side of `catenary compare`: it runs experiments, prints their tables and saves their files.
 */

import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { cpus } from 'node:os'
import { join, resolve } from 'node:path'
import { decodeUserText } from '../../protocol/user-text.ts'
import {
  type ExperimentDescription,
  overrideExperimentWithFlags,
  parseExperimentDescription,
} from '../../workbench/compare/description/description.ts'
import { buildExperiment, type Experiment } from '../../workbench/compare/description/experiment.ts'
import { ExperimentError } from '../../workbench/compare/description/experiment-error.ts'
import {
  checkExperimentFitsHosts,
  inspectHost,
  parseRemoteHosts,
  type RemoteHosts,
} from '../../workbench/compare/hosts/hosts.ts'
import {
  collectMachineDescription,
  measureBusyCores,
  readGitCommit,
} from '../../workbench/compare/machine.ts'
import {
  adaptExperimentToExistingCluster,
  type ExistingClusterOptions,
} from '../../workbench/compare/measure/existing-cluster.ts'
import { measureExperiment } from '../../workbench/compare/measure/measure.ts'
import { warningsOfBusyMachine, warningsOfSharedCores } from '../../workbench/compare/measure/warnings.ts'
import { buildComparisonReport } from '../../workbench/compare/report/report.ts'
import {
  type ContenderProblem,
  type ExperimentResults,
  type HostDescription,
  RESULTS_FORMAT_VERSION,
  type ResultsRecorder,
  type SystemDescription,
  type TimeSliceResult,
} from '../../workbench/compare/results.ts'
import { parseResults, serializeResults } from '../../workbench/compare/results-file.ts'
import { simulateExperiment } from '../../workbench/compare/simulate/simulate.ts'
import { UsageError } from '../options/parse-values.ts'
import { writeOutputFile } from '../output/output-file.ts'
import {
  createInterruptAbortSignal,
  EXIT_CODE_INTERRUPTED,
  printToStderr,
  printToStdout,
} from '../output/print.ts'
import { experimentOutputFilePrefix, PACKAGE_FOLDER, readExperiment } from './experiment-files.ts'
import { readExperimentInputs } from './experiment-inputs.ts'
import { printEstimates, reportEstimates } from './print-estimates.ts'
import { ComparisonProgressBar } from './progress.ts'
import { formatAdvice, formatParagraphs, formatReportTable } from './terminal-report.ts'

interface CompareOptions {
  /** The names or paths of experiments. If there is none, the flags alone describe one. */
  readonly files: readonly string[]
  /** The fields of a description that the command line sets. */
  readonly flags: Readonly<Record<string, unknown>>
  /** Whether to report only the estimates and their advice, and run nothing. */
  readonly isEstimateOnly: boolean
  /** A running cluster to measure, or null if the experiments start their own processes. */
  readonly cluster: ExistingClusterOptions | null
  /** The machines of the replicas, as texts such as `10.0.0.1=ssh m1`. If there is none, they run here. */
  readonly hosts: readonly string[]
  /** The folder for the results and the reports. */
  readonly out: string
  /** The folder in which the measured stores keep their data. */
  readonly data: string
  /** The command line, as the report shows it. */
  readonly command: string
}

/** `remote` holds the parsed `hosts`. It is null if the replicas run on this machine. */
type RunOptions = CompareOptions & { readonly remote: RemoteHosts | null }

/** The `contender` of a problem that concerns the whole run. */
const ALL_CONTENDERS = 'all'

/**
 * Checks all experiments, and then runs one after the other.
 *
 * @returns the exit status: 0, 1 if something could not be measured or estimated, or that of an interrupt.
 * @throws {UsageError} an experiment is invalid, or cannot run here.
 */
export async function runComparisonExperiments(options: CompareOptions): Promise<number> {
  const flags = await withUsageError(null, () => parseExperimentDescription(options.flags))
  const hosts = await withUsageError(null, () => parseRemoteHosts(options.hosts))
  const planned = await planExperiments(options, flags, hosts)
  if (options.isEstimateOnly)
    return [...planned].map(([name, one]) => reportEstimates(one, { name, out: options.out })).includes(false)
      ? 1
      : 0
  if (options.cluster === null) for (const experiment of planned.values()) printEstimates(experiment)

  const remote = hosts.length === 0 ? null : { list: hosts, folder: resolve(options.data) }
  const hostDescriptions = await withUsageError(null, () => inspectMachines(planned, { ...options, remote }))
  mkdirSync(options.out, { recursive: true })

  const signal = createInterruptAbortSignal()
  let status = 0
  for (const [name, experiment] of planned) {
    const recorded = await withUsageError(null, () =>
      runExperiment(experiment, { ...options, remote }, signal),
    )
    const results = remote === null ? recorded : { ...recorded, hosts: hostDescriptions }
    if (results.slices.length > 0) saveResultsAndReport(results, { name, out: options.out })
    else printToStderr('Nothing was measured.')
    if (signal.aborted) return EXIT_CODE_INTERRUPTED
    if (results.problems.length > 0) status = 1
  }
  return status
}

/** Builds and checks the experiments. The keys of the result are the prefixes of their output files. */
async function planExperiments(
  options: CompareOptions,
  flags: ExperimentDescription,
  hosts: RemoteHosts['list'],
): Promise<Map<string, Experiment>> {
  const planned = new Map<string, Experiment>()
  for (const file of options.files.length > 0 ? options.files : [null]) {
    const name = file === null ? 'experiment' : experimentOutputFilePrefix(file)
    if (planned.has(name)) throw new UsageError(`two experiments would write the files ${name}.*`)
    const experiment = await withUsageError(file, () => experimentFrom(file, flags, options))
    if (hosts.length > 0) await withUsageError(file, () => checkExperimentFitsHosts(experiment, hosts))
    planned.set(name, experiment)
  }
  return planned
}

/** Writes the files of the results and of the report, and prints the report. */
function saveResultsAndReport(
  results: ExperimentResults,
  { name, out }: { name: string; out: string },
): void {
  const path = join(out, `${name}.results.json`)
  const text = serializeResults(results)
  writeOutputFile(path, text, { content: 'the results' })
  printToStdout(`\nRaw results: ${path}`)
  // The report is made from the saved text, so that --redraw makes the same one.
  printAndSaveReport(parseResults(text), { name, out })
}

/** Whether an experiment is measured, and not simulated. Only a simulation has a model of `costs`. */
const runsOnRealProcesses = ({ costs }: Experiment): boolean => costs === null

async function experimentFrom(
  file: string | null,
  flags: ExperimentDescription,
  { cluster, isEstimateOnly }: CompareOptions,
) {
  const description = file === null ? flags : overrideExperimentWithFlags(readExperiment(file), flags)
  const adapted =
    cluster === null ? description : await adaptExperimentToExistingCluster(cluster, description)
  return buildExperiment(adapted, await readExperimentInputs(adapted, { isEstimateOnly }))
}

/**
 * Checks the hosts, and warns of machines that are busy or too small, before anything is measured.
 *
 * @returns the descriptions of the remote hosts, for the results.
 * @throws {ExperimentError} a host cannot run this build of Catenary.
 */
async function inspectMachines(
  planned: ReadonlyMap<string, Experiment>,
  { remote, cluster }: RunOptions,
): Promise<HostDescription[]> {
  const measured = [...planned].filter(([, experiment]) => runsOnRealProcesses(experiment))
  if (measured.length === 0) return []
  const cores = cpus().length
  const warnings = warningsOfBusyMachine({ name: 'this machine', cores, busyCores: await measureBusyCores() })
  if (remote === null && cluster === null)
    for (const [name, experiment] of measured)
      warnings.push(...warningsOfSharedCores(experiment, cores).map((warning) => `${name}: ${warning}`))
  const hostDescriptions: HostDescription[] = []
  for (const host of remote?.list ?? []) {
    const { machine, busyCores } = await inspectHost(host, remote?.folder ?? '')
    warnings.push(...warningsOfBusyMachine({ name: host.address, cores: machine.cores, busyCores }))
    hostDescriptions.push({ address: host.address, ...machine })
  }
  for (const warning of warnings) printToStderr(`Warning: ${warning}`)
  return hostDescriptions
}

async function runExperiment(
  experiment: Experiment,
  options: RunOptions,
  signal: AbortSignal,
): Promise<ExperimentResults> {
  const { cluster, remote, command, data } = options
  const began = new Date()
  const systems = new Map<string, SystemDescription>()
  const slices: TimeSliceResult[] = []
  const problems: ContenderProblem[] = []
  let machine: ExperimentResults['machine'] = null
  const progress = new ComparisonProgressBar()
  const recorder: ResultsRecorder = {
    system: (record) => systems.set(record.id, record),
    slice: (slice) => slices.push(slice),
    problem(problem) {
      problems.push(problem)
      progress.printLine(`Not measured: ${problem.contender}: ${problem.what}`)
    },
    progress: (share, activity) => progress.show(share, activity),
  }
  let directory: string | null = null
  try {
    if (runsOnRealProcesses(experiment)) {
      mkdirSync(data, { recursive: true })
      // The path is absolute, because other stores run in working directories of their own.
      directory = mkdtempSync(resolve(data, 'data-'))
      machine = collectMachineDescription(directory)
      await measureExperiment(experiment, { directory, recorder, signal, cluster, hosts: remote })
    } else await simulateExperiment(experiment, { recorder, signal })
  } catch (error) {
    // If something was measured, keep it and record the error. An interrupt is recorded below.
    if (!signal.aborted && slices.length === 0) throw error
    if (!signal.aborted)
      recorder.problem({ contender: ALL_CONTENDERS, what: `the run ended early: ${error}` })
  } finally {
    progress.end()
    if (directory !== null) rmSync(directory, { recursive: true, force: true, maxRetries: 10 })
  }
  if (signal.aborted)
    problems.push({ contender: ALL_CONTENDERS, what: 'the run was interrupted before its end' })
  return {
    version: RESULTS_FORMAT_VERSION,
    description: experiment.description,
    inputs: experiment.inputs,
    command,
    began: began.toISOString(),
    seconds: Math.round((Date.now() - began.getTime()) / 1000),
    commit: readGitCommit(PACKAGE_FOLDER),
    machine,
    servers: cluster?.servers ?? null,
    systems: [...systems.values()],
    problems,
    slices,
  }
}

/** Writes the charts, the CSV and the Markdown. Then it prints the tables, and ends with the advice. */
function printAndSaveReport(results: ExperimentResults, { name, out }: { name: string; out: string }): void {
  const { introduction, tables, remarks, advice, files } = buildComparisonReport(results, name)
  for (const [file, text] of Object.entries(files))
    writeOutputFile(join(out, file), text, { content: 'the report' })
  if (results.description.title !== undefined) printToStdout(`\n${results.description.title}`)
  if (introduction.length > 0) printToStdout(`\n${formatParagraphs(introduction)}`)
  for (const table of tables) printToStdout(`\n${formatReportTable(table)}`)
  printToStdout(`\n${formatParagraphs(remarks)}`)
  printToStdout(`The report, with its charts: ${join(out, `${name}.md`)}`)
  for (const caseAdvice of advice) printToStdout(`\n${formatAdvice(caseAdvice)}`)
}

/**
 * Makes the reports of earlier runs again.
 * @throws {UsageError} a file has no valid results.
 */
export async function regenerateReports(paths: readonly string[], out: string): Promise<void> {
  if (paths.length === 0) throw new UsageError('--redraw needs the path of a .results.json file')
  mkdirSync(out, { recursive: true })
  for (const path of paths)
    await withUsageError(path, () =>
      printAndSaveReport(parseResults(decodeUserText(readFileSync(path))), {
        name: experimentOutputFilePrefix(path),
        out,
      }),
    )
}

/** Turns the error of an experiment into a usage error that names its file, if it has one. */
async function withUsageError<Result>(
  file: string | null,
  work: () => Result | Promise<Result>,
): Promise<Result> {
  try {
    return await work()
  } catch (error) {
    if (!(error instanceof ExperimentError)) throw error
    throw new UsageError(file === null ? error.message : `${file}: ${error.message}`)
  }
}
