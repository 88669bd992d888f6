/**
 * The metrics that a table or chart can show.
 * - `relative-throughput` is the throughput in multiples of the values that one replica's link can carry.
 * - `dirty-reads` is the share of the reads for which a replica had to ask the tail, the primary or the
 *   leader.
 * - `cpu` is the CPU time of all replicas together for one request.
 */
export const METRIC_NAMES = [
  'throughput',
  'relative-throughput',
  'read-median',
  'read-p99',
  'write-median',
  'write-p99',
  'dirty-reads',
  'cpu',
] as const
export type MetricName = (typeof METRIC_NAMES)[number]
