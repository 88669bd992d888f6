import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { openRaftWal } from '../../../coordinator/process/raft-wal.ts'
import { SnapshotCorruptError, SnapshotFiles } from '../../../coordinator/process/snapshot-files.ts'
import type { LogEntry, SnapshotMeta } from '../../../coordinator/raft/entry.ts'
import { asDiskWriteId, asLogIndex, asRaftMemberId, asTerm } from '../../../coordinator/raft/ids.ts'
import { EMPTY_SNAPSHOT_META } from '../../../coordinator/raft/state.ts'
import { nodeStorage } from '../../../storage/files/node-storage.ts'
import { WalCorruptError, WalForeignError } from '../../../storage/wal/errors.ts'
import { eventually } from './ensemble.ts'
import { textOf, utf8 } from './raw-client.ts'

let directory: string
beforeEach(() => {
  directory = fs.mkdtempSync(join(tmpdir(), 'catenary-raft-storage-'))
})
afterEach(() => fs.rmSync(directory, { recursive: true, force: true }))

const metaOf = (lastIndex: number, lastTerm = 1): SnapshotMeta => ({
  lastIndex: asLogIndex(lastIndex),
  lastTerm: asTerm(lastTerm),
})
const entry = (index: number, term = 1, text: string | null = `e${index}`): LogEntry => ({
  index: asLogIndex(index),
  term: asTerm(term),
  command: text === null ? null : utf8(text),
})
const entryRange = (from: number, to: number, term = 1): LogEntry[] =>
  Array.from({ length: to - from + 1 }, (_, n) => entry(from + n, term))

describe('the log', () => {
  function open(options: { snapshot?: SnapshotMeta; owner?: string } = {}) {
    let durable = 0
    const opened = openRaftWal(
      {
        environment: nodeStorage,
        directory: join(directory, 'wal'),
        owner: options.owner ?? 'coordinator-1',
        fsync: 'sync',
        segmentBytesMax: 2_000,
        onDurable: (write) => {
          durable = write
        },
        onFailure: (error) => {
          throw error
        },
      },
      options.snapshot ?? EMPTY_SNAPSHOT_META,
    )
    return { ...opened, durable: () => durable }
  }
  /** Prints each entry's index and term: `4t2` is index 4 of term 2. */
  const positions = (entries: readonly LogEntry[]) => entries.map(({ index, term }) => `${index}t${term}`)
  const segmentCount = () => fs.readdirSync(join(directory, 'wal')).length

  test('a restart finds hard state, entries and truncations', async () => {
    const first = open()
    expect(first.stored).toEqual({ hardState: { term: 0, votedFor: null }, entries: [] })
    const hardState = { term: asTerm(2), votedFor: asRaftMemberId('coordinator-3') }
    first.storage.persist({ write: asDiskWriteId(1), hardState, entries: entryRange(1, 5) })
    first.storage.persist({
      write: asDiskWriteId(2),
      truncateFrom: asLogIndex(4),
      entries: [entry(4, 2, null), entry(5, 2, '')],
    })
    await first.wal.close()
    expect(first.durable()).toBe(2)

    const { stored, wal } = open()
    expect(stored.hardState).toEqual(hardState)
    expect(positions(stored.entries)).toEqual(['1t1', '2t1', '3t1', '4t2', '5t2'])
    expect(stored.entries.map(({ command }) => (command === null ? null : textOf(command)))).toEqual([
      'e1',
      'e2',
      'e3',
      null,
      '',
    ])
    await wal.close()
  })

  test('entries that a snapshot covers are dropped, but the hard state among them is kept', async () => {
    const { storage, durable, wal } = open()
    const hardState = { term: asTerm(1), votedFor: asRaftMemberId('coordinator-2') }
    storage.persist({ write: asDiskWriteId(1), hardState })
    // Fifty writes of ten entries each fill many segments. The snapshot then covers 455 of the 500 entries.
    for (let n = 0; n < 50; n += 1) {
      storage.persist({ write: asDiskWriteId(n + 2), entries: entryRange(10 * n + 1, 10 * n + 10) })
      await eventually('durable', () => durable() === n + 2)
    }

    const before = segmentCount()
    storage.persistLogCompacted(metaOf(455))
    await eventually('segments are gone', () => segmentCount() < before / 2)
    await wal.close()

    const reopened = open({ snapshot: metaOf(455) })
    expect(reopened.stored.hardState).toEqual(hardState)
    expect(reopened.stored.entries.at(-1)?.index).toBe(500)
    expect(reopened.stored.entries[0]?.index).toBeLessThanOrEqual(456)
    await reopened.wal.close()

    // An older snapshot would need entries that were dropped.
    expect(() => open({ snapshot: metaOf(300) })).toThrow(WalCorruptError)
  })

  test('an installed snapshot replaces the log', async () => {
    const { storage, wal } = open()
    storage.persist({ write: asDiskWriteId(1), entries: entryRange(1, 20) })
    storage.persistSnapshotInstalled(asDiskWriteId(2), metaOf(100, 3))
    storage.persist({ write: asDiskWriteId(3), entries: entryRange(101, 103, 3) })
    await wal.close()
    const reopened = open({ snapshot: metaOf(100, 3) })
    expect(positions(reopened.stored.entries)).toEqual(['101t3', '102t3', '103t3'])
    await reopened.wal.close()

    // Without that snapshot, the entries before 101 are missing.
    expect(() => open()).toThrow(WalCorruptError)
  })

  test('another member’s log is refused', async () => {
    const { storage, wal } = open()
    storage.persist({ write: asDiskWriteId(1), entries: entryRange(1, 2) })
    await wal.close()
    expect(() => open({ owner: 'coordinator-2' })).toThrow(WalForeignError)
  })
})

