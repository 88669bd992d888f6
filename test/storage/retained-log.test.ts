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
/** Lists the positions of a range of entries as `epoch/seq`, which is how `readAll` returns them. */
const positions = (epoch: number, from: number, to: number) => range(from, to).map((seq) => `${epoch}/${seq}`)
const retainedFiles = () => fs.readdirSync(join(root, 'old')).map((name) => join(root, 'old', name))

function entries(epoch: number, from: number, to: number, bytes = 100): WriteAheadLogRecord {
  const writes = [{ key: asKey('k'), value: new Uint8Array(bytes), expiresAtWallMs: asMillis(0) }]
  const rest = { epoch: asEpoch(epoch), origin: null, writes, sessions: null }
  return {
    type: 'entries',
    entries: EntryBatch.of(range(from, to).map((seq) => ({ ...rest, seq: asSeq(seq) }))),
  }
}

function start(segmentBytesMax = 1000) {
  const read: string[] = []
  const files = {
    ...nodeFiles,
    read: (path: string) => {
      read.push(path)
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
    onDropped: (some) => log.retain(some),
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
    filesRead: read,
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
      await server.append(chain, entries(chain === C0 ? 1 : 2, 2 * i + 1, 2 * i + 2))
  await server.dropAll()
  return server
}

test('each chain reads its own entries from any seq, also after a start, which reads no retained segment', async () => {
  const first = await startWithRetainedSegments()
  await first.append(C0, entries(3, 41, 42))
  await first.wal.close()
  const second = start()
  expect(second.filesRead.filter((path) => path.includes('/old/'))).toEqual([join(root, 'old', 'index')])
  expect(await second.readAll(C0)).toEqual([...positions(1, 1, 40), ...positions(3, 41, 42)])
  for (const from of [37, 0, 12, 13])
    expect(await second.readAll(C1, from)).toEqual(positions(2, from + 1, 40))
  await second.wal.close()
})

test('records that are larger than a read, or lie across two reads, come back whole', async () => {
  const server = start(2_000_000)
  const sizes = [300_000, 300_000, 1_200_000, 10, 524_000, 200, 700_000, 10]
  for (const [i, bytes] of sizes.entries()) await server.append(C0, entries(1, i + 1, i + 1, bytes))
  await server.dropAll()
  for (const from of [0, 5, 2]) expect(await server.readAll(C0, from)).toEqual(positions(1, from + 1, 8))
  await server.wal.close()
})

test.each(['running', 'replayed'])('dropped entries and copies are never returned: %s', async (how) => {
  let server = start()
  await server.append(C0, entries(1, 1, 5))
  await server.append(C0, entries(2, 4, 6))
  await server.append(C0, entries(1, 4, 7))
  server.writer.appendHint(C0, { type: 'copy', step: 'begin' })
  server.writer.appendHint(C0, entries(1, 3, 4))
  server.writer.appendHint(C0, { type: 'copy', step: 'abort' })
  await server.append(C0, entries(1, 8, 9))
  await server.append(C0, entries(3, 9, 10))
  if (how === 'replayed') server = await server.wal.close().then(() => start())
  for (const from of range(0, 9))
    expect(await server.readAll(C0, from)).toEqual(
      [...positions(1, 1, 8), ...positions(3, 9, 10)].slice(from),
    )
  await server.wal.close()
})

test('a reset keeps the earlier entries only if they lead to its position', async () => {
  const server = await startWithRetainedSegments()
  const to = { epoch: asEpoch(1), seq: asSeq(30) }
  for (const chain of [C0, C1]) {
    await server.append(chain, { type: 'reset', to })
    await server.append(chain, entries(5, 31, 32))
  }
  expect(await server.readAll(C0)).toEqual([...positions(1, 1, 30), ...positions(5, 31, 32)])
  expect(server.log.indexOf(C1).start).toEqual(to)
  expect(await server.readAll(C1)).toEqual(positions(5, 31, 32))
  await server.wal.close()
})

test.each(['flipped', 'cut', 'deleted', 'swapped'])(
  'a segment that was %s costs only the older entries',
  async (how) => {
    const server = await startWithRetainedSegments()
    const [other = '', , file = ''] = retainedFiles()
    const bytes = fs.readFileSync(file)
    if (how === 'flipped') fs.writeFileSync(file, bytes.fill(0xff, 400, 401))
    else if (how === 'cut') fs.truncateSync(file, 400)
    else if (how === 'swapped') fs.copyFileSync(other, file)
    else fs.rmSync(file)
    const before = await server.readAll(C0)
    await server.readAll(C0) // a span may end in the next segment, so the damage may cost two
    const start = server.log.indexOf(C0).start?.seq ?? 0
    expect(before).toEqual(positions(1, 1, before.length))
    expect(start).toBeGreaterThan(before.length)
    expect(start).toBeLessThan(20)
    expect(await server.readAll(C0)).toEqual(positions(1, start + 1, 40))
    await server.wal.close()
  },
)

test.each(['a damaged index', 'a deleted log'])(
  'after %s, the retained segments are deleted',
  async (what) => {
    await (await startWithRetainedSegments()).wal.close()
    const index = join(root, 'old', 'index')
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
  server.log.limitTo(3000)
  const start = server.log.indexOf(C0).start?.seq ?? 0
  expect(start).toBeGreaterThan(20)
  expect(await server.readAll(C0)).toEqual(positions(1, start + 1, 40))
  await expect.poll(() => server.log.bytes).toBeLessThanOrEqual(3000)
  expect(directoryBytes(nodeFiles, join(root, 'old'))).toBe(
    server.log.bytes + fs.statSync(join(root, 'old', 'index')).size,
  )
  await server.wal.close()
})

test('the limit follows the stores, and leaves two reserves and half of the rest free', () => {
  const limit = (freeBytes: number, storedBytes: number) =>
    retainedLogBytesMax({ freeBytes, reserveBytes: 10 }, storedBytes)
  // The limit is the size of the stores, but at least 1 and at most 16 reserves of 10 bytes.
  expect(limit(1000, 0)).toBe(10)
  expect(limit(1000, 70)).toBe(70)
  expect(limit(1000, 500)).toBe(160)
  // On a nearly full disk, it is half of what is free beyond two reserves: (60 - 20) / 2.
  expect(limit(60, 500)).toBe(20)
  expect(limit(19, 500)).toBe(0)
})
