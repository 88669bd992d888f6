/** The parts of its process that a member of the ensemble needs. */

import type { Timers } from '../../protocol/timers.ts'
import type { Logger } from '../../runtime/logger.ts'
import type { DataDirectory } from '../../runtime/storage/data-directory.ts'
import type { SnapshotMeta } from '../raft/entry.ts'
import type { Rng } from '../raft/events.ts'
import type { MemberId } from '../raft/ids.ts'
import type { MemberRow } from '../raft/membership.ts'
import type { ProcessFacts } from '../zookeeper/server-view.ts'
import type { Secrets } from './ensemble.ts'
import type { PeerMessage } from './peer-messages.ts'
import type { SnapshotStore } from './raft-host.ts'
import type { RaftStorage, StoredRaft } from './raft-storage.ts'

/** No port calls the member from inside these methods. */
export interface MemberPorts {
  readonly timers: Timers
  /** Wall clock, for the times of znodes. */
  wallMs(): number
  /** Calls `run` once, when everything that has arrived by now has been handled. */
  atIterationEnd(run: () => void): void
  readonly rng: Rng
  readonly secrets: Secrets
  readonly identity: Pick<DataDirectory, 'clusterId' | 'adoptCluster' | 'nextIncarnation'>
  readonly peers: PeerPort
  readonly snapshots: SnapshotStore
  /**
   * Calls `done` once the snapshot would survive a power cut. Until then the parts belong to the port. One
   * snapshot at a time.
   */
  writeSnapshot(meta: SnapshotMeta, parts: readonly Uint8Array[], done: (error: Error | null) => void): void
  readonly logger: Logger
  /** Facts for the four-letter words. Default: nothing is known. */
  readonly processFacts?: ProcessFacts
  /** This member takes part no longer, and says nothing more. Called once. */
  onFailure(error: Error): void
}

export interface PeerPort {
  /** Where the members of the ensemble can be found from now on. Absent: the names are enough. */
  learn?(members: readonly MemberRow[]): void
  /** The message may get lost. */
  send(to: MemberId, message: PeerMessage): void
  /** The iteration ends. @returns the peers whose messages since the last flush are lost. */
  flush(): readonly MemberId[]
}

/** The content of the disk at the start. */
export interface Recovered {
  readonly storage: RaftStorage
  readonly stored: StoredRaft
  /** The newest snapshot; null if there is none. */
  readonly snapshot: { readonly meta: SnapshotMeta; readonly payload: Uint8Array } | null
}
