/** Encodes the entries of a chain's log. An entry has the same bytes in an `append` message and on disk. */
import {
  type Entry,
  type EntryOriginRequest,
  type KeyWrite,
  type SessionTableChange,
  WRITE_OVERHEAD_BYTES,
} from '../entry.ts'
import {
  asEpoch,
  asSeq,
  asSessionId,
  asSessionRequestNumber,
  type ChainId,
  type LogPosition,
  NO_EPOCH,
  NO_SEQ,
  type Seq,
  type SessionId,
} from '../ids.ts'
import { readWriteResult, writeWriteResult } from './command-fields.ts'
import { EncodedEntry } from './encoded-entry.ts'
import { beginPayload, FieldWriter } from './field-writer.ts'
import { CodecError, FieldReader, throwUnknownKind, UndecodableMessageError } from './fields.ts'

/**
 * Written in place of a session id if the entry does not record a client's request (its `origin`). A real id
 * is never 0, because it is the seq of the entry that opened the session.
 */
export const NO_ORIGIN_SESSION_ID = 0
/**
 * Bits of an entry's flag byte, which say how the entry changes the table of client sessions. 0 means no
 * change. The same byte has two more bits. `MOVES` is set if the entry has the fields `shift` and `copied`,
 * which are needed only after keys have moved between chains. `EVENTS` is set if it has `events`.
 */
const SESSIONS = { some: 1, opens: 2, expired: 4, owner: 8 } as const
const MOVES = 16
const EVENTS = 32

/** The position of the entry that is being read or was read last, for error messages. */
let begunEpoch = NO_EPOCH
let begunSeq = NO_SEQ

export function resetEntryErrorLocation(): void {
  begunEpoch = NO_EPOCH
  begunSeq = NO_SEQ
}

/** Adds the chain and the seq of the entry to a decoding error. Returns any other error unchanged. */
export const addEntryLocationToError = (chain: ChainId, error: unknown): unknown =>
  error instanceof CodecError && !(error instanceof UndecodableMessageError)
    ? new UndecodableMessageError(chain, begunSeq, error)
    : error

/**
 * Returns the bytes of entries one after the other, as a log stores them. The caller must not modify the
 * result.
 */
export function encodeEntries(entries: readonly Entry[]): Uint8Array {
  const [first] = entries
  if (first instanceof EncodedEntry && endOfRun(entries, 0) === entries.length)
    return first.bytesThrough(entries.at(-1) as EncodedEntry)
  const to = beginPayload()
  copyEntries(to, entries)
  return to.end()
}

/** Writes entries as a list. */
export function writeEntries(to: FieldWriter, entries: readonly Entry[]): void {
  to.count(entries.length)
  to.items += entries.length
  copyEntries(to, entries)
}

/** Writes entries one after the other. Those that are encoded already are copied, neighbours together. */
function copyEntries(to: FieldWriter, entries: readonly Entry[]): void {
  for (let at = 0; at < entries.length; ) {
    const first = entries[at] as Entry
    if (first instanceof EncodedEntry) {
      const end = endOfRun(entries, at)
      to.copy(first.bytesThrough(entries[end - 1] as EncodedEntry))
      while (at < end) to.items += (entries[at++] as EncodedEntry).items
    } else {
      writeEntry(to, first)
      at++
    }
  }
}

/** Returns the index after the last entry whose bytes follow those of the encoded entry at `start`. */
function endOfRun(entries: readonly Entry[], start: number): number {
  let end = start + 1
  while ((entries[end - 1] as EncodedEntry).isFollowedBy(entries[end])) end++
  return end
}

/** Reads a list of entries. They keep a copy of their bytes, which they share. */
export function readEntries(reader: FieldReader): readonly EncodedEntry[] {
  const length = reader.listLength()
  const { at } = reader
  const entries: EncodedEntry[] = []
  for (let i = 0; i < length; i++) entries.push(readEntry(reader))
  return keepBytes(entries, reader, at)
}

/** Makes entries that were read since the offset `at` independent of the reader and its payload. */
function keepBytes(entries: EncodedEntry[], reader: FieldReader, at: number): EncodedEntry[] {
  if (entries.length === 0) return entries
  const own = new FieldReader(reader.keepSince(at))
  for (const entry of entries) entry.moveTo(own, -at)
  return entries
}

/** @throws {CodecError} the bytes were not made by `encodeEntries`. The caller must not modify them later. */
export function decodeEntries(bytes: Uint8Array): EncodedEntry[] {
  const reader = new FieldReader(bytes)
  const entries: EncodedEntry[] = []
  while (!reader.done) entries.push(readEntry(reader))
  return entries
}

/**
 * Decodes the entries in one record of the log on disk. If an entry cannot be decoded, this stops and also
 * returns that entry's position. The entries after it cannot be found, because its length is unknown.
 */
export function decodeEntriesUntilError(bytes: Uint8Array): {
  readonly entries: readonly EncodedEntry[]
  readonly unreadable: (LogPosition & { readonly reason: string }) | null
} {
  const reader = new FieldReader(bytes)
  const entries: EncodedEntry[] = []
  let unreadable = null
  resetEntryErrorLocation()
  try {
    while (!reader.done) entries.push(readEntry(reader))
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    unreadable = { epoch: begunEpoch, seq: begunSeq, reason: error.message }
  }
  return { entries: keepBytes(entries, reader, 0), unreadable }
}

/** Encodes the new entries of one log, so that the bytes of each follow those of the one before. */
export class EntryEncoder {
  readonly #writer = new FieldWriter()
  #reader: FieldReader | null = null

