/** The retained log on a real disk: it returns the right entries or none, whatever happens to its files. */
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import type { WriteAheadLogRecord } from '../../chain/events.ts'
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
const retainedFiles = () => fs.readdirSync(join(root, 'old')).map((name) => join(root, 'old', name))

function entries({ epoch, from, to }: EntryRange, bytes = 100): WriteAheadLogRecord {
  const writes = [{ key: asKey('k'), value: new Uint8Array(bytes), expiresAtWallMs: asMillis(0) }]
  const rest = { epoch: asEpoch(epoch), origin: null, writes, sessions: null }
  return {
    type: 'entries',
    entries: EntryBatch.of(range(from, to).map((seq) => ({ ...rest, seq: asSeq(seq) }))),
  }
}

/** Opens a write-ahead log whose dropped segments go to a retained log in the folder `old`. */
function start(segmentBytesMax = 1000) {
  const filesRead: string[] = []
  const files = {
    ...nodeFiles,
    read: (path: string) => {
      filesRead.push(path)
      return nodeFiles.read(path)
    },
  }
  const options = { environment: { ...nodeStorage, files }, owner: 'n1' }
  const log = new RetainedLog({ ...options, directory: join(root, 'old'), onProblem: () => {} })
  const directory = join(root, 'wal')
  const { wal, replay } = openWal({
    ...options,
    directory,
    segmentBytesMax,
    onDropped: (segments) => log.retain(segments),
  })
  log.open(
    wal,
    [...replay()].flatMap((record) => [...decodeWalRecord(record)]),
  )
  const writer = createChainRecordWriter(wal)
  return {
    log,
    wal,
    writer,
    filesRead,
    async append(chain: ChainId, record: WriteAheadLogRecord) {
      log.note(chain, record, writer.append(chain, record))
      await wal.flush()
    },
    async dropAll() {
      wal.dropBefore(wal.lastPosition)
      await expect.poll(() => listSegmentNumbers(files, directory)).toHaveLength(1)
    },
    /** Reads until a read fails or the index ends. */
    async readAll(chain: ChainId, from = log.indexOf(chain).start?.seq ?? 0) {
      const found: string[] = []
      for (let after = from; ; after = from + found.length) {
        const batches = await log.read(chain, { after, upTo: Infinity })
        if (batches.length === 0) return found
        for (const batch of batches) for (const { epoch, seq } of batch) found.push(`${epoch}/${seq}`)
      }
    },
  }
}

/** Writes 40 entries of each of two chains, and drops all segments but the last. */
async function startWithRetainedSegments() {
  const server = start()
  for (const i of range(0, 19))
    for (const chain of [C0, C1])
      await server.append(chain, entries({ epoch: chain === C0 ? 1 : 2, from: 2 * i + 1, to: 2 * i + 2 }))
  await server.dropAll()
  return server
}

test('each chain reads its own entries from any seq, also after a restart, which reads no retained segment', async () => {
  const first = await startWithRetainedSegments()
  await first.append(C0, entries({ epoch: 3, from: 41, to: 42 }))
  await first.wal.close()
  const second = start()
  expect(second.filesRead.filter((path) => path.includes('/old/'))).toEqual([join(root, 'old', 'index')])
  expect(await second.readAll(C0)).toEqual([
    ...positions({ epoch: 1, from: 1, to: 40 }),
    ...positions({ epoch: 3, from: 41, to: 42 }),
  ])
  for (const from of [37, 0, 12, 13])
    expect(await second.readAll(C1, from)).toEqual(positions({ epoch: 2, from: from + 1, to: 40 }))
  await second.wal.close()
})

test('records that are larger than a read, or lie across two reads, come back whole', async () => {
  const server = start(2_000_000)
  const sizes = [300_000, 300_000, 1_200_000, 10, 524_000, 200, 700_000, 10]
  for (const [i, bytes] of sizes.entries())
    await server.append(C0, entries({ epoch: 1, from: i + 1, to: i + 1 }, bytes))
  await server.dropAll()
  for (const from of [0, 5, 2])
    expect(await server.readAll(C0, from)).toEqual(positions({ epoch: 1, from: from + 1, to: 8 }))
  await server.wal.close()
})

