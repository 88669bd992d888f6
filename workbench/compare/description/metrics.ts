/**
 * The metrics that a table or chart can show.
 * - `relative-throughput` is the throughput divided by the number of values that one replica can send in a
 *   second.
 * - `mean` is the mean time of a request. Reads and writes count with their shares in the workload.
 * - A `p99.9` exists only if a slice has enough requests of that kind.
 * - `dirty-reads` is the share of the reads that a replica could not answer at once, because it had to hear
 *   from the tail, the primary or the leader.
 * - `cpu` is the CPU time of all replicas and coordinators together for one request.
 * - `fixed-loop` is the time of a fixed loop before a slice. It shows the speed of the machine.
 */
export const METRIC_NAMES = [
  'throughput',
  'relative-throughput',
  'mean',
  'read-mean',
  'read-median',
  'read-p99',
  'read-p99.9',
  'write-mean',
  'write-median',
  'write-p99',
  'write-p99.9',
  'dirty-reads',
  'cpu',
  'fixed-loop',
] as const
export type MetricName = (typeof METRIC_NAMES)[number]
