/**
 * The messages between Raft members, and their encoding as arrays. Every message carries its sender's term. A
 * message with a lower term than ours is stale. A message with a higher term makes us a follower (Raft
 * §5.1), except for the requests that `onMessage` in step.ts names.
 */

import type { LogEntry, SnapshotMeta } from './entry.ts'
import type { LogIndex, Term } from './ids.ts'
import { asLogIndex, asTerm } from './ids.ts'
import type { Membership } from './membership.ts'
import { parseRaftMembers, raftMemberToArray } from './membership.ts'

/** "Would you vote for me in the term after `term`?" Changes nothing at the receiver (Raft thesis §9.6). */
export interface PreVoteRequest {
  readonly type: 'pre-vote-request'
  readonly term: Term
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
}

export interface PreVoteReply {
  readonly type: 'pre-vote-reply'
  readonly term: Term
  /**
   * The term of the request that this reply answers. The candidate ignores the reply if its own term has
   * changed since.
   */
  readonly forTerm: Term
  readonly granted: boolean
}

/** RequestVote (Raft §5.2). */
export interface VoteRequest {
  readonly type: 'vote-request'
  readonly term: Term
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
  /**
   * True if the leader asked for this election, to transfer its leadership. Normally a voter ignores vote
   * requests while its leader is alive, but not if this is set (Raft thesis §4.2.3).
   */
  readonly transfer: boolean
}

export interface VoteReply {
  readonly type: 'vote-reply'
  readonly term: Term
  readonly granted: boolean
}

/** AppendEntries (Raft §5.3). A message without entries is a heartbeat. */
export interface AppendEntries {
  readonly type: 'append-entries'
  readonly term: Term
  /**
   * Number of the leader's heartbeat round. The reply echoes it, which proves that the follower still
   * accepted this leader after the round began.
   */
  readonly round: number
  readonly prevIndex: LogIndex
  readonly prevTerm: Term
  readonly commit: LogIndex
  readonly entries: readonly LogEntry[]
}

/**
 * The follower's log disagrees with the leader's at `prevIndex`. With these fields, the leader can skip back
 * over all entries of a term in one round trip, instead of one entry (Raft §5.3, end). The names of the
 * fields, and `xLen` itself, come from the Raft lecture of MIT's course 6.824, and not from the paper.
 */
export interface AppendConflict {
  readonly type: 'conflict'
  /** The `prevIndex` that did not match. */
  readonly prevIndex: LogIndex
  /** Term of the follower's entry at `prevIndex`, or `null` if its log is too short. */
  readonly xTerm: Term | null
  /** First index of `xTerm` in the follower's log, or `null` if its log is too short. */
  readonly xIndex: LogIndex | null
  /** The follower's last index. */
  readonly xLen: LogIndex
}

/** The follower's log equals the leader's up to `index`, and is durable up to there. */
export interface AppendMatched {
  readonly type: 'matched'
  readonly index: LogIndex
}

export interface AppendReply {
  readonly type: 'append-reply'
  readonly term: Term
  readonly round: number
  readonly outcome: AppendMatched | AppendConflict
}

/** InstallSnapshot (Raft §7). */
export interface SnapshotChunk {
  readonly type: 'snapshot-chunk'
  readonly term: Term
  /**
   * Number of the leader's heartbeat round. The reply echoes it, which proves that the follower still
   * accepted this leader after the round began.
   */
  readonly round: number
  /**
   * Serial number of this chunk within the leader's term. The leader accepts only the reply to its latest
   * chunk.
   */
  readonly serial: number
  readonly meta: SnapshotMeta
  /**
   * The members of the ensemble at the snapshot's last index. Null means the initial members, which the
   * receiver was given at startup.
   */
  readonly membership: Membership | null
  /** The position of `bytes` in the snapshot. */
  readonly offset: number
  readonly bytes: Uint8Array
  /** Whether this is the last chunk. */
  readonly done: boolean
}

export interface SnapshotReply {
  readonly type: 'snapshot-reply'
  readonly term: Term
  readonly round: number
  readonly serial: number
  /** Identifies the snapshot that this reply is about: the index of its last entry. */
  readonly lastIndex: LogIndex
  /** Whether the follower durably holds everything up to `lastIndex`. */
  readonly installed: boolean
  /** If not `installed`: the offset at which the next chunk must begin. 0 means from the start. */
  readonly nextOffset: number
}

/**
 * A follower asks the leader for its commit index. The follower can serve linearizable reads once it has
 * applied the log up to there (Raft §8, thesis §6.4).
 */
export interface ReadIndexRequest {
  readonly type: 'read-index-request'
  readonly term: Term
  /**
   * A random number that identifies this run of the sender's process. The reply echoes it, so that after a
   * restart a reply to an old request is not mistaken for the reply to a new one.
   */
  readonly incarnation: number
  /** The number of the sender's batch of reads. The reply echoes it. */
  readonly batch: number
}

