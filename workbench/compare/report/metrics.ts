/** How each metric's value is read from a slice, and how it is printed. */
import {
  formatFactor,
  formatLatencyUs,
  formatMicroseconds,
  formatRatePerSecond,
} from '../../../runtime/number-text.ts'
import type { MeasurementPoint } from '../description/experiment.ts'
import type { MetricName } from '../description/metrics.ts'
import { valuesPerSecondOfReplica } from '../description/network.ts'
import type { LatencySummary, TimelineIntervalStatistics, TimeSliceResult } from '../results.ts'

interface MetricDefinition {
  readonly title: string
  readonly unit: 'per second' | 'microseconds' | 'ratio'
  /** Which values are better. With `neither`, the metric only explains others, and has no winner. */
  readonly better: 'higher' | 'lower' | 'neither'
  /** Returns the value, or null if the slice had no such request. */
  of(slice: TimeSliceResult, point: MeasurementPoint): number | null
  /** Returns the value for one interval of a timeline. Absent if timelines do not have it. */
  during?(interval: TimelineIntervalStatistics): number | null
  text(value: number): string
}

const latency = (title: string, kind: 'reads' | 'writes', field: keyof LatencySummary): MetricDefinition => {
  const of = (part: TimeSliceResult | TimelineIntervalStatistics) => part[kind]?.[field] ?? null
  return { title, unit: 'microseconds', better: 'lower', of, during: of, text: formatLatencyUs }
}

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
  'read-median': latency('median of reads', 'reads', 'p50Us'),
  'read-p99': latency('p99 of reads', 'reads', 'p99Us'),
  'write-median': latency('median of writes', 'writes', 'p50Us'),
  'write-p99': latency('p99 of writes', 'writes', 'p99Us'),
  'dirty-reads': {
    title: 'reads that asked the tail, primary or leader',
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
}
