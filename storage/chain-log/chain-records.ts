/**
 * Encodes the records of chains for the server's shared log. A record has a type, the name of its chain, and
 * its content.
 */
import type { ReplicaRecord } from '../../chain/events.ts'
import { decodeEntries, EntryBatch } from '../../protocol/codec/entry-batch.ts'
import { emptyEntry } from '../../protocol/entry.ts'
import { asChainId, asEpoch, asSeq, type ChainId, type LogPosition, NO_SEQ } from '../../protocol/ids.ts'
import { unreachable } from '../../protocol/invariants.ts'
import { WalCorruptError } from '../wal/errors.ts'
import type { WalRecord } from '../wal/replay.ts'
import type { Wal } from '../wal/wal.ts'

/**
 * A mark around the copy of a chain's records (see `ChainLog.copyForward`). `end` cancels the chain's
 * records before the copy, and `abort` cancels the copy. Replicas never see these marks.
 */
export interface CopyMark {
  readonly type: 'copy'
  readonly step: 'begin' | 'end' | 'abort'
}

/** A record of the log, and the chain whose replica wrote it. */
export interface ChainWalRecord {
  readonly chain: ChainId
  readonly record: ReplicaRecord | CopyMark
  readonly walPosition: number
}

/** Appends the records of chains to the server's log. */
export interface ChainRecordWriter {
  /** @returns the position of the record. */
  append(chain: ChainId, record: ReplicaRecord): number
  /** Appends a record that may be lost, so it causes no write and no fdatasync of its own. */
  appendHint(chain: ChainId, record: ReplicaRecord | CopyMark): void
}

export const WAL_RECORD_TYPE = {
  entries: 1,
  truncate: 2,
  reset: 3,
  commit: 4,
  member: 5,
  encoded: 6,
  copy: 7,
} as const satisfies Record<ChainWalRecord['record']['type'], number>

const COPY_STEPS = ['begin', 'end', 'abort'] as const

/** Appends records to a log on the disk. */
export function createChainRecordWriter(wal: Wal): ChainRecordWriter {
  const prefixes = new Map<ChainId, Uint8Array>()
  const prefixOf = (chain: ChainId): Uint8Array => {
    let prefix = prefixes.get(chain)
    if (prefix === undefined) {
      prefix = encodeChainNamePrefix(chain)
      prefixes.set(chain, prefix)
    }
    return prefix
  }
  return {
    append: (chain, record) =>
      wal.append(WAL_RECORD_TYPE[record.type], encodeRecordContent(record), prefixOf(chain)),
    appendHint: (chain, record) =>
      wal.appendHint(WAL_RECORD_TYPE[record.type], encodeRecordContent(record), prefixOf(chain)),
  }
}

/** Returns the prefix of each record of a chain: the length of the chain's name, and the name. */
export function encodeChainNamePrefix(chain: ChainId): Uint8Array {
  const prefix = new Uint8Array(1 + chain.length)
  prefix[0] = chain.length
  for (let i = 0; i < chain.length; i++) prefix[1 + i] = chain.charCodeAt(i)
  return prefix
}

/**
 * Encodes a record's content. The log must copy the result at once, because the next call may overwrite it.
 */
export function encodeRecordContent(record: ReplicaRecord | CopyMark): Uint8Array {
  switch (record.type) {
    case 'entries':
      return record.entries.bytes
    case 'truncate':
    case 'reset':
      return encodePosition(record.to)
    case 'commit':
      return encodePosition(record.position)
    case 'member':
      return encodePosition({ epoch: record.epoch, seq: NO_SEQ })
    case 'encoded': {
      const bytes = new Uint8Array(POSITION_BYTES + record.payload.length)
      bytes.set(encodePosition(record.to))
      bytes.set(record.payload, POSITION_BYTES)
      return bytes
    }
    case 'copy':
      return Uint8Array.of(COPY_STEPS.indexOf(record.step))
    default:
      return unreachable(record)
  }
}

/**
 * Decodes one record of the write-ahead log. If it has an unreadable entry, this yields the entries before
 * that one, and then a placeholder.
 * @throws {WalCorruptError} its type is unknown.
 */
