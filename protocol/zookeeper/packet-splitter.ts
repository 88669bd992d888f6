import { JuteError, readInt32At } from './jute.ts'

/**
 * The default size limit of a packet, not counting its length prefix. ZooKeeper calls this setting
 * `jute.maxbuffer`.
 */
export const DEFAULT_PACKET_BYTES_MAX = 0xfffff
/**
 * The highest value to which the packet size limit (ZooKeeper's `jute.maxbuffer`) may be raised. Packets
 * cannot be arbitrarily large, because a coordinator replicates each write in one message, and buffers whole
 * replies for slow clients.
 */
export const CONFIGURABLE_PACKET_BYTES_MAX = 16 * 1024 * 1024

/** The size of the length prefix of each packet. */
export const PACKET_LENGTH_BYTES = 4

/** Cuts a byte stream into packets. It holds at most one incomplete packet and the last chunk. */
export class PacketSplitter {
  readonly #packetBytesMax: number
  #buffer = new Uint8Array(0)
  #bufferedBytes = 0

  constructor(packetBytesMax = DEFAULT_PACKET_BYTES_MAX) {
    this.#packetBytesMax = packetBytesMax
  }

  /** Memory kept for the incomplete packet. */
  get heldBytes(): number {
    return this.#buffer.length
  }

  /** Discards the incomplete packet. The splitter must not be used afterwards. */
  forget(): void {
    this.#buffer = new Uint8Array(0)
    this.#bufferedBytes = 0
  }

  /**
   * Takes the next bytes of the stream.
   * @returns copies of the packets that are now complete, without their length prefixes.
   *
   * @throws {JuteError} a length is negative or beyond the limit. The connection must be closed.
   */
  push(chunk: Uint8Array): Uint8Array[] {
    const packets: Uint8Array[] = []
    if (this.#bufferedBytes === 0) {
      // Fast path: most chunks consist of whole packets, so cut the packets straight from the chunk without
      // buffering it.
      const taken = this.#cut(chunk, chunk.length, packets)
      if (taken < chunk.length) this.#append(chunk.subarray(taken))
    } else {
      this.#append(chunk)
      this.#drop(this.#cut(this.#buffer, this.#bufferedBytes, packets))
    }
    return packets
  }

  /**
   * Appends the complete packets in the first `end` bytes of `bytes` to `packets`.
   * @returns the number of bytes consumed.
   */
  #cut(bytes: Uint8Array, end: number, packets: Uint8Array[]): number {
    let at = 0
    while (end - at >= PACKET_LENGTH_BYTES) {
      const length = readInt32At(bytes, at)
      if (length < 0 || length > this.#packetBytesMax) throw new JuteError(`bad packet length: ${length}`)
      const start = at + PACKET_LENGTH_BYTES
      if (end - start < length) break
      // Copy with the constructor, because `slice` of a Node Buffer does not copy.
      packets.push(new Uint8Array(bytes.subarray(start, start + length)))
      at = start + length
    }
    return at
  }

  // Buffers a chunk. The buffer grows by doubling, so that the work stays linear even if a packet arrives
  // byte by byte.
  #append(chunk: Uint8Array): void {
    const needed = this.#bufferedBytes + chunk.length
    if (needed > this.#buffer.length) {
      const grown = new Uint8Array(Math.max(needed, this.#buffer.length * 2))
      grown.set(this.#buffer.subarray(0, this.#bufferedBytes))
      this.#buffer = grown
    }
    this.#buffer.set(chunk, this.#bufferedBytes)
    this.#bufferedBytes = needed
  }

  #drop(bytes: number): void {
    if (bytes === 0) return
    this.#bufferedBytes -= bytes
    // An idle connection keeps no buffer.
    if (this.#bufferedBytes === 0) this.#buffer = new Uint8Array(0)
    else this.#buffer.copyWithin(0, bytes, bytes + this.#bufferedBytes)
  }
}
