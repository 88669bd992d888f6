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

/** Describes a snapshot by the last entry that it covers. */
const snapshotUpTo = (lastIndex: number, { term = 1 } = {}): SnapshotMeta => ({
  lastIndex: asLogIndex(lastIndex),
  lastTerm: asTerm(term),
})
interface EntryAsText {
  readonly index: number
  readonly term: number
  readonly command: string | null
}
const entry = ({ index, term, command }: EntryAsText): LogEntry => ({
  index: asLogIndex(index),
  term: asTerm(term),
  command: command === null ? null : utf8(command),
})
const entryAsText = ({ index, term, command }: LogEntry): EntryAsText => ({
  index,
  term,
  command: command === null ? null : textOf(command),
})
/** Builds the entries with the indexes `from` to `to`. Entry 1 has the command `e1`, and so on. */
const entryRange = (from: number, to: number, { term = 1 } = {}): LogEntry[] =>
  Array.from({ length: to - from + 1 }, (_, n) => entry({ index: from + n, term, command: `e${from + n}` }))

describe('the log', () => {
  /** Opens the log. `durable()` returns the id of the last write that has reached the disk. */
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
  const segmentCount = () => fs.readdirSync(join(directory, 'wal')).length

  test('a restart finds hard state, entries and truncations', async () => {
    const first = open()
    expect(first.stored).toEqual({ hardState: { term: 0, votedFor: null }, entries: [] })
    const hardState = { term: asTerm(2), votedFor: asRaftMemberId('coordinator-3') }
    first.storage.persist({ write: asDiskWriteId(1), hardState, entries: entryRange(1, 5) })
    first.storage.persist({
      write: asDiskWriteId(2),
      truncateFrom: asLogIndex(4),
      entries: [entry({ index: 4, term: 2, command: null }), entry({ index: 5, term: 2, command: '' })],
    })
    await first.wal.close()
    expect(first.durable()).toBe(2)

    const { stored, wal } = open()
    expect(stored.hardState).toEqual(hardState)
    expect(stored.entries.map(entryAsText)).toEqual([
      { index: 1, term: 1, command: 'e1' },
      { index: 2, term: 1, command: 'e2' },
      { index: 3, term: 1, command: 'e3' },
      { index: 4, term: 2, command: null },
      { index: 5, term: 2, command: '' },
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
    storage.persistLogCompacted(snapshotUpTo(455))
    await eventually('segments are gone', () => segmentCount() < before / 2)
    await wal.close()

    const reopened = open({ snapshot: snapshotUpTo(455) })
    expect(reopened.stored.hardState).toEqual(hardState)
    expect(reopened.stored.entries.at(-1)?.index).toBe(500)
    // Only whole segments are deleted, so some covered entries may remain.
    expect(reopened.stored.entries[0]?.index).toBeLessThanOrEqual(456)
    await reopened.wal.close()

    // An older snapshot would need entries that were dropped.
    expect(() => open({ snapshot: snapshotUpTo(300) })).toThrow(WalCorruptError)
  })

  test('an installed snapshot replaces the log', async () => {
    const { storage, wal } = open()
    storage.persist({ write: asDiskWriteId(1), entries: entryRange(1, 20) })
    storage.persistSnapshotInstalled(asDiskWriteId(2), snapshotUpTo(100, { term: 3 }))
    const laterEntries = entryRange(101, 103, { term: 3 })
    storage.persist({ write: asDiskWriteId(3), entries: laterEntries })
    await wal.close()
    const reopened = open({ snapshot: snapshotUpTo(100, { term: 3 }) })
    expect(reopened.stored.entries.map(entryAsText)).toEqual(laterEntries.map(entryAsText))
    await reopened.wal.close()

    // Without that snapshot, the entries before 101 are missing.
    expect(() => open()).toThrow(/is corrupt: the snapshot of entry 100 is missing/)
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
    for (const index of [10, 20, 30])
      await files.write(snapshotUpTo(index), [utf8('state '), utf8(`at ${index}`)])
    const keptFiles = fs.readdirSync(directory)
    expect(keptFiles).toHaveLength(2)

    // A crash leaves an unfinished file behind.
    fs.writeFileSync(join(directory, 'half.tmp'), 'half')
    const reopened = new SnapshotFiles(directory)
    const loaded = reopened.load()
    expect(loaded?.meta).toEqual(snapshotUpTo(30))
    expect(textOf(loaded?.payload)).toBe('state at 30')
    expect(fs.readdirSync(directory)).toEqual(keptFiles)
  })

  test('a snapshot is read in chunks, and a request for a deleted one starts the newest', async () => {
    const from = new SnapshotFiles(join(directory, 'from'))
    const to = new SnapshotFiles(join(directory, 'to'))
    const meta = snapshotUpTo(7, { term: 2 })
    await from.write(meta, [utf8('x'.repeat(1_000))])

    let offset = 0
    let done = false
    while (!done) {
      // The first request names no snapshot, and so gets the newest.
      const chunk = from.read({ meta: offset === 0 ? null : meta, offset, bytesMax: 100 })
      if (chunk === null) throw new Error('no chunk')
      to.stage(chunk)
      offset += chunk.bytes.length
      done = chunk.done
    }
    expect(textOf(to.finishStaged(meta))).toBe('x'.repeat(1_000))
    expect(to.newest).toEqual(meta)

    const deleted = snapshotUpTo(5)
    expect(from.read({ meta: deleted, offset: 300, bytesMax: 100 })).toMatchObject({ meta, offset: 0 })
  })

  test('a flipped bit in any byte is detected, and so is a missing last byte', async () => {
    const files = new SnapshotFiles(directory)
    await files.write(snapshotUpTo(3), [utf8('precious')])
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
