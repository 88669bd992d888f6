/**
 * The records of the coordinator's write-ahead log. Each record is one change of the hard state (Raft's term
 * and vote) or of the Raft log. A restart replays them in order.
 */

import { unreachable } from '../../protocol/invariants.ts'
import type { LogEntry, SnapshotMeta } from '../raft/entry.ts'
import type { HardState } from '../raft/events.ts'
import type { LogIndex } from '../raft/ids.ts'
import { asLogIndex, asRaftMemberId, asTerm } from '../raft/ids.ts'

export type RaftRecord =
  | { readonly type: 'hard-state'; readonly hardState: HardState }
  | { readonly type: 'entry'; readonly entry: LogEntry }
  /** The entry at index `from` and all later entries are dropped. */
  | { readonly type: 'truncate'; readonly from: LogIndex }
  /** A snapshot from the leader has replaced the whole log. */
  | { readonly type: 'installed'; readonly meta: SnapshotMeta }
  /** This member's own snapshot covers all entries up to `meta.lastIndex`. */
  | { readonly type: 'compacted'; readonly meta: SnapshotMeta }

/** The type code with which each record is stored in the write-ahead log. */
export const RAFT_RECORD_TYPES = {
  'hard-state': 1,
  entry: 2,
  truncate: 3,
  installed: 4,
  compacted: 5,
} as const satisfies Record<RaftRecord['type'], number>

const FLOAT64_BYTES = 8
/** The size of the two numbers with which every payload begins. */
const NUMBERS_BYTES = 2 * FLOAT64_BYTES
/** This byte precedes a command. Without it, an empty command would look like a no-op entry. */
const COMMAND_MARKER = 1
const NO_BYTES = new Uint8Array(0)
/** The two numbers are encoded here first, so that no record needs a `DataView` of its own. */
const scratch = new Uint8Array(NUMBERS_BYTES)
const scratchView = new DataView(scratch.buffer)
const encoder = new TextEncoder()
const decoder = new TextDecoder()

/**
 * Encodes a record's payload: two big-endian float64 numbers, and then the remaining bytes.
 *
 * | Record               | first     | second   | rest                                         |
 * | -------------------- | --------- | -------- | -------------------------------------------- |
 * | hard-state           | term      | 0        | `votedFor` in UTF-8, or nothing if null      |
 * | entry                | term      | index    | the marker and command, or nothing if no-op  |
 * | truncate             | from      | 0        | nothing                                      |
 * | installed, compacted | lastIndex | lastTerm | nothing                                      |
 */
export function encodeRaftRecordPayload(record: RaftRecord): Uint8Array {
  switch (record.type) {
    case 'hard-state':
      return encodePayload(record.hardState.term, 0, encoder.encode(record.hardState.votedFor ?? ''))
    case 'entry': {
      const { term, index, command } = record.entry
      if (command === null) return encodePayload(term, index, NO_BYTES)
      const rest = new Uint8Array(1 + command.length)
      rest[0] = COMMAND_MARKER
      rest.set(command, 1)
      return encodePayload(term, index, rest)
    }
    case 'truncate':
      return encodePayload(record.from, 0, NO_BYTES)
    case 'installed':
    case 'compacted':
      return encodePayload(record.meta.lastIndex, record.meta.lastTerm, NO_BYTES)
    default:
      return unreachable(record)
  }
}

/** Decodes a record, or returns null if its type is unknown or its payload is too short. */
export function decodeRaftRecord(type: number, payload: Uint8Array): RaftRecord | null {
  if (payload.length < NUMBERS_BYTES) return null
  const view = new DataView(payload.buffer, payload.byteOffset, payload.byteLength)
  const first = view.getFloat64(0)
  const second = view.getFloat64(FLOAT64_BYTES)
  const rest = payload.subarray(NUMBERS_BYTES)
  switch (type) {
    case RAFT_RECORD_TYPES['hard-state']: {
      const vote = decoder.decode(rest)
      return {
        type: 'hard-state',
        hardState: { term: asTerm(first), votedFor: vote === '' ? null : asRaftMemberId(vote) },
      }
    }
    case RAFT_RECORD_TYPES.entry: {
      const command = rest.length === 0 ? null : rest.subarray(1)
      return { type: 'entry', entry: { term: asTerm(first), index: asLogIndex(second), command } }
    }
    case RAFT_RECORD_TYPES.truncate:
      return { type: 'truncate', from: asLogIndex(first) }
    case RAFT_RECORD_TYPES.installed:
      return { type: 'installed', meta: { lastIndex: asLogIndex(first), lastTerm: asTerm(second) } }
    case RAFT_RECORD_TYPES.compacted:
      return { type: 'compacted', meta: { lastIndex: asLogIndex(first), lastTerm: asTerm(second) } }
    default:
      return null
  }
}

function encodePayload(first: number, second: number, rest: Uint8Array): Uint8Array {
  scratchView.setFloat64(0, first)
  scratchView.setFloat64(FLOAT64_BYTES, second)
  const bytes = new Uint8Array(NUMBERS_BYTES + rest.length)
  bytes.set(scratch)
  bytes.set(rest, NUMBERS_BYTES)
  return bytes
}
