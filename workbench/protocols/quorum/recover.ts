/** Reads what a member of a quorum has on its disk. */
import type { ReplicaRecord } from '../../../chain/events.ts'
import { RAFT_RECORD_TYPES } from '../../../coordinator/process/raft-records.ts'
import { RaftStorage, type StoredRaftState } from '../../../coordinator/process/raft-storage.ts'
import type { SnapshotMeta } from '../../../coordinator/raft/entry.ts'
import { asTerm } from '../../../coordinator/raft/ids.ts'
import type { ReplicaHost } from '../../../server/data/hosting/replica-host.ts'
import type { QuorumLog } from './quorum-log.ts'
import { storeSnapshotMeta } from './store-snapshot.ts'

export interface RecoveredQuorumLog {
  readonly storage: RaftStorage
  readonly stored: StoredRaftState
}

/**
 * Rebuilds Raft's stored state from the records of the write-ahead log. If the store holds an incomplete
 * snapshot, it empties the store and the log, and keeps only the term and the vote.
 */
export function recoverQuorumLog(
  { chain, store }: Pick<ReplicaHost, 'chain' | 'store'>,
  log: QuorumLog,
  records: readonly ReplicaRecord[],
): RecoveredQuorumLog {
  const raftRecords = log.replay(records)
  const hasIncompleteSnapshot = store.meta.receivingSnapshot
  if (hasIncompleteSnapshot) {
    // The process stopped while it wrote a snapshot to the store, and the log cannot repair that. Start with
    // an empty store. The other members, which form a majority, still have the data.
    store.clear()
    store.setMeta({ receivingSnapshot: false })
  }
  const snapshotMeta = storeSnapshotMeta(store)
  const recovered = RaftStorage.recover({
    log,
    logName: `of chain ${chain}`,
    records: hasIncompleteSnapshot
      ? raftRecords.filter(({ type }) => type === RAFT_RECORD_TYPES['hard-state'])
      : raftRecords,
    snapshot: snapshotMeta,
  })
  if (hasIncompleteSnapshot) log.cancelEarlierRecords()
  return recovered
}

/**
 * Returns the stored Raft term and vote, but raises the term to that of the snapshot if it is lower. That can
 * happen after a crash, because the store may reach the disk before the record of the new term. The member
 * cannot have voted in that term yet, so the vote is null.
 */
export const hardStateWithTermAtLeast = (
  hardState: StoredRaftState['hardState'],
  { lastTerm }: SnapshotMeta,
): StoredRaftState['hardState'] =>
  hardState.term >= lastTerm ? hardState : { term: asTerm(lastTerm), votedFor: null }
