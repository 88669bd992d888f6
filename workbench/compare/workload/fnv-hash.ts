/**
 * The hash that YCSB uses to scatter keys: 64-bit FNV-1a over the eight bytes of an integer, least
 * significant first, with the sign removed. It is computed in 32-bit halves, because it runs for each
 * operation and a BigInt would cost more than the operation.
 */

/** A 64-bit number as two unsigned 32-bit halves. */
export interface Hash64 {
  high: number
  low: number
}

const OFFSET_HIGH = 0xcbf29ce4
const OFFSET_LOW = 0x84222325
/** The 64-bit FNV prime is 2^40 + `PRIME_REST`. */
const PRIME_REST = 0x1b3
const TWO_32 = 0x1_0000_0000

/**
 * @param value - an integer from 0 to 2^53 - 1.
 * @param into - receives the result, from 0 to 2^63.
 */
export function fnvHash64(value: number, into: Hash64): void {
  let high = OFFSET_HIGH
  let low = OFFSET_LOW
  let unhashed = value % TWO_32
  for (let i = 0; i < 8; i++) {
    if (i === 4) unhashed = Math.floor(value / TWO_32) // the upper four bytes
    low = (low ^ (unhashed & 0xff)) >>> 0
    unhashed >>>= 8
    // Multiply the hash by the FNV prime (2^40 + PRIME_REST), modulo 2^64. No partial product exceeds 2^53,
    // so all are exact. The term 2^40 adds `low` times 2^8 to the high half.
    const product = low * PRIME_REST
    high = (high * PRIME_REST + Math.floor(product / TWO_32) + low * 256) % TWO_32
    low = product % TWO_32
  }
  // Negate a negative hash, in two's complement.
  if (high >= TWO_32 / 2) {
    low = (~low + 1) >>> 0
    high = (~high + (low === 0 ? 1 : 0)) >>> 0
  }
  into.high = high
  into.low = low
}

/** Returns the hash modulo a count of at most 2^37. It adds 16 bits at a time, to stay below 2^53. */
export function hashModulo({ high, low }: Hash64, count: number): number {
  const first = high % count
  const second = (first * 0x10000 + (low >>> 16)) % count
  return (second * 0x10000 + (low & 0xffff)) % count
}

export const hashToDecimal = ({ high, low }: Hash64): string =>
  high === 0 ? String(low) : String((BigInt(high) << 32n) | BigInt(low))

/**
 * Returns the key of a record: `user` and the hash of its index, so that the order of the keys is not the
 * order of insertion (YCSB's `insertorder=hashed`).
 */
export function ycsbKeyName(record: number): string {
  const hash: Hash64 = { high: 0, low: 0 }
  fnvHash64(record, hash)
  return `user${hashToDecimal(hash)}`
}
