/** Encodes the changefeed's command and its pages. */
import type { ChangefeedSlotMove, ChangeRecord, ChangesCommand, ChangesResult } from '../commands.ts'
import { asChainId, asSeq } from '../ids.ts'
import { readPosition, writePositions } from './command-fields.ts'
import type { FieldWriter } from './field-writer.ts'
import type { FieldReader } from './fields.ts'

export function writeChangesCommand(to: FieldWriter, command: ChangesCommand): void {
  to.key(command.prefix)
  to.flag(command.after !== null)
  if (command.after !== null) writePositions(to, command.after)
  to.count(command.limit)
  to.millis(command.waitMs)
  to.count(command.lastMove ?? 0)
}

export function readChangesCommand(reader: FieldReader): ChangesCommand {
  const prefix = reader.key()
  const after = reader.flag() ? readPosition(reader) : null
  const [limit, waitMs, lastMove] = [reader.count(), reader.millis(), reader.count()]
  return { type: 'changes', prefix, after, limit, waitMs, lastMove }
}

export function writeChangesResult(to: FieldWriter, { next, changes }: ChangesResult): void {
  writePositions(to, next)
  to.list(changes, writeChange)
}

export function readChangesResult(reader: FieldReader): ChangesResult {
  const next = readPosition(reader)
  return { type: 'changes', next, changes: reader.list(readChange) }
}

export function writeFeedMove(to: FieldWriter, { chain, upTo }: ChangefeedSlotMove): void {
  to.name(chain)
  to.flag(upTo !== null)
  if (upTo !== null) to.count(upTo)
}

export const readFeedMove = (reader: FieldReader): ChangefeedSlotMove => ({
  chain: asChainId(reader.name()),
  upTo: reader.flag() ? asSeq(reader.count()) : null,
})

function writeChange(to: FieldWriter, change: ChangeRecord): void {
  to.key(change.key)
  writePositions(to, change)
  to.bytesOrNull(change.value)
  to.millis(change.expiresAtWallMs)
}

const readChange = (reader: FieldReader): ChangeRecord => ({
  key: reader.key(),
  ...readPosition(reader),
  value: reader.bytesOrNull(),
  expiresAtWallMs: reader.millis(),
})
