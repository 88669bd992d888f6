/** Fills and shrinks the tables of real LMDB stores, on a clock that the test moves. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { TableMemory } from '../../../chain/store/byte-table/table-memory.ts'
import { readItem } from '../../../chain/store/byte-table/table-reads.ts'
import { RowRun } from '../../../protocol/rows/row-run.ts'
import { TableKeeper } from '../../../server/data/hosting/table-keeper.ts'
import { DeferredStore } from '../../../storage/deferred-store.ts'
import { openLmdbStore } from '../../../storage/lmdb/lmdb-store.ts'

const KIB = 1024
const COUNT = 1000
const keyOf = (i) => `key-${`${i}`.padStart(4, '0')}`
const itemOf = (i, version = 1) => ({
  key: keyOf(i),
  value: new TextEncoder().encode(`value of ${keyOf(i)}`.padEnd(100)),
  version,
  expiresAtWallMs: 0,
})
const ITEMS = Array.from({ length: COUNT }, (_, i) => itemOf(i))

/** Opens a store that has `ITEMS` in its file, as a server does at its start. */
async function start({ budgetBytes = 1024 * KIB, spoil = (_file) => {} } = {}) {
  const path = mkdtempSync(join(tmpdir(), 'catenary-table-'))
  const written = openLmdbStore({ path })
  written.putSnapshotRun(RowRun.of(ITEMS))
  await written.close()
  spoil(join(path, 'data.mdb'))

  const system = {
    nowMs: 0,
    totalBytes: 10_000 * KIB,
    availableBytes: 5000 * KIB,
    steps: [],
    damagedRows: [],
  }
  const geometry = { segmentBytes: 4 * KIB, chunkBytes: 16 * KIB }
  const tableMemory = new TableMemory({ budgetBytes, seed: [1, 2], geometry })
  const timers = { after: (_, step) => ({ position: system.steps.push(step), cancel() {} }) }
  const keeper = new TableKeeper({
    environment: { tableMemory, timers, clock: { nowMs: () => system.nowMs }, systemMemory: () => system },
    hasStorageFailed: () => false,
    replicas: { values: () => [{ store }] },
    scheduler: { isBehind: false },
  })
  const table = keeper.createTable()
  const onDamage = (_, where) => system.damagedRows.push(where?.row)
  const store = new DeferredStore(openLmdbStore({ path, table, onDamage }))
  onTestFinished(async () => {
    await store.close()
    rmSync(path, { recursive: true })
  })
  /** Lets some seconds pass, and runs the fill that then begins. Returns its number of steps. */
  const tick = () => {
    system.nowMs += 5000
    keeper.onTick()
    let count = 0
    for (; system.steps.length > 0 && count < COUNT; count++) system.steps.shift()()
    return count
  }
  return { system, keeper, tableMemory, table, store, tick }
}

test('the table fills in steps after a start, also with the writes that are not in the file yet', async () => {
  const { table, store, tick } = await start()
  store.putSnapshotItem(itemOf(COUNT))
  store.deleteSnapshotItem(keyOf(7))
  table.forgetAll()
  expect(table.find('absent')).toBeUndefined()
  expect(tick()).toBeGreaterThan(10)
  expect(table.find('absent')).toBeNull()
  expect(table.find(keyOf(7))).toBeNull()
  expect(table.find(keyOf(COUNT)).borrowValue()).toEqual(itemOf(COUNT).value)
})

test('the table fills after a copy, and not during it', async () => {
  const { table, store, tick } = await start()
  store.clear()
  store.setMeta({ receivingSnapshot: true })
  store.putSnapshotRun(RowRun.of(ITEMS))
  expect(readItem(store, keyOf(3)).version).toBe(1)
  expect(tick()).toBe(0)
  store.setMeta({ receivingSnapshot: false })
  tick()
  expect([table.count, table.isComplete]).toEqual([COUNT, true])
})

test('a store that is far larger than the budget is not read for a fill', async () => {
  const { table, store, tick } = await start({ budgetBytes: 32 * KIB })
  expect(tick()).toBe(0)
  for (const { key, value } of ITEMS) expect(readItem(store, key).value).toEqual(value)
  expect(table.count).toBeGreaterThan(100)
  expect(table.isComplete).toBe(false)
})

test('a damaged row ends the fill and is not absent; the table is complete after its repair', async () => {
  const spoil = (file) => {
    const bytes = readFileSync(file)
    bytes[bytes.indexOf(`value of ${keyOf(500)}`)] ^= 1
    writeFileSync(file, bytes)
  }
  const { system, table, store, tick } = await start({ spoil })
  tick()
  expect(system.damagedRows).toEqual([keyOf(500)])
  expect(table.find(keyOf(500))).toBeUndefined()
  expect(() => readItem(store, keyOf(500))).toThrow(/checksum/)
  store.repairItem(itemOf(500))
  tick()
  expect([table.count, table.isComplete]).toEqual([COUNT, true])
})

test('a snapshot deletes a row from the file even if the table says that its key is absent', async () => {
  const { table, store, tick } = await start()
  tick()
  table.write({ key: keyOf(9), bytes: null }, 0)
  store.deleteSnapshotItem(keyOf(9))
  expect(store.get(keyOf(9))).toBeNull()
})

test('the tables shrink while less than a tenth of the memory is available, and fill again later', async () => {
  const { system, tableMemory, table, store, tick } = await start()
  tick()
  const wholeBytes = tableMemory.bytes
  system.availableBytes = system.totalBytes / 10
  tick()
  expect(table.isComplete).toBe(true)
  system.availableBytes -= 50 * KIB
  tick()
  expect(tableMemory.bytes).toBeLessThanOrEqual(wholeBytes - 50 * KIB)
  expect(table.isComplete).toBe(false)
  for (const { key, value } of ITEMS) expect(readItem(store, key).value).toEqual(value)
  system.availableBytes = system.totalBytes / 2
  tick()
  expect(table.isComplete).toBe(true)
})
