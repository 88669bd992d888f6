/**
 * Encodes consecutive entries of Raft's log. They have the same bytes in an AppendEntries and on the disk, so
 * the leader encodes a batch once, and a follower not at all.
 */
import type { LogEntry } from '../../../coordinator/raft/entry.ts'
import { asLogIndex, asTerm } from '../../../coordinator/raft/ids.ts'
import { FieldReader } from '../../../protocol/codec/field-reader.ts'
import { FieldWriter } from '../../../protocol/codec/field-writer.ts'

/** The entries that were last encoded or decoded, and their bytes. Encoding them again reuses the bytes. */
let cachedBatch: { readonly entries: readonly LogEntry[]; readonly bytes: Uint8Array } = {
  entries: [],
  bytes: new Uint8Array(0),
}
/** A second writer, because the shared one is in the middle of a message when entries are encoded. */
const writer = new FieldWriter()

/** Encodes the first index, and then each entry's term and command. The caller must not modify the bytes. */
export function encodeRaftEntryBatch(entries: readonly LogEntry[]): Uint8Array {
  const cached = cachedBatch.entries
  if (entries.length === cached.length && entries.every((entry, i) => entry === cached[i]))
    return cachedBatch.bytes
  writer.begin()
  if (entries[0] !== undefined) writer.count(entries[0].index)
  for (const { term, command } of entries) {
    writer.count(term)
    writer.bytesOrNull(command)
  }
  const bytes = writer.end()
  if (entries.length > 0) cachedBatch = { entries, bytes }
  return bytes
}

/**
 * Decodes entries. Their commands are views of `bytes`, which the caller must not modify afterwards.
 *
 * @throws {CodecError} the bytes do not come from `encodeRaftEntryBatch`.
 */
export function decodeRaftEntryBatch(bytes: Uint8Array): readonly LogEntry[] {
  const entries: LogEntry[] = []
  if (bytes.length === 0) return entries
  const reader = new FieldReader(bytes)
  for (let index = reader.count(); !reader.done; index++)
    entries.push({ term: asTerm(reader.count()), index: asLogIndex(index), command: readCommand(reader) })
  cachedBatch = { entries, bytes }
  return entries
}

function readCommand(reader: FieldReader): Uint8Array | null {
  // `bytesOrNull` writes 0 for null, and otherwise the length plus one.
  const length = reader.count() - 1
  if (length < 0) return null
  const { at } = reader
  reader.skip(length)
  return reader.since(at)
}
