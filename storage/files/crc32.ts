import CRC32 from 'crc-32'

/**
 * Computes the CRC-32 of zlib.
 * @param seed - the checksum of the bytes before these. Default: 0.
 */
export type Crc32 = (bytes: Uint8Array, seed?: number) => number

/** An implementation that also runs in a browser. The library's result is signed, and that of zlib is not. */
export const crc32: Crc32 = (bytes, seed = 0) => CRC32.buf(bytes, seed) >>> 0
