/**
 * Tests the write-ahead log on real files. A title that begins with `sync:`, `interval:` or `never:` names
 * the fsync policy. A record is *reported* when the log announces that it is durable. A record's position is
 * its number in the log, from 1.
 */
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { crc32 } from 'node:zlib'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { nodeStorage } from '../../storage/files/node-storage.ts'
import { WalCorruptError, WalFailedError, WalForeignError } from '../../storage/wal/errors.ts'
import { RECORD_HEADER_BYTES } from '../../storage/wal/format.ts'
import { openWal, type Wal, type WalOptions } from '../../storage/wal/wal.ts'

/** The log stores a type with each record, and does not interpret it. */
const ANY_TYPE = 1
/** An interval that never ends during a test. */
const ONE_HOUR_MS = 3_600_000

let directory: string
let openLogs: Wal[]

beforeEach(() => {
  directory = fs.mkdtempSync(join(os.tmpdir(), 'catenary-wal-'))
  openLogs = []
})

afterEach(async () => {
  vi.restoreAllMocks()
  for (const wal of openLogs) await wal.close().catch(() => {})
  fs.rmSync(directory, { recursive: true, force: true })
})

/** Opens the log, and returns it with the records that it has replayed. */
function start(options: Partial<WalOptions> = {}) {
  const { wal, replay } = openWal({ environment: nodeStorage, directory, owner: 'n1/c0', ...options })
  openLogs.push(wal)
  return { wal, records: [...replay()] }
}

const text = (payload: Uint8Array) => Buffer.from(payload).toString()
const textsOf = (records: readonly { payload: Uint8Array }[]) => records.map(({ payload }) => text(payload))
const utf8 = (content: string) => Buffer.from(content)
const segmentFiles = () =>
  fs
    .readdirSync(directory)
    .filter((name) => name !== 'extent')
    .sort()
const segment = (number: number) => join(directory, `${String(number).padStart(8, '0')}.wal`)

/** Writes a log with these payloads, and closes it. */
async function writeClosedLog(...payloads: (string | Uint8Array)[]) {
  const { wal } = start()
  for (const payload of payloads) wal.append(ANY_TYPE, typeof payload === 'string' ? utf8(payload) : payload)
  await wal.close()
}

/** Removes the extent file, which records a clean close, as if the process had been killed. */
const forgetClose = () => fs.rmSync(join(directory, 'extent'))

describe('appending and replaying', () => {
  test('what was flushed comes back in order, with types and positions', async () => {
    const { wal, records } = start()
    expect(records).toEqual([])
    const types = { short: 1, empty: 255, large: 3 }
    // `append` returns the record's position.
    expect(wal.append(types.short, utf8('one'))).toBe(1)
    expect(wal.append(types.empty, utf8(''))).toBe(2)
    await wal.flush()
    expect(wal.durablePosition).toBe(2)
    wal.append(types.large, Buffer.alloc(3_000_000, 5))
    await wal.close()

    const reopened = start()
    expect(
      reopened.records.map(({ type, position, payload }) => ({ type, position, bytes: payload.length })),
    ).toEqual([
      { type: types.short, position: 1, bytes: 3 },
      { type: types.empty, position: 2, bytes: 0 },
      { type: types.large, position: 3, bytes: 3_000_000 },
    ])
    expect(text(reopened.records[0]?.payload ?? utf8(''))).toBe('one')
    expect(reopened.wal.durablePosition).toBe(3)
    expect(reopened.wal.append(ANY_TYPE, utf8('four'))).toBe(4)
    await reopened.wal.close()
    expect(start().records.length).toBe(4)
  })

  test('appending before the replay has ended is refused', () => {
    const { wal } = openWal({ environment: nodeStorage, directory, owner: 'n1/c0' })
    expect(() => wal.append(ANY_TYPE, utf8('x'))).toThrow('not open')
  })

  test('the payload is copied: the caller may reuse its buffer', async () => {
    const { wal } = start()
    const buffer = utf8('before')
    wal.append(ANY_TYPE, buffer)
    buffer.fill(0)
    await wal.close()
    expect(textsOf(start().records)).toEqual(['before'])
  })
})

