import { fstatSync, readSync } from 'node:fs'
import { Crc64 } from '../../server/redis/rdb/crc64.ts'
import type { RdbSource } from '../../server/redis/rdb/items.ts'
import { RdbError } from '../../server/redis/rdb/rdb-error.ts'

const CHUNK_BYTES = 256 * 1024

/**
 * Reads an open RDB file from its beginning, piece by piece. The caller may keep the returned bytes.
 *
 * An import reads the file twice: to check it, and to store its keys. This class takes a file descriptor
 * instead of a path, because Redis may replace the file at that path between the two passes.
 */
export class RdbFileReader implements RdbSource {
  readonly #fd: number
  readonly #fileBytes: number
  /** The checksum of all bytes before `#chunk`. */
  readonly #crc = new Crc64()
  #chunk: Buffer = Buffer.alloc(0)
  /** Position of `#chunk` in the file. */
  #chunkAt = 0
  /** Number of bytes that have been taken from `#chunk`. */
  #taken = 0

  constructor(fd: number) {
    this.#fd = fd
    this.#fileBytes = fstatSync(fd).size
  }

  /** Number of bytes of the file that have not been taken yet. */
  get left(): number {
    return this.#fileBytes - this.#chunkAt - this.#taken
  }

  take(count: number): Buffer {
    if (this.#taken + count > this.#chunk.length) this.#fill(count)
    this.#taken += count
    return this.#chunk.subarray(this.#taken - count, this.#taken)
  }

  checksum(): Buffer {
    this.#dropTaken()
    return this.#crc.bytes
  }

  #dropTaken(): void {
    this.#crc.add(this.#chunk.subarray(0, this.#taken))
    this.#chunk = this.#chunk.subarray(this.#taken)
    this.#chunkAt += this.#taken
    this.#taken = 0
  }

  /** Replaces `#chunk` by a new buffer with at least the next `count` bytes, if the file has that many. */
  #fill(count: number): void {
    this.#dropTaken()
    const next = Buffer.allocUnsafeSlow(Math.min(this.left, Math.max(count, CHUNK_BYTES)))
    for (let filled = this.#chunk.copy(next); filled < next.length;) {
      const read = readSync(this.#fd, next, filled, next.length - filled, this.#chunkAt + filled)
      if (read === 0) throw new RdbError('the file became shorter while it was read')
      filled += read
    }
    this.#chunk = next
  }
}
