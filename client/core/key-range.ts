import { asKey, type Key } from '../../protocol/ids.ts'

/** A range of keys in byte order, as scans and mirrors select it. A key has one character for each byte. */
export interface KeyRange {
  /** The least key of the range. */
  readonly start: string
  /** The range has only keys before this one. */
  readonly end: string
}

/** This character is greater than every byte. */
const BEYOND = '\u0100'
export const ALL_KEYS: KeyRange = { start: '', end: BEYOND }

/** Returns the range of the keys that are within all the given bounds. */
export function rangeWithin(bounds: {
  readonly prefix: string
  readonly after: string | null
  readonly start: string | null
  readonly end: string | null
}): KeyRange {
  const { prefix, after } = bounds
  let start = after === null ? '' : `${after}\0`
  for (const other of [prefix, bounds.start ?? '']) if (other > start) start = other
  const end = prefix + BEYOND
  return { start, end: bounds.end !== null && bounds.end < end ? bounds.end : end }
}

/** Returns the longest prefix of both bounds. All keys of the range begin with it. */
export function commonPrefixOf({ start, end }: KeyRange): Key {
  let length = 0
  while (length < start.length && start[length] === end[length]) length++
  return asKey(start.slice(0, length))
}
