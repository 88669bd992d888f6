/**
 * The interfaces through which a coordinator uses clocks, disk and network. A real process or the simulator
 * provides them.
 */

import type { Timers } from '../../protocol/timers.ts'
import type { Logger } from '../../runtime/logger.ts'
import type { DataDirectory } from '../../storage/directory/directory-identity.ts'
import type { SnapshotMeta } from '../raft/entry.ts'
import type { Rng } from '../raft/events.ts'
import type { RaftMemberId } from '../raft/ids.ts'
import type { RaftMember } from '../raft/membership.ts'
import type { ProcessFacts } from '../zookeeper/server-view.ts'
import type { EnsembleCrypto } from './ensemble.ts'
import type { CoordinatorMessage } from './peer-messages.ts'
import type { SnapshotStore, StoredSnapshot } from './raft-host.ts'
import type { RaftStorage, StoredRaftState } from './raft-storage.ts'

/**
 * The services that a member needs from its process. These methods must not call back into the member
 * synchronously.
 */
export interface CoordinatorMemberEnvironment {
  readonly timers: Timers
  /** Wall clock, for the times of znodes. */
  wallMs(): number
  /** Calls `run` once, when everything that has arrived by now has been handled. */
  atIterationEnd(run: () => void): void
  readonly rng: Rng
  readonly crypto: EnsembleCrypto
  /**
   * The durable facts about the data directory. For a coordinator, `clusterId` is the id of its ensemble, and
   * `nextIncarnation` reserves connection numbers (connection-numbers.ts).
   */
  readonly identity: Pick<DataDirectory, 'dataId' | 'clusterId' | 'adoptCluster' | 'nextIncarnation'>
  readonly peers: CoordinatorMessageSender
  readonly snapshots: SnapshotStore
  /**
   * Writes a snapshot, and calls `done` once it would survive a power cut. The caller must not modify the
   * slices until then, and must write only one snapshot at a time.
   */
  writeSnapshot(meta: SnapshotMeta, slices: readonly Uint8Array[], done: (error: Error | null) => void): void
  readonly logger: Logger
  /** Facts about the process, for ZooKeeper's admin commands such as `envi` and `conf`. Default: none. */
  readonly processFacts?: ProcessFacts
  /** Called when the role changes, with the Raft term in which this member leads, or null if it does not. */
  onLeading?(term: number | null): void
  /** Called once, when this member has failed and stopped sending messages. */
  onFailure(error: Error): void
}

export interface CoordinatorMessageSender {
  /** Sets the addresses of the ensemble's members. Absent if the transport needs only their ids. */
  setAddresses?(members: readonly RaftMember[]): void
  /** Sends a message. It may be lost. */
  send(to: RaftMemberId, message: CoordinatorMessage): void
  /**
   * Called at the end of each iteration of the event loop. Returns the peers for which a message was lost
   * since the last call.
   */
  flush(): readonly RaftMemberId[]
}

/** The state recovered from disk at startup. */
export interface OpenedRaftStorageAndSnapshot {
  readonly storage: RaftStorage
  readonly stored: StoredRaftState
  /** The newest snapshot; null if there is none. */
  readonly snapshot: StoredSnapshot | null
}
