/** Writes values of messages, entries and znodes as short texts. */
import { SLOT_HANDOVER_KEY, SLOT_MOVE_STATE_KEY } from '../../../../chain/extensions/slots/slot-records.ts'
import type { Entry } from '../../../../protocol/entry.ts'

/** The most characters that are shown of one value, of a list or an object, and of an operation's answer. */
const LENGTH_MAX = 60
const LIST_LENGTH_MAX = 200
export const ANSWER_LENGTH_MAX = 120
const UTF8_BYTES_PER_CHARACTER_MAX = 4
const RESERVED_KEY_LABELS = new Map([
  [SLOT_HANDOVER_KEY, 'slots given up'],
  [SLOT_MOVE_STATE_KEY, 'progress of a move'],
])
const decoder = new TextDecoder()

export const bytesToDisplayText = (bytes: Uint8Array | null): string | null =>
  bytes === null
    ? null
    : truncateForDisplay(decoder.decode(bytes.subarray(0, UTF8_BYTES_PER_CHARACTER_MAX * LENGTH_MAX)))

export const truncateForDisplay = (text: string, max = LENGTH_MAX): string =>
  text.length <= max ? text : `${text.slice(0, max - 1)}…`

/** Says what an entry does, such as `x=5, delete y` or `open session`. */
export function describeChainLogEntry({ writes, sessions }: Entry): string {
  const words = writes.map(
    ({ key, value }) =>
      RESERVED_KEY_LABELS.get(key) ??
      (value === null ? `delete ${key}` : `${key}=${bytesToDisplayText(value)}`),
  )
  if (sessions?.opens === true) words.push('open session')
  if ((sessions?.expired?.length ?? 0) > 0) words.push('sessions expire')
  return truncateForDisplay(words.length === 0 ? 'nothing' : words.join(', '))
}

/** Writes any value in one line, and shortens it if it is long. A bigint is written in hexadecimal. */
export function formatOnOneLine(value: unknown): string {
  if (value === null || value === undefined) return 'none'
  if (value instanceof Uint8Array) return bytesToDisplayText(value) ?? ''
  if (typeof value === 'bigint') return value.toString(16)
  if (Array.isArray(value))
    return value.length === 0
      ? 'none'
      : truncateForDisplay(value.map(formatOnOneLine).join(', '), LIST_LENGTH_MAX)
  if (typeof value !== 'object') return truncateForDisplay(String(value))
  return truncateForDisplay(
    Object.entries(value)
      .map(([name, inner]) => `${name} ${formatOnOneLine(inner)}`)
      .join(', '),
    LIST_LENGTH_MAX,
  )
}
