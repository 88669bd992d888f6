/** Tests the simulated disk, and the real code for the log and the saved cluster state on that disk. */

import { crc32 as zlibCrc32 } from 'node:zlib'
import { describe, expect, test } from 'vitest'
import { EntryBatch } from '../../../protocol/codec/entry-batch.ts'
import { type Entry, emptyEntry } from '../../../protocol/entry.ts'
import { asChainId, asEpoch, asSeq } from '../../../protocol/ids.ts'
import { openSavedClusterState } from '../../../server/data/wiring.ts'
import { createChainRecordWriter } from '../../../storage/chain-log/chain-records.ts'
import type { DataDirectory } from '../../../storage/directory/directory-identity.ts'
import { crc32 } from '../../../storage/files/crc32.ts'
import { syncPath } from '../../../storage/files/directories.ts'
import { WalCorruptError } from '../../../storage/wal/errors.ts'
import { openWal, type WalOptions } from '../../../storage/wal/wal.ts'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { SimDataDirectory } from '../../../workbench/sim/kernel/data-directory.ts'
import { SimDisk } from '../../../workbench/sim/kernel/disk.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { SimWorld } from '../../../workbench/sim/kernel/world.ts'
import { DurableEntryIndex } from '../../../workbench/sim/server/durable-entries.ts'

const RECORD_TYPE = 1
const C0 = asChainId('c0')
const entry = (seq: number, { epoch = 1 } = {}): Entry => emptyEntry(asEpoch(epoch), asSeq(seq))
const SECTOR_BYTES = 512
const filled = (count: number, { byte }: { byte: number }) => new Uint8Array(count).fill(byte)

/** Creates a process with a disk. `start` starts it and opens its data directory; `startLog` also its log. */
function createMachine(seed: number, { segmentBytes = 1024 } = {}) {
  const world = new SimWorld({ rng: new Rng(seed) })
  const process = world.addProcess('n1')
  const disk = new SimDisk(process)
  const directory = new SimDataDirectory(disk, 'server', segmentBytes)
  const start = (): DataDirectory => {
    process.start(() => {})
    return directory.open()
  }
  const startLog = (options: Partial<WalOptions> = {}) => {
    const { wal, replay } = openWal({ ...start().wal, ...options })
    return { wal, records: [...replay()] }
  }
  return { world, process, disk, directory, start, startLog }
}

test('the portable checksum is that of zlib', () => {
  const bytes = Uint8Array.from({ length: 1000 }, (_, i) => i * i)
  for (const initial of [0, 1, 0xfedc_ba98]) expect(crc32(bytes, initial)).toBe(zlibCrc32(bytes, initial))
})

describe('a simulated file system', () => {
  test('a power cut keeps what is synced, and any whole sectors of the rest', () => {
    const [SYNCED, UNSYNCED] = [1, 2]
    const describeSector = (sector: Uint8Array) => {
      if (sector.length === 0) return 'absent'
      if (sector.every((byte) => byte === 0)) return 'hole'
      if (sector.every((byte) => byte === SYNCED)) return 'synced'
      return sector.every((byte) => byte === UNSYNCED) ? 'unsynced' : 'mixed'
    }
    const outcomes = new Set<string>()
    for (let seed = 0; seed < 100; seed++) {
      const { process, start } = createMachine(seed)
      const { files } = start().environment
      const file = files.open('/file', 'new')
      // The file gets one synced sector, and then two unsynced ones.
      file.write([filled(SECTOR_BYTES, { byte: SYNCED })], 0)
      file.sync()
      syncPath(files, '/')
      file.write([filled(2 * SECTOR_BYTES, { byte: UNSYNCED })], SECTOR_BYTES)
      process.crash()
      const bytes = start().environment.files.read('/file')
      const sectors = [0, 1, 2].map((i) => bytes.subarray(i * SECTOR_BYTES, (i + 1) * SECTOR_BYTES))
      outcomes.add(sectors.map(describeSector).join(', '))
    }
    expect([...outcomes].sort()).toEqual([
      'synced, absent, absent',
      'synced, hole, unsynced',
      'synced, unsynced, absent',
      'synced, unsynced, unsynced',
    ])
  })

  test('a new file survives a power cut only if its directory was synced', () => {
    const { process, disk, start } = createMachine(1)
    const { files } = start().environment
    files.open('/kept', 'new').sync()
    syncPath(files, '/')
    files.open('/lost', 'new').sync()
    disk.keeps = 'none'
    process.crash()
    const after = start().environment.files
    expect(after.size('/kept')).toBe(0)
    expect(after.size('/lost')).toBeNull()
  })

  test('a sync covers only the writes before it', async () => {
    const { world, process, disk, start } = createMachine(1)
    const { files } = start().environment
    const file = files.open('/kept', 'new')
    syncPath(files, '/')
    file.write([filled(1, { byte: 1 })], 0)
    void file.syncAsync('data')
    file.write([filled(1, { byte: 2 })], 1)
    await world.runForSeconds(1)
    disk.keeps = 'none'
    process.crash()
    expect([...start().environment.files.read('/kept')]).toEqual([1])
  })

  test('the file handles of a crashed process have no effect, and its pending sync never ends', async () => {
    const { world, process, disk, start } = createMachine(1)
    const { files } = start().environment
    const file = files.open('/file', 'new')
    let hasEnded = false
    void file.syncAsync('all').then(() => {
      hasEnded = true
    })
    // The sync ends on the disk while the process is paused. The process crashes before it can handle that.
    process.pause()
    await world.runForSeconds(1)
    process.resume()
    disk.keeps = 'all'
    process.crash()
    const after = start().environment.files
    file.write([filled(1, { byte: 1 })], 0)
    files.remove('/file')
    await world.runForSeconds(1)
    expect(hasEnded).toBe(false)
    expect(after.size('/file')).toBe(0)
  })
})