export function* decodeWalRecord({
  type,
  payload: bytes,
  position: walPosition,
}: WalRecord): Generator<ChainWalRecord, void> {
  const nameEnd = 1 + (bytes[0] ?? 0)
  const chain = asChainId(String.fromCharCode(...bytes.subarray(1, nameEnd)))
  const payload = bytes.subarray(nameEnd)
  if (type === WAL_RECORD_TYPE.entries) {
    const { entries, unreadable } = decodeEntries(new Uint8Array(payload))
    if (entries.length > 0) yield { chain, record: { type: 'entries', entries }, walPosition }
    if (unreadable === null) return

    // An empty entry stands in for the unreadable one, so that recovery learns where it is.
    const { epoch, reason } = unreadable
    const lastReadableSeq = entries.length > 0 ? entries.lastSeq : 0
    const seq = unreadable.seq === NO_SEQ ? asSeq(lastReadableSeq + 1) : unreadable.seq
    const placeholder = EntryBatch.of([emptyEntry(epoch, seq)])
    yield {
      chain,
      record: { type: 'entries', entries: placeholder, unreadable: reason },
      walPosition,
    }
    return
  }
  const record = decodeRecordContent(type, payload)
  if (record === null)
    throw new WalCorruptError(
      `of chain ${chain}`,
      null,
      `record ${walPosition} of type ${type} cannot be decoded`,
    )
  yield { chain, record, walPosition }
}

/**
 * Sorts the records of a log by chain, and obeys their copy marks. A copy that a crash has cut off is left
 * out, and its chain is listed in `cutOff`.
 *
 * @param keep - makes what is kept of a record. It is called for each record, in the order of the log.
 */
export function resolveCopyMarks<Kept>(
  records: Iterable<ChainWalRecord>,
  keep: (record: ReplicaRecord, walPosition: number) => Kept,
): { byChain: Map<ChainId, Kept[]>; cutOff: ChainId[] } {
  const byChain = new Map<ChainId, Kept[]>()
  /** The index at which a chain's open copy begins. If the mark `begin` was trimmed, that is 0. */
  const copyStarts = new Map<ChainId, number>()
  for (const { chain, record, walPosition } of records) {
    const chainRecords = byChain.get(chain) ?? []
    byChain.set(chain, chainRecords)
    if (record.type !== 'copy') chainRecords.push(keep(record, walPosition))
    else if (record.step === 'begin') copyStarts.set(chain, chainRecords.length)
    else {
      if (record.step === 'end') chainRecords.splice(0, copyStarts.get(chain) ?? 0)
      else chainRecords.length = copyStarts.get(chain) ?? 0
      copyStarts.delete(chain)
    }
  }
  for (const [chain, copyStart] of copyStarts) byChain.get(chain)?.splice(copyStart)
  return { byChain, cutOff: [...copyStarts.keys()] }
}

function decodeRecordContent(type: number, payload: Uint8Array): ReplicaRecord | CopyMark | null {
  switch (type) {
    case WAL_RECORD_TYPE.truncate:
      return { type: 'truncate', to: decodePosition(payload) }
    case WAL_RECORD_TYPE.reset:
      return { type: 'reset', to: decodePosition(payload) }
    case WAL_RECORD_TYPE.commit:
      return { type: 'commit', position: decodePosition(payload) }
    case WAL_RECORD_TYPE.member:
      return { type: 'member', epoch: decodePosition(payload).epoch }
    case WAL_RECORD_TYPE.encoded:
      return { type: 'encoded', to: decodePosition(payload), payload: payload.slice(POSITION_BYTES) }
    case WAL_RECORD_TYPE.copy: {
      const step = COPY_STEPS[payload[0] ?? -1]
      return step === undefined ? null : { type: 'copy', step }
    }
    default:
      return null
  }
}

/** An encoded `LogPosition` is its epoch and its seq, each as a 64-bit float. */
const POSITION_BYTES = 16
const positionBytes = new Uint8Array(POSITION_BYTES)
const positionView = new DataView(positionBytes.buffer)

function encodePosition({ epoch, seq }: LogPosition): Uint8Array {
  positionView.setFloat64(0, epoch)
  positionView.setFloat64(8, seq)
  return positionBytes
}

function decodePosition(bytes: Uint8Array): LogPosition {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  return { epoch: asEpoch(view.getFloat64(0)), seq: asSeq(view.getFloat64(8)) }
}
