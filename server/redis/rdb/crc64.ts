/** The checksum of serialised values: CRC-64 with the polynomial of Jones, least significant bit first. */

const POLYNOMIAL = 0x95ac9329ac4bc9b5n

/**
 * The lookup table of the CRC, with one 64-bit entry for each byte value. It is split into the high and the
 * low 32 bits.
 */
const HIGH = new Int32Array(256)
const LOW = new Int32Array(256)
for (let byte = 0; byte < 256; byte++) {
  let sum = BigInt(byte)
  for (let bit = 0; bit < 8; bit++) sum = (sum >> 1n) ^ (sum & 1n ? POLYNOMIAL : 0n)
  HIGH[byte] = Number(BigInt.asIntN(32, sum >> 32n))
  LOW[byte] = Number(BigInt.asIntN(32, sum))
}

export class Crc64 {
  #high = 0
  #low = 0

  add(bytes: Uint8Array): this {
    let high = this.#high
    let low = this.#low
    for (let i = 0; i < bytes.length; i++) {
      const index = (low ^ (bytes[i] as number)) & 0xff
      low = ((low >>> 8) | (high << 24)) ^ (LOW[index] as number)
      high = (high >>> 8) ^ (HIGH[index] as number)
    }
    this.#high = high
    this.#low = low
    return this
  }

  /** The checksum as Redis stores it. */
  get bytes(): Buffer {
    const bytes = Buffer.allocUnsafe(8)
    bytes.writeInt32LE(this.#low, 0)
    bytes.writeInt32LE(this.#high, 4)
    return bytes
  }
}