/** Keeps each fdatasync running until the test calls its function in `finish`. */
function holdSyncs() {
  const finish: (() => void)[] = []
  const syncs = vi.spyOn(fs, 'fdatasync').mockImplementation(((
    _fd: number,
    done: (error: Error | null) => void,
  ) => {
    finish.push(() => done(null))
  }) as typeof fs.fdatasync)
  return { syncs, finish }
}

describe('durability', () => {
  test('sync: an iteration takes one fdatasync, and all records that arrive meanwhile share the next', async () => {
    const writes = vi.spyOn(fs, 'writevSync')
    const syncs = vi.spyOn(fs, 'fdatasync')
    const durable: number[] = []
    const { wal } = start({ onDurable: (position) => durable.push(position) })
    writes.mockClear()
    for (let i = 0; i < 1000; i++) wal.append(ANY_TYPE, utf8(`record ${i}`))
    expect(wal.durablePosition).toBe(0)
    await nextIteration()
    for (let i = 0; i < 500; i++) wal.append(ANY_TYPE, utf8(`later ${i}`))
    await wal.flush()
    expect(durable).toEqual([1000, 1500])
    expect(writes).toHaveBeenCalledTimes(2)
    expect(syncs).toHaveBeenCalledTimes(2)
  })

  test('no sync blocks this thread, not even that of a new or a dropped segment', async () => {
    let runningSyncs = 0
    const beginSync = () => {
      runningSyncs++
      return () => void runningSyncs--
    }
    const { wal } = start({ segmentBytesMax: 100, beginSync })
    const blocking = [vi.spyOn(fs, 'fdatasyncSync'), vi.spyOn(fs, 'fsyncSync')]
    for (let i = 0; i < 12; i++) {
      wal.append(ANY_TYPE, Buffer.alloc(60))
      wal.write()
      if (i === 0) expect(runningSyncs).toBe(1)
      await wal.flush()
    }
    wal.dropBefore(wal.lastPosition)
    await wal.close()
    expect(runningSyncs).toBe(0)
    for (const spy of blocking) expect(spy).not.toHaveBeenCalled()
  })

  test('durable positions only grow, and reach what was appended', async () => {
    const durable: number[] = []
    const { wal } = start({ segmentBytesMax: 4096, onDurable: (position) => durable.push(position) })
    for (let round = 0; round < 50; round++) {
      for (let i = 0; i < 20; i++) wal.append(ANY_TYPE, Buffer.alloc(round * 10, i))
      if (round % 3 === 0) await wal.flush()
      else await nextIteration()
    }
    await wal.flush()
    expect(durable).toEqual([...new Set(durable)].sort((a, b) => a - b))
    expect(durable.at(-1)).toBe(1000)
  })

  test('interval: a record is reported as soon as it is written, and flush syncs it at once', async () => {
    const syncs = vi.spyOn(fs, 'fdatasync')

    const { wal } = start({ fsync: 'interval', intervalMs: ONE_HOUR_MS })
    wal.append(ANY_TYPE, utf8('x'))
    wal.write()
    expect(wal.durablePosition).toBe(1)
    expect(syncs.mock.calls).toHaveLength(0)
    await wal.flush()
    expect(syncs).toHaveBeenCalledTimes(1)
  })

  test('interval: the timer syncs a record without a flush', async () => {
    const { wal } = start({ fsync: 'interval', intervalMs: 5 })
    wal.append(ANY_TYPE, utf8('x'))
    await expect.poll(() => wal.syncs).toBe(1)
  })

  test('interval: no write waits for a running fdatasync, and a flush during it gets another one', async () => {
    const { wal } = start({ fsync: 'interval', intervalMs: ONE_HOUR_MS })
    const { syncs, finish } = holdSyncs()

    wal.append(ANY_TYPE, utf8('x'))
    const first = wal.flush()
    await expect.poll(() => finish.length).toBe(1)

    // The first fdatasync is running, and does not cover this record.
    wal.append(ANY_TYPE, utf8('y'))
    wal.write()
    expect(wal.durablePosition).toBe(2)
    const second = wal.flush()
    finish[0]?.()
    await first
    await expect.poll(() => finish.length).toBe(2)
    finish[1]?.()
    await second
    expect(syncs).toHaveBeenCalledTimes(2)
  })

  test('interval: a sync that is requested during another one is left out, if that one covers everything', async () => {
    const { wal } = start({ fsync: 'interval', intervalMs: ONE_HOUR_MS })
    const { syncs, finish } = holdSyncs()
    wal.append(ANY_TYPE, utf8('x'))
    const first = wal.flush()
    await expect.poll(() => finish.length).toBe(1)
    const second = wal.flush()
    finish[0]?.()
    await Promise.all([first, second])
    await nextIteration()
    for (const end of finish.slice(1)) end() // a wrong second sync must fail the test, and not hang it
    syncs.mockRestore() // the close syncs the extent file
    expect(wal.syncs).toBe(1)
  })

  test('never: a record is reported as soon as it is written', async () => {
    const reported = new Promise<number>((resolve) => {
      start({ fsync: 'never', onDurable: resolve }).wal.append(ANY_TYPE, utf8('x'))
    })
    expect(await reported).toBe(1)
  })

  test('never: a record is reported before the call of write() returns', () => {
    const durable: number[] = []
    const { wal } = start({ fsync: 'never', onDurable: (position) => durable.push(position) })
    wal.append(ANY_TYPE, utf8('x'))
    expect(durable).toEqual([])
    wal.write()
    expect(durable).toEqual([1])
  })

  test.each(['interval', 'never'] as const)('%s: a required sync holds back the report', async (fsync) => {
    const { wal } = start({ fsync, intervalMs: ONE_HOUR_MS })
    wal.append(ANY_TYPE, utf8('vote'))
    wal.requireSync()
    wal.write()
    expect(wal.durablePosition).toBe(0)
    await expect.poll(() => wal.durablePosition).toBe(1)
    expect(wal.syncs).toBe(1)

    // The next record requires no sync, so it is reported at once.
    wal.append(ANY_TYPE, utf8('entry'))
    wal.write()
    expect(wal.durablePosition).toBe(2)
    expect(wal.syncs).toBe(1)
  })

  test('a new policy applies once all earlier records are synced', async () => {
    const { wal } = start({ fsync: 'never' })
    wal.append(ANY_TYPE, utf8('a'))
    wal.write()
    expect(wal.durablePosition).toBe(1)
    expect(wal.syncs).toBe(0)

    // Once `sync` applies, a record is durable only after its sync.
    wal.usePolicy('sync')
    wal.append(ANY_TYPE, utf8('b'))
    await expect.poll(() => wal.policy).toBe('sync')
    await expect.poll(() => wal.durablePosition).toBe(2)
    expect(wal.syncs).toBeGreaterThan(0)
    wal.append(ANY_TYPE, utf8('c'))
    wal.write()
    expect(wal.durablePosition, 'c is written, but not synced').toBe(2)
    await wal.flush()
    expect(wal.durablePosition).toBe(3)

    // Once `never` applies again, a written record counts as durable at once.
    wal.usePolicy('never')
    await expect.poll(() => wal.policy).toBe('never')
    wal.append(ANY_TYPE, utf8('d'))
    await wal.flush()
    wal.append(ANY_TYPE, utf8('e'))
    wal.write()
    expect(wal.durablePosition).toBe(5)
    await wal.close()
    expect(textsOf(start().records)).toEqual(['a', 'b', 'c', 'd', 'e'])
  })

  test('no record is lost if the policy changes while records are appended', async () => {
    const durable: number[] = []
    const policies = ['interval', 'sync', 'never', 'sync', 'interval', 'never'] as const
    const { wal } = start({ segmentBytesMax: 4096, onDurable: (position) => durable.push(position) })
    // Each round appends 5 records of 3 × round bytes. The periods 3, 4 and 7 combine the calls in every way.
    for (let round = 0; round < 120; round++) {
      for (let i = 0; i < 5; i++) wal.append(ANY_TYPE, Buffer.alloc(round * 3, i))
      if (round % 3 === 0) wal.usePolicy(policies[(round / 3) % policies.length] ?? 'sync')
      if (round % 4 === 0) wal.write()
      if (round % 7 === 0) await wal.flush()
      else await nextIteration()
    }
    await wal.close()
    expect(durable).toEqual([...new Set(durable)].sort((a, b) => a - b))
    expect(durable.at(-1)).toBe(600)
    const { records } = start()
    expect(records.map(({ payload }) => payload.length)).toEqual(
      Array.from({ length: 600 }, (_, i) => Math.floor(i / 5) * 3),
    )
  })

  test('a hint causes no write and no fdatasync of its own, and is written with the next record', async () => {
    const writes = vi.spyOn(fs, 'writevSync')
    const syncs = vi.spyOn(fs, 'fdatasync')

    const { wal } = start()
    writes.mockClear()
    const prefix = utf8('prefix ') // is stored in front of the payload
    wal.appendHint(ANY_TYPE, utf8('payload'), prefix)
    wal.write()
    await nextIteration()
    await nextIteration()
    expect(writes).toHaveBeenCalledTimes(0)
    wal.append(ANY_TYPE, utf8('record'))
    await wal.flush()
    expect(writes.mock.calls).toHaveLength(1)
    expect(syncs.mock.calls).toHaveLength(1)
    expect(wal.durablePosition).toBe(2)
    await nextIteration()

    wal.appendHint(ANY_TYPE, utf8('written alone'))
    wal.writeHints()
    // Expect a second write but no second sync, because a hint record needs no sync. Poll, because the
    // write may have to wait until a background thread has extended the file with zeros.
    await expect
      .poll(() => ({ writes: writes.mock.calls.length, syncs: syncs.mock.calls.length }))
      .toEqual({ writes: 2, syncs: 1 })
    await wal.close()
    expect(textsOf(start().records)).toEqual(['prefix payload', 'record', 'written alone'])
  })

  test('what a killed process left in the page cache is synced before anything counts as durable', async () => {
    await writeClosedLog('in the page cache')
    forgetClose()
    const syncedInodes: number[] = []
    vi.spyOn(fs, 'fsyncSync').mockImplementation((fd) => void syncedInodes.push(fs.fstatSync(fd).ino))

    const { wal, replay } = openWal({ environment: nodeStorage, directory, owner: 'n1/c0' })
    openLogs.push(wal)
    const progress = () => ({ durable: wal.durablePosition, syncs: syncedInodes.length })
    const duringReplay = Array.from(replay(), progress)
    expect(duringReplay).toEqual([{ durable: 0, syncs: 0 }])
    expect(wal.durablePosition).toBe(1)
    expect(syncedInodes.slice(0, 2)).toEqual([fs.statSync(segment(1)).ino, fs.statSync(directory).ino])
  })
})

