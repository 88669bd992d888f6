import type { LogIndex, Term } from './ids.ts'

/** One entry of the Raft log. */
export interface LogEntry {
  readonly term: Term
  readonly index: LogIndex
  /** The encoded command, or `null` for the no-op with which a leader begins its term (Raft §8). */
  readonly command: Uint8Array | null
}

/** The index and term of the last entry that a snapshot, or a state machine, has applied. */
export interface SnapshotMeta {
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
}

/** Returns the size with which an entry counts towards Raft's byte limits: the length of its command. */
export const raftEntryBytes = (entry: LogEntry): number => (entry.command === null ? 0 : entry.command.length)
