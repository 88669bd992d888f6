/**
 * The retained log keeps the segments that the write-ahead log has dropped. On a real disk, it must return
 * the right entries or none, whatever happens to its files.
 */
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import type { ReplicaRecord } from '../../chain/events.ts'
import { EntryBatch } from '../../protocol/codec/entry-batch.ts'
import { asChainId, asEpoch, asKey, asMillis, asSeq, type ChainId } from '../../protocol/ids.ts'
import { createChainRecordWriter, decodeWalRecord } from '../../storage/chain-log/chain-records.ts'
import { RetainedLog } from '../../storage/chain-log/retained-log.ts'
import { retainedLogBytesMax } from '../../storage/directory/reserve.ts'
import { directoryBytes } from '../../storage/files/directories.ts'
import { nodeFiles, nodeStorage } from '../../storage/files/node-storage.ts'
import { listSegmentNumbers } from '../../storage/wal/segments.ts'
import { openWal } from '../../storage/wal/wal.ts'

const [C0, C1] = [asChainId('c0'), asChainId('c1')]
let root = ''
beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), 'catenary-retained-log-'))
})
afterEach(() => fs.rmSync(root, { recursive: true, force: true }))

const range = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, i) => from + i)

interface EntryRange {
  readonly epoch: number
  readonly from: number
  readonly to: number
}

/** Lists the positions of a range of entries as `epoch/seq`, which is how `readAll` returns them. */
const positions = ({ epoch, from, to }: EntryRange) => range(from, to).map((seq) => `${epoch}/${seq}`)
const indexFile = () => join(root, 'old', 'index')
/** Lists the retained segments, oldest first, and then the index file. */
const retainedFiles = () => fs.readdirSync(join(root, 'old')).map((name) => join(root, 'old', name))

/** Returns one record of the log that holds this range of entries. */
function entries({ epoch, from, to }: EntryRange, valueBytes = 100): ReplicaRecord {
  const writes = [{ key: asKey('k'), value: new Uint8Array(valueBytes), expiresAtWallMs: asMillis(0) }]
  const rest = { epoch: asEpoch(epoch), origin: null, writes, sessions: null }
  return {
    type: 'entries',
    entries: EntryBatch.of(range(from, to).map((seq) => ({ ...rest, seq: asSeq(seq) }))),
  }
}

/** Opens a write-ahead log whose dropped segments go to a retained log in the folder `old`. */
function start({ segmentBytesMax = 1000 } = {}) {
  const filesRead: string[] = []
  const files = {
    ...nodeFiles,
    read: (path: string) => {
      filesRead.push(path)
      return nodeFiles.read(path)
    },
  }
  const options = { environment: { ...nodeStorage, files }, owner: 'n1' }
  const retained = new RetainedLog({ ...options, directory: join(root, 'old'), onProblem: () => {} })
  const directory = join(root, 'wal')
  const { wal, replay } = openWal({
    ...options,
    directory,
    segmentBytesMax,
    onDropped: (segments) => retained.retain(segments),
  })
  retained.open(
    wal,
    [...replay()].flatMap((record) => [...decodeWalRecord(record)]),
  )
  const writer = createChainRecordWriter(wal)
  return {
    retained,
    wal,
    writer,
    filesRead,
    async append(chain: ChainId, record: ReplicaRecord) {
      retained.note(chain, record, writer.append(chain, record))
      await wal.flush()
    },
    /** Moves all segments but the last from the write-ahead log to the retained log. */
    async dropOldSegments() {
      wal.dropBefore(wal.lastPosition)
      await expect.poll(() => listSegmentNumbers(files, directory)).toHaveLength(1)
    },
    /** Reads the entries that follow `afterSeq`, until a read fails or the index ends. */
    async readAll(chain: ChainId, afterSeq = retained.indexOf(chain).start?.seq ?? 0) {
      const found: string[] = []
      for (let after = afterSeq; ; after = afterSeq + found.length) {
        const batches = await retained.read(chain, { after, upTo: Infinity })
        if (batches.length === 0) return found
        for (const batch of batches) for (const { epoch, seq } of batch) found.push(`${epoch}/${seq}`)
      }
    },
  }
}

/**
 * Writes the entries 1 to 40 of two chains, two in each record, and drops all segments but the last. The
 * entries of c0 have epoch 1, and those of c1 have epoch 2.
 */
