/**
 * Checks the structure of a msgpack payload before it is unpacked. The unpacker allocates as many items as a
 * header claims, and recurses into nested arrays. Without this check, an untrusted payload could exhaust the
 * memory or the stack.
 */
import { FrameError } from '../../protocol/frame.ts'
import { PAYLOAD_LIST_ITEMS_MAX } from '../../protocol/limits.ts'

/**
 * Maximum nesting of arrays. A snapshot chunk needs all five levels: the payload, the message, its
 * membership, the list of members, and one member.
 */
const DEPTH_MAX = 5

/**
 * How many bytes follow the first byte of a msgpack value that is not an array. Either the number is fixed
 * (`bytes`), or a length prefix of `lengthBytes` bytes gives it.
 */
type ScalarSize = { readonly bytes: number } | { readonly lengthBytes: number }

/**
 * The msgpack types that coordinators send, by first byte: numbers, strings, bytes, booleans and null. Maps
 * and extensions are not allowed. `bytesToSkip` handles fixint and fixstr, which have a range of first bytes.
 */
const SCALAR_SIZES: ReadonlyMap<number, ScalarSize> = new Map<number, ScalarSize>([
  [0xc0, { bytes: 0 }], // nil
  [0xc2, { bytes: 0 }], // false
  [0xc3, { bytes: 0 }], // true
  [0xc4, { lengthBytes: 1 }], // bin 8
  [0xc5, { lengthBytes: 2 }], // bin 16
  [0xc6, { lengthBytes: 4 }], // bin 32
  [0xca, { bytes: 4 }], // float 32
  [0xcb, { bytes: 8 }], // float 64
  [0xcc, { bytes: 1 }], // uint 8
  [0xcd, { bytes: 2 }], // uint 16
  [0xce, { bytes: 4 }], // uint 32
  [0xcf, { bytes: 8 }], // uint 64
  [0xd0, { bytes: 1 }], // int 8
  [0xd1, { bytes: 2 }], // int 16
  [0xd2, { bytes: 4 }], // int 32
  [0xd3, { bytes: 8 }], // int 64
  [0xd9, { lengthBytes: 1 }], // str 8
  [0xda, { lengthBytes: 2 }], // str 16
  [0xdb, { lengthBytes: 4 }], // str 32
])

/**
 * @throws {FrameError} if the payload is not exactly one msgpack value of the allowed types, if an array has
 * fewer items than its header claims, or if the arrays have too many items or are nested too deeply.
 */
export function checkMsgpackShape(payload: Uint8Array): void {
  const view = new DataView(payload.buffer, payload.byteOffset, payload.byteLength)
  /** Number of items still to come, for each open array. */
  const remainingItems: number[] = []
  let totalItems = 0
  let offset = 0
  const readUint = (bytes: number): number => {
    if (offset + bytes > payload.length) throw truncatedPayloadError()
    const value = uintAt(view, offset, bytes)
    offset += bytes
    return value
  }

  do {
    if (remainingItems.length > 0)
      remainingItems[remainingItems.length - 1] = (remainingItems.at(-1) ?? 0) - 1
    const typeByte = readUint(1)
    const count = readArrayLength(typeByte, readUint)
    if (count === null) {
      // These are two statements, because `bytesToSkip` itself advances `offset` past a length prefix.
      const bytes = bytesToSkip(typeByte, readUint)
      offset += bytes
    } else {
      totalItems += count
      // Each item takes at least one byte.
      if (count > payload.length - offset || totalItems > PAYLOAD_LIST_ITEMS_MAX)
        throw new FrameError('an array is too long')
      remainingItems.push(count)
      if (remainingItems.length > DEPTH_MAX) throw new FrameError('arrays are nested too deeply')
    }
    if (offset > payload.length) throw truncatedPayloadError()
    while (remainingItems.at(-1) === 0) remainingItems.pop()
  } while (remainingItems.length > 0)
  if (offset !== payload.length) throw new FrameError('a payload has bytes after its end')
}

function uintAt(view: DataView, offset: number, bytes: number): number {
  if (bytes === 1) return view.getUint8(offset)
  return bytes === 2 ? view.getUint16(offset) : view.getUint32(offset)
}

/** Reads the length of an array. Returns null if the value is not an array. */
function readArrayLength(typeByte: number, readUint: (bytes: number) => number): number | null {
  if (typeByte >= 0x90 && typeByte <= 0x9f) return typeByte & 0x0f // fixarray
  if (typeByte === 0xdc) return readUint(2) // array 16
  return typeByte === 0xdd ? readUint(4) : null // array 32
}

/** Reads the length prefix of a value, if it has one, and returns how many bytes of the value are left. */
function bytesToSkip(typeByte: number, readUint: (bytes: number) => number): number {
  if (typeByte <= 0x7f || typeByte >= 0xe0) return 0 // positive or negative fixint
  if (typeByte >= 0xa0 && typeByte <= 0xbf) return typeByte & 0x1f // fixstr
  const size = SCALAR_SIZES.get(typeByte)
  if (size === undefined) throw new FrameError(`unexpected value of kind 0x${typeByte.toString(16)}`)
  return 'bytes' in size ? size.bytes : readUint(size.lengthBytes)
}

const truncatedPayloadError = () => new FrameError('a payload is cut short')
