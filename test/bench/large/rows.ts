/** The rows of a large store. Each is computed from its number, so nothing is kept to check them. */
import { createHash } from 'node:crypto'
import type { Client, ReadPolicy } from '../../../client/index.ts'

export interface RowsSpec {
  readonly count: number
  readonly valueBytes: number
  /** Whether the order of the keys is unrelated to the order in which they are written. */
  readonly isScattered: boolean
  /** The rows were changed once for each element: one run of rows among so many. */
  readonly changes: number[]
}

export const KEY_BYTES = 16
/** A value begins with the number of its row and of its last change. */
export const VALUE_LABEL = /#(\d{10}):(\d{3})#/
export const LABEL_BYTES = 16
const PREFIX = 'row:'
/** A change rewrites runs of neighbouring rows of this size, all over the store. */
const RUN_BYTES = 64 * 1024
/** A change deletes one of this many rows, instead of writing it. */
const DELETED_EVERY = 16
const BATCH = { rows: 1000, bytes: 512 * 1024, writers: 32, readers: 8 }
const OFFSETS = 65_521
/** Multiplying by these two numbers, modulo 2^32, leaves a number as it was. */
const [SCATTER, GATHER] = [0x9e3779b1, 0x0e8b2f51]

export class Rows {
  readonly spec: RowsSpec
  readonly rowBytes: number
  readonly #runRows: number
  readonly #noise: Buffer

  constructor(spec: RowsSpec) {
    this.spec = spec
    this.rowBytes = KEY_BYTES + spec.valueBytes
    this.#runRows = Math.ceil(RUN_BYTES / this.rowBytes)
    this.#noise = createHash('shake256', { outputLength: OFFSETS + spec.valueBytes }).digest()
  }

  get bytes(): number {
    return this.spec.count * this.rowBytes
  }

  key(row: number): string {
    const number = this.spec.isScattered ? Math.imul(row, SCATTER) >>> 0 : row
    return PREFIX + String(number).padStart(KEY_BYTES - PREFIX.length, '0')
  }

  /** Returns the number of the last change of a row, or 0. */
  lastChange(row: number): number {
    const run = Math.floor(row / this.#runRows)
    return 1 + this.spec.changes.findLastIndex((every, change) => (run + change) % every === 0)
  }

  /** @returns null if the row is deleted. */
  value(row: number): Buffer | null {
    const change = this.lastChange(row)
    if (change > 0 && (row + change) % DELETED_EVERY === 0) return null
    const from = (row * 31 + change) % OFFSETS
    const value = Buffer.from(this.#noise.subarray(from, from + this.spec.valueBytes))
    value.write(`#${String(row).padStart(10, '0')}:${String(change).padStart(3, '0')}#`, 'latin1')
    return value
  }

  /** Changes at least `bytes` of the rows, or all of them. @returns the bytes that were written. */
  change(client: Client, bytes: number): Promise<number> {
    const share = (DELETED_EVERY - 1) / DELETED_EVERY
    this.spec.changes.push(Math.max(1, Math.floor((share * this.bytes) / bytes)))
    return this.write(client)
  }

  /** Writes the rows of the last change, or all rows if there was none. @returns their bytes. */
  async write(client: Client): Promise<number> {
    const { count, changes } = this.spec
    let [next, bytes] = [0, 0]
    const writer = async () => {
      while (next < count) {
        const write: { key: string; value: Buffer | null }[] = []
        for (
          const end = bytes + BATCH.bytes;
          next < count && write.length < BATCH.rows && bytes < end;
          next++
        ) {
          if (this.lastChange(next) !== changes.length) continue
          const value = this.value(next)
          write.push({ key: this.key(next), value })
          bytes += KEY_BYTES + (value?.length ?? 0)
        }
        if (write.length > 0) await client.transaction({ write })
      }
    }
    await Promise.all(Array.from({ length: BATCH.writers }, writer))
    return bytes
  }

  /**
   * Reads a row at every member. It scans, because a scan reads the store's file and not the server's cache.
   * @throws if the row is wrong.
   */
  async checkRow(client: Client, row: number): Promise<void> {
    for (const readPolicy of ['tail', 'no-tail', 'no-tail'] satisfies ReadPolicy[]) {
      let found: Uint8Array | null = null
      for await (const { value } of client.scan({ prefix: this.key(row), readPolicy })) found = value
      this.#check(row, found)
    }
  }

  /** Checks some rows at every member. Half of them belong to the last change. @throws if one is wrong. */
  async checkSample(client: Client, size: number): Promise<void> {
    const { count, changes } = this.spec
    for (let i = 0; i < size; i++) {
      let row = Math.floor(Math.random() * count)
      while (i % 2 === 0 && row < count - 1 && this.lastChange(row) !== changes.length) row++
      await this.checkRow(client, row)
    }
  }

  /** Reads all rows once. @throws if one is wrong or missing. */
  async checkAll(client: Client): Promise<void> {
    const pageSize = Math.min(BATCH.rows, Math.ceil(BATCH.bytes / this.rowBytes))
    let [missing, next] = [0, 0]
    for (let row = 0; row < this.spec.count; row++) {
      const change = this.lastChange(row)
      if (change === 0 || (row + change) % DELETED_EVERY !== 0) missing++
    }
    // Each prefix is a hundredth of the keys or less, so several members read at once.
    const highest = this.spec.isScattered ? 2 ** 32 : this.spec.count
    const digits = Math.max(0, String(highest).length - 3)
    const reader = async () => {
      while (next * 10 ** digits < highest) {
        const prefix = PREFIX + String(next++).padStart(KEY_BYTES - PREFIX.length - digits, '0')
        for await (const { key, value } of client.scan({ prefix, pageSize })) {
          const number = Number(key.slice(PREFIX.length))
          this.#check(this.spec.isScattered ? Math.imul(number, GATHER) >>> 0 : number, value)
          missing--
        }
      }
    }
    await Promise.all(Array.from({ length: BATCH.readers }, reader))
    if (missing !== 0) throw new Error(`${missing} rows are missing`)
  }

  #check(row: number, found: Uint8Array | null): void {
    const expected = this.value(row)
    if (expected === null ? found !== null : found === null || !expected.equals(found))
      throw new Error(`${this.key(row)} is ${found === null ? 'missing' : 'wrong'}`)
  }
}
