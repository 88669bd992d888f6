/**
 * Damages the bytes of rows in real files. LMDB writes each damaged row, so its own structure stays whole.
 */
import fs from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { open } from 'lmdb'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { CHAIN_LIMITS } from '../../chain/extensions/limits.ts'
import { readScrubRange } from '../../chain/extensions/scrub/read-range.ts'
import { newScrubState } from '../../chain/extensions/scrub/scrub-state.ts'
import { DamagedRowError } from '../../chain/store/clean-store.ts'
import { encodeCollectionRoot } from '../../protocol/collections.ts'
import { emptyEntry } from '../../protocol/entry.ts'
import {
  asEpoch,
  asKey,
  asMillis,
  asSeq,
  asServerId,
  asSessionId,
  asSessionRequestNumber,
  type RowId,
} from '../../protocol/ids.ts'
import { type LmdbStore, openLmdbStore } from '../../storage/lmdb/lmdb-store.ts'

const directory = fs.mkdtempSync(join(os.tmpdir(), 'catenary-damaged-rows-'))
const original = join(directory, 'original')
/** These writes fill every table: keys are short or very long, values have four sizes, and some expire. */
const WRITES = Array.from({ length: 60 }, (_, i) => ({
  key: asKey(`${i % 10 === 0 ? 'k'.repeat(2500) : 'key'} ${i}`),
  value: new Uint8Array([0, 10, 300, 9000][i % 4] ?? 0).fill(i),
  expiresAtWallMs: asMillis(i % 3 === 0 ? 1000 + i : 0),
}))

const asText = (item: { value: Uint8Array } | null) =>
  item && { ...item, value: Buffer.from(item.value).toString('latin1') }
/** Reads all items from a snapshot, as a backup does. */
const readBackup = (store: LmdbStore) => [...store.snapshot().runs()].flatMap((run) => [...run].map(asText))
const checkAllRows = (store: LmdbStore) => [...store.checkRows(null)]

/** Every way to read a store. */
const READS: readonly ((store: LmdbStore) => unknown)[] = [
  ...WRITES.map(
    ({ key }) =>
      (store: LmdbStore) =>
        asText(store.get(key)),
  ),
  (store) => store.scan({ prefix: asKey(''), after: null, limit: 100 }).map(asText),
  (store) => store.scan({ prefix: asKey('key 3'), after: null, limit: 100, keysOnly: true }).map(asText),
  (store) => [...store.readRun({ prefix: asKey(''), after: null, limit: 100 })].map(asText),
  (store) => store.expired(asMillis(5000), 100),
  readBackup,
  (store) => [store.meta, store.rowCount, store.sessionsAfter(asSessionId(0), 100)],
]
const sessionRecord = (id: number) => ({
  session: asSessionId(id),
  owner: `owner ${id}`,
  lastSeq: asSeq(1),
  origins: [],
})
/** The result of each of `READS` for the undamaged store. */
let undamagedResults: unknown[]

beforeAll(async () => {
  const store = openLmdbStore({ path: original })
  store.apply({ ...emptyEntry(asEpoch(1), asSeq(1)), writes: WRITES })
  for (const id of [1, 2, 3]) store.putSnapshotSession(sessionRecord(id))
  await store.flush()
  undamagedResults = READS.map((read) => read(store))
  await store.close()
})
afterAll(() => fs.rmSync(directory, { recursive: true }))

function copyOfOriginal(): string {
  const path = fs.mkdtempSync(join(directory, 'copy-'))
  fs.copyFileSync(join(original, 'data.mdb'), join(path, 'data.mdb'))
  return path
}

/**
 * Random damage to one row. The kinds flip a bit of its value or its key, cut the last byte off its value, or
 * remove it. The table `tails` has the ends of long keys. What is listed several times is drawn more often.
 */
const damages = fc.record({
  table: fc.constantFrom('items', 'items', 'items', 'tails', 'expiries', 'sessions', 'state'),
  kind: fc.constantFrom('flip-value', 'flip-value', 'flip-key', 'cut', 'remove'),
  row: fc.nat(),
  bit: fc.nat(),
})

