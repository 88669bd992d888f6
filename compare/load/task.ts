/**
 * The task that a load process receives, and its result. Both are plain data, because they cross a process
 * boundary.
 */
import type { OperationType, TargetSpec } from './target.ts'

export type KeyChooser =
  /** All records are equally likely. */
  | { readonly type: 'uniform' }
  /** YCSB's scrambled zipfian. */
  | { readonly type: 'zipfian'; readonly constant: number }
  /** YCSB's `latest`: a zipfian distribution in which the newest record is the most popular. */
  | { readonly type: 'latest'; readonly constant: number }
  /** All operations go to `keys` keys. With 1, there is a single hot key. */
  | { readonly type: 'hot'; readonly keys: number }

export interface WorkloadSpec {
  readonly name: string
  /** Shares of the operations; they add up to 1. */
  readonly shares: Readonly<Partial<Record<OperationType, number>>>
  readonly keys: KeyChooser
  readonly recordCount: number
  readonly valueBytes: number
  /** The longest scan. Lengths are uniform from 1 to this. */
  readonly scanLengthMax: number
}

/**
 * A closed loop keeps a fixed number of operations in flight. An open loop starts operations at a fixed rate
 * without waiting for replies, and measures latency from the time at which each was due.
 */
export type Loop =
  | { readonly type: 'closed'; readonly outstanding: number }
  | { readonly type: 'open'; readonly perSecond: number; readonly outstandingMax: number }

export interface LoadTask extends Load {
  readonly target: TargetSpec
}

export interface Load {
  readonly workload: WorkloadSpec
  readonly loop: Loop
  readonly warmUpMs: number
  readonly measureMs: number
  readonly seed: number
  /** Bucket width for the timeline of a failure experiment, or null for no timeline. */
  readonly bucketMs: number | null
  /** True: continue after failed operations, as failure experiments do. False: stop at the first error. */
  readonly tolerateErrors: boolean
}

export interface LatencySummary {
  readonly count: number
  readonly meanUs: number
  readonly minUs: number
  readonly p50Us: number
  readonly p90Us: number
  readonly p95Us: number
  readonly p99Us: number
  readonly p999Us: number
  readonly maxUs: number
  /**
   * Points of the cumulative distribution: [latency in us, share of the operations at or below it],
   * ascending. At most about 100.
   */
  readonly cdf: readonly (readonly [number, number])[]
}

export interface LoadResult {
  /** How long the measurement actually took, without the warm-up. */
  readonly seconds: number
  readonly perSecond: number
  readonly errors: number
  readonly firstError: string | null
  readonly all: LatencySummary
  readonly byType: Readonly<Partial<Record<OperationType, LatencySummary>>>
  /**
   * CPU time that the load generator used during the measurement. If it is near `seconds`, the load generator
   * was the bottleneck, and not the store.
   */
  readonly clientCpuSeconds: number
  /**
   * The numbers of completed operations and of errors in each interval of `bucketMs`, from the start of the
   * measurement. Null if the task has no `bucketMs`.
   */
  readonly timeline: readonly { readonly done: number; readonly errors: number }[] | null
  /** How well a load with a fixed rate (an open loop) kept that rate. Null for other loads. */
  readonly open?: OpenLoopSummary | null
}

/** How well a load with a fixed rate (an open loop) kept that rate. */
export interface OpenLoopSummary {
  /** The number of operations that were scheduled to start during the measurement. */
  readonly due: number
  /** The number of operations that began late, because `outstandingMax` operations were already in flight. */
  readonly overrun: number
  /**
   * The number of scheduled operations that still had no answer when the load stopped waiting, shortly after
   * the measurement. Each is recorded with the time that it had waited by then as its latency.
   */
  readonly unanswered: number
}
