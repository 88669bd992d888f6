/** Encodes the entries of a chain's log. An entry has the same bytes in an `append` message and on disk. */
import type { Entry, EntryOriginRequest, KeyWrite, SessionTableChange } from '../entry.ts'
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

interface EncodedEntries {
  readonly entries: readonly Entry[]
  readonly bytes: Uint8Array
  /**
   * Total number of list items, such as writes, in these entries. It counts against the receiver's limit on
   * items in one payload.
   */
  readonly items: number
}

/**
 * Caches the bytes of the entries that were last decoded or encoded. A replica forwards and logs the same
 * entries that it has just received, so usually only the head encodes them, and only once.
 */
let last: EncodedEntries = { entries: [], bytes: new Uint8Array(0), items: 0 }
/**
 * A second writer, for entries. The shared writer cannot be used, because it is in the middle of an `append`
 * message when the entries are encoded.
 */
const writer = new FieldWriter()

function encoded(entries: readonly Entry[]): EncodedEntries {
  const known = last.entries
  if (entries.length === known.length && entries.every((entry, i) => entry === known[i])) return last
  writer.begin()
  for (const entry of entries) writeEntry(writer, entry)
  last = { entries: entries.slice(), bytes: writer.end(), items: writer.items }
  return last
}

/** Encodes entries one after the other, as a log stores them. The caller must not modify the result. */
export const encodeEntries = (entries: readonly Entry[]): Uint8Array => encoded(entries).bytes

/** Writes entries as a list. */
export function writeEntries(to: FieldWriter, entries: readonly Entry[]): void {
  to.count(entries.length)
  if (entries.length === 0) return
  const { bytes, items } = encoded(entries)
  to.items += entries.length + items
  to.copy(bytes)
}

/** Reads a list of entries. The caller must not modify the payload afterwards. */
export function readEntries(reader: FieldReader): readonly Entry[] {
  const length = reader.listLength()
  const { at, items } = reader
  const entries: Entry[] = []
  for (let i = 0; i < length; i++) entries.push(readEntry(reader))
  if (length > 0) last = { entries, bytes: reader.since(at), items: reader.items - items }
  return entries
}

/**
 * Encodes entries like `encodeEntries` into a buffer of their own, and also returns the end offset of each
 * entry.
 */
export function encodeEntriesWithOffsets(entries: readonly Entry[]): { bytes: Uint8Array; ends: number[] } {
  const to = beginPayload()
  const ends: number[] = []
  for (const entry of entries) {
    writeEntry(to, entry)
    ends.push(to.length)
  }
  return { bytes: to.end().slice(), ends }
}

/** @throws {CodecError} the bytes were not made by `encodeEntries`. */
export function decodeEntries(bytes: Uint8Array): Entry[] {
  const reader = new FieldReader(bytes)
  const entries: Entry[] = []
  while (!reader.done) entries.push(readEntry(reader))
  return entries
}

/**
 * Decodes the entries in one record of the log on disk. If an entry cannot be decoded, this stops and also
 * returns that entry's position. The entries after it cannot be found, because its length is unknown.
 */
export function decodeEntriesUntilError(bytes: Uint8Array): {
  readonly entries: readonly Entry[]
  readonly unreadable: (LogPosition & { readonly reason: string }) | null
} {
  const reader = new FieldReader(bytes)
  const entries: Entry[] = []
  resetEntryErrorLocation()
  try {
    while (!reader.done) entries.push(readEntry(reader))
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    return { entries, unreadable: { epoch: begunEpoch, seq: begunSeq, reason: error.message } }
  }
  return { entries, unreadable: null }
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

function readEntry(reader: FieldReader): Entry {
  const epoch = asEpoch(reader.count())
  const seq = readSeq(reader)
  begunEpoch = epoch
  begunSeq = seq
  const origin = readEntryOrigin(reader)
  const changes = readSessionChange(reader)
  const writes = reader.list(readKeyWrite)
  // Fast path: most entries change no client session. Build such an entry without the object spread below,
  // which allocates more memory.
  if (changes === NO_CHANGES) return { epoch, seq, origin, writes, sessions: null }
  return Object.assign({ epoch, seq, origin, writes }, changes)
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
