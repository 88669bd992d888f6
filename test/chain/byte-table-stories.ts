/**
 * Compares the table of bytes with a `Map`, and tells the stories in which it must not claim to be complete.
 * test/mutants/stories.test.ts runs them, and the mutants of workbench/sim/broken/table-rules.ts must fail them.
 */
import assert from 'node:assert/strict'
import { ByteTable } from '../../chain/store/byte-table/byte-table.ts'
import { TableFill } from '../../chain/store/byte-table/table-fill.ts'
import { TableMemory } from '../../chain/store/byte-table/table-memory.ts'
import { readItem } from '../../chain/store/byte-table/table-reads.ts'
import { GuardedStore } from '../../chain/store/guarded-store.ts'
import { writeVersionedValue } from '../../protocol/codec/command-fields.ts'
import { beginPayload } from '../../protocol/codec/field-writer.ts'
import { asKey, asMillis, asServerId, asVersion, type Key } from '../../protocol/ids.ts'
import { DeferredStore } from '../../storage/deferred-store.ts'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { CrashableStore } from '../../workbench/sim/server/crashable-store.ts'

const GEOMETRY = { segmentBytes: 256, chunkBytes: 1024 }
const ONE_ROW = { limit: 1, bytesMax: 1000 }

const newMemory = (budgetBytes = 2 ** 20, seed = 1) =>
  new TableMemory({ budgetBytes, seed: [seed, 7], geometry: GEOMETRY })

const itemOf = (key: string, version = 1, value = Uint8Array.of(version)) => ({
  key: asKey(key),
  value,
  version: asVersion(version),
  expiresAtWallMs: asMillis(0),
})

/** A store with the keys `a` to `e`, and an empty table, as after a start. */
function startedStore(memory = newMemory()) {
  const store = new CrashableStore()
  for (const key of 'abcde') store.putSnapshotItem(itemOf(key))
  const table = new ByteTable(memory)
  store.table = table
  return { store, table, fill: new TableFill(table, store) }
}

function finish(fill: TableFill): void {
  for (let steps = 0; fill.step(ONE_ROW); steps++) assert.ok(steps < 1000, 'the fill does not end')
}

/** One of the stores that share a budget, beside the `Map` that says what it must answer. */
class Subject {
  readonly model = new Map<Key, ReturnType<typeof itemOf>>()
  readonly store = new CrashableStore()
  readonly table: ByteTable
  fill: TableFill | null = null

  constructor(memory: TableMemory) {
    this.table = new ByteTable(memory)
    this.store.table = this.table
  }

  /** Checks that a key is right or unknown, and that its record has the bytes of a reply. */
  check(key: Key): void {
    const wanted = this.model.get(key) ?? null
    const record = this.table.find(key)
    if (record === undefined) return assert.equal(this.table.isComplete, false)
    assert.equal(record === null, wanted === null, `${JSON.stringify(key)} is absent on one side only`)
    if (record === null || !record.hasValue) return assert.equal(record?.version, wanted?.version)
    const to = beginPayload()
    writeVersionedValue(to, wanted)
    assert.deepEqual(
      new Uint8Array(record.view.buffer.slice(record.replyAt, record.replyEnd)),
      to.end().slice(),
    )
  }
}

/** Runs random operations on two stores. @returns how often a table was complete, and how often it was not. */
function compareWithMap(seed: number) {
  const rng = new Rng(seed)
  const below = (limit: number) => Math.floor(rng.next() * limit)
  const memory = newMemory(rng.pick([0, 1024, 8192, 2 ** 20]), seed)
  const subjects = [new Subject(memory), new Subject(memory)]
  const keys = Array.from({ length: rng.pick([5, 60, 900]) }, (_, i) => asKey(`${i}${'\xff'.repeat(i % 11)}`))
  const counts = { complete: 0, incomplete: 0 }
  for (let step = 0; step < 3000; step++) {
    const subject = rng.pick(subjects)
    const { model, store, table } = subject
    const key = rng.pick(keys)
    const roll = below(1000)
    if (roll < 450) {
      const value = Uint8Array.from({ length: rng.pick([0, 3, 3, 20, 127, 128]) }, () => below(256))
      const expiresAtWallMs = asMillis(rng.pick([0, 0, 1.5, 2 ** 41]))
      const item = { ...itemOf(key, 1 + below(2 ** rng.pick([6, 14, 33, 52])), value), expiresAtWallMs }
      store.putSnapshotItem(item)
      model.set(key, item)
    } else if (roll < 600) {
      store.deleteSnapshotItem(key)
      model.delete(key)
    } else if (roll < 750) {
      const { key: _, ...wanted } = model.get(key) ?? { key }
      assert.deepEqual(readItem(store, key) ?? {}, wanted)
    } else if (roll < 800)
      assert.equal(readItem(store, key, 'without-value')?.version, model.get(key)?.version)
    else if (roll < 950) {
      subject.fill ??= new TableFill(table, store)
      if (!subject.fill.step({ limit: 1 + below(200), bytesMax: 10_000 })) subject.fill = null
    } else if (roll < 990) memory.trim(below(4))
    else if (roll < 994) memory.bytesMax = rng.pick([memory.budgetBytes, memory.bytes / 2])
    else if (roll < 997) table.forget(key)
    else if (roll < 999) table.forgetAll()
    else {
      store.clear()
      model.clear()
    }
    subject.check(key)
    if (step % 100 === 0) for (const each of keys) subject.check(each)
    counts[table.isComplete ? 'complete' : 'incomplete']++
  }
  for (const { table } of subjects) table.forgetAll()
  memory.trim(0)
  assert.equal(memory.bytes, 0, 'memory has leaked')
  return counts
}

