/**
 * Encodes messages between data servers. One payload carries messages of all chains that the two servers
 * share, and begins with its `PAYLOAD_KIND`. Each message has its chain's name, a byte for its kind, and its
 * fields. The first field of a `ChainMessage` is the epoch.
 */

import { chainConfigToJson, parseChainConfigJson } from '../chain-config.ts'
import type { ChainMessage, KeptRows, SlotMoveKeyValue, SnapshotClientSession } from '../chain-messages.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asMillis,
  asServerId,
  asSessionId,
  type ChainId,
  type Epoch,
  isSessionRow,
  type Key,
} from '../ids.ts'
import { unreachable } from '../invariants.ts'
import { parseJsonOrThrow, type Schema } from '../json.ts'
import { CHAIN_CONFIG_JSON_BYTES_MAX, PEER_MESSAGES_PER_PAYLOAD_MAX } from '../limits.ts'
import { peerMessageBytes } from '../message-bytes.ts'
import {
  type HealthProbe,
  type HealthProbeReply,
  isChainMessage,
  isHealthProbeOrReply,
  type PeerMessage,
  type WallClockReading,
} from '../peer-messages.ts'
import { RowRun } from '../rows/row-run.ts'
import { type ScrubProgress, scrubProgressSchema, scrubRangeSchema, scrubSummarySchema } from '../scrub.ts'
import { type MemberSpaceLimit, SPACE_LEVELS } from '../space.ts'
import { type AddedMessageField, readAddedField, skipUnknownFields, writeAddedField } from './added-fields.ts'
import {
  readKeyField,
  readLogPosition,
  readStoredItem,
  writeKeyField,
  writeLogPositions,
  writeStoredItem,
} from './command-fields.ts'
import { EntryBatch } from './entry-batch.ts'
import {
  addLastReadSeqToError,
  NO_ORIGIN_SESSION_ID,
  readEntryOrigin,
  readKeyWrite,
  readSeq,
  readVersion,
  resetLastReadPosition,
  writeEntryOrigin,
  writeKeyWrite,
} from './entry-codec.ts'
import { CodecError, FieldReader, throwUnknownKind, tooManyMessagesError } from './field-reader.ts'
import { beginPayload, type FieldWriter } from './field-writer.ts'
import { encodePayloads, PAYLOAD_KIND, readPayloadKind } from './payloads.ts'

/** A message and the chain that it belongs to. */
export interface PeerMessageWithChainId {
  readonly chain: ChainId
  readonly message: PeerMessage
}

/** Longest JSON text in a message of a scrub. It leaves room for two lists of escaped keys. */
const SCRUB_JSON_BYTES_MAX = 1024 * 1024

/** The byte for each kind of message. Other releases read these numbers, so never change or reuse one. */
const KIND = {
  append: 0,
  ack: 1,
  'version-query': 2,
  'version-reply': 3,
  barrier: 4,
  'barrier-reply': 5,
  'link-request': 6,
  'link-accept': 7,
  'snapshot-ack': 9,
  config: 10,
  'config-request': 11,
  encoded: 12,
  'slots-request': 13,
  'slots-page': 14,
  'slots-query': 16,
  'slots-unwritten': 17,
  'expiry-query': 18,
  'expiry-verdict': 19,
  pubsub: 20,
  'scrub-request': 24,
  'scrub-reply': 25,
  'scrub-verdict': 26,
  'scrub-ended': 27,
  probe: 30,
  'probe-reply': 31,
  'work-sign': 32,
  'snapshot-range': 40,
  'snapshot-page': 41,
  'row-request': 44,
  'row-reply': 45,
} as const satisfies Record<PeerMessage['type'], number>

/**
 * Encodes the messages for one server that one iteration of the event loop has produced. They are split into
 * several payloads if one would exceed the receiver's limits.
 *
 * @param cluster - the id of the sender's cluster, or '' if the sender does not know it yet.
 */
