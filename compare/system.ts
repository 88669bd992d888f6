/**
 * The interface that a store must implement to take part in a comparison. Each store has a module in
 * `systems/`.
 */
import type { OperationType, TargetSpec } from './load/target.ts'
import type { ReadLevel, SystemRecord } from './results.ts'

export interface SystemOptions {
  /**
   * An empty directory for this system, on the file system whose fdatasync is measured. The caller removes
   * it.
   */
  readonly directory: string
  /**
   * `durable`: the product's setting in which an acknowledged write is never lost. `relaxed`: the store syncs
   * periodically. `memory`: it never waits for a disk. `supports` tells which settings a system has.
   */
  readonly durability: 'durable' | 'relaxed' | 'memory'
  readonly replicas: number
  /** The number of chains, for a system that can have several. Default: 1. */
  readonly chains?: number
}

/**
 * One way in which a system can serve reads (a read mode), such as at the leader or at any replica. A load
 * can be measured once in each mode.
 */
export interface Variant {
  readonly name: string
  readonly level: ReadLevel
  readonly target: TargetSpec
  /**
   * One client for each replica, which reads only from that replica. Absent if some replicas do not serve
   * such reads.
   */
  readonly attached?: readonly TargetSpec[]
}

export interface RunningSystem {
  readonly record: SystemRecord
  readonly variants: readonly Variant[]
  /**
   * Lists the server processes, for CPU accounting and fault injection. `part` is the current role, such as
   * `leader`, `head`, `tail` or `member`.
   */
  processes(): Promise<readonly { readonly name: string; readonly pid: number; readonly part: string }[]>
  /** Total traffic between the servers since the start, or null if the system does not report it. */
  traffic(): Promise<{ messages: number; bytes: number; syncs: number } | null>
  /** Sends SIGKILL to a process. `restart` starts it again with the same data. */
  kill(name: string): Promise<void>
  restart(name: string): Promise<void>
  /**
   * Limits each server process to a share of one core. Absent if the system does not support that.
   *
   * @throws if the machine cannot limit the CPU. The error gives the reason.
   */
  limit?(percentOfOneCore: number): void
  /** Stops all processes that were started, in any state. Never throws. */
  stop(): Promise<void>
}

export interface System {
  readonly id: string
  readonly title: string
  readonly kind: 'catenary' | 'peer'
  /**
   * The number of read modes (`ways`), and the time to start and stop the system on an idle machine. They are
   * used only to estimate how long a comparison takes.
   */
  readonly effort: { readonly ways: number; readonly startMs: number }
  /** True if the system is measured only when the user names it. Default: false. */
  readonly onlyIfNamed?: boolean
  /** The operations that the system does not support. */
  readonly lacks?: readonly OperationType[]
  supports(options: Pick<SystemOptions, 'durability' | 'replicas'>): boolean
  /**
   * Returns null if the system is installed and recent enough. Otherwise returns advice, such as `not
   * installed: scripts/install-test-servers.sh --peers installs it`.
   */
  missing(): Promise<string | null>
  /**
   * @throws if the system is not ready in time. The error has the end of its log. Nothing is left running.
   */
  start(options: SystemOptions): Promise<RunningSystem>
}

export type SystemShape = Pick<System, 'id' | 'kind' | 'supports' | 'effort' | 'lacks' | 'onlyIfNamed'>