describe('a torn tail', () => {
  test('is cut wherever in the last record the write stopped', async () => {
    await writeClosedLog('first', 'second', 'the last record, torn')
    const whole = fs.readFileSync(segment(1))
    const lastRecordAt = whole.length - 'the last record, torn'.length - RECORD_HEADER_BYTES
    for (let length = lastRecordAt; length < whole.length; length++) {
      fs.writeFileSync(segment(1), whole.subarray(0, length))
      forgetClose()
      const { wal, records } = start()
      expect(textsOf(records)).toEqual(['first', 'second'])
      const torn =
        length === lastRecordAt
          ? null
          : { file: segment(1), offset: lastRecordAt, bytes: length - lastRecordAt }
      expect(wal.tornTail).toEqual(torn)
      expect(wal.append(ANY_TYPE, utf8('third'))).toBe(3)
      await wal.close()
      expect(textsOf(start().records)).toEqual(['first', 'second', 'third'])
    }
  })

  test('is cut if the last record ends in zeros instead of its last bytes', async () => {
    await writeClosedLog('first', 'second')
    const whole = fs.readFileSync(segment(1))
    whole.fill(0, whole.length - 3)
    fs.writeFileSync(segment(1), Buffer.concat([whole, Buffer.alloc(5000)]))
    forgetClose()
    expect(textsOf(start().records)).toEqual(['first'])
  })

  test('bytes of another log inside a torn record are not taken for a record of this one', async () => {
    // Write another log, delete it, and store its whole segment as a payload of a new log.
    await writeClosedLog('someone else’s record')
    const foreign = fs.readFileSync(segment(1))
    fs.rmSync(segment(1))
    forgetClose()
    await writeClosedLog('first', Buffer.concat([foreign, utf8('tail')]))
    const whole = fs.readFileSync(segment(1))
    fs.writeFileSync(segment(1), whole.subarray(0, whole.length - 1))
    forgetClose()
    expect(textsOf(start().records)).toEqual(['first'])
  })
})