export const encodePeerPayloads = (items: readonly PeerMessageWithChainId[], cluster = ''): Uint8Array[] =>
  encodePayloads(PAYLOAD_KIND.chain, items, PEER_MESSAGES_PER_PAYLOAD_MAX, writePeerMessage, cluster)

/** Encodes all messages into one payload, without checking the receiver's limits. */
export function encodePeerBatch(items: readonly PeerMessageWithChainId[]): Uint8Array {
  const to = beginPayload()
  to.byte(PAYLOAD_KIND.chain)
  for (const item of items) writePeerMessage(to, item)
  return to.end()
}

function writePeerMessage(to: FieldWriter, { chain, message }: PeerMessageWithChainId): void {
  to.name(chain)
  to.byte(KIND[message.type])
  if (isHealthProbeOrReply(message)) return writeProbe(to, message)
  if (message.type === 'work-sign') {
    to.name(message.server)
    to.count(message.incarnation)
    if (message.isResponsive) writeAddedField(to, WORK_SIGN_RESPONSIVE, true)
    return
  }
  if (!isChainMessage(message)) return to.bytes(message.payload)
  to.count(message.epoch)
  writeChainMessage(to, message)
}

/** @throws {CodecError} the payload is malformed, or does not hold messages between servers. */
export function decodePeerBatch(payload: Uint8Array): PeerMessageWithChainId[] {
  const reader = new FieldReader(payload)
  if (readPayloadKind(reader) !== PAYLOAD_KIND.chain) throw new CodecError('not messages of a chain')
  return readPeerMessages(reader)
}

export function readPeerMessages(reader: FieldReader): PeerMessageWithChainId[] {
  const items: PeerMessageWithChainId[] = []
  while (!reader.done) {
    if (items.length >= PEER_MESSAGES_PER_PAYLOAD_MAX)
      throw tooManyMessagesError(PEER_MESSAGES_PER_PAYLOAD_MAX)
    const chain = asChainId(reader.name())
    resetLastReadPosition()
    try {
      items.push({ chain, message: readPeerMessage(reader) })
      skipUnknownFields(reader)
    } catch (error) {
      throw addLastReadSeqToError(chain, error)
    }
  }
  return items
}

function writeChainMessage(to: FieldWriter, message: ChainMessage): void {
  switch (message.type) {
    case 'append':
      writeAppend(to, message)
      break
    case 'ack':
      writeAck(to, message)
      break
    case 'version-query':
      to.count(message.query)
      break
    case 'version-reply':
      to.count(message.query)
      to.flag(message.commit !== null)
      if (message.commit !== null) to.count(message.commit)
      break
    case 'barrier-reply':
      writeCounts(to, message.query, message.commit)
      break
    case 'expiry-query':
      to.count(message.query)
      to.list(message.keys, writeKeyField)
      break
    case 'expiry-verdict':
      writeCounts(to, message.query, message.upTo)
      to.millis(message.wallMs)
      break
    case 'barrier':
      to.count(message.query)
      to.text(message.origin)
      break
    case 'link-request':
      writeLinkRequest(to, message)
      break
    case 'link-accept':
      writeLinkAccept(to, message)
      break
    case 'snapshot-range':
      writeCounts(to, message.attempt, message.range)
      writeKeyOrNull(to, message.until)
      to.bytes(message.fingerprints)
      break
    case 'snapshot-page':
      writeSnapshotPage(to, message)
      break
    case 'snapshot-ack':
      writeCounts(to, message.attempt, message.page)
      break
    case 'config':
      to.text(chainConfigToJson(message.config))
      break
    case 'config-request':
      break
    case 'slots-request':
    case 'slots-page':
    case 'slots-query':
    case 'slots-unwritten':
      writeSlotsMessage(to, message)
      break
    case 'scrub-request':
      writeScrubRequest(to, message)
      break
    case 'scrub-reply':
      writeScrubReply(to, message)
      break
    case 'row-request':
    case 'row-reply':
      writeRowMessage(to, message)
      break
    case 'scrub-verdict':
      to.text(message.reason)
      break
    case 'scrub-ended':
      to.text(JSON.stringify(message.progress))
      break
    default:
      unreachable(message)
  }
}

