/** RDB files on disk. */
import { closeSync, createReadStream, openSync, readSync, statSync } from 'node:fs'
import type { ByteSource } from '../../runtime/doors/redis/rdb/bytes.ts'
import { Crc64 } from '../../runtime/doors/redis/rdb/crc64.ts'
import { itemsOfRdb, RDB_MAGIC } from '../../runtime/doors/redis/rdb/items.ts'
import { RdbError } from '../../runtime/doors/redis/rdb/rdb-error.ts'

const CHUNK_BYTES = 256 * 1024
const CHECKSUM_BYTES = 8

/** Reads a file piece by piece. Whoever got bytes from it may keep them. */
export class RdbFile implements ByteSource {
  readonly #fd: number
  /** Number of bytes that are not in `#chunk` yet. */
  #unread: number
  #chunk: Buffer = Buffer.alloc(0)

  constructor(name: string) {
    this.#unread = statSync(name).size
    this.#fd = openSync(name, 'r')
  }

  get left(): number {
    return this.#chunk.length + this.#unread
  }

  take(count: number): Buffer {
    if (count > this.#chunk.length) this.#fill(count)
    const taken = this.#chunk.subarray(0, count)
    this.#chunk = this.#chunk.subarray(count)
    return taken
  }

  #fill(count: number): void {
    const next = Buffer.allocUnsafeSlow(Math.min(this.left, Math.max(count, CHUNK_BYTES)))
    let filled = this.#chunk.copy(next)
    this.#unread -= next.length - filled
    while (filled < next.length) {
      const read = readSync(this.#fd, next, filled, next.length - filled, null)
      if (read === 0) throw new RdbError('the file became shorter while it was read')
      filled += read
    }
    this.#chunk = next
  }

  close(): void {
    closeSync(this.#fd)
  }
}

/** Whether a file begins as RDB files do. */
export function isRdb(name: string): boolean {
  if (statSync(name, { throwIfNoEntry: false })?.isFile() !== true) return false
  const file = new RdbFile(name)
  try {
    return file.left >= RDB_MAGIC.length && file.take(RDB_MAGIC.length).toString('latin1') === RDB_MAGIC
  } finally {
    file.close()
  }
}

/**
 * Compares a file with the checksum at its end. Redis can be told to write zeros instead. Then the whole file
 * is read once, to see that it is complete.
 *
 * @throws {RdbError} the file is damaged.
 */
export async function checkRdb(name: string): Promise<void> {
  let left = statSync(name).size - CHECKSUM_BYTES
  const sum = new Crc64()
  const ends: Buffer[] = []
  for await (const chunk of createReadStream(name) as AsyncIterable<Buffer>) {
    const body = chunk.subarray(0, Math.max(0, left))
    sum.add(body)
    left -= body.length
    if (body.length < chunk.length) ends.push(chunk.subarray(body.length))
  }
  const expected = Buffer.concat(ends)
  if (expected.some((byte) => byte !== 0)) {
    if (!expected.equals(sum.bytes)) throw new RdbError('the file is damaged, or was cut off')
    return
  }
  const file = new RdbFile(name)
  try {
    for (const _ of itemsOfRdb(file));
  } catch (error) {
    if (!(error instanceof RdbError)) throw error
    throw new RdbError(`the file has no checksum, and may be damaged or cut off: ${error.message}`)
  } finally {
    file.close()
  }
}