type OpenedLog = ReturnType<ReturnType<typeof createMachine>['startLog']>

/** Crashes a log ten times, and checks it after each restart. Returns how often its tail was torn. */
async function crashWhileAppending(seed: number, fsync: 'sync' | 'interval' | 'never'): Promise<number> {
  let tornCount = 0
  const { world, process, startLog } = createMachine(seed)
  const rng = world.rng.fork('test')
  const appended: Uint8Array[] = []
  let syncedPosition = 0
  let oldestNeededPosition = 1

  const expectRecovered = ({ wal, records }: OpenedLog) => {
    expect(wal.lastPosition).toBeGreaterThanOrEqual(syncedPosition)
    const oldestPosition = records[0]?.position ?? wal.lastPosition + 1
    expect(oldestPosition).toBeLessThanOrEqual(oldestNeededPosition)
    for (const { position, payload } of records) expect(payload).toEqual(appended[position - 1])
  }
  const appendAndMaybeTrim = (wal: OpenedLog['wal']) => {
    const payload = filled(rng.below(700), { byte: rng.between(1, 255) })
    appended.push(payload)
    wal.append(RECORD_TYPE, payload)
    if (fsync === 'never' && rng.chance(0.2)) {
      const position = wal.lastPosition
      void wal.flush().then(() => {
        syncedPosition = position
      })
    }
    if (rng.chance(0.1)) {
      oldestNeededPosition = Math.max(oldestNeededPosition, syncedPosition)
      process.run(() => wal.dropBefore(oldestNeededPosition))
    }
  }

  for (let crashes = 0; crashes < 10; crashes++) {
    const { wal, records } = startLog({ fsync, intervalMs: 2 })
    if (wal.tornTail !== null) tornCount++
    expectRecovered({ wal, records })
    appended.length = wal.lastPosition // forget the records that the crash has lost
    for (let count = rng.below(20); count > 0; count--) {
      appendAndMaybeTrim(wal)
      await world.runForSeconds(rng.fraction() / 500)
    }
    if (fsync !== 'never') syncedPosition = fsync === 'sync' ? wal.durablePosition : wal.syncedPosition
    process.crash()
  }
  expect(world.bugs).toEqual([])
  return tornCount
}

