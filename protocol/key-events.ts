/**
 * The keyspace events of a log entry, such as Redis's `lpush`. The writes of an entry do not show which
 * commands made them. So the head records the events, and the changefeed passes them to the Redis listeners.
 */

import { FieldReader } from './codec/field-reader.ts'
import { FieldWriter } from './codec/field-writer.ts'
import { reservedKey } from './collections.ts'
import type { Key } from './ids.ts'

export interface KeyEvent {
  readonly key: Key
  readonly name: string
}

/** The key of the change in which the changefeed reports an entry's encoded events. No store has this key. */
export const KEY_EVENTS_CHANGE_KEY = reservedKey('events')

/** Written instead of a key's number if the key itself follows. */
const NEW_KEY = 0

const writer = new FieldWriter()

/**
 * Encodes events. Each key is written once, because a script may change one long key thousands of times. An
 * event has the number of an earlier key, counted from 1, or else `NEW_KEY` and its key.
 */
export function encodeKeyEvents(events: readonly KeyEvent[]): Uint8Array {
  // A single event repeats no key, so it needs no map.
  const keyNumbers = events.length > 1 ? new Map<Key, number>() : null
  writer.begin()
  for (const { key, name } of events) {
    const number = keyNumbers?.get(key) ?? NEW_KEY
    writer.name(name)
    writer.count(number)
    if (number !== NEW_KEY) continue
    writer.key(key)
    keyNumbers?.set(key, keyNumbers.size + 1)
  }
  return writer.end()
}

/** @throws {CodecError} the bytes were not made by `encodeKeyEvents`. */
export function decodeKeyEvents(bytes: Uint8Array): KeyEvent[] {
  const reader = new FieldReader(bytes)
  const keys: Key[] = []
  const events: KeyEvent[] = []
  while (!reader.done) {
    const name = reader.name()
    let key = keys[reader.count() - 1] // undefined for `NEW_KEY`
    if (key === undefined) {
      key = reader.key()
      keys.push(key)
    }
    events.push({ key, name })
  }
  return events
}
