/** How each figure is read from a slice, and how it is printed. */
import { formatLatencyUs, formatMicroseconds, formatRatePerSecond } from '../../runtime/number-text.ts'
import type { MetricName } from '../description/metrics.ts'
import type { LatencySummary, TimelineIntervalStatistics, TimeSliceResult } from '../results.ts'

interface Metric {
  readonly title: string
  readonly isHigherBetter: boolean
  /** Returns requests a second, or microseconds. It is null if the slice had no such request. */
  of(slice: TimeSliceResult): number | null
  /** Returns the figure for one interval of a timeline. Absent if timelines do not have it. */
  during?(interval: TimelineIntervalStatistics): number | null
  text(value: number): string
}

const latency = (title: string, kind: 'all' | 'reads' | 'writes', field: keyof LatencySummary): Metric => {
  const of = (part: TimeSliceResult | TimelineIntervalStatistics) => part[kind]?.[field] ?? null
  return { title, isHigherBetter: false, of, during: of, text: formatLatencyUs }
}

export const METRIC_DEFINITIONS: Readonly<Record<MetricName, Metric>> = {
  throughput: {
    title: 'throughput',
    isHigherBetter: true,
    of: ({ perSecond }) => perSecond,
    text: formatRatePerSecond,
  },
  median: latency('median latency', 'all', 'p50Us'),
  p99: latency('p99 latency', 'all', 'p99Us'),
  'read-median': latency('median of reads', 'reads', 'p50Us'),
  'read-p99': latency('p99 of reads', 'reads', 'p99Us'),
  'write-median': latency('median of writes', 'writes', 'p50Us'),
  'write-p99': latency('p99 of writes', 'writes', 'p99Us'),
  cpu: {
    title: 'CPU time for a request',
    isHigherBetter: false,
    of: ({ cpuUs }) => cpuUs?.reduce((sum, us) => sum + us, 0) ?? null,
    text: formatMicroseconds,
  },
}
