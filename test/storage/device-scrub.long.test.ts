/**
 * Tests the device scrub on a loop device, whose bytes can be changed behind the page cache. That needs root.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, type TestContext, test, vi } from 'vitest'
import { asKey, asMillis, asSeq } from '../../protocol/ids.ts'
import type { ScrubProgress } from '../../protocol/scrub.ts'
import { type LmdbStore, openLmdbStore } from '../../storage/lmdb/lmdb-store.ts'

const MIB = 1024 * 1024

function mountImage({ skip, onTestFinished }: TestContext) {
  const folder = fs.mkdtempSync(join(tmpdir(), 'catenary-device-'))
  const [image, disk] = [join(folder, 'image'), join(folder, 'disk')]
  onTestFinished(() => fs.rmSync(folder, { recursive: true }))
  const script = `truncate -s 64M ${image} && mkfs.ext4 -q -b 4096 ${image} && mkdir ${disk} && mount -o loop ${image} ${disk}`
  if (spawnSync('sh', ['-c', script]).status !== 0) skip('this user may not mount a loop device')
  onTestFinished(() => void execFileSync('umount', [disk]))
  return { image, path: join(disk, 'c0') }
}

/** `order` is the id of an operator's request for a scrub. It is null for the daily pass. */
const finishedRowScrub = (order: string | null): ScrubProgress => ({
  order,
  isRunning: false,
  cursor: null,
  rows: 0,
  beganAtWallMs: 1,
  endedAtWallMs: 2,
  differences: [],
})

async function fill(store: LmdbStore, round: number): Promise<void> {
  for (let i = 0; i < 500; i++) {
    const value = Buffer.from(`value ${i} of round ${round}`.padEnd(12_000))
    store.putSnapshotItem({ key: asKey(`k${i}`), value, version: asSeq(round), expiresAtWallMs: asMillis(0) })
  }
  await store.flush()
}

/** @returns what the pass has reported. */
async function scrub({ file: { deviceScrub } }: LmdbStore, order: string): Promise<string[]> {
  const reasons: string[] = []
  await vi.waitUntil(() => {
    deviceScrub.follow(finishedRowScrub(order), { order, isBusy: false, runningCount: 1 }, (why) =>
      reasons.push(why),
    )
    return !deviceScrub.progressIn(finishedRowScrub(order)).isRunning
  }, 30_000)
  return reasons
}

test('a bit that has flipped on the device is found, and repaired from the page cache', async (context) => {
  const { image, path } = mountImage(context)
  const store = openLmdbStore({ path, onDamage: (reason) => expect.unreachable(reason) })
  await fill(store, 1)
  const at = fs.readFileSync(image).indexOf('value 499 of')
  const fd = fs.openSync(image, 'r+')
  fs.writeSync(fd, 'w', at)
  fs.closeSync(fd)
  expect(await scrub(store, 'first')).toEqual([expect.stringContaining("in 1 of the store's pages")])
  expect(fs.readFileSync(image).indexOf('value 499 of')).toBe(at)
  expect(await scrub(store, 'second')).toEqual([])
  await store.close()
})

test('batches and compactions beside a pass are not taken for damage', async (context) => {
  const store = openLmdbStore({ path: mountImage(context).path, onDamage: (why) => expect.unreachable(why) })
  let isWriting = true
  const writing = (async () => {
    for (let round = 1; round < 20; round++) {
      await fill(store, round)
      if (round % 8 === 0) await store.file.compact(() => {})
    }
    isWriting = false
  })()
  for (let i = 0; isWriting; i++) expect(await scrub(store, `order ${i}`)).toEqual([])
  await writing
  await store.close()
})

test('a daily pass goes on after a restart, and a requested pass starts from the beginning', async (context) => {
  const { path } = mountImage(context)
  const store = openLmdbStore({ path })
  await fill(store, 1)
  // So many stores share the pace that the second step is far away.
  store.file.deviceScrub.follow(
    finishedRowScrub(null),
    { order: null, isBusy: false, runningCount: 1000 },
    () => {},
  )
  await store.close()
  const again = openLmdbStore({ path })
  const { deviceScrub } = again.file
  expect(deviceScrub.progressIn(finishedRowScrub(null))).toMatchObject({ isRunning: true, readBytes: MIB })
  expect(deviceScrub.progressIn(finishedRowScrub('order'))).toMatchObject({ isRunning: true, readBytes: 0 })
  await again.close()
})
