/**
 * An experiment with all its defaults filled in. It is a list of points, and every contender is measured at
 * every point. Real processes (`workbench/compare/measure`) and the simulator (`workbench/compare/simulate`)
 * run the same experiment.
 */
import { REPLICATION_PROTOCOLS, supportsFeature } from '../../../protocol/replication.ts'
import type { KeyDistributionSpec, WorkloadSpec } from '../load/load-spec.ts'
import {
  RECORD_COUNT_DEFAULT,
  readWriteWorkload,
  workloadReadFraction,
  ycsbWorkload,
} from '../workload/workloads.ts'
import { ZIPFIAN_CONSTANT } from '../workload/zipfian.ts'
import { CONTENDERS, type Contender } from './contenders.ts'
import { type SimulatedHardwareCosts, withDefaultHardwareCosts } from './costs.ts'
import {
  type ExperimentCaseSettings,
  type ExperimentDescription,
  MUTUALLY_EXCLUSIVE_SETTINGS,
  overrideExperimentSettings,
} from './description.ts'
import { ExperimentError } from './experiment-error.ts'
import { hasSlowDisk, parseReplicaFaults, parseSlowDisks, type ReplicaFault } from './faults.ts'
import { isCpuBound, type MeasurementPoint } from './measurement-point.ts'
import type { MetricName } from './metrics.ts'
import {
  type NetworkConditions,
  parseNetworkConditions,
  replicaNameAtIndex,
  valuesPerSecondOfReplica,
} from './network.ts'
import {
  parseSweepParameterValues,
  SWEEP_PARAMETER_NAMES,
  SWEEP_PARAMETERS,
  type SweepParameterName,
} from './parameters.ts'
import { findPublishedWorkload } from './published-workloads.ts'

export interface Experiment {
  readonly description: ExperimentDescription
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
  replicas: 3,
  outstanding: 64,
  valueBytes: 100,
  ycsbValueBytes: 1000,
  readPercent: 95,
  /** Requests a second. With `regions`, the default load is an open loop. */
  rateWithRegions: 1000,
}
const POINTS_MAX = 200
/** The search for the best placement tries every order of a chain, and seven replicas have 5,040 orders. */
const PLACED_REPLICAS_MAX = 7
/** The largest total size of the values at one replica. */
const DATA_BYTES_MAX = 16e9
/** The default number of keys is lowered until all values together fit into this size. */
const DEFAULT_DATA_BYTES = 10e6
/** An open loop holds requests back while this many are in flight. That wait counts in their latency. */
const OUTSTANDING_MAX = 1000
/** The default length of a slice, unless faults or long delays need more. */
const SLICE_MS = 400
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
/** By default, a slice lasts at least this many times the delay of the slowest link. */
const DELAYS_PER_SLICE = 25
/** The default time for which a measurement goes on after the last fault. */
const AFTER_FAULT_MS = 6000

/**
 * @param ownContenders - replace the description's `protocols`.
 * @throws {ExperimentError} a setting is invalid, or two settings contradict each other.
 */