async function startWithRetainedSegments() {
  const logs = start()
  for (const i of range(0, 19))
    for (const chain of [C0, C1])
      await logs.append(chain, entries({ epoch: chain === C0 ? 1 : 2, from: 2 * i + 1, to: 2 * i + 2 }))
  await logs.dropOldSegments()
  return logs
}

test('each chain reads its own entries from any seq, also after a restart, which reads no retained segment', async () => {
  const first = await startWithRetainedSegments()
  await first.append(C0, entries({ epoch: 3, from: 41, to: 42 }))
  await first.wal.close()
  const second = start()
  expect(second.filesRead.filter((path) => path.includes('/old/'))).toEqual([indexFile()])
  expect(await second.readAll(C0)).toEqual([
    ...positions({ epoch: 1, from: 1, to: 40 }),
    ...positions({ epoch: 3, from: 41, to: 42 }),
  ])
  // Begin at the start, between two records (12), and in the middle of a record (37 and 13).
  for (const afterSeq of [37, 0, 12, 13])
    expect(await second.readAll(C1, afterSeq)).toEqual(positions({ epoch: 2, from: afterSeq + 1, to: 40 }))
  await second.wal.close()
})

test('records that are larger than a chunk of the file, or lie across two chunks, are found', async () => {
  const logs = start({ segmentBytesMax: 2_000_000 })
  // A segment is read in chunks of 512 KiB. Each of the entries 1 to 8 has a record of its own.
  const sizes = [300_000, 300_000, 1_200_000, 10, 524_000, 200, 700_000, 10]
  for (const [i, bytes] of sizes.entries())
    await logs.append(C0, entries({ epoch: 1, from: i + 1, to: i + 1 }, bytes))
  await logs.dropOldSegments()
  for (const afterSeq of [0, 5, 2])
    expect(await logs.readAll(C0, afterSeq)).toEqual(positions({ epoch: 1, from: afterSeq + 1, to: 8 }))
  await logs.wal.close()
})

test.each([
  { when: 'without a restart', restarts: false },
  { when: 'after a restart', restarts: true },
])('replaced entries and copies are never returned, $when', async ({ restarts }) => {
  let logs = start()
  // A record replaces all earlier entries from its first seq on. The second record replaces the entries 4 and
  // 5, and the third record replaces the whole second one.
  await logs.append(C0, entries({ epoch: 1, from: 1, to: 5 }))
  await logs.append(C0, entries({ epoch: 2, from: 4, to: 6 }))
  await logs.append(C0, entries({ epoch: 1, from: 4, to: 7 }))
  // The write-ahead log may repeat older entries between two `copy` marks. Such a copy replaces nothing.
  logs.writer.appendHint(C0, { type: 'copy', step: 'begin' })
  logs.writer.appendHint(C0, entries({ epoch: 1, from: 3, to: 4 }))
  logs.writer.appendHint(C0, { type: 'copy', step: 'abort' })
  // Epoch 3 replaces the entry 9.
  await logs.append(C0, entries({ epoch: 1, from: 8, to: 9 }))
  await logs.append(C0, entries({ epoch: 3, from: 9, to: 10 }))
  if (restarts) {
    await logs.wal.close()
    logs = start()
  }

  const expected = [...positions({ epoch: 1, from: 1, to: 8 }), ...positions({ epoch: 3, from: 9, to: 10 })]
  for (const afterSeq of range(0, 9))
    expect(await logs.readAll(C0, afterSeq)).toEqual(expected.slice(afterSeq))
  await logs.wal.close()
})

test('a reset keeps the earlier entries only if they lead to its position', async () => {
  const logs = await startWithRetainedSegments()
  // This position is among the entries of c0. It is not among those of c1, whose entries have epoch 2.
  const resetPosition = { epoch: asEpoch(1), seq: asSeq(30) }
  for (const chain of [C0, C1]) {
    await logs.append(chain, { type: 'reset', to: resetPosition })
    await logs.append(chain, entries({ epoch: 5, from: 31, to: 32 }))
  }
  expect(await logs.readAll(C0)).toEqual([
    ...positions({ epoch: 1, from: 1, to: 30 }),
    ...positions({ epoch: 5, from: 31, to: 32 }),
  ])
  expect(logs.retained.indexOf(C1).start).toEqual(resetPosition)
  expect(await logs.readAll(C1)).toEqual(positions({ epoch: 5, from: 31, to: 32 }))
  await logs.wal.close()
})

