/**
 * Frames of the tcp transport: a length (u32, big-endian), then the payload. The first frame in each
 * direction of a connection is a hello. If both hellos ask for authentication, SCRAM frames follow
 * (scram.ts). This file knows nothing about sockets or what a payload means.
 */
import type { ProtocolVersionRange } from './versions.ts'

export const FRAME_HEADER_BYTES = 4
/**
 * The letters `LIVE`, which are sent instead of a frame's length, without a payload. They only show that the
 * connection works.
 */
export const SIGN_OF_LIFE = Uint8Array.of(0x4c, 0x49, 0x56, 0x45)
const SIGN_OF_LIFE_AS_U32 = readU32(SIGN_OF_LIFE, 0)
/**
 * If a frame announces a payload of at most this size, the whole buffer is allocated immediately. For a
 * longer payload, the buffer grows as the bytes arrive.
 */
const PREALLOCATED_BYTES_MAX = 1024 * 1024
const NO_LENGTH = -1

/** The peer does not speak our protocol, or not our version of it. The connection is closed. */
export class FrameError extends Error {
  override readonly name = 'FrameError'
}

/** Writes the length that precedes a payload of `payloadBytes` bytes. */
export function writeFrameHeader(target: Uint8Array, at: number, payloadBytes: number): void {
  writeU32(target, at, payloadBytes)
}

export function encodeFrame(payload: Uint8Array): Uint8Array {
  const frame = new Uint8Array(FRAME_HEADER_BYTES + payload.length)
  writeFrameHeader(frame, 0, payload.length)
  frame.set(payload, FRAME_HEADER_BYTES)
  return frame
}

/** Lends the buffers in which a `FrameSplitter` joins the pieces of a payload. */
export interface FrameBufferPool {
  /** Returns a buffer of at least this size, with any content. Nobody else gets it until it is released. */
  take(bytes: number): Uint8Array
  release(buffer: Uint8Array): void
}

/**
 * Splits a stream of bytes into payloads. A payload that lies within one chunk is returned as a view of that
 * chunk. Any other payload is copied into a buffer that doubles as needed. So the work stays linear, and a
 * wrong length cannot cause a huge allocation.
 *
 * @example
 * splitter.push(chunk)
 * for (let payload = splitter.next(); payload !== null; payload = splitter.next()) handle(payload)
 */
export class FrameSplitter {
  /**
   * Longest payload that is accepted. The owner may change it between payloads, for example to allow only
   * short ones until the handshake is complete.
   */
  frameBytesMax: number
  #chunk: Uint8Array = new Uint8Array(0)
  #at = 0
  readonly #header = new Uint8Array(FRAME_HEADER_BYTES)
  #headerFilled = 0
  /** Length of the payload that is being received, or `NO_LENGTH` while its header is incomplete. */
  #length = NO_LENGTH
  #partial: Uint8Array | null = null
  #partialFilled = 0
  readonly #pool: FrameBufferPool | null
  /** The pool's buffer that holds the payload which `next` has just returned. */
  #lent: Uint8Array | null = null

  /** @param pool - if it is given, a payload is valid only until the following call of `next`. */
  constructor(frameBytesMax: number, pool: FrameBufferPool | null = null) {
    this.#pool = pool
    this.frameBytesMax = frameBytesMax
  }

  /** Whether an incomplete frame is buffered. Valid only after `next` has returned null. */
  get hasPartialFrame(): boolean {
    return this.#length !== NO_LENGTH || this.#headerFilled > 0
  }

  /** The size of the buffer that is kept for the payload that is being received. */
  get partialBytes(): number {
    return this.#partial?.length ?? 0
  }

  /**
   * Adds bytes. Call `next` until it returns null before the next push. After that, the splitter no longer
   * needs the chunk, but the returned payloads may still be views of it.
   */
  push(chunk: Uint8Array): void {
    this.#chunk = chunk
    this.#at = 0
  }

