/**
 * Checks the structure of a msgpack payload before it is unpacked. The unpacker allocates as many items as a
 * header claims, and recurses into nested arrays. Without this check, an untrusted payload could exhaust the
 * memory or the stack.
 */
import { FrameError } from '../../protocol/frame.ts'
import { PAYLOAD_LIST_ITEMS_MAX } from '../../protocol/limits.ts'

/**
 * Maximum nesting of arrays. Our payloads need four levels (messages, fields, entries and their parts), and
 * we allow one more.
 */
const DEPTH_MAX = 5

/**
 * How many bytes follow the first byte of a msgpack value that is not an array. Either the number is fixed
 * (`bytes`), or a length prefix of `lengthBytes` bytes gives it.
 */
type Rest = { readonly bytes: number } | { readonly lengthBytes: number }

const NONE: Rest = { bytes: 0 }
/**
 * The msgpack types that coordinators send, by first byte: numbers, strings, bytes, booleans and null. Maps
 * and extensions are not allowed.
 */
const PLAIN: ReadonlyMap<number, Rest> = new Map<number, Rest>([
  ...[0xc0, 0xc2, 0xc3].map((byte): [number, Rest] => [byte, NONE]),
  ...[1, 2, 4].map((lengthBytes, i): [number, Rest] => [0xc4 + i, { lengthBytes }]),
  ...[4, 8].map((bytes, i): [number, Rest] => [0xca + i, { bytes }]),
  ...[1, 2, 4, 8, 1, 2, 4, 8].map((bytes, i): [number, Rest] => [0xcc + i, { bytes }]),
  ...[1, 2, 4].map((lengthBytes, i): [number, Rest] => [0xd9 + i, { lengthBytes }]),
])

/**
 * @throws {FrameError} if the payload is not exactly one msgpack value of the allowed types, or if an array
 * has fewer items than its header claims.
 */
export function checkMsgpackShape(payload: Uint8Array): void {
  const view = new DataView(payload.buffer, payload.byteOffset, payload.byteLength)
  /** Number of items still to come, for each open array. */
  const open: number[] = []
  let items = 0
  let at = 0
  const lengthAt = (bytes: number): number => {
    if (at + bytes > payload.length) throw cut()
    const length = bytes === 1 ? view.getUint8(at) : bytes === 2 ? view.getUint16(at) : view.getUint32(at)
    at += bytes
    return length
  }
  do {
    if (open.length > 0) open[open.length - 1] = (open.at(-1) ?? 0) - 1
    const first = lengthAt(1)
    const count = arrayLength(first, lengthAt)
    if (count === null) {
      const bytes = bytesToSkip(first, lengthAt) // also advances `at` past a length prefix
      at += bytes
    } else {
      items += count
      if (count > payload.length - at || items > PAYLOAD_LIST_ITEMS_MAX)
        throw new FrameError('an array is too long')
      if (open.push(count) > DEPTH_MAX) throw new FrameError('arrays are nested too deeply')
    }
    if (at > payload.length) throw cut()
    while (open.at(-1) === 0) open.pop()
  } while (open.length > 0)
  if (at !== payload.length) throw new FrameError('a payload has bytes after its end')
}

/** Returns the length of an array, or null if the value is not an array. */
function arrayLength(first: number, lengthAt: (bytes: number) => number): number | null {
  if (first >= 0x90 && first <= 0x9f) return first & 0x0f
  if (first === 0xdc) return lengthAt(2)
  return first === 0xdd ? lengthAt(4) : null
}

function bytesToSkip(first: number, lengthAt: (bytes: number) => number): number {
  if (first <= 0x7f || first >= 0xe0) return 0
  if (first >= 0xa0 && first <= 0xbf) return first & 0x1f
  const rest = PLAIN.get(first)
  if (rest === undefined) throw new FrameError(`unexpected value of kind 0x${first.toString(16)}`)
  return 'bytes' in rest ? rest.bytes : lengthAt(rest.lengthBytes)
}

const cut = () => new FrameError('a payload is cut short')
