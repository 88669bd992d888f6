/**
 * The device scrub reads a store's file from the device, and compares it with the page cache. It runs for
 * each scrub of the rows, which is daily or ordered by an operator. These tests use a loop device, whose
 * image can be changed behind the page cache. Mounting it needs root.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, type TestContext, test, vi } from 'vitest'
import { asKey, asMillis, asSeq } from '../../protocol/ids.ts'
import type { ScrubProgress } from '../../protocol/scrub.ts'
import { type LmdbStore, openLmdbStore } from '../../storage/lmdb/lmdb-store.ts'

/** The device scrub reads this much in one step. */
const STEP_BYTES = 1024 * 1024
const KEY_COUNT = 500
const VALUE_BYTES = 12_000
const SCRUB_TIMEOUT_MS = 30_000
/** A scrub's `order` is the id of the operator's order. A daily scrub has none. */
const DAILY = null

/** Mounts a new ext4 image until the test ends, or skips the test if that is not allowed. */
function mountImage({ skip, onTestFinished }: TestContext) {
  const folder = fs.mkdtempSync(join(tmpdir(), 'catenary-device-'))
  const [image, disk] = [join(folder, 'image'), join(folder, 'disk')]
  onTestFinished(() => fs.rmSync(folder, { recursive: true }))
  const script = [
    `truncate -s 64M ${image}`,
    `mkfs.ext4 -q -b 4096 ${image}`,
    `mkdir ${disk}`,
    `mount -o loop ${image} ${disk}`,
  ].join(' && ')
  if (spawnSync('sh', ['-c', script]).status !== 0) skip('this user may not mount a loop device')
  onTestFinished(() => void execFileSync('umount', [disk]))
  return { image, path: join(disk, 'c0') }
}

const finishedRowScrub = (order: string | null): ScrubProgress => ({
  order,
  isRunning: false,
  cursor: null,
  rows: 0,
  beganAtWallMs: 1,
  endedAtWallMs: 2,
  differences: [],
})

/** Opens a store that fails the test if it meets damage that it cannot repair. */
const openStore = (path: string) => openLmdbStore({ path, onDamage: (reason) => expect.unreachable(reason) })

async function writeAllKeys(store: LmdbStore, round = 1): Promise<void> {
  for (let i = 0; i < KEY_COUNT; i++) {
    const value = Buffer.from(`value ${i} of round ${round}`.padEnd(VALUE_BYTES))
    store.putSnapshotItem({ key: asKey(`k${i}`), value, version: asSeq(round), expiresAtWallMs: asMillis(0) })
  }
  await store.flush()
}

async function rewriteAndCompact(store: LmdbStore): Promise<void> {
  const roundCount = 19
  const roundsPerCompaction = 8
  for (let round = 1; round <= roundCount; round++) {
    await writeAllKeys(store, round)
    if (round % roundsPerCompaction === 0) await store.file.compact(() => {})
  }
}

function flipLowestBit(file: string, offset: number): void {
  const fd = fs.openSync(file, 'r+')
  const byte = Buffer.alloc(1)
  fs.readSync(fd, byte, 0, byte.length, offset)
  byte.writeUInt8(byte.readUInt8() ^ 1)
  fs.writeSync(fd, byte, 0, byte.length, offset)
  fs.closeSync(fd)
}

/** Runs an ordered device scrub to its end. @returns its reports of damage. */
async function scrubDevice(store: LmdbStore, order: string): Promise<string[]> {
  const { deviceScrub } = store.file
  const rowScrub = finishedRowScrub(order)
  const reports: string[] = []
  await vi.waitUntil(() => {
    deviceScrub.follow(rowScrub, { order, isBusy: false, runningCount: 1 }, (report) => reports.push(report))
    return !deviceScrub.progressIn(rowScrub).isRunning
  }, SCRUB_TIMEOUT_MS)
  return reports
}

test('a bit that has flipped on the device is found, and repaired from the page cache', async (context) => {
  const { image, path } = mountImage(context)
  const store = openStore(path)
  await writeAllKeys(store)
  const findLastValueOnDevice = () => fs.readFileSync(image).indexOf(`value ${KEY_COUNT - 1} of`)
  const offset = findLastValueOnDevice()

  flipLowestBit(image, offset)

  expect(await scrubDevice(store, 'order 1')).toEqual([expect.stringContaining("in 1 of the store's pages")])
  expect(findLastValueOnDevice(), 'the value is intact again').toBe(offset)
  expect(await scrubDevice(store, 'order 2')).toEqual([])
  await store.close()
})

test('writes and compactions during a scrub are not reported as damage', async (context) => {
  const store = openStore(mountImage(context).path)
  let isWriting = true
  const writing = rewriteAndCompact(store).finally(() => {
    isWriting = false
  })

  for (let i = 0; isWriting; i++) expect(await scrubDevice(store, `order ${i}`)).toEqual([])

  await writing
  await store.close()
})

test('a daily scrub resumes after a restart, and an ordered scrub starts anew', async (context) => {
  const { path } = mountImage(context)
  const store = openLmdbStore({ path })
  await writeAllKeys(store)
  // Running scrubs share one read rate. As one of 1,000, this scrub takes only one step before the close.
  const slowPace = { order: DAILY, isBusy: false, runningCount: 1000 }
  store.file.deviceScrub.follow(finishedRowScrub(DAILY), slowPace, () => {})
  await store.close()

  const reopened = openLmdbStore({ path })
  const progressOf = (order: string | null) => reopened.file.deviceScrub.progressIn(finishedRowScrub(order))
  expect(progressOf(DAILY)).toMatchObject({ isRunning: true, readBytes: STEP_BYTES })
  expect(progressOf('an order')).toMatchObject({ isRunning: true, readBytes: 0 })
  await reopened.close()
})
