/**
 * Everything that one run of an experiment has measured, and under which conditions. This is the JSON file
 * that `catenary compare` writes. Tables and charts are made from it and from nothing else.
 */
import type { Contender } from './description/contenders.ts'
import type { ExperimentDescription } from './description/description.ts'
import type { ExperimentInputs } from './description/measurement-point.ts'
import type { ByRequestKind } from './description/shares.ts'

export const RESULTS_FORMAT_VERSION = 4

/** The percentiles of `TimeSliceResult.percentilesUs`. They are part of the format. */
export const PERCENTILES = [
  1, 10, 20, 30, 40, 50, 60, 70, 75, 80, 85, 90, 93, 95, 97, 98, 99, 99.5, 99.8, 99.9,
]

export interface ExperimentResults {
  readonly version: typeof RESULTS_FORMAT_VERSION
  readonly description: ExperimentDescription
  /** The summary of the trace, and the table of round trips. Default: the experiment needs none. */
  readonly inputs?: ExperimentInputs
  /** Replaces the description's `protocols` in results that were converted from version 1. */
  readonly contenders?: readonly Contender[]
  /** The command line that repeats the run. */
  readonly command: string
  /** When the run began, in ISO 8601 format. */
  readonly began: string
  /** How long the run took. */
  readonly seconds: number
  /** The Git commit of the code that was measured. */
  readonly commit: string
  /** The machine of the load generator, or null for a simulation. */
  readonly machine: MachineDescription | null
  /** The addresses of a cluster that was running already, or null if the run started its own. */
  readonly servers: readonly string[] | null
  /** The machines of the replicas, if the replicas did not run on the load generator's machine. */
  readonly hosts?: readonly HostDescription[]
  readonly systems: readonly SystemDescription[]
  readonly slices: readonly TimeSliceResult[]
  /** The reasons why something was not measured. */
  readonly problems: readonly ContenderProblem[]
}

/** Receives what a run finds out, as soon as it is known. */
export interface ResultsRecorder {
  /** Describes a contender. A later description of the same contender replaces the earlier one. */
  system(description: SystemDescription): void
  slice(slice: TimeSliceResult): void
  problem(problem: ContenderProblem): void
  /** @param share - how much of the run's time has probably passed, from 0 to 1. */
  progress(share: number, activity: string): void
}

/** One short measurement of one contender at one point. */
export interface TimeSliceResult {
  readonly contender: string
  /** Whether this is the control: a second copy of the first contender, which shows the noise. */
  readonly isControl: boolean
  /** An index into the points of the experiment. */
  readonly point: number
  /** The index of the start. Each start of a contender has a new cluster. */
  readonly start: number
  /** The position of the slice's cluster in the order of the run. Absent in a simulation, and in old files. */
  readonly stage?: number
  /** The index of the slice among those of the same contender, cluster and point. */
  readonly round: number
  /** The number of successful requests per second. */
  readonly perSecond: number
  readonly errors: number
  /**
   * The latencies of all requests, and of each kind; null if there was none. In an open loop they count from
   * the time at which a request was due, and include those that failed or were never answered.
   */
  readonly all: LatencySummary | null
  readonly reads: LatencySummary | null
  readonly writes: LatencySummary | null
  /** The latency at each of the `PERCENTILES`, as far as there are enough requests. Absent in old files. */
  readonly percentilesUs?: ByRequestKind<readonly number[]>
  /** The requests of the clients at each site. Absent if no client has a site. */
  readonly sites?: Readonly<Record<string, RequestStatistics>>
  /** Set if the slice reached its time limit before it had enough reads and writes. */
  readonly isCapped?: boolean
  /** Set if the contender was still getting faster when the warm-up reached its time limit. */
  readonly isCold?: boolean
  /**
   * The share of the strong reads for which a replica had to ask the tail, the primary or the leader. Absent
   * if the system does not count them, or the slice has faults. On real processes, it includes the lead-in.
   */
  readonly dirtyShare?: number
  /** The CPU time of each replica, `n1` first, divided by the successful requests. Null if it is unknown. */
  readonly cpuUs: readonly number[] | null
  /** The CPU time of all coordinators, divided by the successful requests. Absent if it was not measured. */
  readonly coordinatorCpuUs?: number
  /**
   * The share of a core that the load generator used. Near 1, it was the bottleneck. Null in a simulation.
   */
  readonly clientCpuShare: number | null
  /** The share of a core that the relay, which delays and limits links, used. Absent without a relay. */
  readonly relayCpuShare?: number
  /** The share of all cores that was busy. Near 1, the machine was the bottleneck. Null if it is unknown. */
  readonly machineCpuShare: number | null
  /** The time of `timeFixedLoop` just before the slice. Absent in a simulation, and in old files. */
  readonly loopUs?: number
  /** The course of a slice with faults, in intervals of equal length. Null for other slices. */
  readonly timeline: readonly TimelineIntervalStatistics[] | null
  /** Changes of the members, or of the leader, as sentences. Faults of the experiment are not listed. */
  readonly events: readonly { readonly atMs: number; readonly what: string }[]
}

export interface LatencySummary {
  readonly count: number
  /** The mean is absent in files of version 2. */
  readonly meanUs?: number
  readonly p50Us: number
  readonly p99Us: number
  readonly maxUs: number
}

/** The errors and latencies of a subset of the requests of a slice. */
export type RequestStatistics = Pick<TimeSliceResult, 'errors' | 'all' | 'reads' | 'writes'>

/** The requests that were due, or began, in one interval of a timeline. */
export interface TimelineIntervalStatistics extends RequestStatistics {
  /** The time from the beginning of the slice to the beginning of the interval. */
  readonly atMs: number
}

export interface ContenderProblem {
  readonly contender: string
  readonly what: string
}

/** The facts about a contender that a reader needs to interpret its numbers. */
export interface SystemDescription {
  /** The name of the contender. */
  readonly id: string
  readonly title: string
  /** `peer` means a third-party store. */
  readonly kind: 'catenary' | 'peer'
  /** The version of a third-party store begins with the product's name, such as `Valkey 9.1.0`. */
  readonly version: string
  /** The year in which a third-party store's version was released. Absent if it is not known. */
  readonly year?: number
  readonly replicas: number
  /** Says whether a third-party store's reads are linearizable, and why. */
  readonly reads?: string
  /** Says what has been synced, and where, when a write is acknowledged. */
  readonly durability: string
  /** Flags and configuration that matter, one per line. */
  readonly flags: readonly string[]
  /** Describes the client that the load generator uses for this system. */
  readonly client: string
}

export interface HostDescription extends MachineDescription {
  readonly address: string
}

export interface MachineDescription {
  readonly cpu: string
  readonly cores: number
  readonly memoryGiB: number
  readonly kernel: string
  readonly node: string
  readonly fileSystem: string
  /** Median of one fdatasync of 4 KiB on the file system of the data, in microseconds. */
  readonly fdatasyncUs: number
}