describe('snapshot files', () => {
  test('the newest is loaded, two are kept, and an unfinished file is removed', async () => {
    const files = new SnapshotFiles(directory)
    expect(files.load()).toBeNull()
    for (const index of [10, 20, 30]) await files.write(metaOf(index), [utf8('state '), utf8(`at ${index}`)])
    const keptFiles = fs.readdirSync(directory)
    expect(keptFiles).toHaveLength(2)

    // A crash leaves an unfinished file behind.
    fs.writeFileSync(join(directory, 'half.tmp'), 'half')
    const reopened = new SnapshotFiles(directory)
    const loaded = reopened.load()
    expect(loaded?.meta).toEqual(metaOf(30))
    expect(textOf(loaded?.payload)).toBe('state at 30')
    expect(fs.readdirSync(directory)).toEqual(keptFiles)
  })

  test('a snapshot is read in chunks, and a request for a deleted one gets the start of the newest', async () => {
    const from = new SnapshotFiles(join(directory, 'from'))
    const to = new SnapshotFiles(join(directory, 'to'))
    await from.write(metaOf(7, 2), [utf8('x'.repeat(1_000))])

    let offset = 0
    let done = false
    while (!done) {
      const chunk = from.read({ meta: offset === 0 ? null : metaOf(7, 2), offset, bytesMax: 100 })
      if (chunk === null) throw new Error('no chunk')
      to.stage(chunk)
      offset += chunk.bytes.length
      done = chunk.done
    }
    expect(textOf(to.finishStaged(metaOf(7, 2)))).toBe('x'.repeat(1_000))
    expect(to.newest).toEqual(metaOf(7, 2))

    expect(from.read({ meta: metaOf(5), offset: 300, bytesMax: 100 })).toMatchObject({
      meta: metaOf(7, 2),
      offset: 0,
    })
  })

  test('a flipped bit in any byte is detected, and so is a missing last byte', async () => {
    const files = new SnapshotFiles(directory)
    await files.write(metaOf(3), [utf8('precious')])
    const file = join(directory, fs.readdirSync(directory)[0] ?? '')
    const whole = fs.readFileSync(file)
    for (let at = 0; at < whole.length; at += 1) {
      const corrupt = Buffer.from(whole)
      corrupt.writeUInt8((whole[at] ?? 0) ^ 4, at)
      fs.writeFileSync(file, corrupt)
      expect(() => new SnapshotFiles(directory).load()).toThrow(SnapshotCorruptError)
    }
    fs.writeFileSync(file, whole.subarray(0, whole.length - 1))
    expect(() => new SnapshotFiles(directory).load()).toThrow(SnapshotCorruptError)
  })
})
