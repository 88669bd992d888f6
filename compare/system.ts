/** A store that can be started for a comparison: one module for each in `systems/`. */
import type { OperationType, TargetSpec } from './load/target.ts'
import type { ReadLevel, SystemRecord } from './results.ts'

export interface SystemOptions {
  /** Empty, and the system's own; the caller removes it. On the file system whose fdatasync is measured. */
  readonly directory: string
  /**
   * `durable` is each product's honest setting for "acknowledged means kept", `relaxed` the like-for-like of
   * a store that syncs now and then, and `memory` never waits for a disk. A system without such a setting
   * says so by `supports`.
   */
  readonly durability: 'durable' | 'relaxed' | 'memory'
  readonly replicas: number
  /** The number of chains, for a system that can have several. Default: 1. */
  readonly chains?: number
}

/** A way to read: a variant of a point. */
export interface Variant {
  readonly name: string
  readonly level: ReadLevel
  readonly target: TargetSpec
  /** One client for each replica, which reads only there. Absent: not every replica answers such reads. */
  readonly attached?: readonly TargetSpec[]
}

export interface RunningSystem {
  readonly record: SystemRecord
  readonly variants: readonly Variant[]
  /**
   * Server processes, for CPU accounting and for failures: name, pid, part it plays now (`leader`, `head`,
   * `tail`, `member`...).
   */
  processes(): Promise<readonly { readonly name: string; readonly pid: number; readonly part: string }[]>
  /** Totals since the start, of what servers said to each other; null where it cannot be told. */
  traffic(): Promise<{ messages: number; bytes: number; syncs: number } | null>
  /** SIGKILL. Restart brings it back on the same data. */
  kill(name: string): Promise<void>
  restart(name: string): Promise<void>
  /**
   * Limits each server process to a share of one core. Absent where that makes no sense. @throws where the
   * machine cannot do it, saying why.
   */
  limit?(percentOfOneCore: number): void
  /** Ends everything that was started, however it stands. Never throws. */
  stop(): Promise<void>
}

export interface System {
  readonly id: string
  readonly title: string
  readonly kind: 'catenary' | 'peer'
  /**
   * The number of ways to read it, and the time to start and stop it on an idle machine. Only estimates use
   * them.
   */
  readonly effort: { readonly ways: number; readonly startMs: number }
  /** True where it takes part only if somebody names it. Default: false. */
  readonly onlyIfNamed?: boolean
  /** The operations that it does not have. */
  readonly lacks?: readonly OperationType[]
  supports(options: Pick<SystemOptions, 'durability' | 'replicas'>): boolean
  /**
   * Null where it is installed and recent enough; else what to do: `not installed:
   * scripts/install-test-servers.sh --peers installs it`.
   */
  missing(): Promise<string | null>
  /** @throws where it does not come up in time, with its last words. Nothing is left running then. */
  start(options: SystemOptions): Promise<RunningSystem>
}

export type SystemShape = Pick<System, 'id' | 'kind' | 'supports' | 'effort' | 'lacks' | 'onlyIfNamed'>
