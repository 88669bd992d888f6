/**
 * Lets later releases add fields to a message. The original fields are fixed, and follow one another without
 * tags. An added field comes after them, with a tag and a length, so that an older reader can skip it:
 *
 *     message | 0xff, tag, length, value | 0xff, tag, length, value | next message
 *
 * No message begins with the byte 0xff. So a message without added fields needs no extra byte, and costs its
 * reader only one comparison.
 */

import { CodecError, type FieldReader } from './field-reader.ts'
import { FieldWriter } from './field-writer.ts'

/** A field that was added to a message after a release. */
export interface AddedMessageField<Value> {
  /**
   * The number that identifies the field, from 0 to 127. It must be greater than the tags of all fields that
   * were added to this message earlier.
   */
  readonly tag: number
  /**
   * If false, a reader that does not know the field skips it, so the message must mean the same without it.
   * If true, such a reader refuses the message. So send a required field only to peers whose protocol version
   * has that field.
   */
  readonly isRequired: boolean
  write(to: FieldWriter, value: Value): void
  read(reader: FieldReader): Value
}

const MARK = 0xff
/** This bit is set in a field's tag byte if readers must not skip the field. */
const REQUIRED_BIT = 0x80
const TAG_MAX = 0x7f

/**
 * A second writer, for the value of an added field. The shared writer cannot be used, because it is in the
 * middle of the message at that time.
 */
const valueWriter = new FieldWriter()

/** Writes a field after the fixed fields of its message. Write several in the order of their tags. */
export function writeAddedField<Value>(to: FieldWriter, field: AddedMessageField<Value>, value: Value): void {
  valueWriter.begin()
  field.write(valueWriter, value)
  to.byte(MARK)
  to.byte(field.isRequired ? field.tag | REQUIRED_BIT : field.tag)
  to.bytes(valueWriter.end())
  to.items += valueWriter.items
}

/**
 * Reads a field after the fixed fields of its message.
 * @returns undefined if the sender has left the field out.
 */
export function readAddedField<Value>(
  reader: FieldReader,
  field: AddedMessageField<Value>,
): Value | undefined {
  skipUpTo(reader, field.tag - 1)
  if (nextTag(reader) !== field.tag) return undefined
  reader.skip(2) // the mark and the tag
  const length = reader.count()
  const end = reader.at + length
  const value = field.read(reader)
  if (reader.at !== end) throw new CodecError(`added field ${field.tag} has a wrong length`)
  return value
}

/**
 * Skips the added fields that this build does not know. Call it after each message.
 *
 * @throws {CodecError} one of them is required.
 */
export function skipUnknownFields(reader: FieldReader): void {
  if (hasAddedField(reader)) skipUpTo(reader, TAG_MAX)
}

export const hasAddedField = (reader: FieldReader): boolean => reader.peek(0) === MARK

/** Skips the added fields whose tags are at most `tagMax`. */
function skipUpTo(reader: FieldReader, tagMax: number): void {
  let previousTag = -1
  for (let tag = nextTag(reader); tag !== null && tag <= tagMax; tag = nextTag(reader)) {
    // Tags must increase. This also limits how many fields one message can make us skip.
    if (tag <= previousTag) throw new CodecError(`added field ${tag} comes after field ${previousTag}`)
    reader.skip(1) // the mark
    if ((reader.byte() & REQUIRED_BIT) !== 0)
      throw new CodecError(`required field ${tag} is unknown: the sender runs a newer release`)
    reader.skip(reader.count())
    previousTag = tag
  }
}

const nextTag = (reader: FieldReader): number | null =>
  hasAddedField(reader) ? reader.peek(1) & TAG_MAX : null