describe('zeros after the records', () => {
  /**
   * Waits until the log has extended this segment file with zeros. That happens in the background, so a flush
   * does not wait for it. The default for `bytesMin` is far more than the records of any of these tests.
   */
  const untilPreallocated = (number: number, bytesMin = 110_000) =>
    expect.poll(() => fs.statSync(segment(number)).size).toBeGreaterThan(bytesMin)

  /**
   * Writes a log, with a flush after each list of payloads.
   * @returns its segment as a killed process would leave it, and the segment's size after a close.
   */
  async function writeUnclosedLog(...writes: (readonly Uint8Array[])[]) {
    const { wal } = start()
    for (const payloads of writes) {
      for (const payload of payloads) wal.append(ANY_TYPE, payload)
      await wal.flush()
    }
    await untilPreallocated(1)
    const whole = fs.readFileSync(segment(1))
    await wal.close()
    forgetClose()
    return { whole, closedBytes: fs.statSync(segment(1)).size }
  }

  test('are preallocated space: a replay ends at them, and a closed log has none', async () => {
    const { whole, closedBytes } = await writeUnclosedLog([utf8('first')], [utf8('second')])
    expect(whole.length).toBeGreaterThan(closedBytes + 100_000)
    fs.writeFileSync(segment(1), whole)
    const { wal, records } = start()
    expect(textsOf(records)).toEqual(['first', 'second'])
    expect(wal.tornTail).toBeNull()
  })

  test('are cut from a full segment before the next one begins', async () => {
    const { wal } = start({ segmentBytesMax: 1000 })
    for (const size of [500, 600, 100]) {
      wal.append(ANY_TYPE, Buffer.alloc(size, 1))
      await wal.flush()
    }
    const first = fs.readFileSync(segment(1))
    // The first segment has two payloads of 1,100 bytes together and their headers, and ends in a payload.
    expect(first.length).toBeLessThan(1300)
    expect(first.at(-1), 'the last byte is not a zero').toBe(1)
    await untilPreallocated(2, 250) // the second segment gets zeros: at least a quarter of its 1,000 bytes
  })

  test('a missing sector in the last write discards its record and all later ones', async () => {
    const filler = Buffer.alloc(3000, 'x')
    const { whole } = await writeUnclosedLog([utf8('durable')], [filler, filler, utf8('last')])
    const secondAt = whole.indexOf('xxx') - RECORD_HEADER_BYTES
    // The second sector of 512 bytes lies in the second record.
    const missing = Buffer.from(whole)
    missing.fill(0, 512, 1024)
    fs.writeFileSync(segment(1), missing)
    const { wal, records } = start()
    expect(textsOf(records)).toEqual(['durable'])
    expect(wal.tornTail?.offset).toEqual(secondAt)
  })

  test('do not hide the loss of a record that was synced before the next was written', async () => {
    const filler = Buffer.alloc(3000, 'x')
    const { whole } = await writeUnclosedLog([filler, filler], [filler, utf8('last')])
    // The second write notes that the records 1 and 2, of 3,000 bytes each, were synced before it.
    const zeroedRanges = {
      'a byte of record 1': { from: 700, to: 701 },
      'a byte of record 2': { from: 3700, to: 3701 },
      'a sector of record 1': { from: 512, to: 1024 },
    }
    for (const [what, { from, to }] of Object.entries(zeroedRanges)) {
      fs.writeFileSync(segment(1), Buffer.from(whole).fill(0, from, to))
      expect(() => start(), what).toThrow('but the log was synced up to 2')
    }
  })
})

