import type { OpenOrClosedLoop, WorkloadSpec } from '../load/load-spec.ts'
import type { ExperimentCaseSettings } from './description.ts'
import type { ReplicaFault } from './faults.ts'
import { hasNoDelaysOrLimits, type NetworkConditions } from './network.ts'

/** The conditions of one measurement. */
export interface MeasurementPoint {
  /** The value of the parameter that varies, or null if none does. */
  readonly x: number | null
  readonly replicas: number
  readonly chains: number
  /** `durable` syncs before it acknowledges, `relaxed` syncs periodically, and `memory` never does. */
  readonly durability: NonNullable<ExperimentCaseSettings['durability']>
  /** The percentage of one core that each replica may use, or null for no limit. */
  readonly cpuPercent: number | null
  readonly workload: WorkloadSpec
  /** The load of all clients together. Each client has an equal share of it. */
  readonly loop: OpenOrClosedLoop
  readonly clients: number
  /**
   * Where a client sends the requests that any replica can take.
   * - `spread`: to all replicas in turn.
   * - `nearest`: to those with the lowest delay. If all delays are equal, to the fastest.
   * - `own`: `client1` sends to `n1`, and so on.
   */
  readonly route: NonNullable<ExperimentCaseSettings['route']>
  readonly network: NetworkConditions
  /** The order of the replicas: the `best` one for each protocol (`placeReplicas`), or the `given` one. */
  readonly placement: NonNullable<ExperimentCaseSettings['placement']>
  /** How much longer each sync of a replica's log takes, `n1` first. */
  readonly syncDelaysMs: readonly number[]
  /** The faults to inject. If there are any, the measurement records a timeline. */
  readonly faults: readonly ReplicaFault[]
  /**
   * The length of a slice, which is one measurement of one system. A slice without faults is extended if
   * too few requests have completed in it.
   */
  readonly sliceMs: number
}

/** Whether the CPU limits the throughput at a point, and not a fixed rate, a link or a fault. */
export const isCpuBound = ({ loop, faults, network, cpuPercent }: MeasurementPoint): boolean =>
  loop.type === 'closed' && faults.length === 0 && (cpuPercent !== null || hasNoDelaysOrLimits(network))
