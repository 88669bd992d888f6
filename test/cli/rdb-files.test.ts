/** Tests the validation of an RDB file, which runs before any key is stored. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { Crc64 } from '../../server/redis/rdb/crc64.ts'
import { readRdbItems } from '../../server/redis/rdb/items.ts'
import { BufferByteSource } from '../../server/redis/rdb/primitive-reader.ts'
import { RdbError } from '../../server/redis/rdb/rdb-error.ts'

const fixture = (name: string) => readFileSync(join(import.meta.dirname, 'rdb', `${name}.rdb`))

class FileInMemory extends BufferByteSource {
  readonly #all: Buffer

  constructor(bytes: Buffer) {
    super(bytes)
    this.#all = bytes
  }

  checksum(): Buffer {
    return new Crc64().add(this.#all.subarray(0, this.#all.length - this.left)).bytes
  }
}

/** Reads a whole file. @returns the type of each item, or the reason why the item is rejected. */
const read = (bytes: Buffer): string[] =>
  Array.from(readRdbItems(new FileInMemory(bytes)), (item) => {
    if (item.type === 'other') return item.what
    return item.value.type === 'unsupported' ? item.value.reason : item.value.type
  })

/** Makes a file without a checksum. */
const fileOf = (header: string, payload: readonly number[]) =>
  Buffer.concat([Buffer.from(header), Buffer.from([...payload, 0xff]), Buffer.alloc(8)])

/**
 * The key "a" with the value "b". An item begins with its type (0 is a string), and a text with its length.
 */
const STRING_ITEM = [0, 1, 97, 1, 98]

describe.each(['redis-8.8', 'valkey-9.1'])('a file of %s', (name) => {
  const bytes = fixture(name)
  // Every 29th byte is a sample that keeps the tests fast.
  const positions = Array.from({ length: bytes.length }, (_, i) => i).filter((i) => i % 29 === 0)

  test('is refused wherever it is cut off', () => {
    for (const at of [...positions, bytes.length - 8, bytes.length - 1])
      expect(() => read(bytes.subarray(0, at)), `${at}`).toThrow(RdbError)
  })

  test('is refused wherever a bit is changed', () => {
    for (const at of positions) {
      const changed = Buffer.from(bytes)
      changed[at] = (changed[at] ?? 0) ^ (1 << (at % 8))
      expect(() => read(changed), `${at}`).toThrow(RdbError)
    }
  })

  test('is refused if commands follow it, as in an append-only file', () => {
    const longer = Buffer.concat([bytes, Buffer.from('*2\r\n$3\r\nDEL\r\n$1\r\na\r\n')])
    expect(() => read(longer)).toThrow('20 bytes follow its end')
  })
})

test('the header of an RDB file decides what a type number means', () => {
  // In Valkey, type 22 is a hash whose fields can expire. This is "h", with the field a=b and no expiry.
  const hash = [22, 1, 104, 1, 1, 97, 1, 98, ...Array(8).fill(0xff)]
  expect(read(fileOf('VALKEY080', hash))).toEqual(['hash'])
  expect(() => read(fileOf('REDIS0014', hash))).toThrow('type 22 is unknown')
  // In Redis, type 28 is an array.
  const array = [28, 1, 97, 0, 0]
  expect(read(fileOf('REDIS0014', array))).toEqual(['this store has no arrays'])
  expect(() => read(fileOf('VALKEY080', array))).toThrow('type 28 is unknown')
  // In Redis, 243 attaches a module's data to the next key. In Valkey, it marks a slot migration.
  const withModuleData = [243, 1, ...Buffer.from('name'), 2, 5, 0, ...STRING_ITEM, ...STRING_ITEM]
  expect(read(fileOf('REDIS0014', withModuleData))).toEqual([
    'a module of Redis has attached data to it',
    'string',
  ])
  expect(() => read(fileOf('VALKEY080', [243]))).toThrow('while slots moved')
})

test.each(['REDIS0015', 'REDIS0080', 'VALKEY081', 'VALKEY011'])('the format %s is refused', (header) => {
  expect(() => read(fileOf(header, STRING_ITEM))).toThrow(`its format ${header} is unknown`)
})

test('the data of a module is named, and what follows it is read', () => {
  // 247 begins the data of a module, and 0 ends it.
  expect(read(fileOf('REDIS0009', [247, 1, 2, 2, 5, 1, 97, 0, ...STRING_ITEM]))).toEqual([
    'the data of a module: this store has no modules',
    'string',
  ])
})
