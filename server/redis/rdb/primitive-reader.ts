import { decompressLzf } from './lzf.ts'
import { RdbError } from './rdb-error.ts'

/** The source of serialised values: a buffer, or a file that is read in chunks. */
export interface ByteSource {
  /** Number of bytes that are left. */
  readonly left: number
  /** Takes the next bytes. Callers never ask for more than `left`. */
  take(count: number): Buffer
}

export class BufferByteSource implements ByteSource {
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  get left(): number {
    return this.#bytes.length - this.#at
  }

  take(count: number): Buffer {
    this.#at += count
    return this.#bytes.subarray(this.#at - count, this.#at)
  }
}

/** The meanings of the two highest bits of the first byte of a length or a string. */
const SIX_BITS = 0
const FOURTEEN_BITS = 1
const ENCODED_STRING = 3
/** These values of the whole first byte announce a longer length. */
const THIRTY_TWO_BITS = 0x80
const SIXTY_FOUR_BITS = 0x81
/**
 * For `ENCODED_STRING`, the low bits select the encoding. Encodings 0 to 2 are integers with these sizes
 * in bytes.
 */
const INTEGER_BYTES = [1, 2, 4]
const COMPRESSED = 3

/** Longest string that Redis allows by default. */
const STRING_BYTES_MAX = 512 * 1024 * 1024

/** Reads the numbers and strings of which serialised values are made. Every method throws `RdbError`. */
export class RdbPrimitiveReader {
  readonly #source: ByteSource
  readonly #beforeDecompression: (bytes: number) => void

  /**
   * @param beforeDecompression - is called with the decompressed length of a string. It may throw.
   */
  constructor(source: ByteSource, beforeDecompression: (bytes: number) => void = () => {}) {
    this.#source = source
    this.#beforeDecompression = beforeDecompression
  }

  get done(): boolean {
    return this.#source.left === 0
  }

  /** Takes `count` bytes, and throws if the source has fewer. Lengths in the input are never trusted. */
  take(count: number): Buffer {
    if (count > this.#source.left) throw new RdbError('the data is cut off')
    return this.#source.take(count)
  }

  byte(): number {
    return this.take(1)[0] ?? 0
  }

  /** Reads a length, or another number that is not negative. */
  length(): number {
    return this.#lengthFrom(this.byte())
  }

  #lengthFrom(first: number): number {
    const kind = first >>> 6
    if (kind === SIX_BITS) return first
    if (kind === FOURTEEN_BITS) return (first & 0x3f) * 0x100 + this.byte()
    if (first === THIRTY_TWO_BITS) return this.take(4).readUInt32BE()
    if (first === SIXTY_FOUR_BITS) return Number(this.take(8).readBigUInt64BE())
    throw new RdbError('there is no length where one is expected')
  }

  /** Reads milliseconds since 1970. */
  timestampMs(): number {
    return Number(this.take(8).readBigInt64LE())
  }

  string(): Buffer {
    const first = this.byte()
    if (first >>> 6 !== ENCODED_STRING) return this.take(this.#lengthFrom(first))
    const encoding = first & 0x3f
    const integerBytes = INTEGER_BYTES[encoding]
    if (integerBytes !== undefined) return toLatin1Buffer(this.take(integerBytes).readIntLE(0, integerBytes))
    if (encoding !== COMPRESSED) throw new RdbError('a string has an unknown form')
    const compressedBytes = this.length()
    const decompressedBytes = this.length()
    if (decompressedBytes > STRING_BYTES_MAX) throw new RdbError('a compressed string is too long')
    this.#beforeDecompression(decompressedBytes)
    return decompressLzf(this.take(compressedBytes), decompressedBytes)
  }
}

export const toLatin1Buffer = (value: number | bigint | string): Buffer =>
  Buffer.from(String(value), 'latin1')
