/** Tests the validation of an RDB file, which runs before any key is stored. */
import { closeSync, openSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { checkRdbAndReportImportPlan } from '../../cli/migration/import-rdb.ts'
import { listpackEntries } from '../../server/redis/rdb/compact-encodings.ts'
import { Crc64 } from '../../server/redis/rdb/crc64.ts'
import { readRdbItems } from '../../server/redis/rdb/items.ts'
import { BufferByteSource, RdbPrimitiveReader } from '../../server/redis/rdb/primitive-reader.ts'
import { RdbError } from '../../server/redis/rdb/rdb-error.ts'
import { type RdbValue, readRdbValue } from '../../server/redis/rdb/value-reader.ts'

const fixture = (name: string) => readFileSync(join(import.meta.dirname, 'rdb', `${name}.rdb`))

/** A source whose `checksum` covers the bytes that have been read so far. */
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

/** Reads a whole file. Returns the type of each item, or the reason why the item cannot be stored. */
const read = (bytes: Buffer): string[] =>
  Array.from(readRdbItems(new FileInMemory(bytes)), (item) => {
    if (item.type === 'other') return item.what
    return item.value.type === 'unsupported' ? item.value.reason : item.value.type
  })

/** Makes a file. The byte 0xff ends it, and eight zero bytes mean that it has no checksum. */
const fileOf = (header: string, payload: readonly number[]) =>
  Buffer.concat([Buffer.from(header), Buffer.from([...payload, 0xff]), Buffer.alloc(8)])

/** Encodes a short text, which begins with its length. */
const text = (value: string) => [value.length, ...Buffer.from(value)]

/** The key "a" with the value "b". An item begins with its type, and 0 is a string. */
const STRING_ITEM = [0, ...text('a'), ...text('b')]

describe.each(['redis-8.8', 'valkey-9.1'])('a file of %s', (name) => {
  const bytes = fixture(name)
  // The tests try only every 29th position, so that they stay fast.
  const positions = Array.from({ length: bytes.length }, (_, i) => i).filter((i) => i % 29 === 0)

  test('is read if it is intact', () => {
    expect(read(bytes)).toContain('string')
  })

  test('is refused if it is cut off at any of the sampled positions', () => {
    // The two added positions cut off the whole checksum, and only its last byte.
    for (const at of [...positions, bytes.length - 8, bytes.length - 1])
      expect(() => read(bytes.subarray(0, at)), `${at}`).toThrow(RdbError)
  })

  test('is refused if a bit is changed at any of the sampled positions', () => {
    for (const at of positions) {
      const changed = Buffer.from(bytes)
      changed[at] = (changed[at] ?? 0) ^ (1 << (at % 8))
      expect(() => read(changed), `${at}`).toThrow(RdbError)
    }
  })

  test('is refused if commands follow it, as in an append-only file', () => {
    const command = Buffer.from('*2\r\n$3\r\nDEL\r\n$1\r\na\r\n')
    expect(() => read(Buffer.concat([bytes, command]))).toThrow(`${command.length} bytes follow its end`)
  })
})

// A module's data is a list of values, each after a byte that gives its kind.
const moduleNumber = (value: number) => [2, value]
const moduleText = (value: string) => [5, ...text(value)]
const MODULE_END = 0

describe('the header of a file decides what a type number means', () => {
  test('22 is a hash whose fields can expire in Valkey, and is unknown in Redis', () => {
    const fieldCount = 1
    const noExpiry = Array(8).fill(0xff)
    const hash = [22, ...text('h'), fieldCount, ...text('a'), ...text('b'), ...noExpiry]
    expect(read(fileOf('VALKEY080', hash))).toEqual(['hash'])
    expect(() => read(fileOf('REDIS0014', hash))).toThrow('type 22 is unknown')
  })

  test('28 is an array in Redis, and is unknown in Valkey', () => {
    const [elementCount, hasInsertIndex] = [0, 0]
    const emptyArray = [28, ...text('a'), elementCount, hasInsertIndex]
    expect(read(fileOf('REDIS0014', emptyArray))).toEqual(['this store has no arrays'])
    expect(() => read(fileOf('VALKEY080', emptyArray))).toThrow('type 28 is unknown')
  })

  test('243 attaches a module’s data to the next key in Redis, and marks a slot migration in Valkey', () => {
    const moduleCount = 1
    const attachment = [243, moduleCount, ...Buffer.from('name'), ...moduleNumber(5), MODULE_END]
    expect(read(fileOf('REDIS0014', [...attachment, ...STRING_ITEM, ...STRING_ITEM]))).toEqual([
      'a module of Redis has attached data to it',
      'string',
    ])
    expect(() => read(fileOf('VALKEY080', [243]))).toThrow('while slots moved')
  })
})

test('the base of an append-only folder is refused, by its content or its name', () => {
  const withMark = (value: number) =>
    fileOf('REDIS0010', [250, ...text('aof-base'), 0xc0, value, ...STRING_ITEM])
  expect(read(withMark(0))).toEqual(['string'])
  expect(() => read(withMark(1))).toThrow(/append-only folder.*redis-cli --rdb/)
  const fd = openSync(join(import.meta.dirname, 'rdb', 'redis-8.8.rdb'), 'r')
  onTestFinished(() => closeSync(fd))
  expect(() =>
    checkRdbAndReportImportPlan({ fd, name: 'appendonly.aof.2.base.rdb' }, { database: null, fromKey: 1 }),
  ).toThrow(/nothing was stored.*append-only folder/)
})

// A header is the name of the program and the version of its format. These versions are not supported.
test.each(['REDIS0018', 'REDIS0080', 'VALKEY081', 'VALKEY011'])('the format %s is refused', (header) => {
  expect(() => read(fileOf(header, STRING_ITEM))).toThrow(`its format ${header} is unknown`)
})

test('the data of a module is named, and what follows it is read', () => {
  const moduleId = 1
  // 247 begins the data of a module.
  const moduleData = [247, moduleId, ...moduleNumber(2), ...moduleText('a'), MODULE_END]
  expect(read(fileOf('REDIS0009', [...moduleData, ...STRING_ITEM]))).toEqual([
    'the data of a module: this store has no modules',
    'string',
  ])
})

test.each([
  ['most releases', [0, 0xff, 0xff]],
  ['Redis 8.8.0', [0x7f, 0xff]],
])('a listpack entry of 16,383 bytes is read with the length that %s put after it', (_, backLength) => {
  const item = Buffer.alloc(16_378, 'x')
  const [header, stringOfThatSize, seven] = [Array(6).fill(0), [0xf0, 0xfa, 0x3f, 0, 0], [7, 1]]
  const bytes = Buffer.from([...header, ...stringOfThatSize, ...item, ...backLength, ...seven, 0xff])
  expect(Array.from(listpackEntries(bytes), String)).toEqual([String(item), '7'])
})

describe('the forms of Redis 8.10 and 8.12', () => {
  /** Encodes a listpack of numbers below 128 and of short texts, as a string. */
  function listpack(...entries: (number | string)[]): number[] {
    const body = entries.flatMap((entry) =>
      typeof entry === 'number' ? [entry, 1] : [0x80 + entry.length, ...Buffer.from(entry), entry.length + 1],
    )
    return [body.length + 7, body.length + 7, 0, 0, 0, entries.length, 0, ...body, 0xff]
  }
  const show = (value: RdbValue) =>
    'members' in value
      ? `${value.type} ${Array.from(value.members, (member) => member.join(':'))}`
      : value.type
  const valuesOf = (header: string, payload: number[]) =>
    Array.from(readRdbItems(new FileInMemory(fileOf(header, payload))), (item) =>
      item.type === 'key' ? show(item.value) : item.what,
    )
  const names = [2, ...text('a'), ...text('b')]
  const values = [...text('x'), ...text('y')]
  const TEMPLATE_ID = 7
  const template = [242, TEMPLATE_ID, ...names]

  test('a hash in a file gets its field names from its template', () => {
    const small = [30, ...text('h'), ...listpack(TEMPLATE_ID, 'x', 5)]
    const large = [32, ...text('i'), TEMPLATE_ID, ...values]
    expect(valuesOf('REDIS0015', [...template, ...small, ...large, ...STRING_ITEM])).toEqual([
      'hash a:x,b:5',
      'hash a:x,b:y',
      'string',
    ])
    expect(() => valuesOf('REDIS0015', small)).toThrow('unknown template')
    for (const wrong of [['x'], ['x', 'y', 'z']])
      expect(() =>
        valuesOf('REDIS0015', [...template, 30, ...text('h'), ...listpack(TEMPLATE_ID, ...wrong)]),
      ).toThrow('one value for each name')
  })

  test.each([
    [29, [0, ...listpack('a', 'b'), ...listpack(TEMPLATE_ID, 'x', 'y')]],
    [31, [1, ...names, ...values]],
  ])('a hash of type %i in a DUMP payload has its own field names', (type, bytes) => {
    const reader = new RdbPrimitiveReader(new BufferByteSource(Buffer.from(bytes)))
    expect(show(readRdbValue(reader, type, 'redis'))).toBe('hash a:x,b:y')
  })

  test('sets with expiry times are read, and a compressed bitmap and a mark against eviction are skipped', () => {
    const earliest = [100, ...Array(7).fill(0)]
    const small = [34, ...text('s'), ...earliest, ...listpack('a', 100, 'b', 0)]
    const large = [35, ...text('t'), ...earliest, 2, 3, ...text('a'), 0, ...text('b')]
    const bitmap = [33, ...text('b'), 9, ...text('bits')]
    expect(valuesOf('REDIS0017', [...small, ...large, ...bitmap, 241, ...STRING_ITEM])).toEqual([
      'set a::100,b:',
      'set a::102,b:',
      'unsupported',
      'string',
    ])
  })
})