/**
 * Writes a message with which two chains move slots (hash ranges of keys) between them, such as
 * `slots-request`.
 */
function writeSlotsMessage(
  to: FieldWriter,
  message: Extract<ChainMessage, { type: `slots-${string}` }>,
): void {
  switch (message.type) {
    case 'slots-request':
      to.name(message.chain)
      writeCounts(to, message.request, message.move)
      writeCopyProgress(to, message)
      to.flag(message.isChecked)
      break
    case 'slots-page':
      writeCounts(to, message.askedIn, message.request)
      writeCopyProgress(to, message)
      to.flag(message.isLast)
      to.count(message.version)
      to.flag(message.rowCount !== null)
      if (message.rowCount !== null) to.count(message.rowCount)
      to.list(message.items, writeMovedItem)
      break
    case 'slots-query':
      to.count(message.move)
      to.count(message.query)
      break
    case 'slots-unwritten':
      to.count(message.query)
      break
    default:
      unreachable(message)
  }
}

function writeRowMessage(to: FieldWriter, message: Extract<ChainMessage, { type: `row-${string}` }>): void {
  const { row } = message
  to.flag(isSessionRow(row))
  if (isSessionRow(row)) to.count(row)
  else to.key(row)
  if (message.type === 'row-request') return
  const { at, copy } = message
  to.count(at)
  to.flag(copy !== null)
  if (copy === null) return
  if ('key' in copy) writeStoredItem(to, copy)
  else writeSnapshotSession(to, copy)
}

function readRowMessage(reader: FieldReader, kind: number, epoch: Epoch): ChainMessage {
  const isSession = reader.flag()
  const row = isSession ? asSessionId(reader.count()) : reader.key()
  if (kind === KIND['row-request']) return { type: 'row-request', epoch, row }
  const at = readSeq(reader)
  const readCopy = isSession ? readSnapshotSession : readStoredItem
  const copy = reader.flag() ? readCopy(reader) : null
  return { type: 'row-reply', epoch, row, at, copy }
}

function writeAppend(to: FieldWriter, message: ChainMessage & { type: 'append' }): void {
  to.count(message.attempt)
  writeLogPositions(to, message.previous)
  writeCounts(to, message.upstreamDurable, message.commit)
  to.millis(message.sentAt)
  to.count(message.aboveMs)
  message.entries.write(to)
}

function writeAck(to: FieldWriter, message: ChainMessage & { type: 'ack' }): void {
  writeCounts(to, message.attempt, message.commit, message.received, message.belowMs)
  to.count(message.readsPerSecond)
  // In an `ack`, `echo` repeats the send time of an `append`, so that the predecessor can measure the round
  // trip. If no `append` has arrived yet, `echo` is negative and is not written.
  to.flag(message.echo >= 0)
  if (message.echo >= 0) to.millis(message.echo)
  to.list(message.space ?? NO_SPACE_LIMITS, writeSpaceLimit)
}

/** The `echo` of an ack whose sender has received no `append` yet. */
const NO_ECHO = asMillis(-1)
const NO_SPACE_LIMITS: readonly MemberSpaceLimit[] = []

function writeSpaceLimit(to: FieldWriter, { server, level, windowBytes }: MemberSpaceLimit): void {
  to.name(server)
  to.byte(SPACE_LEVELS.indexOf(level))
  to.count(windowBytes)
}

function readSpaceLimit(reader: FieldReader): MemberSpaceLimit {
  const server = asServerId(reader.name())
  const index = reader.byte()
  const level = SPACE_LEVELS[index] ?? throwUnknownKind('level of space', index)
  return { server, level, windowBytes: reader.count() }
}

function writeLinkRequest(to: FieldWriter, message: ChainMessage & { type: 'link-request' }): void {
  writeCounts(to, message.incarnation, message.attempt)
  to.integer(message.transfer)
  writeLogPositions(to, message.last, message.commit)
  if (message.keptRows !== undefined) writeAddedField(to, KEPT_ROWS, message.keptRows)
  writeAddedField(to, KNOWS_RUNS, true)
}

