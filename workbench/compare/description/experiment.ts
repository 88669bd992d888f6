/**
 * An experiment with all its defaults filled in. It is a list of points, and every contender is measured at
 * every point. Real processes (`workbench/compare/measure`) and the simulator (`workbench/compare/simulate`)
 * run the same experiment.
 */
import { REPLICATION_PROTOCOLS, supportsFeature } from '../../../protocol/replication.ts'
import { workloadReadFraction } from '../workload/workloads.ts'
import { CONTENDERS, type Contender } from './contenders.ts'
import { type SimulatedHardwareCosts, withDefaultHardwareCosts } from './costs.ts'
import {
  type ExperimentCaseSettings,
  type ExperimentDescription,
  MUTUALLY_EXCLUSIVE_SETTINGS,
  overrideExperimentSettings,
  SETTINGS_OF_TRACE,
} from './description.ts'
import { ExperimentError } from './experiment-error.ts'
import {
  buildPoint,
  type ExperimentInputs,
  isCpuBound,
  type MeasurementPoint,
  PLACED_REPLICAS_MAX,
} from './measurement-point.ts'
import type { MetricName } from './metrics.ts'
import { type RoundTripTable, sitesOfTable, valuesPerSecondOfReplica } from './network.ts'
import {
  parseSweepParameterValues,
  SWEEP_PARAMETER_NAMES,
  SWEEP_PARAMETERS,
  type SweepParameterName,
} from './parameters.ts'
import { findPublishedWorkload } from './published-workloads.ts'

export interface Experiment {
  readonly description: ExperimentDescription
  readonly inputs: ExperimentInputs
  /**
   * A running copy of a contender is a *system*. The first contender has two systems. Its second one, the
   * *control*, shows how large the noise is.
   */
  readonly contenders: readonly Contender[]
  readonly cases: readonly ExperimentCase[]
  /** The points of all cases. A result names its point by the index in this list. */
  readonly points: readonly MeasurementPoint[]
  /** How many times every system is started anew. In the simulator, each start has a different seed. */
  readonly starts: number
  /** Returns the number of rounds at a point in one start. A round measures each system for one slice. */
  roundsAt(point: MeasurementPoint): number
  /** How long each system works after its start before it is measured. The simulator needs no warm-up. */
  readonly warmUpMs: number
  readonly seed: number
  /** The costs of the simulated machines, or null if the experiment runs on real processes. */
  readonly costs: SimulatedHardwareCosts | null
}

/** A part of an experiment that gets its own chart. At most one parameter varies in it. */
export interface ExperimentCase {
  /** The name is empty if the experiment has only one, unnamed case. */
  readonly name: string
  readonly settings: ExperimentCaseSettings
  /** The parameter on the horizontal axis, or null if the case has only one point. */
  readonly varies: SweepParameterName | null
  /** The metrics that the report shows. */
  readonly show: readonly MetricName[]
  readonly points: readonly MeasurementPoint[]
}

const DEFAULT_PROTOCOLS = ['craq', 'raft-lease', 'raft-quorum-leases']
const DEFAULTS = {
  starts: 3,
  simulatedStarts: 2,
  warmUpSeconds: 10,
  /** Requests a second. With `regions` or `shares`, the default load is an open loop. */
  rateWithRegions: 1000,
}
const POINTS_MAX = 200
/**
 * Decides the default number of rounds. All points and systems of one start share `slicesPerStart` slices,
 * but a point gets at least one round and at most `roundsMax`.
 */
const DEFAULT_BUDGET = { slicesPerStart: 40, roundsMax: 5 }
/**
 * The speed of a shared CPU changes from second to second. On ours, two slices of the same system differed by
 * more than 10 % in two of three rounds. So the points at which the CPU is the limit share more slices. At
 * each of these points, a system is measured for at most about `msPerSystem` in one start.
 */
const CPU_BOUND_BUDGET = { slicesPerStart: 400, msPerSystem: 8000 }
/**
 * @param ownContenders - replace the description's `protocols`.
 * @throws {ExperimentError} a setting is invalid, or two settings contradict each other.
 */
