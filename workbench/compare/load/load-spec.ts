/** The description of a load. It is plain data, because it is sent to the load generator's process. */
import type { ClientShares } from '../description/shares.ts'
import type { PointTrace } from '../description/trace.ts'
import type { LoadOperationType } from './target.ts'

export type KeyDistributionSpec =
  /** All records are equally likely. */
  | { readonly type: 'uniform' }
  /** YCSB's scrambled zipfian. `constant` is YCSB's name for the skew. */
  | { readonly type: 'zipfian'; readonly constant: number }
  /** YCSB's `latest`: a zipfian distribution in which the newest record is the most popular. */
  | { readonly type: 'latest'; readonly constant: number }
  /** Zipf's law over exactly the existing records: record i, from 0, has the weight 1 / (i + 1)^skew. */
  | { readonly type: 'skewed'; readonly skew: number }

export interface WorkloadSpec {
  readonly name: string
  /** Shares of the operations; they add up to 1. */
  readonly shares: Readonly<Partial<Record<LoadOperationType, number>>>
  readonly keys: KeyDistributionSpec
  /** The distribution of the keys that are overwritten. Default: `keys`. */
  readonly writtenKeys?: KeyDistributionSpec
  readonly recordCount: number
  readonly valueBytes: number
  /** The longest scan. Lengths are uniform from 1 to this. */
  readonly scanLengthMax: number
}

/**
 * A closed loop keeps a fixed number of operations in flight. An open loop starts operations at a fixed rate
 * without waiting for replies, and measures latency from the time at which each was due. It has at most
 * `outstandingMax` reads and as many writes in flight; further ones wait, and that counts as latency.
 */
export type OpenOrClosedLoop =
  | { readonly type: 'closed'; readonly outstanding: number }
  | { readonly type: 'open'; readonly perSecond: number; readonly outstandingMax: number }

/** The load of one slice. */
export interface LoadSpec {
  readonly workload: WorkloadSpec
  readonly loop: OpenOrClosedLoop
  /** The minimum time for which the load runs before anything is counted. */
  readonly leadInMs: number
  /** The number of writes that a closed loop completes before anything is counted. Default: none. */
  readonly leadInWrites?: number
  /** The time between the first requests of a closed loop. Default: they all start together. */
  readonly startGapMs?: number
  /** The length of the measurement. With `enough`, it is the minimum length. */
  readonly measureMs: number
  /**
   * Lets the measurement go on until it has completed this many reads and writes, but at most for `msMax`.
   */
  readonly enough?: { readonly reads: number; readonly writes: number; readonly msMax: number }
  readonly seed: number
  /** The site of each client, or null if it has none. Each site gets its own figures. Default: no sites. */
  readonly sites?: readonly (string | null)[]
  /** Each client's part of an open loop. Default: equal parts. */
  readonly clientShares?: ClientShares
  /**
   * Replaces the generated requests of an open loop. A replay has no lead-in. Its `leadInMs` is the time that
   * the last requests get to end, after `measureMs`.
   */
  readonly replay?: PointTrace
  /** Whether the figures include a timeline. The measurement then begins exactly after `leadInMs`. */
  readonly hasTimeline: boolean
}