function writeLinkAccept(to: FieldWriter, message: ChainMessage & { type: 'link-accept' }): void {
  writeCounts(to, message.incarnation, message.attempt)
  to.integer(message.transfer)
  to.count(message.last)
  to.flag(message.lacksCommit === true)
  writeLogPositions(to, message.from)
  if (message.keptRows !== undefined) writeAddedField(to, KEPT_ROWS, message.keptRows)
  if (message.scrub !== undefined) writeAddedField(to, LINK_SCRUB, message.scrub)
  writeAddedField(to, KNOWS_RUNS, true)
}

function writeScrubRequest(to: FieldWriter, message: ChainMessage & { type: 'scrub-request' }): void {
  to.count(message.request)
  writeLogPositions(to, message.at)
  to.text(JSON.stringify(message.range))
  to.text(JSON.stringify(message.progress))
}

function writeScrubReply(to: FieldWriter, message: ChainMessage & { type: 'scrub-reply' }): void {
  to.count(message.request)
  to.flag(message.isBusy)
  to.flag(message.summary !== null)
  if (message.summary !== null) to.text(JSON.stringify(message.summary))
  if (message.withdraws) writeAddedField(to, VOTES_WITHDRAWN, message.withdraws)
}

function writeSnapshotPage(to: FieldWriter, message: ChainMessage & { type: 'snapshot-page' }): void {
  to.expect(peerMessageBytes(message))
  writeCounts(to, message.attempt, message.page)
  to.flag(message.done)
  writeCounts(to, message.upTo, message.rowCount, message.sessionCount)
  to.bytes(message.rows.bytes)
  to.flag(message.endsKeys)
  to.list(message.sessions, writeSnapshotSession)
  if (message.compared !== undefined) writeAddedField(to, PAGE_COMPARED, message.compared)
}

/** Encodes `keptRows`. A peer that skips the field answers without it, so the whole store is copied. */
const KEPT_ROWS: AddedMessageField<KeptRows> = {
  tag: 0,
  isRequired: false,
  write: (to, { rightUpTo }) => writeKeyOrNull(to, rightUpTo),
  read: (reader) => ({ rightUpTo: readKeyOrNull(reader) }),
}

const LINK_SCRUB: AddedMessageField<ScrubProgress> = {
  tag: 1,
  isRequired: false,
  write: (to, progress) => to.text(JSON.stringify(progress)),
  read: (reader) => readScrubJson(reader, scrubProgressSchema),
}

/** Constant bytes of version 12, which we do not read. Without them, a peer may send pages of the kind 8. */
const KNOWS_RUNS: AddedMessageField<true> = { tag: 2, isRequired: false, write: () => {}, read: () => true }

const VOTES_WITHDRAWN: AddedMessageField<{ readonly isOperatorDecision: boolean }> = {
  tag: 0,
  isRequired: false,
  write: (to, { isOperatorDecision }) => to.flag(isOperatorDecision),
  read: (reader) => ({ isOperatorDecision: reader.flag() }),
}

const PAGE_COMPARED: AddedMessageField<{ readonly kept: Uint8Array; readonly endsRange: boolean }> = {
  tag: 0,
  isRequired: true,
  write(to, { kept, endsRange }) {
    to.bytes(kept)
    to.flag(endsRange)
  },
  read: (reader) => ({ kept: reader.bytes(), endsRange: reader.flag() }),
}

function writeKeyOrNull(to: FieldWriter, key: Key | null): void {
  to.flag(key !== null)
  if (key !== null) to.key(key)
}

const readKeyOrNull = (reader: FieldReader): Key | null => (reader.flag() ? reader.key() : null)

/** Returns `{ [name]: value }` for an added field that the sender has written, and otherwise `{}`. */
function readIfAdded<Name extends string, Value>(
  reader: FieldReader,
  name: Name,
  field: AddedMessageField<Value>,
): { [_ in Name]?: Value } {
  const value = readAddedField(reader, field)
  return (value === undefined ? {} : { [name]: value }) as { [_ in Name]?: Value }
}