describe('corruption', () => {
  test('after a clean close, any changed byte and any lost end is refused, with file and offset', async () => {
    await writeClosedLog('first', 'second', 'third')
    const whole = fs.readFileSync(segment(1))
    const recordStarts = ['first', 'second', 'third'].map(
      (payload) => whole.indexOf(payload) - RECORD_HEADER_BYTES,
    )
    const starts = [0, ...recordStarts] // the segment's header is at 0
    for (let offset = 0; offset < whole.length; offset++) {
      const flipped = Buffer.from(whole)
      flipped[offset] = (flipped[offset] ?? 0) ^ 0x40
      // The error names the start of the header or record that contains the damage.
      const at = starts.findLast((startOffset) => startOffset <= offset)
      for (const damaged of [flipped, whole.subarray(0, offset)]) {
        fs.writeFileSync(segment(1), damaged)
        expect(() => start()).toThrow(
          new RegExp(`00000001.wal is corrupt at byte ${at}:.*Keep its directory`),
        )
      }
    }
  })

  /** Writes four segments with two records each, and closes the log. Each byte of record n is n. */
  async function writeFourSegments() {
    const { wal } = start({ segmentBytesMax: 100 })
    for (let i = 1; i <= 8; i++) {
      wal.append(ANY_TYPE, Buffer.alloc(100, i))
      if (i % 2 === 0) await wal.flush()
    }
    await wal.close()
    expect(segmentFiles().length).toBe(4)
  }

  const zeroBytes = (number: number, { from, to }: { from: number; to?: number }) =>
    fs.writeFileSync(segment(number), fs.readFileSync(segment(number)).fill(0, from, to))
  const zeroHeaderOfSegment = (number: number) => () => zeroBytes(number, { from: 0, to: 20 })
  /** Byte 200 of a segment lies in its second record. */
  const zeroEndOfSegment = (number: number) => () => zeroBytes(number, { from: 200 })
  const removeSegments = (numbers: readonly number[]) => () => {
    for (const number of numbers) fs.rmSync(segment(number))
  }
  const missingSegmentText = (number: number) =>
    `0000000${number}.wal is corrupt at byte 0: this segment is missing`

  test.each([
    {
      what: 'a zeroed header',
      damage: zeroHeaderOfSegment(2),
      recordsBeforeDamage: 2,
      errorText: 'checksum of the header',
    },
    {
      what: 'a zeroed first header',
      damage: zeroHeaderOfSegment(1),
      recordsBeforeDamage: 0,
      errorText: 'checksum of the header',
    },
    {
      what: 'a bad end of an earlier segment',
      damage: zeroEndOfSegment(2),
      recordsBeforeDamage: 3,
      errorText: 'record 4 is next',
    },
    {
      what: 'a bad end of the last segment',
      damage: zeroEndOfSegment(4),
      recordsBeforeDamage: 7,
      errorText: 'synced up to 8',
    },
    {
      what: 'a gap',
      damage: removeSegments([2]),
      recordsBeforeDamage: 2,
      errorText: missingSegmentText(2),
    },
    {
      what: 'no first segment',
      damage: removeSegments([1]),
      recordsBeforeDamage: 0,
      errorText: missingSegmentText(1),
    },
    {
      what: 'no last segment',
      damage: removeSegments([4]),
      recordsBeforeDamage: 6,
      errorText: missingSegmentText(4),
    },
    {
      what: 'no segment',
      damage: removeSegments([1, 2, 3, 4]),
      recordsBeforeDamage: 0,
      errorText: missingSegmentText(1),
    },
  ])(
    'a log with $what fails to open; with onDamage, the files are kept and the earlier records are replayed',
    async ({ damage, recordsBeforeDamage, errorText }) => {
      await writeFourSegments()
      damage()
      const contents = (folder: string, names: string[]) =>
        names.map((name) => fs.readFileSync(join(folder, name)))
      const names = segmentFiles()
      const before = contents(directory, names)
      expect(() => start()).toThrow(WalCorruptError)
      expect(() => start()).toThrow(errorText)

      // `onDamage` returns the folder in which the damaged log's files are kept.
      const aside = fs.mkdtempSync(join(directory, 'aside'))
      const { wal, records } = start({ onDamage: () => aside })
      const survivors = [1, 2, 3, 4, 5, 6, 7].slice(0, recordsBeforeDamage)
      expect(records.map(({ payload }) => payload[0])).toEqual(survivors)
      wal.append(ANY_TYPE, Uint8Array.of(99))
      await wal.close()
      expect(start().records.map(({ payload }) => payload[0])).toEqual([...survivors, 99])
      expect(contents(aside, names)).toEqual(before)
    },
  )

  test('an extent file outside the directory shows that the whole directory is lost', async () => {
    const options = { directory: join(directory, 'wal'), extentFile: join(directory, 'wal-extent') }
    await start(options).wal.close()
    fs.rmSync(options.directory, { recursive: true })
    expect(() => start(options)).toThrow('this segment is missing')
  })

  test('a segment of another owner is refused', async () => {
    await writeClosedLog('first')
    expect(() => start({ owner: 'n2/c0' })).toThrow(WalForeignError)
    expect(() => start({ owner: 'n2/c0' })).toThrow('belongs to "n1/c0", not to "n2/c0"')
  })

  test('a segment of another format is refused', async () => {
    await writeClosedLog('first')
    const whole = fs.readFileSync(segment(1))
    // The header has the format at byte 8. Its checksum follows the 26 fixed bytes and the owner.
    whole.writeUInt32LE(3, 8)
    const checksumAt = 26 + 'n1/c0'.length
    whole.writeUInt32LE(crc32(whole.subarray(0, checksumAt)), checksumAt)
    fs.writeFileSync(segment(1), whole)
    expect(() => start()).toThrow('has format 3')
  })
})

