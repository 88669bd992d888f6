/** Turns the settings of a case into the conditions of one measurement, and fills in their defaults. */
import type { KeyDistributionSpec, OpenOrClosedLoop, WorkloadSpec } from '../load/load-spec.ts'
import { RECORD_COUNT_DEFAULT, readWriteWorkload, ycsbWorkload } from '../workload/workloads.ts'
import { ZIPFIAN_CONSTANT } from '../workload/zipfian.ts'
import type { ExperimentCaseSettings } from './description.ts'
import { ExperimentError } from './experiment-error.ts'
import { hasSlowDisk, parseReplicaFaults, parseSlowDisks, type ReplicaFault } from './faults.ts'
import {
  hasNoDelaysOrLimits,
  type NetworkConditions,
  parseNetworkConditions,
  type RoundTripTable,
  replicaNameAtIndex,
  sitesOfClients,
} from './network.ts'
import { parseSweepParameterValues, SWEEP_PARAMETERS, type SweepParameterName } from './parameters.ts'
import { type ClientShares, divideAmongClients, parseSiteShares } from './shares.ts'
import {
  assignOriginsToClients,
  type PointTrace,
  requestsPerSecond,
  sitesOfTrace,
  type Trace,
} from './trace.ts'

/** The conditions of one measurement. */
export interface MeasurementPoint {
  /** The value of the parameter that varies, or null if none does. */
  readonly x: number | null
  readonly replicas: number
  readonly chains: number
  /** `durable` syncs before it acknowledges, `relaxed` syncs periodically, and `memory` never does. */
  readonly durability: NonNullable<ExperimentCaseSettings['durability']>
  /** The percentage of one core that each replica may use, or null for no limit. */
  readonly cpuPercent: number | null
  /** With a trace, it has the trace's mix and mean size, and uniform keys. It then fills and warms a system. */
  readonly workload: WorkloadSpec
  /** The trace that is replayed, or null if the workload is generated. */
  readonly trace: PointTrace | null
  /** The load of all clients together. */
  readonly loop: OpenOrClosedLoop
  readonly clients: number
  readonly clientShares: ClientShares
  /**
   * Where a client sends the requests that any replica can take.
   * - `spread`: to all replicas in turn.
   * - `nearest`: to those with the lowest delay. If all delays are equal, to the fastest.
   * - `own`: `client1` sends to `n1`, and so on.
   */
  readonly route: NonNullable<ExperimentCaseSettings['route']>
  readonly network: NetworkConditions
  /** The order of the replicas: the `best` one for each protocol (`placeReplicas`), or the `given` one. */
  readonly placement: NonNullable<ExperimentCaseSettings['placement']>
  /** How much longer each sync of a replica's log takes, `n1` first. */
  readonly syncDelaysMs: readonly number[]
  /** The faults to inject. If there are any, the measurement records a timeline. */
  readonly faults: readonly ReplicaFault[]
  /**
   * The length of a slice, which is one measurement of one system. A slice without faults is extended if
   * too few requests have completed in it.
   */
  readonly sliceMs: number
}

/** What an experiment needs besides its description: the content of the files that this names. */
export interface ExperimentInputs {
  readonly trace?: Trace
  readonly roundTrips?: RoundTripTable
  /** Set for results before version 4, in which a repeated pair added up, and a missing pair had no delay. */
  readonly addsRepeatedLinks?: boolean
}

const DEFAULTS = { replicas: 3, outstanding: 64, valueBytes: 100, ycsbValueBytes: 1000, readPercent: 95 }
/** The search for the best placement tries every order of a chain, and seven replicas have 5,040 orders. */
export const PLACED_REPLICAS_MAX = 7
/** The largest total size of the values at one replica. */
const DATA_BYTES_MAX = 16e9
/** The default number of keys is lowered until all values together fit into this size. */
const DEFAULT_DATA_BYTES = 10e6
/** An open loop holds requests back while this many are in flight. That wait counts in their latency. */
const OUTSTANDING_MAX = 1000
/** The default length of a slice, unless faults or long delays need more. */
const SLICE_MS = 400
/** By default, a slice lasts at least this many times the delay of the slowest link. */
const DELAYS_PER_SLICE = 25
/** The default time for which a measurement goes on after the last fault. */
const AFTER_FAULT_MS = 6000

/** Returns the value of a numeric setting at this point, or null if it is not given. */
type ParameterLookup = (name: SweepParameterName) => number | null

type PointLoad = Pick<MeasurementPoint, 'workload' | 'trace' | 'loop' | 'clientShares'>