export const BYTE_TABLE_STORIES = {
  async 'a table answers as a Map does, or not at all'() {
    const runs = Array.from({ length: 24 }, (_, seed) => compareWithMap(seed))
    assert.ok(runs.some(({ complete, incomplete }) => complete > 500 && incomplete > 500))
  },

  async 'a fill follows the writes between its steps'() {
    const { store, table, fill } = startedStore()
    fill.step(ONE_ROW)
    for (const key of ['a', 'd', 'z']) store.putSnapshotItem(itemOf(key, 2))
    store.deleteSnapshotItem(asKey('e'))
    finish(fill)
    const versions = [...'abdez'].map((key) => table.find(asKey(key))?.version)
    assert.deepEqual(versions, [2, 1, 2, undefined, 2])
    assert.equal(table.find(asKey('e')), null)
  },

  async 'a fill ends when the table loses a key'() {
    const { table, fill } = startedStore()
    fill.step(ONE_ROW)
    table.forget(asKey('a'))
    assert.equal(fill.step(ONE_ROW), false)
    assert.equal(table.find(asKey('a')), undefined)
  },

  async 'a row that the file has lost is unknown in the table, and not absent'() {
    const { store, table, fill } = startedStore()
    store.tamperWithRow(asKey('c'), 'missing')
    finish(fill)
    assert.equal(table.find(asKey('c')), undefined)
  },

  async 'a damaged row is unknown in the table, and the fill reports it'() {
    const { store, table, fill } = startedStore()
    const reported: unknown[] = []
    store.onDamage = (_, where) => reported.push(where?.row)
    store.damageRow('item', asKey('c'))
    finish(fill)
    assert.deepEqual(reported, ['c'])
    assert.equal(table.find(asKey('c')), undefined)
    assert.throws(() => readItem(store, asKey('c')), { name: 'DamagedRowError' })
  },

  async 'the table does not hide a stale file from a scrub'() {
    const { store, fill } = startedStore()
    store.putSnapshotItem(itemOf('c', 5))
    finish(fill)
    store.tamperWithRow(asKey('c'), 'stale')
    const guarded = new GuardedStore(store, asServerId('n1'))
    assert.equal(guarded.get(asKey('c'))?.version, 5)
    assert.equal(guarded.unguarded.get(asKey('c'))?.version, 4)
    assert.equal(guarded.readRun({ prefix: asKey('c'), after: null, limit: 1 }).versionAt(0), 4)
  },

  async 'a key that a scrub has listed is unknown in the table, even after a fill'() {
    const { store, table } = startedStore()
    const guarded = new GuardedStore(store, asServerId('n1'))
    const differences = [{ table: 'items', row: { number: 0, key: 'c' }, members: [] }]
    guarded.setMeta({ scrub: { differences } as never })
    finish(new TableFill(table, store))
    assert.equal(guarded.find(asKey('b'))?.version, 1)
    assert.equal(guarded.find(asKey('c')), undefined)
    assert.throws(() => guarded.get(asKey('c')), /differ/)
  },

  async 'a lookup in the table sees the deferred entries'() {
    const { store, fill } = startedStore()
    finish(fill)
    const deferred = new DeferredStore(store as never)
    const writes = [{ key: asKey('a'), value: null, expiresAtWallMs: asMillis(0) }]
    deferred.apply({ epoch: 1, seq: 9, origin: null, writes, sessions: null } as never)
    assert.equal(readItem(deferred, asKey('a')), null)
  },
}