  encode(entry: Entry): EncodedEntry {
    if (entry instanceof EncodedEntry) return entry
    const to = this.#writer
    to.begin()
    writeEntry(to, entry)
    const { memory } = to
    const from = to.endInPlace()
    const reader = this.#reader?.payload === memory ? this.#reader : new FieldReader(memory)
    const encoded = readEntry(reader.seek(from))
    // A large entry gets a buffer of its own, with room to grow that it should not keep.
    if (memory !== to.memory) keepBytes([encoded], reader, from)
    else this.#reader = reader
    return encoded
  }
}

export const readSeq = (reader: FieldReader): Seq => asSeq(reader.count())

function writeEntry(to: FieldWriter, entry: Entry): void {
  to.count(entry.epoch)
  to.count(entry.seq)
  if (entry.origin === null) to.count(NO_ORIGIN_SESSION_ID)
  else writeEntryOrigin(to, entry.origin)
  writeSessionChange(to, entry)
  to.list(entry.writes, writeKeyWrite)
}

/** Checks all fields of an entry, but leaves its writes encoded. */
function readEntry(reader: FieldReader): EncodedEntry {
  const { at: from, items, payload } = reader
  const epoch = asEpoch(reader.count())
  const seq = readSeq(reader)
  begunEpoch = epoch
  begunSeq = seq
  const origin = readEntryOrigin(reader)
  const { sessions, shift, copied, events } = readSessionChange(reader)
  const writesAt = reader.at
  let writtenBytes = 0
  let isPlain = true
  for (let left = reader.listLength(); left > 0; left--) {
    const keyAt = reader.skipKey()
    const keyBytes = reader.at - keyAt
    const valueBytes = reader.skipBytesOrNull()
    const isForEver = reader.millis() === 0
    writtenBytes += WRITE_OVERHEAD_BYTES + keyBytes + Math.max(valueBytes, 0)
    // Every reserved key begins with a zero byte.
    isPlain &&= valueBytes >= 0 && isForEver && payload[keyAt] !== 0
  }
  return new EncodedEntry(
    { epoch, seq, origin, sessions, shift, copied, events },
    { reader, from, writesAt, to: reader.at, items: reader.items - items, writtenBytes, isPlain },
  )
}

export function writeEntryOrigin(to: FieldWriter, origin: EntryOriginRequest): void {
  to.count(origin.session)
  to.count(origin.requestNumber)
  to.count(origin.answeredBelow)
  writeWriteResult(to, origin.result)
}

export function readEntryOrigin(reader: FieldReader): EntryOriginRequest | null {
  const session = reader.count()
  if (session === NO_ORIGIN_SESSION_ID) return null
  return {
    session: asSessionId(session),
    requestNumber: asSessionRequestNumber(reader.count()),
    answeredBelow: asSessionRequestNumber(reader.count()),
    result: readWriteResult(reader),
  }
}

export function writeKeyWrite(to: FieldWriter, write: KeyWrite): void {
  to.key(write.key)
  to.bytesOrNull(write.value)
  to.millis(write.expiresAtWallMs)
}

export const readKeyWrite = (reader: FieldReader): KeyWrite => ({
  key: reader.key(),
  value: reader.bytesOrNull(),
  expiresAtWallMs: reader.millis(),
})

type EntryChanges = Pick<Entry, 'sessions' | 'shift' | 'copied' | 'events'>

function writeSessionChange(to: FieldWriter, { sessions, shift = 0, copied, events }: EntryChanges): void {
  const moves = shift === 0 && copied === undefined ? 0 : MOVES
  const more = moves | (events === undefined ? 0 : EVENTS)
  if (sessions === null) to.byte(more)
  else {
    const { opens = false, expired = null, owner = null } = sessions
    const bits = SESSIONS.some | (opens ? SESSIONS.opens : 0) | (expired === null ? 0 : SESSIONS.expired)
    to.byte(more | bits | (owner === null ? 0 : SESSIONS.owner))
    if (owner !== null) to.text(owner)
    if (expired !== null) to.list(expired, writeSessionId)
  }
  if (events !== undefined) to.bytes(events)
  if (moves === 0) return
  to.count(shift)
  to.flag(copied !== undefined)
  if (copied !== undefined) to.list(copied, (_, version) => to.count(version))
}

function readSessionChange(reader: FieldReader): EntryChanges {
  const bits = reader.byte()
  if (bits === 0) return NO_CHANGES
  if (bits > 63) return throwUnknownKind('session change', bits)
  const sessions: SessionTableChange | null =
    (bits & SESSIONS.some) === 0
      ? null
      : {
          ...((bits & SESSIONS.owner) !== 0 && { owner: reader.text() }),
          ...((bits & SESSIONS.opens) !== 0 && { opens: true }),
          ...((bits & SESSIONS.expired) !== 0 && { expired: reader.list(readSessionId) }),
        }
  const changes = (bits & EVENTS) === 0 ? { sessions } : { sessions, events: reader.bytes() }
  if ((bits & MOVES) === 0) return changes
  const shift = reader.count()
  return {
    ...changes,
    ...(shift > 0 && { shift }),
    ...(reader.flag() && { copied: reader.list(readSeq) }),
  }
}

const NO_CHANGES: EntryChanges = { sessions: null }

const writeSessionId = (to: FieldWriter, session: SessionId): void => to.count(session)

const readSessionId = (reader: FieldReader): SessionId => asSessionId(reader.count())
