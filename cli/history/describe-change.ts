/** Turns a change and its record into text and JSON. */
import { isCollectionRoot } from '../../protocol/collections.ts'
import { escapeLine } from '../../protocol/escape-text.ts'
import { type ChainId, type Key, NEVER_EXPIRES } from '../../protocol/ids.ts'
import { type ReplacedValue, STORE_AS_AUTHOR } from '../../protocol/key-history.ts'
import { bytesToJsonField } from '../../runtime/json-records.ts'
import { escapeToOneLine } from '../output/bytes-as-text.ts'
import { formatTime } from './coverage.ts'
import type { KeyChange } from './log-reader.ts'

export const bytesOfKey = (key: Key): Buffer => Buffer.from(key, 'latin1')

/** Returns what a key holds after a change, in the form of what it held before. */
export function valueAfter({ value, expiresAtWallMs }: KeyChange): ReplacedValue {
  if (value === null) return { type: 'absent' }
  return isCollectionRoot(value) ? { type: 'collection' } : { type: 'value', value, expiresAtWallMs }
}

export const describeAuthor = (author: string): string =>
  author === STORE_AS_AUTHOR ? '(the store)' : escapeLine(author)

export function describeValue(held: ReplacedValue): string {
  if (held.type !== 'value') return `(${held.type.replace('-', ' ')})`
  const expiry =
    held.expiresAtWallMs === NEVER_EXPIRES ? '' : ` (expires ${formatTime(held.expiresAtWallMs)})`
  return escapeToOneLine(held.value) + expiry
}

/** Returns time, user, key, old value and new value, separated by tabs. */
export function changeToLine(change: KeyChange): string {
  const { record, key } = change
  return [
    record === null ? '(unknown)' : formatTime(record.atWallMs),
    record === null ? '(unknown)' : describeAuthor(record.author),
    escapeToOneLine(bytesOfKey(key)),
    describeValue(record?.replaced ?? { type: 'not-recorded' }),
    describeValue(valueAfter(change)),
  ].join('\t')
}

export function changeToJson(chain: ChainId, change: KeyChange): Record<string, unknown> {
  const { record, key, seq } = change
  return {
    chain,
    seq,
    time: record && formatTime(record.atWallMs),
    user: record?.author || null,
    ...bytesToJsonField('key', bytesOfKey(key)),
    old: valueToJson(record?.replaced ?? { type: 'not-recorded' }),
    new: valueToJson(valueAfter(change)),
  }
}

function valueToJson(held: ReplacedValue): Record<string, unknown> {
  if (held.type !== 'value') return { type: held.type }
  const { type, value, expiresAtWallMs } = held
  const expiry = expiresAtWallMs === NEVER_EXPIRES ? {} : { expiresAt: formatTime(expiresAtWallMs) }
  return { type, ...bytesToJsonField('value', value), ...expiry }
}