export function buildExperiment(
  description: ExperimentDescription,
  ownContenders?: readonly Contender[],
): Experiment {
  const isSimulated = description.simulate === true
  if (description.costs !== undefined && !isSimulated)
    throw new ExperimentError('costs: only simulated machines have costs; add --simulate')
  const cases = buildCases(description)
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
    contenders,
    cases,
    points,
    starts: description.starts ?? (isSimulated ? DEFAULTS.simulatedStarts : DEFAULTS.starts),
    roundsAt: (point) => {
      if (point.faults.length > 0) return 1
      return description.rounds ?? (isSimulated ? 1 : defaultRounds(point, points, systemCount))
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
function buildCases(description: ExperimentDescription): ExperimentCase[] {
  checkExclusiveSettings(description)
  const cases = (description.cases ?? [{ name: '' }]).flatMap(({ name, ...changes }) => {
    checkExclusiveSettings(changes)
    const settings = withImpliedSettings(
      overrideExperimentSettings<ExperimentCaseSettings>(description, changes),
    )
    checkExclusiveSettings(settings)
    const { varies, second } = findVaryingParameters(settings, description.vary)
    if (second === null) return [buildCase(name, settings, varies)]
    return parseSweepParameterValues(second, settings[second] ?? []).map((value) => {
      const phrase = SWEEP_PARAMETERS[second].phrase(value)
      return buildCase(name === '' ? phrase : `${name}, ${phrase}`, { ...settings, [second]: value }, varies)
    })
  })
  const repeated = cases.find(({ name }, i) => cases.findIndex((other) => other.name === name) < i)
  if (repeated !== undefined) throw new ExperimentError(`cases: two of them are named "${repeated.name}"`)
  return cases
}

/** Adds the settings that follow from a published workload or from regions. Given ones are kept. */
function withImpliedSettings(settings: ExperimentCaseSettings): ExperimentCaseSettings {
  const implied: ExperimentCaseSettings = {
    // In a closed loop, the clients near the leader would send most of the requests.
    ...(settings.regions !== undefined && { rate: DEFAULTS.rateWithRegions }),
    ...(settings.workload !== undefined && findPublishedWorkload(settings.workload)),
  }
  return overrideExperimentSettings(implied, settings)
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
  name: string,
  settings: ExperimentCaseSettings,
  varies: SweepParameterName | null,
): ExperimentCase {
  const points =
    varies === null
      ? [buildPoint(settings, null)]
      : parseSweepParameterValues(varies, settings[varies] ?? []).map((x) =>
          buildPoint({ ...settings, [varies]: x }, x),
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
  if (hasReads) metrics.push('read-mean', 'read-median', 'read-p99')
  if (hasWrites) metrics.push('write-mean', 'write-p99')
  if (hasReads && hasWrites) metrics.push('dirty-reads')
  return hasFaults ? metrics.filter((metric) => metric.endsWith('p99')) : metrics
}

function buildPoint(settings: ExperimentCaseSettings, x: number | null): MeasurementPoint {
  const parameter = (name: SweepParameterName) => {
    const given = settings[name]
    return given === undefined ? null : (parseSweepParameterValues(name, given)[0] ?? null)
  }
  const { regions } = settings
  const { min, max } = SWEEP_PARAMETERS.replicas
  if (regions !== undefined && (regions.length < min || regions.length > max))
    throw new ExperimentError(`regions: name ${min} to ${max} of them, one for each replica`)
  const replicas = regions?.length ?? parameter('replicas') ?? DEFAULTS.replicas
  const clients = regions?.length ?? parameter('clients') ?? (settings.route === 'own' ? replicas : 1)
  const network = parseNetworkConditions({
    replicas,
    clients,
    delayMs: parameter('delay') ?? 0,
    megabits: parameter('bandwidth'),
    regions: regions ?? [],
    sites: settings.site ?? [],
    links: settings.link ?? [],
  })
  const faults = parseReplicaFaults({
    replicas,
    kills: settings.kill ?? [],
    slows: settings.slow ?? [],
  })
  const syncDelaysMs = parseSlowDisks(settings.disk ?? [], replicas)
  if (hasSlowDisk({ syncDelaysMs }) && (settings.durability ?? 'durable') !== 'durable')
    throw new ExperimentError('disk: only durable writes wait for the disk; leave durability out')
  const perSecond = parameter('rate')
  const outstanding = parameter('outstanding') ?? DEFAULTS.outstanding
  if (perSecond === null && outstanding < clients)
    throw new ExperimentError(`outstanding: each of the ${clients} clients needs at least one request`)
  // The `delay` setting alone is the same on every link, so it makes no replica nearer than another.
  const mayLinksDiffer = regions !== undefined || (settings.link ?? []).length > 0
  const hasFarHosts = mayLinksDiffer && network.links.some(({ delayMs }) => delayMs > 0)
  return {
    x,
    replicas,
    chains: parameter('chains') ?? 1,
    durability: settings.durability ?? 'durable',
    cpuPercent: parameter('cpu'),
    workload: buildWorkload(settings, parameter),
    loop:
      perSecond === null
        ? { type: 'closed', outstanding }
        : { type: 'open', perSecond, outstandingMax: OUTSTANDING_MAX },
    clients,
    route: settings.route ?? (hasFarHosts ? 'nearest' : 'spread'),
    network,
    placement: choosePlacement(settings, network, replicas),
    syncDelaysMs,
    faults,
    sliceMs: chooseSliceMs(settings, network, faults),
  }
}

/** If every replica has a site, the default is `best`: each protocol chooses the site of its head or leader. */
function choosePlacement(settings: ExperimentCaseSettings, { sites }: NetworkConditions, replicas: number) {
  const names = Array.from({ length: replicas }, (_, i) => replicaNameAtIndex(i))
  const placement = settings.placement ?? (names.every((name) => name in sites) ? 'best' : 'given')
  if (placement === 'best' && replicas > PLACED_REPLICAS_MAX)
    throw new ExperimentError(
      `placement: the best one is found for up to ${PLACED_REPLICAS_MAX} replicas; add --placement given`,
    )
  return placement
}

function buildWorkload(
  settings: ExperimentCaseSettings,
  parameter: (name: SweepParameterName) => number | null,
): WorkloadSpec {
  const valueBytes =
    parameter('values') ?? (settings.ycsb === undefined ? DEFAULTS.valueBytes : DEFAULTS.ycsbValueBytes)
  const recordCount =
    parameter('records') ?? Math.min(RECORD_COUNT_DEFAULT, Math.ceil(DEFAULT_DATA_BYTES / valueBytes))
  if (recordCount * valueBytes > DATA_BYTES_MAX)
    throw new ExperimentError(`records and values make more than ${DATA_BYTES_MAX / 1e9} GB for each replica`)
  const workload =
    settings.ycsb === undefined
      ? readWriteWorkload(parameter('reads') ?? DEFAULTS.readPercent, { valueBytes, recordCount })
      : ycsbWorkload(settings.ycsb, { valueBytes, recordCount })
  const skew = parameter('skew')
  const writeSkew = parameter('writeSkew')
  if (writeSkew !== null && skew === null)
    throw new ExperimentError('writeSkew: it needs a skew of the reads; add --skew')
  return {
    ...workload,
    ...(settings.keys !== undefined && { keys: namedDistribution(settings.keys) }),
    ...(skew !== null && { keys: { type: 'skewed', skew } }),
    ...(writeSkew !== null && { writtenKeys: { type: 'skewed', skew: writeSkew } }),
  }
}

const namedDistribution = (type: NonNullable<ExperimentCaseSettings['keys']>): KeyDistributionSpec =>
  type === 'uniform' ? { type } : { type, constant: ZIPFIAN_CONSTANT }

function chooseSliceMs(
  { seconds }: ExperimentCaseSettings,
  { links }: NetworkConditions,
  faults: readonly ReplicaFault[],
): number {
  const lastFaultMs = faults.at(-1)?.atMs ?? null
  if (seconds === undefined && lastFaultMs !== null) return lastFaultMs + AFTER_FAULT_MS
  if (seconds === undefined)
    return Math.max(SLICE_MS, ...links.map(({ delayMs }) => DELAYS_PER_SLICE * delayMs))
  if (lastFaultMs !== null && lastFaultMs >= seconds * 1000)
    throw new ExperimentError(`seconds: the measurement ends before its fault at ${lastFaultMs / 1000} s`)
  return seconds * 1000
}
