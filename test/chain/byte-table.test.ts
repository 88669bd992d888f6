/** The memory of the table of bytes. byte-table-stories.ts checks its answers. */
import { expect, test } from 'vitest'
import { ByteTable } from '../../chain/store/byte-table/byte-table.ts'
import { TableMemory } from '../../chain/store/byte-table/table-memory.ts'
import { readItem } from '../../chain/store/byte-table/table-reads.ts'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import { inPlace } from '../../protocol/codec/entry-batch.ts'
import { keyAsBytes } from '../../protocol/key-bytes.ts'

const MIB = 2 ** 20

function emptyTable(budgetBytes = 64 * MIB, memory = new TableMemory({ budgetBytes, seed: [1, 2] })) {
  const table = new ByteTable(memory)
  table.clear()
  const put = (key, value) => table.write(inPlace({ key, value, expiresAtWallMs: 0 }), 1_000_000)
  return { memory, table, put }
}

test('a short key with 100 bytes takes less than 160 bytes, and overwrites of any size add at most half', () => {
  const { memory, table, put } = emptyTable()
  const count = 50_000
  for (let i = 0; i < count; i++) put(`user:${i}`, new Uint8Array(100))
  expect(memory.bytes / count).toBeLessThan(160)
  for (let i = 0; i < 5 * count; i++)
    put(`user:${((i * 7919) % (count / 2)) * 2}`, new Uint8Array(80 + (i % 41)))
  expect(memory.bytes / count).toBeLessThan(1.5 * 160)
  expect(table.isComplete).toBe(true)
})

test('of a value above 16 KiB, the table keeps only the header', () => {
  const store = new MemoryStore()
  const { table } = emptyTable()
  store.table = table
  for (const length of [16_384, 16_385]) {
    store.putSnapshotItem({
      key: 'k',
      value: new Uint8Array(length).fill(1),
      version: length,
      expiresAtWallMs: 0,
    })
    expect(table.find('k').hasValue).toBe(length === 16_384)
    expect(table.find('k').version).toBe(length)
    expect(readItem(store, 'k').value).toHaveLength(length)
  }
})

test('a value that was read stays as it is when its key is written again', () => {
  const { table, put } = emptyTable()
  put('k', Uint8Array.of(1))
  const { value } = readItem({ table }, 'k')
  put('k', Uint8Array.of(2))
  expect([...value]).toEqual([1])
})

test('tables share the budget, and a lower one evicts in steps', () => {
  const first = emptyTable(4 * MIB)
  const { memory } = first
  const second = emptyTable(0, memory)
  for (let i = 0; i < 300; i++) for (const { put } of [first, second]) put(`${i}`, new Uint8Array(10_000))
  expect(memory.bytes).toBeLessThanOrEqual(4 * MIB)
  expect([first.table.isComplete, second.table.isComplete]).toEqual([false, false])
  memory.bytesMax = MIB
  memory.trim(2)
  expect(memory.bytes).toBeGreaterThan(3 * MIB)
  memory.trim(100)
  expect(memory.bytes).toBeLessThanOrEqual(MIB)
})

test('a key that is read gets into a full table after the next trim', () => {
  const store = new MemoryStore()
  const { memory, table } = emptyTable(MIB)
  store.table = table
  for (let i = 0; i < 200; i++)
    store.putSnapshotItem({ key: `${i}`, value: new Uint8Array(10_000), version: 1, expiresAtWallMs: 0 })
  readItem(store, '199')
  expect(table.find('199')).toBeUndefined()
  memory.trim(1)
  readItem(store, '199')
  expect(table.find('199').valueLength).toBe(10_000)
})

test('records beyond 2 GiB and 4 GiB are found', () => {
  const { memory, table, put } = emptyTable(8 * 2 ** 30)
  // These segments are never written, so the system does not back them.
  for (const gib of [2, 4]) {
    while (memory.bytes < gib * 2 ** 30) memory.take({ evict() {} })
    for (let i = 0; i < 40; i++) put(`${gib}:${i}`, new Uint8Array(10_000).fill(gib))
  }
  expect([2, 4].map((gib) => table.find(`${gib}:39`).borrowValue().at(-1))).toEqual([2, 4])
})

test('keys that collide under one seed do not collide under another', () => {
  const bucketOf = (key, seed) => keyAsBytes(key).hash(seed) & 0xff
  const colliding = Array.from({ length: 50_000 }, (_, i) => `user:${i}`).filter(
    (key) => bucketOf(key, [1, 2]) === 0,
  )
  expect(colliding.length).toBeGreaterThan(150)
  expect(colliding.length).toBeLessThan(250)
  expect(new Set(colliding.map((key) => bucketOf(key, [1, 3]))).size).toBeGreaterThan(100)
})