const PROBE_REPLY_CLOCK: AddedMessageField<WallClockReading> = {
  tag: 0,
  isRequired: false,
  write(to, { wallMs, trustedMs }) {
    to.millis(wallMs)
    to.millis(trustedMs)
  },
  read: (reader) => ({ wallMs: reader.millis(), trustedMs: reader.millis() }),
}

/** Encodes `isResponsive`. The field has no content, because its presence means true. */
const WORK_SIGN_RESPONSIVE: AddedMessageField<true> = {
  tag: 0,
  isRequired: false,
  write: () => {},
  read: () => true,
}

function writeProbe(to: FieldWriter, message: HealthProbe | HealthProbeReply): void {
  to.millis(message.sentAt)
  to.flag(message.wasQueued)
  if (message.type === 'probe') to.flag(message.isUnheard)
  else {
    to.count(message.incarnation)
    if (message.clock !== undefined) writeAddedField(to, PROBE_REPLY_CLOCK, message.clock)
  }
}

function readProbe(reader: FieldReader, kind: number): HealthProbe | HealthProbeReply {
  const sentAt = reader.millis()
  const wasQueued = reader.flag()
  if (kind === KIND.probe) return { type: 'probe', sentAt, wasQueued, isUnheard: reader.flag() }
  const incarnation = asIncarnation(reader.count())
  const clock = readAddedField(reader, PROBE_REPLY_CLOCK)
  return { type: 'probe-reply', sentAt, wasQueued, incarnation, ...(clock && { clock }) }
}

function readPeerMessage(reader: FieldReader): PeerMessage {
  const kind = reader.byte()
  if (kind === KIND.encoded) return { type: 'encoded', payload: reader.bytes() }
  if (kind === KIND.pubsub) return { type: 'pubsub', payload: reader.bytes() }
  if (kind === KIND['work-sign'])
    return {
      type: 'work-sign',
      server: asServerId(reader.name()),
      incarnation: asIncarnation(reader.count()),
      ...(readAddedField(reader, WORK_SIGN_RESPONSIVE) && { isResponsive: true }),
    }
  if (kind === KIND.probe || kind === KIND['probe-reply']) return readProbe(reader, kind)
  return readChainMessage(reader, kind)
}

function readChainMessage(reader: FieldReader, kind: number): ChainMessage {
  const epoch = asEpoch(reader.count())
  switch (kind) {
    case KIND.append:
      return readAppend(reader, epoch)
    case KIND.ack:
      return readAck(reader, epoch)
    case KIND['version-query']:
      return { type: 'version-query', epoch, query: reader.count() }
    case KIND['version-reply']: {
      const query = reader.count()
      return { type: 'version-reply', epoch, query, commit: reader.flag() ? readSeq(reader) : null }
    }
    case KIND.barrier:
      return { type: 'barrier', epoch, query: reader.count(), origin: reader.text() }
    case KIND['barrier-reply']:
      return { type: 'barrier-reply', epoch, query: reader.count(), commit: readSeq(reader) }
    case KIND['expiry-query']:
      return { type: 'expiry-query', epoch, query: reader.count(), keys: reader.list(readKeyField) }
    case KIND['expiry-verdict']:
      return {
        type: 'expiry-verdict',
        epoch,
        query: reader.count(),
        upTo: readSeq(reader),
        wallMs: reader.millis(),
      }
    case KIND['link-request']:
      return readLinkRequest(reader, epoch)
    case KIND['link-accept']:
      return readLinkAccept(reader, epoch)
    case KIND['snapshot-range']: {
      const attempt = reader.count()
      const range = reader.count()
      const until = readKeyOrNull(reader)
      return { type: 'snapshot-range', epoch, attempt, range, until, fingerprints: reader.bytes() }
    }
    case KIND['snapshot-page']:
      return readSnapshotPage(reader, epoch)
    case KIND['snapshot-ack']:
      return { type: 'snapshot-ack', epoch, attempt: reader.count(), page: reader.count() }
    case KIND.config: {
      const config = parseChainConfigJson(reader.text(CHAIN_CONFIG_JSON_BYTES_MAX))
      if (config === null) throw new CodecError('not a chain configuration')
      return { type: 'config', epoch, config }
    }
    case KIND['config-request']:
      return { type: 'config-request', epoch }
    case KIND['row-request']:
    case KIND['row-reply']:
      return readRowMessage(reader, kind, epoch)
    default:
      return readScrubMessage(reader, kind, epoch) ?? readSlotsMessage(reader, kind, epoch)
  }
}

