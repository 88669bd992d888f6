/**
 * A queue of bytes for a socket's input or output. Bytes that were taken from the queue are never
 * overwritten, because the socket may still use them. So the queue fills one large buffer (a slab), and then
 * allocates a new one. The garbage collector frees the old slab.
 */

const SLAB_BYTES = 256 * 1024

export class ByteQueue {
  #slab = Buffer.allocUnsafeSlow(SLAB_BYTES)
  #start = 0
  #end = 0

  get length(): number {
    return this.#end - this.#start
  }

  /** Makes room for `bytes` more bytes at the end. */
  #reserve(bytes: number): void {
    if (this.#slab.length - this.#end >= bytes) return
    const pending = this.peek()
    this.#slab = Buffer.allocUnsafeSlow(Math.max(SLAB_BYTES, 2 * (pending.length + bytes)))
    this.#slab.set(pending, 0)
    this.#start = 0
    this.#end = pending.length
  }

  put(bytes: Uint8Array): void {
    this.#reserve(bytes.length)
    this.#slab.set(bytes, this.#end)
    this.#end += bytes.length
  }

  /** Appends a text, with one byte per character. */
  text(text: string): void {
    this.#reserve(text.length)
    this.#end += this.#slab.write(text, this.#end, 'latin1')
  }

  byte(value: number): void {
    this.#reserve(1)
    this.#slab[this.#end++] = value
  }

  /** Appends a 32-bit integer in big-endian order. */
  int32(value: number): void {
    this.#reserve(4)
    this.#end = this.#slab.writeInt32BE(value | 0, this.#end)
  }

  /** Removes and returns all queued bytes. */
  take(): Buffer {
    const taken = this.peek()
    this.drop()
    return taken
  }

  /** Returns all queued bytes without removing them. */
  peek(): Buffer {
    return this.#slab.subarray(this.#start, this.#end)
  }

  /** Removes `bytes` bytes from the front. Default: all. */
  drop(bytes = this.length): void {
    this.#start += bytes
  }
}
