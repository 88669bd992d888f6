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
  /** This member's own snapshot covers all entries up to its index. */
  | { readonly type: 'compacted'; readonly meta: SnapshotMeta }

export const RAFT_RECORD_TYPES = {
  'hard-state': 1,
  entry: 2,
  truncate: 3,
  installed: 4,
  compacted: 5,
} as const satisfies Record<RaftRecord['type'], number>

export function encodeRaftRecordPayload(record: RaftRecord): Uint8Array {
  switch (record.type) {
    case 'hard-state':
      return encodePayload(record.hardState.term, 0, encoder.encode(record.hardState.votedFor ?? ''))
    case 'entry': {
      const { term, index, command } = record.entry
      if (command === null) return encodePayload(term, index, EMPTY)
      // Put a marker byte before the command. Without it, an empty command would look like a no-op entry,
      // which has no command.
      const rest = new Uint8Array(1 + command.length)
      rest[0] = COMMAND_MARKER
      rest.set(command, 1)
      return encodePayload(term, index, rest)
    }
    case 'truncate':
      return encodePayload(record.from, 0, EMPTY)
    case 'installed':
    case 'compacted':
      return encodePayload(record.meta.lastIndex, record.meta.lastTerm, EMPTY)
    default:
      return unreachable(record)
  }
}

/** Decodes a record, or returns null if the bytes are not a valid record. */
export function decodeRaftRecord(type: number, payload: Uint8Array): RaftRecord | null {
  if (payload.length < NUMBERS_BYTES) return null
  const view = new DataView(payload.buffer, payload.byteOffset, payload.byteLength)
  const first = view.getFloat64(0)
  const second = view.getFloat64(FLOAT64_BYTES)
  const rest = payload.subarray(NUMBERS_BYTES)
  const meta: SnapshotMeta = { lastIndex: asLogIndex(first), lastTerm: asTerm(second) }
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
      return { type: 'installed', meta }
    case RAFT_RECORD_TYPES.compacted:
      return { type: 'compacted', meta }
    default:
      return null
  }
}

const FLOAT64_BYTES = 8
const NUMBERS_BYTES = 2 * FLOAT64_BYTES
const scratch = new Uint8Array(NUMBERS_BYTES)
const scratchView = new DataView(scratch.buffer)
const EMPTY = new Uint8Array(0)
const COMMAND_MARKER = 1
const encoder = new TextEncoder()
const decoder = new TextDecoder()

/** Every payload is two big-endian float64 numbers followed by `rest`. An unused number is 0. */
function encodePayload(first: number, second: number, rest: Uint8Array): Uint8Array {
  scratchView.setFloat64(0, first)
  scratchView.setFloat64(FLOAT64_BYTES, second)
  const bytes = new Uint8Array(NUMBERS_BYTES + rest.length)
  bytes.set(scratch)
  bytes.set(rest, NUMBERS_BYTES)
  return bytes
}