/** Damages one row of a closed store. `how.row` and `how.bit` wrap around, so any number is valid. */
async function damage(path: string, how: { table: string; kind: string; row: number; bit: number }) {
  const root = open({ path, noSubdir: false })
  const table = root.openDB<Buffer, Buffer>({ name: how.table, encoding: 'binary', keyEncoding: 'binary' })
  const keys = Array.from(table.getKeys(), (key) => Buffer.from(key))
  const key = keys[how.row % keys.length] as Buffer
  const value = Buffer.from(table.get(key) as Buffer)
  const flip = (bytes: Buffer) => {
    const at = (how.bit >> 3) % bytes.length
    bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << (how.bit & 7)), at)
  }
  root.transactionSync(() => {
    table.removeSync(key)
    if (how.kind === 'flip-value') flip(value)
    if (how.kind === 'flip-key') flip(key)
    if (how.kind !== 'remove') table.putSync(key, how.kind === 'cut' ? value.subarray(0, -1) : value)
  })
  await root.close()
}

function resultOrDamageError<Result>(read: () => Result): Result | DamagedRowError {
  try {
    return read()
  } catch (error) {
    if (error instanceof DamagedRowError) return error
    throw error
  }
}

test('each of 100 damaged rows is refused or read correctly, and its store is repaired or needs a rebuild', {
  timeout: 120_000,
}, async () => {
  const outcomes = new Set<string>()
  for (const how of await fc.sample(fc.noBias(damages), { seed: 47, numRuns: 100 })) {
    const path = copyOfOriginal()
    const label = JSON.stringify(how)
    await damage(path, how)
    const { store, reportedRows } = openAndCollectReports(path)
    if (store instanceof DamagedRowError) {
      outcomes.add('not opened')
      continue
    }

    // A removed row is reported as soon as the store opens. `flip-key` moves a row to another position in its
    // table, which a single read cannot notice. The next test flips the bits of keys in place.
    if (how.kind === 'remove') expect([...reportedRows], label).not.toEqual([])
    else if (how.kind !== 'flip-key') expectRightOrRefused(store, label)

    const backup = resultOrDamageError(() => readBackup(store))
    if (!(backup instanceof DamagedRowError))
      expect(backup, label).toEqual(undamagedResults[READS.indexOf(readBackup)])

    // A row with a flipped key is missing under its right key. A missing row needs a rebuild of the store.
    const isRowMissing = how.kind === 'remove' || how.kind === 'flip-key'
    const needsRebuild =
      isRowMissing || resultOrDamageError(() => checkAllRows(store)) instanceof DamagedRowError
    if (needsRebuild) await expectWholeStoreDamaged(store, reportedRows, label)
    else await expectRowRepaired(store, path, reportedRows, label)
    outcomes.add(needsRebuild ? 'needs a rebuild' : 'repaired')
    await store.close()
  }
  expect(outcomes).toEqual(new Set(['not opened', 'needs a rebuild', 'repaired']))
})

/** In `reportedRows`, null stands for damage that is not limited to one known row. */
function openAndCollectReports(path: string) {
  const reportedRows = new Set<RowId | null>()
  const store = resultOrDamageError(() =>
    openLmdbStore({ path, onDamage: (_, where) => reportedRows.add(where?.row ?? null) }),
  )
  return { store, reportedRows }
}

async function expectWholeStoreDamaged(store: LmdbStore, reportedRows: Set<RowId | null>, label: string) {
  expect(() => checkAllRows(store), label).toThrow(DamagedRowError)
  const compaction = store.file.compact(() => {})
  await expect(compaction, label).rejects.toThrow(DamagedRowError)
  expect(reportedRows, label).toContain(null)
}

