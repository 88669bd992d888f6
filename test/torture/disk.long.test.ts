import {
  closeSync,
  existsSync,
  fsyncSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, type TestContext, test } from 'vitest'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { FaultableDisk } from './disk.ts'

const DISK_BYTES = 64 * 1024 ** 2

/** Mounts a disk for one test. Skips the test if this machine lacks the privileges or the tools. */
async function mountDiskOrSkip(skip: TestContext['skip']) {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-disk-test-'))
  const removeDirectory = () => rmSync(directory, { recursive: true, force: true })
  try {
    const disk = await FaultableDisk.open(join(directory, 'disk'), join(directory, 'image'), DISK_BYTES)
    onTestFinished(async () => {
      await disk.close()
      removeDirectory()
    })
    return { disk, file: join(disk.path, 'file') }
  } catch (error) {
    removeDirectory()
    // Skip only if this is not root on Linux, or if a system command has failed. Other errors fail the test.
    expect(String(error)).toMatch(/only root may mount|loop devices are Linux|mkfs\.ext4 |mount -o loop/)
    return skip(String(error))
  }
}

describe('a disk with injected faults', () => {
  test('loses only unsynced data in a power cut', async ({ skip }) => {
    const { disk, file } = await mountDiskOrSkip(skip)
    const fd = openSync(file, 'w')
    writeSync(fd, 'synced')
    fsyncSync(fd)
    writeSync(fd, ' unsynced')
    closeSync(fd)
    writeFileSync(join(disk.path, 'never-synced'), 'x')
    expect(readFileSync(file, 'utf8')).toBe('synced unsynced')

    await disk.cutPower()
    expect(readFileSync(file, 'utf8')).toBe('synced')
    expect(existsSync(join(disk.path, 'never-synced'))).toBe(false)
  })

  test('may keep a part of the unsynced end of a long file in a power cut', async ({ skip }) => {
    const { disk, file } = await mountDiskOrSkip(skip)
    const [unchangedBytes, endBytes] = [8 * 1024 ** 2, 1024 ** 2]
    // With an rng, a power cut keeps a random part of the unsynced bytes. That may be all of them or none, so
    // try several seeds.
    let isTorn = false
    for (let seed = 1; seed <= 20 && !isTorn; seed++) {
      // Sync a file of zeros, and then overwrite its end with ones.
      const fd = openSync(file, 'w')
      writeSync(fd, Buffer.alloc(unchangedBytes + endBytes))
      fsyncSync(fd)
      writeSync(fd, Buffer.alloc(endBytes, 1), 0, endBytes, unchangedBytes)
      closeSync(fd)
      await disk.cutPower(new Rng(seed))
      const end = readFileSync(file).subarray(unchangedBytes)
      isTorn = end.includes(0) && end.includes(1)
    }
    expect(isTorn).toBe(true)
  })

  test('refuses writes when it is filled, and keeps the freed space through a power cut', async ({
    skip,
  }) => {
    const { disk, file } = await mountDiskOrSkip(skip)
    await disk.fill()
    expect(() => writeFileSync(file, Buffer.alloc(1024 ** 2))).toThrow('ENOSPC')

    disk.free()
    await disk.cutPower()
    expect(() => writeFileSync(file, Buffer.alloc(1024 ** 2))).not.toThrow()
  })
})
