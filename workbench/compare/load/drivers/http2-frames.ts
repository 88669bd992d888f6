/**
 * A minimal HTTP/2 (RFC 9113), for a gRPC client that always sends the same headers and never reads response
 * headers.
 */
import type { ByteQueue } from './byte-queue.ts'

export const HTTP2_FRAME_TYPES = {
  data: 0,
  headers: 1,
  resetStream: 3,
  settings: 4,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
} as const

export const HTTP2_FRAME_FLAGS = { none: 0, endStream: 1, ack: 1, endHeaders: 4 } as const
export const HTTP2_SETTING_IDS = { enablePush: 2, initialWindow: 4, maxFrame: 5 } as const

/** The stream id of a frame that concerns the whole connection. */
export const HTTP2_CONNECTION_STREAM_ID = 0
export const HTTP2_FRAME_HEADER_BYTES = 9
/** HTTP/2's default sizes, which apply until the two sides have agreed on other values. */
export const HTTP2_MAX_FRAME_BYTES_DEFAULT = 16_384
export const HTTP2_WINDOW_BYTES_DEFAULT = 65_535
/** The largest flow-control window that HTTP/2 allows. */
const WINDOW_BYTES_MAX = 0x7fff_ffff

/**
 * Writes the opening of an HTTP/2 connection: the preface, SETTINGS and a window update. It makes the
 * flow-control windows very large, so that they never delay the small replies.
 */
export function writeConnectionPreface(out: ByteQueue): void {
  out.text('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
  const settings = Buffer.concat([
    encodeSetting(HTTP2_SETTING_IDS.enablePush, 0),
    encodeSetting(HTTP2_SETTING_IDS.initialWindow, WINDOW_BYTES_MAX),
  ])
  writeHttp2Frame(
    out,
    HTTP2_FRAME_TYPES.settings,
    HTTP2_FRAME_FLAGS.none,
    HTTP2_CONNECTION_STREAM_ID,
    settings,
  )
  writeWindowUpdate(out, WINDOW_BYTES_MAX - HTTP2_WINDOW_BYTES_DEFAULT)
}

const encodeSetting = (id: number, value: number): Uint8Array =>
  Uint8Array.of(id >>> 8, id, ...encodeUint32BigEndian(value))

export function writeHttp2Frame(
  out: ByteQueue,
  type: number,
  flags: number,
  streamId: number,
  payload: Uint8Array,
): void {
  out.int32((payload.length << 8) | type) // three bytes of length, and one of type
  out.byte(flags)
  out.int32(streamId)
  out.put(payload)
}

/** Enlarges the flow-control window of the whole connection by `bytes`. */
export const writeWindowUpdate = (out: ByteQueue, bytes: number): void =>
  writeHttp2Frame(
    out,
    HTTP2_FRAME_TYPES.windowUpdate,
    HTTP2_FRAME_FLAGS.none,
    HTTP2_CONNECTION_STREAM_ID,
    encodeUint32BigEndian(bytes),
  )

export const encodeUint32BigEndian = (value: number): Uint8Array =>
  Uint8Array.of(value >>> 24, value >>> 16, value >>> 8, value)

/**
 * Encodes the HTTP/2 headers of one gRPC method. They are encoded as "literals without indexing" (RFC 7541
 * §6.2.2), which leave the header compression table unchanged. So every request can reuse the same bytes.
 */
export function encodeGrpcHeaders(path: string, authority: string): Uint8Array {
  return Buffer.concat([
    Buffer.from([0x83, 0x86]), // :method POST and :scheme http, from the static table
    Buffer.from([0x04]), // :path
    literal(path),
    Buffer.from([0x01]), // :authority
    literal(authority),
    Buffer.from([0x0f, 0x10]), // content-type, entry 31 of the static table
    literal('application/grpc'),
    Buffer.from([0x00]), // a header whose name is not in the static table
    literal('te'),
    literal('trailers'),
  ])
}

/** The longest string whose length fits into one byte (RFC 7541 §5.1). */
const LITERAL_BYTES_MAX = 126

function literal(text: string): Buffer {
  if (text.length > LITERAL_BYTES_MAX) throw new Error(`header of ${text.length} bytes: ${text}`)
  return Buffer.concat([Buffer.from([text.length]), Buffer.from(text, 'latin1')])
}