export interface ReadIndexReply {
  readonly type: 'read-index-reply'
  readonly term: Term
  readonly incarnation: number
  readonly batch: number
  /** The read index, or `null` if the sender is not the leader or has too many pending reads. */
  readonly index: LogIndex | null
}

/** "Start an election now" (Raft thesis §3.10). */
export interface TimeoutNow {
  readonly type: 'timeout-now'
  readonly term: Term
}

export type RaftMessage =
  | PreVoteRequest
  | PreVoteReply
  | VoteRequest
  | VoteReply
  | AppendEntries
  | AppendReply
  | SnapshotChunk
  | SnapshotReply
  | ReadIndexRequest
  | ReadIndexReply
  | TimeoutNow
export type RaftMessageType = RaftMessage['type']

/**
 * Encodes and decodes one element of a message's array. `unpack` returns `undefined` for an invalid value.
 */
interface Field<Value> {
  pack(value: Value): unknown
  unpack(raw: unknown): Value | undefined
}

/**
 * The wire layout of a message: its code, then its fields in the order of these keys. A new field of a
 * message does not compile until it is listed here.
 */
interface Layout<Message> {
  readonly code: number
  readonly fields: { readonly [Name in Exclude<keyof Message, 'type'>]: Field<Message[Name]> }
  /** Checks conditions that involve several fields. */
  readonly valid?: (message: Message) => boolean
}

const isCount = (raw: unknown): raw is number =>
  typeof raw === 'number' && Number.isSafeInteger(raw) && raw >= 0

const count: Field<number> = { pack: (n) => n, unpack: (raw) => (isCount(raw) ? raw : undefined) }
const term: Field<Term> = { pack: (n) => n, unpack: (raw) => (isCount(raw) ? asTerm(raw) : undefined) }
const index: Field<LogIndex> = {
  pack: (n) => n,
  unpack: (raw) => (isCount(raw) ? asLogIndex(raw) : undefined),
}
const flag: Field<boolean> = { pack: (b) => b, unpack: (raw) => (typeof raw === 'boolean' ? raw : undefined) }
const bytes: Field<Uint8Array> = {
  pack: (value) => value,
  unpack: (raw) => (raw instanceof Uint8Array ? raw : undefined),
}

const nullable = <Value>(field: Field<Value>): Field<Value | null> => ({
  pack: (value) => (value === null ? null : field.pack(value)),
  unpack: (raw) => (raw === null ? null : field.unpack(raw)),
})
const nullableTerm = nullable(term)
const nullableIndex = nullable(index)
const command = nullable(bytes)

const meta: Field<SnapshotMeta> = {
  pack: (value) => [value.lastIndex, value.lastTerm],
  unpack(raw) {
    if (!Array.isArray(raw) || raw.length !== 2) return undefined
    const lastIndex = index.unpack(raw[0])
    const lastTerm = term.unpack(raw[1])
    return lastIndex === undefined || lastTerm === undefined ? undefined : { lastIndex, lastTerm }
  },
}

const membership: Field<Membership | null> = nullable({
  pack: (value) => [value.index, value.members.map(raftMemberToArray)],
  unpack(raw) {
    if (!Array.isArray(raw) || raw.length !== 2) return undefined
    const at = index.unpack(raw[0])
    const members = parseRaftMembers(raw[1])
    return at === undefined || members === null ? undefined : { index: at, members }
  },
})

const outcome: Field<AppendMatched | AppendConflict> = {
  pack: (value) =>
    value.type === 'matched' ? [value.index] : [value.prevIndex, value.xTerm, value.xIndex, value.xLen],
  unpack(raw) {
    if (!Array.isArray(raw)) return undefined
    if (raw.length === 1) {
      const matched = index.unpack(raw[0])
      return matched === undefined ? undefined : { type: 'matched', index: matched }
    }
    const prevIndex = index.unpack(raw[0])
    const xTerm = nullableTerm.unpack(raw[1])
    const xIndex = nullableIndex.unpack(raw[2])
    const xLen = index.unpack(raw[3])
    if (raw.length !== 4 || prevIndex === undefined || xLen === undefined) return undefined
    if (xTerm === undefined || xIndex === undefined || (xTerm === null) !== (xIndex === null))
      return undefined
    return { type: 'conflict', prevIndex, xTerm, xIndex, xLen }
  },
}