export function buildExperiment(
  description: ExperimentDescription,
  inputs: ExperimentInputs = {},
  ownContenders?: readonly Contender[],
): Experiment {
  const isSimulated = description.simulate === true
  if (description.costs !== undefined && !isSimulated)
    throw new ExperimentError('costs: only simulated machines have costs; add --simulate')
  checkTraceSettings(description)
  const cases = buildCases(description, inputs)
  const { vary } = description
  if (vary !== undefined && !cases.some(({ varies }) => varies === vary))
    throw new ExperimentError(`vary: ${vary} has only one value; give it a list or a range`)
  const points = cases.flatMap((one) => one.points)
  if (points.length > POINTS_MAX)
    throw new ExperimentError(`the experiment has ${points.length} points; the limit is ${POINTS_MAX}`)
  const contenders = ownContenders ?? findContenders(description.protocols ?? DEFAULT_PROTOCOLS)
  for (const contender of contenders) checkContenderCanRun(contender, points, isSimulated)
  const systemCount = contenders.length + 1 // with the control
  return {
    description,
    inputs,
    contenders,
    cases,
    points,
    starts: description.starts ?? (isSimulated ? DEFAULTS.simulatedStarts : DEFAULTS.starts),
    roundsAt: (point) => {
      if (point.faults.length > 0) return 1
      return (
        description.rounds ??
        (isSimulated || point.trace !== null ? 1 : defaultRounds(point, points, systemCount))
      )
    },
    warmUpMs: (description.warmUp ?? DEFAULTS.warmUpSeconds) * 1000,
    seed: description.seed ?? 1,
    costs: isSimulated ? withDefaultHardwareCosts(description.costs) : null,
  }
}

/** Returns more rounds for a small experiment, and fewer for a large one, so that it ends within minutes. */
function defaultRounds(point: MeasurementPoint, points: readonly MeasurementPoint[], systemCount: number) {
  const slicesPerPoint = isCpuBound(point)
    ? CPU_BOUND_BUDGET.slicesPerStart / points.filter(isCpuBound).length
    : DEFAULT_BUDGET.slicesPerStart / points.length
  const roundsMax = isCpuBound(point)
    ? CPU_BOUND_BUDGET.msPerSystem / point.sliceMs
    : DEFAULT_BUDGET.roundsMax
  return Math.max(1, Math.min(Math.ceil(roundsMax), Math.floor(slicesPerPoint / systemCount)))
}

function findContenders(names: readonly string[]): Contender[] {
  if (names.length === 0) throw new ExperimentError('protocols: the list is empty')
  return names.map((name, i) => {
    if (names.indexOf(name) < i)
      throw new ExperimentError(`protocols: ${name} is named twice; the first one always runs twice`)
    const contender = CONTENDERS.find((known) => known.name === name)
    if (contender !== undefined) return contender
    const known = CONTENDERS.map((one) => one.name).join(', ')
    throw new ExperimentError(`protocols: "${name}" is not one of ${known}`)
  })
}

function checkContenderCanRun(
  contender: Contender,
  points: readonly MeasurementPoint[],
  isSimulated: boolean,
): void {
  const { name } = contender
  if (isSimulated && (contender.kind === 'peer' || contender.deployed !== undefined))
    throw new ExperimentError(`protocols: ${name} runs only on real processes, so it cannot be simulated`)
  const hasScans = points.some(({ workload }) => workload.shares.scan !== undefined)
  if (
    hasScans &&
    contender.kind === 'catenary' &&
    !supportsFeature(REPLICATION_PROTOCOLS[contender.replication], 'scan')
  )
    throw new ExperimentError(`ycsb: workload E has scans, which ${name} does not support`)
}

/** Returns the cases. If two parameters vary, a case is split into one for each value of the second. */
function buildCases(description: ExperimentDescription, inputs: ExperimentInputs): ExperimentCase[] {
  checkExclusiveSettings(description)
  const cases = (description.cases ?? [{ name: '' }]).flatMap(({ name, ...changes }) => {
    checkExclusiveSettings(changes)
    const settings = withImpliedSettings(
      overrideExperimentSettings<ExperimentCaseSettings>(description, changes),
      inputs,
    )
    checkExclusiveSettings(settings)
    const { varies, second } = findVaryingParameters(settings, description.vary)
    if (second === null) return [buildCase({ name, settings, varies }, inputs)]
    return parseSweepParameterValues(second, settings[second] ?? []).map((value) => {
      const phrase = SWEEP_PARAMETERS[second].phrase(value)
      const fullName = name === '' ? phrase : `${name}, ${phrase}`
      return buildCase({ name: fullName, settings: { ...settings, [second]: value }, varies }, inputs)
    })
  })
  const repeated = cases.find(({ name }, i) => cases.findIndex((other) => other.name === name) < i)
  if (repeated !== undefined) throw new ExperimentError(`cases: two of them are named "${repeated.name}"`)
  return cases
}