const readScrubJson = <Value>(reader: FieldReader, schema: Schema<Value>): Value =>
  parseJsonOrThrow(schema, reader.text(SCRUB_JSON_BYTES_MAX), (problem) => new CodecError(problem))

/** @returns null if the message is of another kind. */
function readScrubMessage(reader: FieldReader, kind: number, epoch: Epoch): ChainMessage | null {
  const readJson = <Value>(schema: Schema<Value>): Value => readScrubJson(reader, schema)
  switch (kind) {
    case KIND['scrub-request']: {
      const request = reader.count()
      const at = readLogPosition(reader)
      const range = readJson(scrubRangeSchema)
      return { type: 'scrub-request', epoch, request, at, range, progress: readJson(scrubProgressSchema) }
    }
    case KIND['scrub-reply']: {
      const request = reader.count()
      const isBusy = reader.flag()
      const summary = reader.flag() ? readJson(scrubSummarySchema) : null
      return {
        type: 'scrub-reply',
        epoch,
        request,
        summary,
        isBusy,
        ...readIfAdded(reader, 'withdraws', VOTES_WITHDRAWN),
      }
    }
    case KIND['scrub-verdict']:
      return { type: 'scrub-verdict', epoch, reason: reader.text() }
    case KIND['scrub-ended']:
      return { type: 'scrub-ended', epoch, progress: readJson(scrubProgressSchema) }
    default:
      return null
  }
}

function readSlotsMessage(reader: FieldReader, kind: number, epoch: Epoch): ChainMessage {
  switch (kind) {
    case KIND['slots-request']: {
      const chain = asChainId(reader.name())
      const request = reader.count()
      const move = reader.count()
      return {
        type: 'slots-request',
        epoch,
        chain,
        request,
        move,
        ...readCopyProgress(reader),
        isChecked: reader.flag(),
      }
    }
    case KIND['slots-page']: {
      const askedIn = asEpoch(reader.count())
      const request = reader.count()
      const progress = readCopyProgress(reader)
      const isLast = reader.flag()
      const version = readVersion(reader)
      const rowCount = reader.flag() ? reader.count() : null
      const items = reader.list(readMovedItem)
      return { type: 'slots-page', epoch, askedIn, request, ...progress, isLast, version, rowCount, items }
    }
    case KIND['slots-query']:
      return { type: 'slots-query', epoch, move: reader.count(), query: reader.count() }
    case KIND['slots-unwritten']:
      return { type: 'slots-unwritten', epoch, query: reader.count() }
    default:
      return throwUnknownKind('chain message', kind)
  }
}

function writeCounts(to: FieldWriter, ...counts: number[]): void {
  for (const count of counts) to.count(count)
}

function readAppend(reader: FieldReader, epoch: Epoch): ChainMessage {
  const attempt = reader.count()
  const previous = readLogPosition(reader)
  const upstreamDurable = readSeq(reader)
  const commit = readSeq(reader)
  const sentAt = reader.millis()
  const aboveMs = reader.count()
  const entries = EntryBatch.read(reader)
  return { type: 'append', epoch, attempt, previous, entries, upstreamDurable, commit, sentAt, aboveMs }
}