describe('segments', () => {
  test('a full segment is followed by another, and a replay reads them all', async () => {
    const { wal } = start({ segmentBytesMax: 1000 })
    for (let i = 0; i < 30; i++) {
      wal.append(ANY_TYPE, Buffer.alloc(100, i))
      if (i % 2 === 0) await wal.flush()
    }
    await wal.close()
    expect(segmentFiles().length).toBeGreaterThan(2)
    expect(start().records.map((r) => r.payload[0])).toEqual(Array.from({ length: 30 }, (_, i) => i))
  })

  test('dropBefore deletes whole segments below the position, and what is left replays with its positions', async () => {
    const { wal } = start({ segmentBytesMax: 100 })
    // Each record fills a segment, so segment n holds record n.
    for (let i = 1; i <= 6; i++) {
      wal.append(ANY_TYPE, Buffer.alloc(200, i))
      await wal.flush()
    }
    wal.dropBefore(4)
    await expect.poll(segmentFiles).toEqual(['00000004.wal', '00000005.wal', '00000006.wal'])
    wal.dropBefore(1_000) // the segment that is being written always stays
    await expect.poll(segmentFiles).toEqual(['00000006.wal'])
    await wal.close()
    const reopened = start({ segmentBytesMax: 100 })
    expect(reopened.records.map(({ position, payload }) => ({ position, byte: payload[0] }))).toEqual([
      { position: 6, byte: 6 },
    ])
    expect(reopened.wal.append(ANY_TYPE, utf8('seven'))).toBe(7)
  })

  test('a log whose directory is deleted takes appends, but is damaged until its lost segments are dropped', async () => {
    const options = { directory: join(directory, 'wal'), extentFile: join(directory, 'extent') }
    const { wal } = start({ ...options, segmentBytesMax: 100 })
    // Each record fills a segment. The segments 1 and 2 are lost with the directory.
    for (let i = 1; i <= 4; i++) {
      if (i === 3) fs.rmSync(options.directory, { recursive: true })
      wal.append(ANY_TYPE, Buffer.alloc(200, i))
      await wal.flush()
    }
    expect(() => start(options)).toThrow(WalCorruptError)
    wal.dropBefore(3)
    const firstSegmentInExtentFile = () => fs.readFileSync(options.extentFile).readDoubleLE(0)
    await expect.poll(() => wal.failure ?? firstSegmentInExtentFile()).toBe(3)
    await wal.close()
    expect(wal.failure).toBeNull()
    expect(start(options).records.map(({ position }) => position)).toEqual([3, 4])
  })

  test('a log does not bring back a data directory that was deleted', async () => {
    const data = join(directory, 'data')
    fs.mkdirSync(data)
    const { wal } = start({ directory: join(data, 'wal'), segmentBytesMax: 100 })
    wal.append(ANY_TYPE, Buffer.alloc(200))
    await wal.flush()
    fs.rmSync(data, { recursive: true })
    wal.append(ANY_TYPE, Buffer.alloc(200))
    await expect(wal.flush()).rejects.toThrow(WalFailedError)
    expect(fs.existsSync(data)).toBe(false)
  })

  test('a segment whose creation was interrupted is forgotten', async () => {
    await writeClosedLog('first')
    fs.writeFileSync(`${segment(2)}.tmp`, 'half a header')
    expect(start().records.length).toBe(1)
    expect(segmentFiles()).toEqual(['00000001.wal'])
  })
})

