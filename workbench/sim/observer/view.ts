import type { Replica } from '../../../chain/state.ts'
import type { RaftNodeState } from '../../../coordinator/raft/state.ts'
import type { ZnodeTree } from '../../../coordinator/znodes/tree.ts'
import type { ChainId, LogPosition } from '../../../protocol/ids.ts'
import type { CrashableStore } from '../server/crashable-store.ts'

/** One coordinator, as the observer sees it. */
export interface ObservedCoordinator {
  readonly name: string
  /** The member's Raft core, or null while the process is down. Each incarnation has a new object. */
  readonly raft: RaftNodeState | null
  /** The tree of its state machine; null while the process is down. */
  readonly tree: ZnodeTree | null
}

/** One data server, as the observer sees it. */
export interface ObservedServer {
  readonly name: string
  /** The server's replicas, or null while the process is down. Each incarnation has new objects. */
  readonly replicas: ReadonlyMap<ChainId, Replica> | null
  /** Whether the server is registered with the coordinators and connected to one, as far as it knows. */
  readonly hearsCoordinators?: boolean
  /**
   * Returns the time on the process's own clock, which leases use, and which keeps running during a pause.
   * After a suspension of the machine, no lease may be valid until the replicas learn the time again. The
   * result is infinite meanwhile.
   */
  nowMs(): number
  /** The server's stores. If absent, their rows are checked only at the end. */
  readonly stores?: ReadonlyMap<ChainId, CrashableStore>
  /** Whether the machine was suspended since this process started. Default: false. */
  readonly wasSuspended?: boolean
  /**
   * Whether this exact log entry (`entry`), or a stored state that includes it (`state`), would survive a
   * power cut now. It also works while the process is down. If this method is absent, the observer trusts
   * what the replica believes to be durable (`walDurable`).
   */
  durablyHolds?(chain: ChainId, position: LogPosition): 'entry' | 'state' | null
}

/** All processes, also those that are down. The lists may grow when an operator adds a server. */
export interface ObservedCluster {
  readonly coordinators: readonly ObservedCoordinator[]
  readonly servers: readonly ObservedServer[]
}

/** Options that determine which guarantees apply in a run. */
export interface InvariantObserverOptions {
  /**
   * The policy by which servers sync their logs. With `interval` or `memory`, a power cut may lose committed
   * entries, and the observer then accepts the surviving entries as the history. Default: `sync`.
   */
  readonly durability?: 'sync' | 'interval' | 'memory'
  /**
   * False if clocks drift by more than leases allow, so that lease guarantees do not apply. Default: true.
   */
  readonly leasesHold?: boolean
}