describe('the real log on a simulated disk', () => {
  test.each(['sync', 'interval', 'never'] as const)(
    'keeps every synced record through crashes at any moment: %s',
    async (fsync) => {
      let tornCount = 0
      for (let seed = 0; seed < 20; seed++) tornCount += await crashWhileAppending(seed, fsync)
      expect(tornCount).toBeGreaterThan(0)
    },
  )

  test('refuses to open if a random bit has flipped in a record that it has marked as synced', async () => {
    for (let seed = 0; seed < 50; seed++) {
      const { world, process, directory, startLog } = createMachine(seed)
      const { wal } = startLog()
      for (let i = 0; i < 8; i++) {
        wal.append(RECORD_TYPE, filled(200, { byte: i }))
        await world.runForSeconds(0.5)
      }
      process.crash()
      directory.flipLogBit('provably-synced')
      expect(startLog).toThrow(WalCorruptError)
    }
  })

  test('reports a full disk once', async () => {
    const { world, disk, startLog } = createMachine(1)
    const failures: string[] = []
    const { wal } = startLog({ onFailure: ({ message }) => failures.push(message) })
    disk.full = true
    for (let i = 0; i < 2; i++) {
      wal.append(RECORD_TYPE, filled(1, { byte: 1 }))
      await world.runForSeconds(1)
    }
    expect(failures).toEqual([expect.stringContaining('ENOSPC')])
    expect(wal.durablePosition).toBe(0)
  })

  test('an exception in `onDurable` ends the process, and is not a failure of the disk', async () => {
    const { world, startLog } = createMachine(1)
    const error = new Error('a broken invariant')
    const { wal } = startLog({
      onDurable: () => {
        throw error
      },
    })
    wal.append(RECORD_TYPE, filled(1, { byte: 1 }))
    await world.runForSeconds(1)
    expect(world.bugs).toEqual([{ process: 'n1', error }])
    expect(wal.failure).toBeNull()
  })
})

// `holds` returns 'entry' for an entry in the synced log, 'state' if a snapshot covers it, or else null.
test('the index of durable entries counts only what is synced, whatever the log reports', async () => {
  const { world, process, directory, startLog } = createMachine(1, { segmentBytes: 100 })
  const { wal } = startLog({ fsync: 'never' })
  const writer = createChainRecordWriter(wal)
  const index = new DurableEntryIndex(directory)
  const sync = async () => {
    wal.syncSoon()
    await world.runForSeconds(1)
  }

  // Without fsync, the log calls a record durable at once. The index must wait for a real sync.
  writer.append(C0, { type: 'entries', entries: EntryBatch.of([1, 2, 3].map((seq) => entry(seq))) })
  await world.runForSeconds(1)
  expect(wal.durablePosition).toBe(1) // the three entries are one record
  expect(index.holds(C0, entry(1))).toBeNull()
  await sync()
  expect(index.holds(C0, entry(3))).toBe('entry')
  expect(index.holds(C0, entry(3, { epoch: 2 }))).toBeNull()

  // Entries 2 and 3 are replaced by an entry of epoch 2.
  writer.append(C0, { type: 'truncate', to: entry(1) })
  writer.append(C0, { type: 'entries', entries: EntryBatch.of([entry(2, { epoch: 2 })]) })
  await sync()
  expect(index.holds(C0, entry(1))).toBe('entry')
  expect(index.holds(C0, entry(2, { epoch: 2 }))).toBe('entry')
  expect(index.holds(C0, entry(2))).toBeNull()
  expect(index.holds(C0, entry(3))).toBeNull()

  // One more record lets the log drop the segments before it.
  writer.append(C0, { type: 'member', epoch: asEpoch(2) })
  await sync()
  process.run(() => wal.dropBefore(wal.lastPosition))
  await world.runForSeconds(1)
  expect(index.holds(C0, entry(1)), 'a deleted segment holds nothing').toBeNull()

  // A snapshot up to entry 9 covers all earlier entries.
  writer.append(C0, { type: 'reset', to: entry(9) })
  await sync()
  expect(index.holds(C0, entry(2, { epoch: 2 }))).toBe('state')
})

test('a configuration that a killed server left in the page cache is synced at the start', async () => {
  const cluster = new SimCluster({ rng: new Rng(1), shape: { clients: 0, znodeClients: 0 } })
  expect(await cluster.begin()).toBe(true)
  const config = cluster.config(C0)
  if (config === null) throw new Error('the chain has no configuration')
  const { world, process, disk, start } = createMachine(1)
  const savedState = openSavedClusterState(start())
  process.run(() => savedState.learn(config))
  await world.runForSeconds(1)

  const newer = { ...config, epoch: asEpoch(config.epoch + 1) }
  // The newer configuration is written, but its sync never ends.
  disk.hang()
  process.run(() => savedState.learn(newer))
  await world.runForSeconds(1)
  // The first crash is a kill, which keeps the page cache. The second is a power cut, which loses it.
  for (const keeps of ['all', 'none'] as const) {
    disk.keeps = keeps
    process.crash()
    expect(openSavedClusterState(start()).configurations).toEqual([newer])
  }
})