/** Encodes entries as one flat array: term, index, command, term, index, command, ... */
const entries: Field<readonly LogEntry[]> = {
  pack: (value) => value.flatMap((entry): unknown[] => [entry.term, entry.index, entry.command]),
  unpack(raw) {
    if (!Array.isArray(raw) || raw.length % 3 !== 0) return undefined
    const unpacked: LogEntry[] = []
    for (let at = 0; at < raw.length; at += 3) {
      const entryTerm = term.unpack(raw[at])
      const entryIndex = index.unpack(raw[at + 1])
      const entryCommand = command.unpack(raw[at + 2])
      if (entryTerm === undefined || entryIndex === undefined || entryCommand === undefined) return undefined
      unpacked.push({ term: entryTerm, index: entryIndex, command: entryCommand })
    }
    return unpacked
  },
}

const LAYOUTS: { readonly [Type in RaftMessageType]: Layout<Extract<RaftMessage, { type: Type }>> } = {
  'pre-vote-request': { code: 1, fields: { term, lastIndex: index, lastTerm: term } },
  'pre-vote-reply': { code: 2, fields: { term, forTerm: term, granted: flag } },
  'vote-request': { code: 3, fields: { term, lastIndex: index, lastTerm: term, transfer: flag } },
  'vote-reply': { code: 4, fields: { term, granted: flag } },
  'append-entries': {
    code: 5,
    fields: { term, round: count, prevIndex: index, prevTerm: term, commit: index, entries },
    valid: hasConsecutiveEntries,
  },
  'append-reply': { code: 6, fields: { term, round: count, outcome } },
  'snapshot-chunk': {
    code: 7,
    fields: { term, round: count, serial: count, meta, membership, offset: count, bytes, done: flag },
    valid: (message) => message.meta.lastIndex > 0 && message.meta.lastTerm <= message.term,
  },
  'snapshot-reply': {
    code: 8,
    fields: { term, round: count, serial: count, lastIndex: index, installed: flag, nextOffset: count },
  },
  'read-index-request': { code: 9, fields: { term, incarnation: count, batch: count } },
  'read-index-reply': { code: 10, fields: { term, incarnation: count, batch: count, index: nullableIndex } },
  'timeout-now': { code: 11, fields: { term } },
}

/**
 * Checks that the entries follow `prevIndex` without a gap, and that their terms never decrease and never
 * exceed the leader's term.
 */
export function hasConsecutiveEntries(message: AppendEntries): boolean {
  let previous: { readonly term: Term; readonly index: LogIndex } = {
    term: message.prevTerm,
    index: message.prevIndex,
  }
  for (const entry of message.entries) {
    if (entry.index !== previous.index + 1 || entry.term < previous.term) return false
    previous = entry
  }
  return previous.term <= message.term
}

/**
 * The wire layout of a message whose type is known only at run time. Casts to this type are safe, because the
 * compiler has checked each entry of `LAYOUTS` against its own message type.
 */
interface AnyLayout {
  readonly type: RaftMessageType
  readonly code: number
  readonly fields: readonly (readonly [name: string, field: Field<unknown>])[]
  readonly valid: ((message: RaftMessage) => boolean) | undefined
}

const BY_TYPE = new Map<string, AnyLayout>()
const BY_CODE = new Map<unknown, AnyLayout>()
for (const [type, layout] of Object.entries(LAYOUTS)) {
  const erased: AnyLayout = {
    type: type as RaftMessageType,
    code: layout.code,
    fields: Object.entries(layout.fields) as [string, Field<unknown>][],
    valid: layout.valid as AnyLayout['valid'],
  }
  BY_TYPE.set(type, erased)
  BY_CODE.set(erased.code, erased)
}

/**
 * Encodes a message as `[code, ...fields]`, which holds only numbers, booleans, nulls, bytes and arrays of
 * them. Byte arrays are shared, not copied.
 */
export function raftMessageToArray(message: RaftMessage): unknown[] {
  const layout = BY_TYPE.get(message.type)
  if (layout === undefined) throw new RangeError(`unknown message ${message.type}`)
  const fieldValues = message as unknown as Record<string, unknown>
  return [layout.code, ...layout.fields.map(([name, field]) => field.pack(fieldValues[name]))]
}

/**
 * Decodes an array from `raftMessageToArray`, or returns `null` if it is invalid. Byte arrays are shared, not
 * copied. Elements after the known fields come from a newer release, and are safe to ignore.
 */
export function raftMessageFromArray(array: unknown): RaftMessage | null {
  if (!Array.isArray(array)) return null
  const layout = BY_CODE.get(array[0])
  if (layout === undefined || array.length <= layout.fields.length) return null
  const fieldValues: Record<string, unknown> = { type: layout.type }
  for (const [position, [name, field]] of layout.fields.entries()) {
    const value = field.unpack(array[position + 1])
    if (value === undefined) return null
    fieldValues[name] = value
  }
  const message = fieldValues as unknown as RaftMessage
  return layout.valid === undefined || layout.valid(message) ? message : null
}
