/** Reads what a member of a quorum has on its disk. */
import type { LogRecord } from '../../chain/events.ts'
import { RECORD_TYPES } from '../../coordinator/process/raft-records.ts'
import { RaftStorage, type StoredRaft } from '../../coordinator/process/raft-storage.ts'
import type { SnapshotMeta } from '../../coordinator/raft/entry.ts'
import { asTerm } from '../../coordinator/raft/ids.ts'
import type { ReplicaHost } from '../../server/hosting/replica-host.ts'
import type { QuorumLog } from './quorum-log.ts'
import { metaOf } from './store-snapshot.ts'

export interface Recovered {
  readonly storage: RaftStorage
  readonly stored: StoredRaft
}

export function recover(
  { chain, store }: Pick<ReplicaHost, 'chain' | 'store'>,
  log: QuorumLog,
  records: readonly LogRecord[],
): Recovered {
  const found = log.read(records)
  const torso = store.meta.receivingSnapshot
  if (torso) {
    // The store has an incomplete snapshot, which the log cannot repair. Start empty: a quorum without this
    // member has the data.
    store.clear()
    store.setMeta({ receivingSnapshot: false })
  }
  const state = metaOf(store)
  const recovered = RaftStorage.recover({
    log,
    where: `the log of ${chain}`,
    records: torso ? found.filter(({ type }) => type === RECORD_TYPES['hard-state']) : found,
    snapshot: state,
  })
  if (torso) log.forget()
  return recovered
}

/**
 * Raises the stored term to that of the snapshot. The store may reach the disk before the term does, and then
 * this member has not voted in that term.
 */
export const atLeast = (
  hardState: StoredRaft['hardState'],
  { lastTerm }: SnapshotMeta,
): StoredRaft['hardState'] =>
  hardState.term >= lastTerm ? hardState : { term: asTerm(lastTerm), votedFor: null }
