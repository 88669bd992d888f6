import type { Replica } from '../../chain/state.ts'
import type { Raft } from '../../coordinator/raft/state.ts'
import type { ZnodeTree } from '../../coordinator/znodes/tree.ts'
import type { ChainId, Position } from '../../protocol/ids.ts'

/** One coordinator, as the observer sees it. */
export interface CoordinatorView {
  readonly name: string
  /** The member's core, another object in each incarnation; null while the process is down. */
  readonly raft: Raft | null
  /** The tree of its state machine; null while the process is down. */
  readonly tree: ZnodeTree | null
}

/** One data server, as the observer sees it. */
export interface ServerView {
  readonly name: string
  /**
   * Replicas of the running incarnation, other objects in each incarnation; null while the process is down.
   */
  readonly replicas: ReadonlyMap<ChainId, Replica> | null
  /** Time of the process's own clock, by which leases are counted. It runs on during a pause. */
  nowMs(): number
  /**
   * Whether the disk would certainly keep this very entry, or a state that includes it, in a power cut now;
   * also while the process is down. Absent: the replica's own belief (`walDurable`) is used.
   */
  durablyHolds?(chain: ChainId, position: Position): 'entry' | 'state' | null
}

/** All processes, also those that are down. The lists may grow when an operator adds a server. */
export interface ClusterView {
  readonly coordinators: readonly CoordinatorView[]
  readonly servers: readonly ServerView[]
}

/** The promises depend on how the cluster is set up, and on what the run does to it. */
export interface ObserverOptions {
  /**
   * A power cut may lose committed entries with `interval` or `memory`. Then what survives becomes the
   * history. Default: sync.
   */
  readonly durability?: 'sync' | 'interval' | 'memory'
  /**
   * False where clocks differ by more than leases allow: then nothing is promised of leases. Default: true.
   */
  readonly leasesHold?: boolean
}