test.each(['running', 'replayed'])('replaced entries and copies are never returned: %s', async (how) => {
  let server = start()
  // Entries replace all earlier ones from their first seq on. The second append replaces the entries 4 and 5,
  // and the third append replaces the whole second one.
  await server.append(C0, entries({ epoch: 1, from: 1, to: 5 }))
  await server.append(C0, entries({ epoch: 2, from: 4, to: 6 }))
  await server.append(C0, entries({ epoch: 1, from: 4, to: 7 }))
  // A copy of older entries replaces nothing.
  server.writer.appendHint(C0, { type: 'copy', step: 'begin' })
  server.writer.appendHint(C0, entries({ epoch: 1, from: 3, to: 4 }))
  server.writer.appendHint(C0, { type: 'copy', step: 'abort' })
  // Epoch 3 replaces the entry 9.
  await server.append(C0, entries({ epoch: 1, from: 8, to: 9 }))
  await server.append(C0, entries({ epoch: 3, from: 9, to: 10 }))
  if (how === 'replayed') {
    await server.wal.close()
    server = start()
  }

  for (const from of range(0, 9))
    expect(await server.readAll(C0, from)).toEqual(
      [...positions({ epoch: 1, from: 1, to: 8 }), ...positions({ epoch: 3, from: 9, to: 10 })].slice(from),
    )
  await server.wal.close()
})

test('a reset keeps the earlier entries only if they lead to its position', async () => {
  const server = await startWithRetainedSegments()
  // This position is in the history of c0. It is not in that of c1, whose entries have epoch 2.
  const to = { epoch: asEpoch(1), seq: asSeq(30) }
  for (const chain of [C0, C1]) {
    await server.append(chain, { type: 'reset', to })
    await server.append(chain, entries({ epoch: 5, from: 31, to: 32 }))
  }
  expect(await server.readAll(C0)).toEqual([
    ...positions({ epoch: 1, from: 1, to: 30 }),
    ...positions({ epoch: 5, from: 31, to: 32 }),
  ])
  expect(server.log.indexOf(C1).start).toEqual(to)
  expect(await server.readAll(C1)).toEqual(positions({ epoch: 5, from: 31, to: 32 }))
  await server.wal.close()
})

const DAMAGE_OFFSET = 400
const SEGMENT_DAMAGES: Record<string, (file: string, other: string) => void> = {
  flipped: (file) =>
    fs.writeFileSync(file, fs.readFileSync(file).fill(0xff, DAMAGE_OFFSET, DAMAGE_OFFSET + 1)),
  cut: (file) => fs.truncateSync(file, DAMAGE_OFFSET),
  deleted: (file) => fs.rmSync(file),
  swapped: (file, other) => fs.copyFileSync(other, file),
}

test.each(Object.entries(SEGMENT_DAMAGES))(
  'a segment that was %s costs only the older entries',
  async (_, damage) => {
    const server = await startWithRetainedSegments()
    const [firstSegment = '', , thirdSegment = ''] = retainedFiles()
    damage(thirdSegment, firstSegment)

    // The first read returns the entries before the damage.
    const beforeDamage = await server.readAll(C0)
    expect(beforeDamage).not.toEqual([])
    expect(beforeDamage).toEqual(positions({ epoch: 1, from: 1, to: beforeDamage.length }))

    // Each failed read moves the start of the log forward. One read may span two segments, so a second read
    // may fail too.
    await server.readAll(C0)
    const startSeq = server.log.indexOf(C0).start?.seq ?? 0
    expect(startSeq).toBeGreaterThan(beforeDamage.length)
    expect(startSeq, 'the newer half of the 40 entries survives').toBeLessThan(20)
    expect(await server.readAll(C0)).toEqual(positions({ epoch: 1, from: startSeq + 1, to: 40 }))
    await server.wal.close()
  },
)

test.each(['a damaged index', 'a deleted log'])(
  'after %s, the retained segments are deleted',
  async (what) => {
    await (await startWithRetainedSegments()).wal.close()
    const index = join(root, 'old', 'index')
    expect(retainedFiles().length, 'the index and some segments').toBeGreaterThan(1)
    if (what === 'a deleted log') fs.rmSync(join(root, 'wal'), { recursive: true })
    else fs.writeFileSync(index, fs.readFileSync(index, 'utf8').replace('"epoch":1', '"epoch":0'))
    const server = start()
    expect(server.log.indexOf(C0).epochAt(20)).toBeNull()
    await expect.poll(retainedFiles).toEqual([])
    await server.wal.close()
  },
)

test('the oldest segments are deleted when the limit is lowered', async () => {
  const server = await startWithRetainedSegments()
  // The segments have more than twice the new limit, so over half of the 40 entries are deleted.
  expect(server.log.bytes).toBeGreaterThan(2 * 3000)
  server.log.limitTo(3000)
  const startSeq = server.log.indexOf(C0).start?.seq ?? 0
  expect(startSeq).toBeGreaterThan(20)
  expect(await server.readAll(C0)).toEqual(positions({ epoch: 1, from: startSeq + 1, to: 40 }))
  await expect.poll(() => server.log.bytes).toBeLessThanOrEqual(3000)
  expect(directoryBytes(nodeFiles, join(root, 'old'))).toBe(
    server.log.bytes + fs.statSync(join(root, 'old', 'index')).size,
  )
  await server.wal.close()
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