function readAck(reader: FieldReader, epoch: Epoch): ChainMessage {
  const attempt = reader.count()
  const commit = readSeq(reader)
  const received = readSeq(reader)
  const belowMs = reader.count()
  const readsPerSecond = reader.count()
  const echo = reader.flag() ? reader.millis() : NO_ECHO
  const ack = { type: 'ack', epoch, attempt, commit, received, echo, belowMs, readsPerSecond } as const
  const space = reader.list(readSpaceLimit)
  return space.length === 0 ? ack : { ...ack, space }
}

function readLinkRequest(reader: FieldReader, epoch: Epoch): ChainMessage {
  const incarnation = asIncarnation(reader.count())
  const attempt = reader.count()
  const transfer = reader.integer()
  const last = readLogPosition(reader)
  const commit = readLogPosition(reader)
  return {
    type: 'link-request',
    epoch,
    incarnation,
    attempt,
    last,
    commit,
    transfer,
    ...readIfAdded(reader, 'keptRows', KEPT_ROWS),
  }
}

function readLinkAccept(reader: FieldReader, epoch: Epoch): ChainMessage {
  const incarnation = asIncarnation(reader.count())
  const attempt = reader.count()
  const transfer = reader.integer()
  const last = readSeq(reader)
  const lacksCommit = reader.flag()
  const from = readLogPosition(reader)
  return {
    type: 'link-accept',
    epoch,
    incarnation,
    attempt,
    from,
    transfer,
    last,
    ...(lacksCommit && { lacksCommit }),
    ...readIfAdded(reader, 'keptRows', KEPT_ROWS),
    ...readIfAdded(reader, 'scrub', LINK_SCRUB),
  }
}

function readSnapshotPage(reader: FieldReader, epoch: Epoch): ChainMessage {
  const attempt = reader.count()
  const page = reader.count()
  const done = reader.flag()
  const upTo = readSeq(reader)
  const rowCount = reader.count()
  const sessionCount = reader.count()
  const rows = RowRun.decode(reader.bytesInPlace())
  return {
    type: 'snapshot-page',
    epoch,
    attempt,
    page,
    rows,
    endsKeys: reader.flag(),
    sessions: reader.list(readSnapshotSession),
    done,
    upTo,
    rowCount,
    sessionCount,
    ...readIfAdded(reader, 'compared', PAGE_COMPARED),
  }
}

/** The fields of `slots-request` and `slots-page` that say how far the copy of the slots has got. */
type CopyProgress = Pick<ChainMessage & { type: 'slots-request' }, 'upTo' | 'after' | 'hasAll'>

function writeCopyProgress(to: FieldWriter, { upTo, after, hasAll }: CopyProgress): void {
  to.flag(upTo !== null)
  if (upTo !== null) writeLogPositions(to, upTo)
  writeKeyOrNull(to, after)
  to.flag(hasAll)
}

const readCopyProgress = (reader: FieldReader): CopyProgress => ({
  upTo: reader.flag() ? readLogPosition(reader) : null,
  after: readKeyOrNull(reader),
  hasAll: reader.flag(),
})

function writeMovedItem(to: FieldWriter, item: SlotMoveKeyValue): void {
  writeKeyWrite(to, item)
  to.count(item.version)
}

function readMovedItem(reader: FieldReader): SlotMoveKeyValue {
  const { key, value, expiresAtWallMs } = readKeyWrite(reader)
  return { key, value, version: readVersion(reader), expiresAtWallMs }
}

function writeSnapshotSession(to: FieldWriter, session: SnapshotClientSession): void {
  writeCounts(to, session.session, session.lastSeq)
  to.text(session.owner)
  to.list(session.origins, (_, { seq, origin }) => {
    to.count(seq)
    writeEntryOrigin(to, origin)
  })
}

function readSnapshotSession(reader: FieldReader): SnapshotClientSession {
  const session = asSessionId(reader.count())
  const lastSeq = readSeq(reader)
  const owner = reader.text()
  const origins = reader.list(() => {
    const seq = readSeq(reader)
    return { seq, origin: readEntryOrigin(reader) ?? throwUnknownKind('origin', NO_ORIGIN_SESSION_ID) }
  })
  return { session, owner, lastSeq, origins }
}
