/** How each metric's value is read from a slice, and how it is printed. */
import {
  formatFactor,
  formatLatencyUs,
  formatMicroseconds,
  formatRatePerSecond,
} from '../../../runtime/number-text.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import type { MetricName } from '../description/metrics.ts'
import { valuesPerSecondOfReplica } from '../description/network.ts'
import type { RequestKind } from '../description/shares.ts'
import { type LatencySummary, PERCENTILES, type RequestStatistics, type TimeSliceResult } from '../results.ts'
import { workloadReadFraction } from '../workload/workloads.ts'

interface MetricDefinition {
  readonly title: string
  readonly unit: 'per second' | 'microseconds' | 'ratio'
  /** Which values are better. With `neither`, the metric only explains others, and has no winner. */
  readonly better: 'higher' | 'lower' | 'neither'
  /** Returns the value, or null if the slice had no such request. */
  of(slice: TimeSliceResult, point: MeasurementPoint): number | null
  /** Returns the value for one site, or for one interval of a timeline. Only some metrics have one. */
  ofPart?(part: RequestStatistics): number | null
  text(value: number): string
}

const latency = (title: string, kind: 'reads' | 'writes', field: keyof LatencySummary): MetricDefinition => {
  const of = (part: RequestStatistics) => part[kind]?.[field] ?? null
  return { title, unit: 'microseconds', better: 'lower', of, ofPart: of, text: formatLatencyUs }
}

const tailLatency = (kind: RequestKind): MetricDefinition => ({
  title: `p99.9 of ${kind}`,
  unit: 'microseconds',
  better: 'lower',
  of: ({ percentilesUs }) => percentilesUs?.[kind][PERCENTILES.indexOf(99.9)] ?? null,
  text: formatLatencyUs,
})

export const METRIC_DEFINITIONS: Readonly<Record<MetricName, MetricDefinition>> = {
  throughput: {
    title: 'throughput',
    unit: 'per second',
    better: 'higher',
    of: ({ perSecond }) => perSecond,
    text: formatRatePerSecond,
  },
  'relative-throughput': {
    title: 'throughput in multiples of one link',
    unit: 'ratio',
    better: 'higher',
    of({ perSecond }, point) {
      const linkValuesPerSecond = valuesPerSecondOfReplica(point)
      return linkValuesPerSecond === null ? null : perSecond / linkValuesPerSecond
    },
    text: formatFactor,
  },
  mean: {
    title: 'mean of all requests',
    unit: 'microseconds',
    better: 'lower',
    // Weight the two means by the workload's shares, because the share of writes in a slice varies by chance.
    of({ all, reads, writes }, { workload, trace }) {
      if (trace !== null) return all?.meanUs ?? null // a replay always has the same requests
      const readShare = workloadReadFraction(workload)
      const readUs = readShare === 0 ? 0 : reads?.meanUs
      const writeUs = readShare === 1 ? 0 : writes?.meanUs
      return readUs === undefined || writeUs === undefined
        ? null
        : readShare * readUs + (1 - readShare) * writeUs
    },
    text: formatLatencyUs,
  },
  'read-mean': latency('mean of reads', 'reads', 'meanUs'),
  'read-median': latency('median of reads', 'reads', 'p50Us'),
  'read-p99': latency('p99 of reads', 'reads', 'p99Us'),
  'read-p99.9': tailLatency('reads'),
  'write-mean': latency('mean of writes', 'writes', 'meanUs'),
  'write-median': latency('median of writes', 'writes', 'p50Us'),
  'write-p99': latency('p99 of writes', 'writes', 'p99Us'),
  'write-p99.9': tailLatency('writes'),
  'dirty-reads': {
    title: 'reads that had to wait',
    unit: 'ratio',
    better: 'neither',
    of: ({ dirtyShare }) => dirtyShare ?? null,
    text: (share) => `${(100 * share).toFixed(share < 0.1 ? 1 : 0)} %`,
  },
  cpu: {
    title: 'CPU time for a request',
    unit: 'microseconds',
    better: 'lower',
    of: ({ cpuUs, coordinatorCpuUs = 0 }) => cpuUs?.reduce((sum, us) => sum + us, coordinatorCpuUs) ?? null,
    text: formatMicroseconds,
  },
  'fixed-loop': {
    title: 'time of a fixed loop',
    unit: 'microseconds',
    better: 'neither',
    of: ({ loopUs }) => loopUs ?? null,
    text: formatLatencyUs,
  },
}