  /**
   * @returns the next whole payload, or null if more bytes are needed.
   * @throws {FrameError} a length is above `frameBytesMax`. The stream is then unusable, because the next
   * frame cannot be found.
   */
  next(): Uint8Array | null {
    if (this.#lent !== null) {
      this.#pool?.release(this.#lent)
      this.#lent = null
    }
    if (this.#length === NO_LENGTH && !this.#readHeader()) return null
    const length = this.#length
    const available = this.#chunk.length - this.#at
    if (this.#partial === null && available >= length) {
      const payload = this.#chunk.subarray(this.#at, this.#at + length)
      this.#at += length
      this.#length = NO_LENGTH
      return payload
    }
    return this.#readPiece(length, available)
  }

  #readHeader(): boolean {
    const header = this.#header
    while (this.#headerFilled < FRAME_HEADER_BYTES) {
      const byte = this.#chunk[this.#at]
      if (byte === undefined) return false
      header[this.#headerFilled++] = byte
      this.#at++
      if (this.#headerFilled === FRAME_HEADER_BYTES && readU32(header, 0) === SIGN_OF_LIFE_AS_U32)
        this.#headerFilled = 0 // a sign of life has no payload, so the next header follows
    }
    this.#headerFilled = 0
    const length = readU32(header, 0)
    if (length > this.frameBytesMax) {
      throw new FrameError(`frame of ${length} bytes; at most ${this.frameBytesMax} are allowed here`)
    }
    this.#length = length
    return true
  }

  #readPiece(length: number, available: number): Uint8Array | null {
    const pieceBytes = Math.min(available, length - this.#partialFilled)
    const partial = this.#roomFor(this.#partialFilled + pieceBytes, length)
    partial.set(this.#chunk.subarray(this.#at, this.#at + pieceBytes), this.#partialFilled)
    this.#partialFilled += pieceBytes
    this.#at += pieceBytes
    if (this.#partialFilled < length) return null
    this.#partial = null
    this.#partialFilled = 0
    this.#length = NO_LENGTH
    if (this.#pool === null) return partial
    this.#lent = partial
    return partial.subarray(0, length)
  }

  /** Returns `#partial`, grown to at least `bytes`. `length` is the size of the whole payload. */
  #roomFor(bytes: number, length: number): Uint8Array {
    const old = this.#partial
    if (old !== null && old.length >= bytes) return old
    const size = Math.min(length, Math.max(PREALLOCATED_BYTES_MAX, bytes, 2 * (old?.length ?? 0)))
    const partial = this.#pool?.take(size) ?? new Uint8Array(size)
    if (old !== null) partial.set(old.subarray(0, this.#partialFilled))
    this.#partial = partial
    return partial
  }
}

/**
 * The first frame of each side of a connection. Its layout never changes, so that any two releases can tell
 * each other their versions.
 */
export interface Hello {
  /** The name of the sender. */
  readonly from: string
  /**
   * The name of the intended receiver, or '' if the sender knows only the address. A receiver with another
   * name closes the connection.
   */
  readonly to: string
  /**
   * The name of the sender's cluster. It keeps the sender from talking to a peer of another cluster that
   * uses the same address.
   */
  readonly cluster: string
  /**
   * Whether the sender accepts incoming connections, as a server does. If not, replies to it are sent over
   * this connection.
   */
  readonly listens: boolean
  /**
   * `scram` if the sender authenticates itself and requires the same of its peer. Both hellos must have the
   * same value.
   */
  readonly auth: 'none' | 'scram'
  /** The versions of the protocol that the sender speaks. */
  readonly versions: ProtocolVersionRange
}

/**
 * The letters "CTNY", with which a hello begins. They keep the first bytes of HTTP, TLS, RESP or ZooKeeper
 * from being mistaken for a hello.
 */
const MAGIC = 0x43544e59
/** Longest frame that is accepted during a connection's handshake: the hello and the authentication. */
export const HANDSHAKE_FRAME_BYTES_MAX = 1024
// Offsets in a hello (see `encodeHello`).
const NEWEST_VERSION_AT = 4
const FLAGS_AT = 5
/** The size of a hello before its names. */
const FIXED_BYTES = 6
const FLAGS = { listens: 1, scram: 2 } as const

/**
 * Encodes a hello: `MAGIC` (4 bytes), the newest version (1), the flags (1), three names that each begin with
 * their length (1), and the oldest version (1).
 */
export function encodeHello(hello: Hello): Uint8Array {
  const names = [hello.from, hello.to, hello.cluster].map((name) => new TextEncoder().encode(name))
  const payload = new Uint8Array(names.reduce((bytes, name) => bytes + 1 + name.length, FIXED_BYTES + 1))
  writeU32(payload, 0, MAGIC)
  payload[NEWEST_VERSION_AT] = hello.versions.newest
  payload[FLAGS_AT] = (hello.listens ? FLAGS.listens : 0) | (hello.auth === 'scram' ? FLAGS.scram : 0)
  let at = FIXED_BYTES
  for (const name of names) {
    if (name.length > 255) throw new RangeError(`hello: a name of ${name.length} bytes; at most 255`)
    payload[at] = name.length
    payload.set(name, at + 1)
    at += 1 + name.length
  }
  payload[at] = hello.versions.oldest
  return payload
}

/** @throws {FrameError} the payload is not a hello. */
export function decodeHello(payload: Uint8Array): Hello {
  if (payload.length < FIXED_BYTES || readU32(payload, 0) !== MAGIC) throw new FrameError('not a hello')
  const flags = payload[FLAGS_AT] ?? 0
  if ((flags & ~(FLAGS.listens | FLAGS.scram)) !== 0) throw new FrameError('hello has unknown flags')
  const names: string[] = []
  let at = FIXED_BYTES
  while (names.length < 3) {
    const end = at + 1 + (payload[at] ?? 0)
    if (at >= payload.length || end > payload.length) throw new FrameError('hello is cut short')
    names.push(new TextDecoder().decode(payload.subarray(at + 1, end)))
    at = end
  }
  if (at + 1 < payload.length) throw new FrameError('hello has bytes after its end')
  const newest = payload[NEWEST_VERSION_AT] ?? 0
  const versions = { oldest: payload[at] ?? newest, newest } // a hello may omit `oldest`
  const [from = '', to = '', cluster = ''] = names
  const auth = (flags & FLAGS.scram) !== 0 ? 'scram' : 'none'
  return { from, to, cluster, listens: (flags & FLAGS.listens) !== 0, auth, versions }
}

function writeU32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24
  bytes[at + 1] = value >>> 16
  bytes[at + 2] = value >>> 8
  bytes[at + 3] = value
}

function readU32(bytes: Uint8Array, at: number): number {
  const [a = 0, b = 0, c = 0, d = 0] = [bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]
  return a * 0x1000000 + ((b << 16) | (c << 8) | d)
}