/** Checks that a damaged value stays damaged through a compaction, and that one row's repair mends it. */
async function expectRowRepaired(
  store: LmdbStore,
  path: string,
  reportedRows: Set<RowId | null>,
  label: string,
) {
  await store.file.compact(() => {})
  expectRightOrRefused(store, label)
  expect([...reportedRows], label).not.toContain(null)
  // No row is reported if the damage is in the marker row of a long key, whose value holds no data.
  expect(reportedRows.size, label).toBeLessThanOrEqual(1)

  for (const row of reportedRows) {
    const write = WRITES.find(({ key }) => key === row)
    if (write !== undefined) store.repairItem({ ...write, version: asSeq(1) })
    else store.repairSession(sessionRecord(Number(row)))
  }
  await store.close()

  const repaired = openLmdbStore({ path, onDamage: (reason) => expect.fail(`${label}: ${reason}`) })
  checkAllRows(repaired)
  expect(
    READS.map((read) => read(repaired)),
    label,
  ).toEqual(undamagedResults)
  await repaired.close()
}

/**
 * Flips a bit in the byte `offset` of a text in the file, as a bad disk would. It also flips stale copies of
 * the text in old pages.
 */
function flipText(path: string, text: string, offset = 0): void {
  const file = join(path, 'data.mdb')
  const [bytes, handle] = [fs.readFileSync(file), fs.openSync(file, 'r+')]
  expect(bytes.includes(text, 0, 'latin1'), `the file has ${text}`).toBe(true)
  for (let at = bytes.indexOf(text, 0, 'latin1'); at !== -1; at = bytes.indexOf(text, at + 1, 'latin1'))
    fs.writeSync(handle, Buffer.of(text.charCodeAt(offset) ^ 1), 0, 1, at + offset)
  fs.closeSync(handle)
}

/** Checks that each of `READS` returns the right result or throws a `DamagedRowError`. */
function expectRightOrRefused(store: LmdbStore, label: string): void {
  for (const [i, read] of READS.entries()) {
    const result = resultOrDamageError(() => read(store))
    if (!(result instanceof DamagedRowError)) expect(result, label).toEqual(undamagedResults[i])
  }
}

// A stored key is the byte 1 and then its text. So these offsets hit that byte, `k`, `e`, and the two digits.
test.each(['items', 'tails'])(
  'in a comparison, a damaged value in the table %s differs, and is no error',
  async (table) => {
    const readChecksums = async (path: string) => {
      const store = openLmdbStore({ path })
      const run = store.readRun({ prefix: asKey(''), after: null, limit: 100, keysOnly: true })
      await store.close()
      return Array.from({ length: run.count }, (_, index) => run.checksumAt(index))
    }
    const sound = await readChecksums(copyOfOriginal())
    const path = copyOfOriginal()
    // The bit is in the version, which only the row checksum of a small row covers.
    await damage(path, { table, kind: 'flip-value', row: table === 'items' ? 0 : 1, bit: 8 * 8 })
    const found = await readChecksums(path)
    expect(found.filter((checksum, index) => checksum !== sound[index])).toHaveLength(1)
  },
)

test.each([0, 1, 2, 5, 6])('a key with a flip in byte %i is refused, and not absent', async (offset) => {
  for (const key of ['key 11', 'key 31', 'key 45', 'key 59']) {
    const path = copyOfOriginal()
    flipText(path, `\x01${key}`, offset)
    const store = openLmdbStore({ path })
    expect(() => store.get(asKey(key)), key).toThrow(DamagedRowError)
    // After 8 absent keys in a row, the store first tries to prove that a key is absent. Test that too.
    for (let i = 0; i < 60; i++) resultOrDamageError(() => store.get(asKey(`key ${i} absent`)))
    expect(() => store.get(asKey(key)), key).toThrow(DamagedRowError)
    expectRightOrRefused(store, key)
    await store.close()
  }
})