/** This offset lies among the records of a segment, which has about 1,000 bytes. */
const DAMAGE_OFFSET = 400
const SEGMENT_DAMAGES: Record<string, (file: string, other: string) => void> = {
  'changed in one byte': (file) =>
    fs.writeFileSync(file, fs.readFileSync(file).fill(0xff, DAMAGE_OFFSET, DAMAGE_OFFSET + 1)),
  truncated: (file) => fs.truncateSync(file, DAMAGE_OFFSET),
  deleted: (file) => fs.rmSync(file),
  'replaced by another': (file, other) => fs.copyFileSync(other, file),
}

test.each(Object.entries(SEGMENT_DAMAGES))(
  'a segment that was %s costs only its own and older entries',
  async (_, damage) => {
    const logs = await startWithRetainedSegments()
    const [firstSegment = '', , thirdSegment = ''] = retainedFiles()
    damage(thirdSegment, firstSegment)

    // The first pass returns the entries before the damage, and ends with a failed read.
    const beforeDamage = await logs.readAll(C0)
    expect(beforeDamage).not.toEqual([])
    expect(beforeDamage).toEqual(positions({ epoch: 1, from: 1, to: beforeDamage.length }))

    // Each failed read moves the start of the index forward. One read may span two segments, so a second pass
    // may fail too.
    await logs.readAll(C0)
    const startSeq = logs.retained.indexOf(C0).start?.seq ?? 0
    expect(startSeq).toBeGreaterThan(beforeDamage.length)
    expect(startSeq, 'the newer half of the 40 entries survives').toBeLessThan(20)
    expect(await logs.readAll(C0)).toEqual(positions({ epoch: 1, from: startSeq + 1, to: 40 }))
    await logs.wal.close()
  },
)

const damageIndex = () =>
  fs.writeFileSync(indexFile(), fs.readFileSync(indexFile(), 'utf8').replace('"epoch":1', '"epoch":0'))
const deleteWal = () => fs.rmSync(join(root, 'wal'), { recursive: true })

test.each([
  { what: 'a damaged index', damage: damageIndex },
  { what: 'a deleted write-ahead log', damage: deleteWal },
])('a start with $what deletes the retained segments', async ({ damage }) => {
  await (await startWithRetainedSegments()).wal.close()
  expect(retainedFiles().length, 'the index and some segments').toBeGreaterThan(1)
  damage()
  const logs = start()
  expect(logs.retained.indexOf(C0).epochAt(20), 'entry 20 is forgotten').toBeNull()
  await expect.poll(retainedFiles).toEqual([])
  await logs.wal.close()
})

test('the oldest segments are deleted when the limit is lowered', async () => {
  const logs = await startWithRetainedSegments()
  const bytesMax = 3000
  // The segments have more than twice the new limit, so over half of the 40 entries are deleted.
  expect(logs.retained.bytes).toBeGreaterThan(2 * bytesMax)
  logs.retained.limitTo(bytesMax)
  const startSeq = logs.retained.indexOf(C0).start?.seq ?? 0
  expect(startSeq).toBeGreaterThan(20)
  expect(await logs.readAll(C0)).toEqual(positions({ epoch: 1, from: startSeq + 1, to: 40 }))
  await expect.poll(() => logs.retained.bytes).toBeLessThanOrEqual(bytesMax)
  expect(directoryBytes(nodeFiles, join(root, 'old'))).toBe(
    logs.retained.bytes + fs.statSync(indexFile()).size,
  )
  await logs.wal.close()
})

test('the limit grows with the stores, and leaves two reserves and half of the remaining space free', () => {
  const limit = ({ freeBytes, storedBytes }: { freeBytes: number; storedBytes: number }) =>
    retainedLogBytesMax({ freeBytes, reserveBytes: 10 }, storedBytes)
  // The limit is the size of the stores, but at least 1 and at most 16 reserves of 10 bytes.
  expect(limit({ freeBytes: 1000, storedBytes: 0 })).toBe(10)
  expect(limit({ freeBytes: 1000, storedBytes: 70 })).toBe(70)
  expect(limit({ freeBytes: 1000, storedBytes: 500 })).toBe(160)
  // On a nearly full disk, it is half of what is free beyond two reserves: (60 - 20) / 2.
  expect(limit({ freeBytes: 60, storedBytes: 500 })).toBe(20)
  expect(limit({ freeBytes: 19, storedBytes: 500 })).toBe(0)
})