/** Adds the settings that follow from a published workload or from places. Given ones are kept. */
function withImpliedSettings(
  settings: ExperimentCaseSettings,
  { roundTrips, trace }: ExperimentInputs,
): ExperimentCaseSettings {
  const regions = settings.regions ?? (settings.site === undefined ? regionsOfTable(roundTrips) : undefined)
  // In a closed loop, the clients near the leader would send most of the requests.
  const needsRate = trace === undefined && (regions ?? settings.shares) !== undefined
  const implied: ExperimentCaseSettings = {
    ...(regions !== undefined && { regions }),
    ...(needsRate && { rate: DEFAULTS.rateWithRegions }),
    ...(settings.workload !== undefined && findPublishedWorkload(settings.workload)),
  }
  return overrideExperimentSettings(implied, settings)
}

/** Returns all sites of a table. Each of them gets a replica, unless the settings choose some. */
function regionsOfTable(table: RoundTripTable | undefined): string[] | undefined {
  const sites = table && sitesOfTable(table)
  if (sites !== undefined && sites.length > PLACED_REPLICAS_MAX)
    throw new ExperimentError(
      `latencies: the table has ${sites.length} sites; say which have a replica, as in --regions ${sites.slice(0, 3).join()}`,
    )
  return sites
}

/** @throws {ExperimentError} a setting needs a trace and has none, or describes what the trace decides. */
export function checkTraceSettings(description: ExperimentDescription): void {
  const isGiven = (name: keyof ExperimentCaseSettings) =>
    [description, ...(description.cases ?? [])].some((settings) => settings[name] !== undefined)
  if (description.trace === undefined) {
    if (isGiven('speed') || description.window !== undefined)
      throw new ExperimentError('speed and window apply to a trace; add --trace')
    return
  }
  const excluded = SETTINGS_OF_TRACE.find(isGiven)
  if (excluded !== undefined)
    throw new ExperimentError(
      `trace and ${excluded} exclude each other; --speed changes the rate of a trace, and --window its length`,
    )
}

function checkExclusiveSettings(settings: ExperimentCaseSettings): void {
  for (const [one, other] of MUTUALLY_EXCLUSIVE_SETTINGS)
    if (settings[one] !== undefined && settings[other] !== undefined)
      throw new ExperimentError(`${one} and ${other} exclude each other; give only one`)
}

/** Finds the parameter of the horizontal axis, and a second one that has several values. */
function findVaryingParameters(settings: ExperimentCaseSettings, chosen: SweepParameterName | undefined) {
  const varying = SWEEP_PARAMETER_NAMES.filter((name) => {
    const given = settings[name]
    return given !== undefined && parseSweepParameterValues(name, given).length > 1
  })
  const names = varying.join(' and ')
  if (varying.length > 2)
    throw new ExperimentError(`${names} have several values, but at most two parameters may vary`)
  if (varying.length === 2 && !varying.some((name) => name === chosen))
    throw new ExperimentError(`${names} have several values; --vary chooses one for the horizontal axis`)
  const varies = (varying.length === 2 ? chosen : varying[0]) ?? null
  return { varies, second: varying.find((name) => name !== varies) ?? null }
}

function buildCase(
  { name, settings, varies }: Pick<ExperimentCase, 'name' | 'settings' | 'varies'>,
  inputs: ExperimentInputs,
): ExperimentCase {
  const points =
    varies === null
      ? [buildPoint(settings, null, inputs)]
      : parseSweepParameterValues(varies, settings[varies] ?? []).map((x) =>
          buildPoint({ ...settings, [varies]: x }, x, inputs),
        )
  const show = settings.show ?? defaultMetrics(points)
  if (
    show.includes('relative-throughput') &&
    points.some((point) => valuesPerSecondOfReplica(point) === null)
  )
    throw new ExperimentError('show: relative-throughput needs a bandwidth that is the same for all replicas')
  return { name, settings, varies, show, points }
}

/**
 * Chooses the metrics of a case. The report recommends a contender by the first one. Reads and writes are
 * also shown separately, because a combined metric hides whichever of them is rarer.
 */
function defaultMetrics(points: readonly MeasurementPoint[]): MetricName[] {
  const hasFaults = points.some(({ faults }) => faults.length > 0)
  if (!hasFaults && points.every(({ loop }) => loop.type === 'closed')) return ['throughput']
  const readFractions = points.map(({ workload }) => workloadReadFraction(workload))
  const hasReads = readFractions.some((fraction) => fraction > 0)
  const hasWrites = readFractions.some((fraction) => fraction < 1)
  const metrics: MetricName[] = []
  if (hasReads && hasWrites) metrics.push('mean')
  if (hasReads) metrics.push('read-mean', 'read-median', 'read-p99', 'read-p99.9')
  if (hasWrites) metrics.push('write-mean', 'write-p99', 'write-p99.9')
  if (hasReads && hasWrites) metrics.push('dirty-reads')
  return hasFaults ? metrics.filter((metric) => metric.endsWith('p99')) : metrics
}