test('a read without the value skips a long string, but finds a flip in the marker of a long root', async () => {
  const path = fs.mkdtempSync(join(directory, 'long-'))
  const text = Buffer.from('a long string'.padEnd(5000))
  const root = encodeCollectionRoot({ type: 'zset', born: asSeq(1), counts: [1], body: new Uint8Array(5000) })
  const [textKey, rootKey, expiresAtWallMs] = [asKey('text'), asKey('root'), asMillis(7)]
  const writes = [
    { key: textKey, value: text, expiresAtWallMs },
    { key: rootKey, value: root, expiresAtWallMs },
  ]
  const sound = openLmdbStore({ path })
  sound.apply({ ...emptyEntry(asEpoch(1), asSeq(1)), writes })
  await sound.flush()
  for (let i = 0; i < 3; i++)
    expect(asText(sound.get(textKey, 'without-value'))).toEqual({ value: '', version: 1, expiresAtWallMs })
  expect(sound.get(textKey)?.value).toHaveLength(text.length)
  expect(sound.get(rootKey, 'without-value')?.value).toHaveLength(root.length)
  await sound.close()

  flipText(path, Buffer.from(root).toString('latin1', 0, 8), 3)
  const damaged = openLmdbStore({ path })
  expect(() => damaged.get(rootKey, 'without-value')).toThrow(DamagedRowError)
  await damaged.close()
})

// The first text is in the row of session 2, and the second is in the row of the store's metadata.
test.each(['owner 2', '"memberEpoch"'])('a scrub finds a flip in %s of an open store', async (text) => {
  const path = copyOfOriginal()
  const reports: string[] = []
  const store = openLmdbStore({ path, onDamage: (reason) => reports.push(reason) })
  const scrub = newScrubState()
  const nowMs = asMillis(0)
  const member = { self: asServerId('n1'), store, limits: CHAIN_LIMITS, nowMs, wallMs: nowMs, scrub }
  const scrubSessions = () => {
    // The scrub reads the sessions in two ranges: from the start, and after the last session, 3.
    for (const after of [null, { number: 3, key: asKey('') }])
      readScrubRange(member, { type: 'rows', table: 'sessions', after, limit: 10 })
    return reports[0] ?? null
  }
  expect(scrubSessions()).toBeNull()
  flipText(path, text)
  expect(scrubSessions()).toMatch(/does not match its checksum/)
  await store.close()
})

test('a damaged session stays damaged after its next entry and a restart, until it expires', async () => {
  const path = copyOfOriginal()
  const session = asSessionId(2)
  flipText(path, 'owner 2')
  const first = openLmdbStore({ path })
  const requestNumber = asSessionRequestNumber(1)
  const result = { type: 'unmatched', current: null } as const
  const origin = { session, requestNumber, answeredBelow: requestNumber, result }
  first.apply({ ...emptyEntry(asEpoch(1), asSeq(2)), origin })
  // The list of damaged rows in the metadata must survive the restart too.
  first.setMeta({ damagedRows: [session, asKey('key 1')] })
  await first.close()

  const store = openLmdbStore({ path, onDamage: (_, where) => expect(where?.row).toBe(session) })
  expect(() => store.results(session)).toThrow(DamagedRowError)
  expect(store.sessionCount).toBe(3)
  expect(store.meta.damagedRows).toEqual([session, 'key 1'])
  store.apply({ ...emptyEntry(asEpoch(1), asSeq(3)), sessions: { expired: [session] } })
  await store.flush()
  expect(store.sessionsAfter(asSessionId(0), 100)).toEqual([1, 3].map(sessionRecord))
  await store.close()
})

test.each([
  ['deleted', (file: string) => fs.rmSync(file)],
  ['rolled back', (file: string, old: Buffer) => fs.writeFileSync(file, old, { flag: 'r+' })],
])('the next batch finds that the file of an open store was %s', async (what, damageFile) => {
  const path = copyOfOriginal()
  const reports: string[] = []
  const store = openLmdbStore({ path, onDamage: (reason) => reports.push(reason) })
  const writeBatch = (seq: number) => {
    store.apply(emptyEntry(asEpoch(1), asSeq(seq)))
    return store.flush()
  }
  await store.file.compact(() => {}) // a compaction replaces the file, and that is not damage
  await writeBatch(2)
  const file = join(path, 'data.mdb')
  const old = fs.readFileSync(file)
  for (const seq of [3, 4]) await writeBatch(seq)
  expect(reports).toEqual([])

  damageFile(file, old)
  await writeBatch(5)
  expect(reports).toEqual([expect.stringContaining(`the file of the store was ${what}`)])
  await store.close()
})