/** @throws {ExperimentError} a setting is invalid, or two settings contradict each other. */
export function buildPoint(
  settings: ExperimentCaseSettings,
  x: number | null,
  { trace, roundTrips, addsRepeatedLinks }: ExperimentInputs,
): MeasurementPoint {
  const parameter: ParameterLookup = (name) => {
    const given = settings[name]
    return given === undefined ? null : (parseSweepParameterValues(name, given)[0] ?? null)
  }
  const { regions } = settings
  const { min, max } = SWEEP_PARAMETERS.replicas
  if (regions !== undefined && (regions.length < min || regions.length > max))
    throw new ExperimentError(`regions: name ${min} to ${max} of them, one for each replica`)
  const siteShares = parseSiteShares(settings.shares ?? [])
  const traceSites = trace === undefined ? [] : sitesOfTrace(trace.summary)
  if (siteShares.size > 0 && traceSites.length > 0)
    throw new ExperimentError('shares: the trace already says from which site each request comes')
  // A region that sends requests gets a client, also if it has no replica.
  const clientRegions = regions?.concat(
    [...siteShares.keys(), ...traceSites].filter((site) => !regions.includes(site)),
  )
  const replicas = regions?.length ?? parameter('replicas') ?? DEFAULTS.replicas
  const clients = clientRegions?.length ?? parameter('clients') ?? (settings.route === 'own' ? replicas : 1)
  const network = parseNetworkConditions({
    replicas,
    clients,
    delayMs: parameter('delay') ?? 0,
    megabits: parameter('bandwidth'),
    regions: clientRegions ?? [],
    roundTrips,
    addsRepeatedLinks,
    sites: settings.site ?? [],
    links: settings.link ?? [],
  })
  const sites = sitesOfClients({ clients, network })
  const wanted = divideAmongClients(siteShares, sites)
  const load =
    trace === undefined
      ? generatedLoad(settings, parameter, wanted)
      : replayedLoad(trace, parameter, { wanted, sites })
  const faults = parseReplicaFaults({
    replicas,
    kills: settings.kill ?? [],
    slows: settings.slow ?? [],
  })
  const syncDelaysMs = parseSlowDisks(settings.disk ?? [], replicas)
  if (hasSlowDisk({ syncDelaysMs }) && (settings.durability ?? 'durable') !== 'durable')
    throw new ExperimentError('disk: only durable writes wait for the disk; leave durability out')
  // The `delay` setting alone is the same on every link, so it makes no replica nearer than another.
  const mayLinksDiffer = (regions ?? roundTrips) !== undefined || (settings.link ?? []).length > 0
  const hasFarHosts = mayLinksDiffer && network.links.some(({ delayMs }) => delayMs > 0)
  return {
    x,
    replicas,
    chains: parameter('chains') ?? 1,
    durability: settings.durability ?? 'durable',
    cpuPercent: parameter('cpu'),
    ...load,
    clients,
    route: settings.route ?? (hasFarHosts ? 'nearest' : 'spread'),
    network,
    placement: choosePlacement(settings, network, replicas),
    syncDelaysMs,
    faults,
    sliceMs: replayMs(load, faults) ?? chooseSliceMs(settings, network, faults),
  }
}

function generatedLoad(
  settings: ExperimentCaseSettings,
  parameter: ParameterLookup,
  clientShares: ClientShares,
): PointLoad {
  const clients = clientShares.reads.length
  const perSecond = parameter('rate')
  const outstanding = parameter('outstanding') ?? DEFAULTS.outstanding
  if (perSecond === null && outstanding < clients)
    throw new ExperimentError(`outstanding: each of the ${clients} clients needs at least one request`)
  return {
    workload: buildWorkload(settings, parameter),
    trace: null,
    loop:
      perSecond === null
        ? { type: 'closed', outstanding }
        : { type: 'open', perSecond, outstandingMax: OUTSTANDING_MAX },
    clientShares,
  }
}

function replayedLoad(
  trace: Trace,
  parameter: ParameterLookup,
  clients: Parameters<typeof assignOriginsToClients>[1],
): PointLoad {
  const { summary } = trace
  const speed = parameter('speed') ?? 1
  const { clientByOrigin, shares } = assignOriginsToClients(summary, clients)
  const workload = readWriteWorkload((100 * summary.reads) / (summary.reads + summary.writes), {
    valueBytes: parameter('values') ?? summary.valueBytes ?? DEFAULTS.valueBytes,
    recordCount: summary.window?.keyCount ?? 1,
  })
  checkDataSize(workload)
  return {
    workload,
    trace: { ...trace, speed, clientByOrigin, keepsSizes: parameter('values') === null },
    loop: { type: 'open', perSecond: speed * requestsPerSecond(summary), outstandingMax: OUTSTANDING_MAX },
    clientShares: shares,
  }
}

/** Returns how long the replay of a trace takes, or null if there is none. */
function replayMs({ trace }: PointLoad, faults: readonly ReplicaFault[]): number | null {
  if (trace?.summary.window == null) return null
  const ms = trace.summary.window.lengthMs / trace.speed
  const late = faults.find(({ atMs }) => atMs >= ms)
  if (late !== undefined)
    throw new ExperimentError(
      `window: the replay ends before its fault at ${late.atMs / 1000} s; choose a longer one`,
    )
  return ms
}

function checkDataSize({ recordCount, valueBytes }: Pick<WorkloadSpec, 'recordCount' | 'valueBytes'>): void {
  if (recordCount * valueBytes > DATA_BYTES_MAX)
    throw new ExperimentError(`records and values make more than ${DATA_BYTES_MAX / 1e9} GB for each replica`)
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

function buildWorkload(settings: ExperimentCaseSettings, parameter: ParameterLookup): WorkloadSpec {
  const valueBytes =
    parameter('values') ?? (settings.ycsb === undefined ? DEFAULTS.valueBytes : DEFAULTS.ycsbValueBytes)
  const recordCount =
    parameter('records') ?? Math.min(RECORD_COUNT_DEFAULT, Math.ceil(DEFAULT_DATA_BYTES / valueBytes))
  checkDataSize({ recordCount, valueBytes })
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

/** Whether the CPU limits the throughput at a point, and not a fixed rate, a link or a fault. */
export const isCpuBound = ({ loop, faults, network, cpuPercent }: MeasurementPoint): boolean =>
  loop.type === 'closed' && faults.length === 0 && (cpuPercent !== null || hasNoDelaysOrLimits(network))
