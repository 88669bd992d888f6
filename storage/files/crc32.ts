/** Computes the CRC-32 of zlib. @param seed - the checksum of the bytes before these. Default: 0. */
export type Crc32 = (bytes: Uint8Array, seed?: number) => number

const TABLE = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0)
  return crc
})

/** An implementation that also runs in a browser. */
export const crc32: Crc32 = (bytes, seed = 0) => {
  let crc = ~seed
  for (let i = 0; i < bytes.length; i++) crc = (crc >>> 8) ^ (TABLE[(crc ^ (bytes[i] ?? 0)) & 0xff] ?? 0)
  return ~crc >>> 0
}
