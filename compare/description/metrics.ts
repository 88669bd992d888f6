/** The figures that a table or chart can show. */

/** `cpu` is the CPU time of all replicas together for one request. */
export const METRIC_NAMES = [
  'throughput',
  'median',
  'p99',
  'read-median',
  'read-p99',
  'write-median',
  'write-p99',
  'cpu',
] as const
export type MetricName = (typeof METRIC_NAMES)[number]
