import type { ChainLimits } from '../chain/limits.ts'
import type { ProgramRunner } from '../chain/programs/programs.ts'
import { hasFixedMembers, type ReplicaReport, type Replication } from '../protocol/cluster.ts'
import type { ChainId, Incarnation, ServerId } from '../protocol/ids.ts'
import type { FsyncPolicy } from '../runtime/storage/wal/wal.ts'
import type { MakeHost } from './hosting/replica-host.ts'

export interface DataServerOptions {
  readonly id: ServerId
  readonly incarnation: Incarnation
  readonly clusterId: string
  readonly fsync: FsyncPolicy
  /** Default: craq. */
  readonly replication?: Replication
  /** Makes the replicas. Default: those of a chain; the other protocols need their own. */
  readonly makeHost?: MakeHost
  readonly limits?: Partial<ChainLimits>
  /** Default: none. */
  readonly programRunner?: ProgramRunner
  /** Interval of retries, heartbeats and expiry. Default: 105; 25 for a quorum, which counts in ticks. */
  readonly tickMs?: number
  /** Whether ticks are rarer while nothing is to do. Default: true. */
  readonly rests?: boolean
  /** Hears what a replica has to tell the manager. */
  readonly onReport: (chain: ChainId, report: ReplicaReport) => void
  /** Hears of a server that speaks to this one although the coordinators have not announced it. */
  readonly onStranger?: (server: ServerId) => void
  /** The disk has failed, and this server has left every chain. */
  readonly onStorageFailed: (error: Error) => void
}

/**
 * This is a little more than a heartbeat, so that each tick of an idle chain sends one. Each tick wakes the
 * process, which costs about 0.2 ms. Nothing that clients wait for depends on ticks: messages cause it.
 */
const TICK_MS = 105
/** Raft counts its time in ticks, so they are finer where it keeps the copies alike. */
const QUORUM_TICK_MS = 25

export const tickMsOf = ({ tickMs, replication = 'craq' }: DataServerOptions): number =>
  tickMs ?? (hasFixedMembers(replication) ? QUORUM_TICK_MS : TICK_MS)
