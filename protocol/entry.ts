import type { Failure, WriteResult } from './commands.ts'
import {
  asSessionId,
  asVersion,
  type Epoch,
  type Key,
  type Millis,
  type Seq,
  type SessionId,
  type SessionRequestNumber,
  type Version,
} from './ids.ts'

/**
 * One write of one key in an entry. It holds the resulting value and not the operation, so only the head
 * evaluates commands.
 */
export interface KeyWrite {
  readonly key: Key
  /** The new value; `null`: the key was deleted. */
  readonly value: Uint8Array | null
  /**
   * Wall-clock time at which the head will delete the key, or 0 for never. In a deletion, it is the time at
   * which the head found the key expired, or 0 if a client deleted the key.
   */
  readonly expiresAtWallMs: Millis
}

/** The client request that caused an entry, and its result. A retry of the request gets the same result. */
export interface EntryOriginRequest {
  readonly session: SessionId
  readonly requestNumber: SessionRequestNumber
  /**
   * Every request of this session below this number was answered to the client, so its result may be
   * forgotten.
   */
  readonly answeredBelow: SessionRequestNumber
  readonly result: WriteResult
}

/** Changes that an entry makes to the table of client sessions. */
export interface SessionTableChange {
  /** Opens a session. `openedSession` returns its id. */
  readonly opens?: boolean
  /** The id of the opened session, from protocol version 12 on. If it is absent, the id is the entry's seq. */
  readonly id?: SessionId
  /**
   * The user who opens the session, and who alone may use it (see `sessionOwnerName`). If it is absent, the
   * owner is `NON_USER_SESSION_OWNER`, which stands for no particular user.
   */
  readonly owner?: string
  /** Sessions that were idle for too long. Their results are forgotten. */
  readonly expired?: readonly SessionId[]
}

/**
 * An entry of a chain's log. It is identified by epoch and seq together, because the seq alone is ambiguous:
 * after a failover, the new head may reuse the seq of an entry that never committed. At most one of the two
 * entries survives (docs/internals/PROTOCOL.md, trap 6).
 */
export interface Entry {
  readonly epoch: Epoch
  readonly seq: Seq
  readonly origin: EntryOriginRequest | null
  readonly writes: readonly KeyWrite[]
  readonly sessions: SessionTableChange | null
  /**
   * The keys that this entry writes get the version `seq + shift`. Absent means 0. The version of a key must
   * never decrease. So the shift grows when keys move here from a chain with higher versions, and after the
   * chain may have lost writes.
   */
  readonly shift?: number | undefined
  /**
   * Set if the entry belongs to a move of keys between chains, and not to a client's write. The entry then
   * copies keys from another chain, or deletes keys that another chain now owns. The list holds one version
   * for each item of `writes`. Watches do not report these entries.
   */
  readonly copied?: readonly Version[] | undefined
  /** The keyspace events that the writes alone do not show, encoded by `encodeKeyEvents`. */
  readonly events?: Uint8Array | undefined
  /** The time, the user and the replaced values, encoded by `encodeHistoryRecord`. From protocol version 12 on. */
  readonly history?: Uint8Array | undefined
}

export type EntryHeader = Omit<Entry, 'writes'>

/** Returns the version that an entry gives to the keys that it writes. */
export const entryVersion = ({ seq, shift = 0 }: Pick<Entry, 'seq' | 'shift'>): Version =>
  asVersion(seq + shift)

/** Returns the version of one write of an entry. */
export const versionOfWrite = (entry: EntryHeader, index: number): Version =>
  entry.copied?.[index] ?? entryVersion(entry)

/** Returns the id of the session that an entry opens, or null if it opens none. */
export const openedSession = ({ seq, sessions }: Pick<Entry, 'seq' | 'sessions'>): SessionId | null =>
  sessions?.opens ? (sessions.id ?? asSessionId(seq)) : null

export const emptyEntry = (epoch: Epoch, seq: Seq): Entry => ({
  epoch,
  seq,
  origin: null,
  writes: [],
  sessions: null,
})

// Estimates of the memory for an entry's objects, for one copied version, and for one read in a result.
const ENTRY_OVERHEAD_BYTES = 120
const VERSION_BYTES = 8
const READ_OVERHEAD_BYTES = 40

/** Returns the approximate size of an entry in memory, for memory limits. */
export const entryBytes = (entry: Entry): number => bytesBesideWrites(entry) + bytesOfWrites(entry.writes)

/** Returns the approximate size of an entry without its writes. */
export function bytesBesideWrites({ copied, events, history, origin }: EntryHeader): number {
  const encodedBytes = (events?.length ?? 0) + (history?.length ?? 0)
  const bytes = ENTRY_OVERHEAD_BYTES + VERSION_BYTES * (copied?.length ?? 0) + encodedBytes
  return origin === null ? bytes : bytes + bytesOfWriteResult(origin.result)
}

/** The size that `entryBytes` counts for a write besides its key and its value. */
export const WRITE_OVERHEAD_BYTES = 60

function bytesOfWrites(writes: readonly KeyWrite[]): number {
  let bytes = 0
  for (const { key, value } of writes) bytes += WRITE_OVERHEAD_BYTES + key.length + (value?.length ?? 0)
  return bytes
}

/** Returns the size of the values in a result, which travel with the entry. */
export function bytesOfWriteResult(result: WriteResult | Failure): number {
  if (result.type === 'unmatched') return result.current?.value.length ?? 0
  if (result.type !== 'read-back') return 0
  let bytes = 0
  for (const read of result.reads) bytes += READ_OVERHEAD_BYTES + (read?.value.length ?? 0)
  return bytes
}
