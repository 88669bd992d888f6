import { crcOfRange } from '../../protocol/rows/crc32.ts'

/**
 * Computes the CRC-32 of zlib.
 * @param seed - the checksum of the bytes before these. Default: 0.
 */
export type Crc32 = (bytes: Uint8Array, seed?: number) => number

/** An implementation that also runs in a browser. The result of `crcOfRange` is signed, and that of zlib is not. */
export const crc32: Crc32 = (bytes, seed = 0) =>
  crcOfRange(new DataView(bytes.buffer, bytes.byteOffset, bytes.length), 0, bytes.length, seed) >>> 0
