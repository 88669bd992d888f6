import type { Failure, WriteResult } from './commands.ts'
import {
  asSeq,
  type Epoch,
  type Key,
  type Millis,
  type RequestNumber,
  type Seq,
  type SessionId,
} from './ids.ts'

/**
 * One write of one key in an entry. It is the resulting state and never the operation, so replicas only
 * store.
 */
export interface Write {
  readonly key: Key
  /** The new value; `null`: the key was deleted. */
  readonly value: Uint8Array | null
  /**
   * Wall-clock time at which the head will delete the key; 0: never. For a deletion, it is when the head
   * found the key expired; 0: a client deleted it.
   */
  readonly expiresAtWallMs: Millis
}

/** The request that an entry answers. With it, a retry gets the first result. */
export interface Origin {
  readonly session: SessionId
  readonly requestNumber: RequestNumber
  /**
   * Every request of this session below this number was answered to the client, so its result may be
   * forgotten.
   */
  readonly answeredBelow: RequestNumber
  readonly result: WriteResult
}

/** Changes that an entry makes to the table of client sessions. */
export interface SessionChange {
  /** Opens the session whose id is this entry's seq. */
  readonly opens?: boolean
  /**
   * The owner of the session, as `ownerOf` names it. Absent: `OPERATORS`, who also own all sessions older
   * than this field.
   */
  readonly owner?: string
  /** Sessions that were idle for too long. Their results are forgotten. */
  readonly expired?: readonly SessionId[]
}

/**
 * An entry of a chain's log. Epoch and seq identify it: two heads may give the same seq, but at most one of
 * the two entries survives (trap 6).
 */
export interface Entry {
  readonly epoch: Epoch
  readonly seq: Seq
  readonly origin: Origin | null
  readonly writes: readonly Write[]
  readonly sessions: SessionChange | null
  /**
   * The distance between the entry's seq and its version. Slots have come from a chain with greater versions,
   * and the version of a key never goes back. Absent: 0.
   */
  readonly shift?: number
  /**
   * Set if the entry only moves slots. It copies what another chain has written, or deletes what another
   * chain owns now, and nobody who watches is shown it. Each write keeps the version that is given here.
   */
  readonly copied?: readonly Seq[]
}

/** Returns the version of what an entry writes. */
export const versionOf = ({ seq, shift = 0 }: Pick<Entry, 'seq' | 'shift'>): Seq => asSeq(seq + shift)

/** Returns the version of one write of an entry. */
export const versionOfWrite = (entry: Entry, index: number): Seq => entry.copied?.[index] ?? versionOf(entry)

export const emptyEntry = (epoch: Epoch, seq: Seq): Entry => ({
  epoch,
  seq,
  origin: null,
  writes: [],
  sessions: null,
})

/** Returns the approximate size of an entry in memory, for bounds. */
export function entryBytes(entry: Entry): number {
  let bytes = 120 + 8 * (entry.copied?.length ?? 0)
  for (const write of entry.writes) bytes += 60 + write.key.length + (write.value?.length ?? 0)
  return entry.origin === null ? bytes : bytes + resultBytes(entry.origin.result)
}

/** Returns the size of the values in a result, which travel with the entry. */
export function resultBytes(result: WriteResult | Failure): number {
  if (result.type === 'unmatched') return result.current?.value.length ?? 0
  if (result.type !== 'read-back') return 0
  let bytes = 0
  for (const read of result.reads) bytes += 40 + (read?.value.length ?? 0)
  return bytes
}
