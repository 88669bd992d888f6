/** Encodes the entries of a chain's log. An entry has the same bytes in an `append` message and on disk. */
import type { Entry, EntryHeader, EntryOriginRequest, KeyWrite, SessionTableChange } from '../entry.ts'
import {
  asEpoch,
  asSeq,
  asSessionId,
  asSessionRequestNumber,
  asVersion,
  type ChainId,
  type LogPosition,
  NO_EPOCH,
  NO_SEQ,
  type Seq,
  type SessionId,
  type Version,
} from '../ids.ts'
import { readWriteResult, writeWriteResult } from './command-fields.ts'
import { CodecError, type FieldReader, UndecodableMessageError } from './field-reader.ts'
import type { FieldWriter } from './field-writer.ts'

/**
 * Written in place of a session id if the entry does not record a client's request (its `origin`). A real id
 * is never 0.
 */
export const NO_ORIGIN_SESSION_ID = 0
/** The bits of an entry's flag byte, which say which optional fields follow. */
const FLAGS = {
  /** The entry changes the table of client sessions. The next three bits say how. */
  changesSessions: 1,
  opensSession: 2,
  expiresSessions: 4,
  hasSessionOwner: 8,
  /** The entry has the fields `shift` and `copied`. It needs neither until slots move or versions are raised. */
  hasMoveFields: 16,
  /** The entry has keyspace events (`Entry.events`). */
  hasEvents: 32,
  /** The entry names the id of the session that it opens. */
  hasSessionId: 64,
  /** The entry has a record for `catenary history` (`Entry.history`). */
  hasHistory: 128,
} as const

// The position of the entry that is being read or was read last, for error messages. It is module state so
// that tracking it costs neither a `try` block nor an allocation per entry. Decoding is synchronous, so two
// payloads never interleave. Call `resetLastReadPosition` before each message or log record.
let lastReadEpoch = NO_EPOCH
let lastReadSeq = NO_SEQ

export const lastReadPosition = (): LogPosition => ({ epoch: lastReadEpoch, seq: lastReadSeq })

export function resetLastReadPosition(): void {
  lastReadEpoch = NO_EPOCH
  lastReadSeq = NO_SEQ
}

/** Adds the chain and the seq of the entry to a decoding error. Returns any other error unchanged. */
export const addLastReadSeqToError = (chain: ChainId, error: unknown): unknown =>
  error instanceof CodecError && !(error instanceof UndecodableMessageError)
    ? new UndecodableMessageError(chain, lastReadSeq, error)
    : error

export const readSeq = (reader: FieldReader): Seq => asSeq(reader.count())

export function writeEntry(to: FieldWriter, entry: Entry): void {
  to.count(entry.epoch)
  to.count(entry.seq)
  if (entry.origin === null) to.count(NO_ORIGIN_SESSION_ID)
  else writeEntryOrigin(to, entry.origin)
  writeOptionalFields(to, entry)
  to.list(entry.writes, writeKeyWrite)
}

/** Reads the fields of an entry that come before its list of writes. */
export function readEntryHeader(reader: FieldReader): EntryHeader {
  const epoch = asEpoch(reader.count())
  const seq = readSeq(reader)
  lastReadEpoch = epoch
  lastReadSeq = seq
  const origin = readEntryOrigin(reader)
  const optional = readOptionalFields(reader)
  return optional === NO_OPTIONAL_FIELDS
    ? { epoch, seq, origin, sessions: null }
    : { epoch, seq, origin, ...optional }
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

type OptionalFields = Pick<Entry, 'sessions' | 'shift' | 'copied' | 'events' | 'history'>

function writeOptionalFields(
  to: FieldWriter,
  { sessions, shift = 0, copied, events, history }: OptionalFields,
): void {
  const hasMoveFields = shift !== 0 || copied !== undefined
  const otherFlags =
    (hasMoveFields ? FLAGS.hasMoveFields : 0) |
    (events === undefined ? 0 : FLAGS.hasEvents) |
    (history === undefined ? 0 : FLAGS.hasHistory)
  if (sessions === null) to.byte(otherFlags)
  else {
    const { opens = false, expired = null, owner = null, id = null } = sessions
    let flags = otherFlags | FLAGS.changesSessions
    if (opens) flags |= FLAGS.opensSession
    if (expired !== null) flags |= FLAGS.expiresSessions
    if (owner !== null) flags |= FLAGS.hasSessionOwner
    if (id !== null) flags |= FLAGS.hasSessionId
    to.byte(flags)
    if (owner !== null) to.text(owner)
    if (id !== null) to.count(id)
    if (expired !== null) to.list(expired, writeSessionId)
  }
  if (events !== undefined) to.bytes(events)
  if (history !== undefined) to.bytes(history)
  if (!hasMoveFields) return
  to.count(shift)
  to.flag(copied !== undefined)
  if (copied !== undefined) to.list(copied, writeVersion)
}

function readOptionalFields(reader: FieldReader): OptionalFields {
  const flags = reader.byte()
  if (flags === 0) return NO_OPTIONAL_FIELDS
  const sessions: SessionTableChange | null =
    (flags & FLAGS.changesSessions) === 0
      ? null
      : {
          ...((flags & FLAGS.hasSessionOwner) !== 0 && { owner: reader.text() }),
          ...((flags & FLAGS.hasSessionId) !== 0 && { id: readSessionId(reader) }),
          ...((flags & FLAGS.opensSession) !== 0 && { opens: true }),
          ...((flags & FLAGS.expiresSessions) !== 0 && { expired: reader.list(readSessionId) }),
        }
  const withEvents = (flags & FLAGS.hasEvents) === 0 ? { sessions } : { sessions, events: reader.bytes() }
  const optional =
    (flags & FLAGS.hasHistory) === 0 ? withEvents : { ...withEvents, history: reader.bytesInPlace() }
  if ((flags & FLAGS.hasMoveFields) === 0) return optional
  const shift = reader.count()
  const isCopied = reader.flag()
  // Once the versions were raised, nearly every entry has only a shift. Spreading objects is slow.
  if (flags === FLAGS.hasMoveFields && shift > 0 && !isCopied) return { sessions: null, shift }
  return { ...optional, ...(shift > 0 && { shift }), ...(isCopied && { copied: reader.list(readVersion) }) }
}

const NO_OPTIONAL_FIELDS: OptionalFields = { sessions: null }

export const readVersion = (reader: FieldReader): Version => asVersion(reader.count())
const writeVersion = (to: FieldWriter, version: Version): void => to.count(version)

const writeSessionId = (to: FieldWriter, session: SessionId): void => to.count(session)

const readSessionId = (reader: FieldReader): SessionId => asSessionId(reader.count())
