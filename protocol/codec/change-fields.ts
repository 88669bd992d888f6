/**
 * Encodes the changefeed's command and its pages. An added field (`added-fields.ts`) follows the fixed fields
 * of one message, and its tag is unique only within that message.
 */
import type {
  ChangefeedCommand,
  ChangefeedPage,
  ChangefeedSlotMove,
  ChangeRecord,
  MirrorPage,
  MirrorRequest,
} from '../commands.ts'
import { asChainId, asEpoch, asStamp, asVersion, type FeedPosition, type Stamp } from '../ids.ts'
import { type AddedMessageField, readAddedField, writeAddedField } from './added-fields.ts'
import { readKeyField, writeKeyField } from './command-fields.ts'
import type { FieldReader } from './field-reader.ts'
import type { FieldWriter } from './field-writer.ts'

type Writable<Fields> = { -readonly [Name in keyof Fields]: Fields[Name] }

/** Encodes `ChangefeedCommand.mirror`. It is required: without it, a server would send the wrong changes. */
const MIRROR_REQUEST: AddedMessageField<MirrorRequest> = {
  tag: 0,
  isRequired: true,
  write(to, { id, round, returnsBelow }) {
    for (const count of [id, round, returnsBelow]) to.count(count)
  },
  read: (reader) => ({ id: reader.count(), round: reader.count(), returnsBelow: reader.count() }),
}

/** Encodes `ChangefeedPage.mirror`, in the page that answers a mirror's request. */
export const MIRROR_PAGE: AddedMessageField<MirrorPage> = {
  tag: 0,
  isRequired: false,
  write(to, { wallMs, delegation }) {
    to.millis(wallMs)
    to.flag(delegation !== undefined)
    if (delegation === undefined) return
    to.count(delegation.ms)
    to.list(delegation.dirty, writeKeyField)
  },
  read(reader) {
    const wallMs = reader.millis()
    if (!reader.flag()) return { wallMs }
    return { wallMs, delegation: { ms: reader.count(), dirty: reader.list(readKeyField) } }
  },
}

/** Encodes `ChangefeedPage.paceMs`. */
export const MIRROR_PACE: AddedMessageField<number> = {
  tag: 2,
  isRequired: false,
  write: (to, ms) => to.count(ms),
  read: (reader) => reader.count(),
}

/** Encodes `ChangefeedCommand.seen`. */
const SEEN_POSITIONS: AddedMessageField<readonly FeedPosition[]> = {
  tag: 1,
  isRequired: false,
  write: (to, seen) => to.list(seen, writeFeedPosition),
  read: (reader) => reader.list(readFeedPosition),
}

/** Encodes `ChangefeedCommand.withHistory`. It is required, and has no value. */
const WITH_HISTORY: AddedMessageField<true> = { tag: 2, isRequired: true, write() {}, read: () => true }

/** Encodes the `stamp` of a scan's page (`history.ts`). A mirror or a watch needs it to ask for changes. */
export const PAGE_STAMP: AddedMessageField<Stamp> = {
  tag: 0,
  isRequired: false,
  write: (to, stamp) => to.count(stamp),
  read: (reader) => asStamp(reader.count()),
}

/** Writes a command with its added fields. So no fixed field of the message may follow the command. */
export function writeChangefeedCommand(to: FieldWriter, command: ChangefeedCommand): void {
  to.key(command.prefix)
  to.flag(command.after !== null)
  if (command.after !== null) writeFeedPosition(to, command.after)
  to.count(command.limit)
  to.millis(command.waitMs)
  to.count(command.lastMove ?? 0)
  to.flag(command.withEvents === true)
  if (command.mirror !== undefined) writeAddedField(to, MIRROR_REQUEST, command.mirror)
  if (command.seen !== undefined) writeAddedField(to, SEEN_POSITIONS, command.seen)
  if (command.withHistory) writeAddedField(to, WITH_HISTORY, true)
}

export function readChangefeedCommand(reader: FieldReader): ChangefeedCommand {
  const prefix = reader.key()
  const after = reader.flag() ? readFeedPosition(reader) : null
  const limit = reader.count()
  const waitMs = reader.millis()
  const lastMove = reader.count()
  // This runs for every mirror after each write, so it uses assignments, which are much faster than spreads.
  const command: Writable<ChangefeedCommand> = { type: 'changes', prefix, after, limit, waitMs, lastMove }
  if (reader.flag()) command.withEvents = true
  const mirror = readAddedField(reader, MIRROR_REQUEST)
  if (mirror !== undefined) command.mirror = mirror
  const seen = readAddedField(reader, SEEN_POSITIONS)
  if (seen !== undefined) command.seen = seen
  if (readAddedField(reader, WITH_HISTORY)) command.withHistory = true
  return command
}

/** Writes the fields that every page has. `client-codec.ts` writes the optional ones after them. */
export function writeChangefeedPage(to: FieldWriter, { next, changes }: ChangefeedPage): void {
  writeFeedPosition(to, next)
  to.list(changes, writeChange)
}

export function readChangefeedPage(reader: FieldReader): ChangefeedPage {
  const next = readFeedPosition(reader)
  return { type: 'changes', next, changes: reader.list(readChange) }
}

export function writeChangefeedSlotMove(to: FieldWriter, { chain, upTo }: ChangefeedSlotMove): void {
  to.name(chain)
  to.flag(upTo !== null)
  if (upTo !== null) to.count(upTo)
}

export const readChangefeedSlotMove = (reader: FieldReader): ChangefeedSlotMove => ({
  chain: asChainId(reader.name()),
  upTo: reader.flag() ? asVersion(reader.count()) : null,
})

function writeChange(to: FieldWriter, change: ChangeRecord): void {
  to.key(change.key)
  to.count(change.epoch)
  to.count(change.seq)
  to.bytesOrNull(change.value)
  to.millis(change.expiresAtWallMs)
}

const readChange = (reader: FieldReader): ChangeRecord => ({
  key: reader.key(),
  epoch: asEpoch(reader.count()),
  seq: asVersion(reader.count()),
  value: reader.bytesOrNull(),
  expiresAtWallMs: reader.millis(),
})

function writeFeedPosition(to: FieldWriter, { stamp, version }: FeedPosition): void {
  to.count(stamp)
  to.count(version)
}

function readFeedPosition(reader: FieldReader): FeedPosition {
  return { stamp: asStamp(reader.count()), version: asVersion(reader.count()) }
}
