import type { MeasuredCluster } from './measured-cluster.ts'
import type { Report } from './report.ts'

export interface StepContext {
  readonly cluster: MeasuredCluster
  readonly report: Report
  /** The time for which a rate is measured. */
  readonly windowMs: number
  /** The least size of the writes that an absent member misses. */
  readonly missedBytes: number
  /** Opens a cluster of the build with which a join is compared, or is null if there is none. */
  readonly openBase: (() => MeasuredCluster) | null
}

export type Step = (context: StepContext) => Promise<void>

/**
 * The requirements were stated for stores from this size on. A server reads a small store ahead, for example.
 */
const CHECKED_BYTES_MIN = 1e9

export const unlessSmall = ({ rows }: MeasuredCluster): string | false =>
  rows.bytes < CHECKED_BYTES_MIN && 'the store has less than 1 GB'
