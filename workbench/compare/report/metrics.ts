/** How each figure is read from a slice, and how it is printed. */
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

interface Metric {
  readonly title: string
  readonly unit: 'per second' | 'microseconds' | 'ratio'
  /** Which figures are better. With `neither`, the figure only explains others, and has no winner. */
  readonly better: 'higher' | 'lower' | 'neither'
  /** Returns the figure, or null if the slice had no such request. */
  of(slice: TimeSliceResult, point: MeasurementPoint): number | null
  /** Returns the figure for one interval of a timeline. Absent if timelines do not have it. */
  during?(interval: TimelineIntervalStatistics): number | null
  text(value: number): string
}

const latency = (title: string, kind: 'reads' | 'writes', field: keyof LatencySummary): Metric => {
  const of = (part: TimeSliceResult | TimelineIntervalStatistics) => part[kind]?.[field] ?? null
  return { title, unit: 'microseconds', better: 'lower', of, during: of, text: formatLatencyUs }
}

export const METRIC_DEFINITIONS: Readonly<Record<MetricName, Metric>> = {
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
      const ofReplica = valuesPerSecondOfReplica(point)
      return ofReplica === null ? null : perSecond / ofReplica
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
    of: ({ cpuUs }) => cpuUs?.reduce((sum, us) => sum + us, 0) ?? null,
    text: formatMicroseconds,
  },
}
