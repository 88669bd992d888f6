/**
 * The *record* that the head adds to an entry which writes keys of the prefixes in the setting `history`: when,
 * by whom, and what the entry replaces (docs/internals/extensions.md). It exists only in the log.
 */
import { CodecError, FieldReader } from './codec/field-reader.ts'
import { FieldWriter } from './codec/field-writer.ts'
import { reservedKey } from './collections.ts'
import { asMillis, type Key, type Millis } from './ids.ts'

/** What a key held before a write. A damaged value, or one that does not fit, is `not-recorded`. */
export type ReplacedValue =
  | { readonly type: 'absent' | 'collection' | 'not-recorded' }
  | { readonly type: 'value'; readonly value: Uint8Array; readonly expiresAtWallMs: Millis }

export interface HistoryRecord {
  /** The head's wall clock. */
  readonly atWallMs: Millis
  /** The name of the user, or `STORE_AS_AUTHOR`. */
  readonly author: string
  /** Set if the record is a *mark*: the prefixes that the head records from this entry on. Otherwise null. */
  readonly prefixes: readonly Key[] | null
  /** One item for each write of the entry, or none at all. It is null for a key that is not recorded. */
  readonly replaced: readonly (ReplacedValue | null)[]
}

/** The author of the head's own writes, such as the deletion of an expired key. No user has this name. */
export const STORE_AS_AUTHOR = ''

/**
 * The key of the change in which the changefeed reports a record. No store has this key. That record's
 * `replaced` has one item for each of the entry's changes that follow it in the page.
 */
export const HISTORY_CHANGE_KEY = reservedKey('history')

/**
 * The changefeed reports with this record that the head has raised its versions, as it does after a loss of
 * writes. No log has it, and every other record that is reported is a mark or has an item.
 */
export const VERSIONS_RAISED_RECORD: HistoryRecord = {
  atWallMs: asMillis(0),
  author: STORE_AS_AUTHOR,
  prefixes: null,
  replaced: [],
}

/** The kinds of item in `replaced`. A kind is sent as its index in this list. */
const KINDS = [null, 'absent', 'value', 'collection', 'not-recorded'] as const

const writer = new FieldWriter()

export function encodeHistoryRecord({ atWallMs, author, prefixes, replaced }: HistoryRecord): Uint8Array {
  writer.begin()
  writer.millis(atWallMs)
  writer.text(author)
  writer.flag(prefixes !== null)
  if (prefixes !== null) writer.list(prefixes, (to, prefix) => to.key(prefix))
  writer.list(replaced, (to, old) => {
    to.byte(KINDS.indexOf(old?.type ?? null))
    if (old?.type !== 'value') return
    to.bytes(old.value)
    to.millis(old.expiresAtWallMs)
  })
  return writer.end()
}

/** @throws {CodecError} the bytes were not made by `encodeHistoryRecord`. */
export function decodeHistoryRecord(bytes: Uint8Array): HistoryRecord {
  const reader = new FieldReader(bytes)
  return {
    atWallMs: reader.millis(),
    author: reader.text(),
    prefixes: reader.flag() ? reader.list(() => reader.key()) : null,
    replaced: reader.list(readReplacedValue),
  }
}

function readReplacedValue(reader: FieldReader): ReplacedValue | null {
  const type = KINDS[reader.byte()]
  if (type === undefined) throw new CodecError('a history record has an unknown kind of value')
  if (type === 'value') return { type, value: reader.bytes(), expiresAtWallMs: reader.millis() }
  return type === null ? null : { type }
}