describe('a failing disk', () => {
  /** Mounts a file system of 1 MiB, which can really get full. @returns null if that is not allowed. */
  function mountSmallDisk(): string | null {
    const path = join(directory, 'small')
    fs.mkdirSync(path)
    try {
      execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', path], { stdio: 'ignore' })
      return path
    } catch {
      return null
    }
  }

  test('a full disk calls onFailure once, and only the records that were durable by then survive', async () => {
    const disk = mountSmallDisk()
    const path = disk ?? join(directory, 'limited')
    const failures: WalFailedError[] = []
    const durable: number[] = []
    // Without permission to mount, mock the system call so that it fails as on a full disk.
    const mockedWrite = disk === null ? vi.spyOn(fs, 'writevSync') : null
    try {
      const { wal } = start({
        directory: path,
        onFailure: (error) => failures.push(error),
        onDurable: (position) => durable.push(position),
      })
      for (let i = 0; i < 40 && failures.length === 0; i++) {
        // The real disk is full after about ten records of 100 kB, so the mock fails then too.
        if (i === 10)
          mockedWrite?.mockImplementation(() => {
            throw new Error('ENOSPC: no space left on device')
          })
        wal.append(ANY_TYPE, Buffer.alloc(100_000, i))
        await wal.flush().catch((error: unknown) => expect(error).toBeInstanceOf(WalFailedError))
      }

      const durableAtFailure = wal.durablePosition
      expect(durableAtFailure).toBeGreaterThan(0)
      expect(failures.length).toBe(1)
      expect(failures[0]?.message).toContain('ENOSPC')
      wal.append(ANY_TYPE, utf8('x'))
      await expect(wal.flush()).rejects.toThrow(WalFailedError)
      expect(failures.length).toBe(1)
      expect(durable.at(-1)).toBe(durableAtFailure)
      await wal.close()
      mockedWrite?.mockRestore()

      const { wal: reopened, replay } = openWal({ environment: nodeStorage, directory: path, owner: 'n1/c0' })
      let count = 0
      for (const record of replay()) expect(record.payload[0]).toBe(count++)
      expect(count).toBe(durableAtFailure)
      await reopened.close()
    } finally {
      mockedWrite?.mockRestore()
      if (disk !== null) execFileSync('umount', [disk])
    }
  })

  test('a failed fdatasync is never tried again: the kernel may have dropped the pages and would report success', async () => {
    const failures: WalFailedError[] = []
    const durable: number[] = []
    const { wal } = start({ onFailure: (e) => failures.push(e), onDurable: (p) => durable.push(p) })
    wal.append(ANY_TYPE, utf8('durable'))
    await wal.flush()
    const sync = vi
      .spyOn(fs, 'fdatasync')
      .mockImplementation((_fd, done) => done(new Error('EIO: i/o error')))

    wal.append(ANY_TYPE, utf8('lost'))
    await expect(wal.flush()).rejects.toThrow('EIO')
    wal.append(ANY_TYPE, utf8('lost, too'))
    await expect(wal.flush()).rejects.toThrow('EIO')
    await wal.close()
    expect(sync).toHaveBeenCalledTimes(1)
    expect(failures).toHaveLength(1)
    expect(durable).toEqual([1])
  })
})
