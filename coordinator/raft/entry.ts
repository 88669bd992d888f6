import type { LogIndex, Term } from './ids.ts'

export interface LogEntry {
  readonly term: Term
  readonly index: LogIndex
  /** `null` is a no-op: the entry that each leader begins its term with (Raft §8). */
  readonly command: Uint8Array | null
}

/** Identifies a snapshot: the state after the entry of this index and term. */
export interface SnapshotMeta {
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
}

/** Size of an entry for all byte limits: the length of its command. */
export const raftEntryBytes = (entry: LogEntry): number => (entry.command === null ? 0 : entry.command.length)
