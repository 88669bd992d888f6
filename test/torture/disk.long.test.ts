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
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { FaultableDisk } from './disk.ts'

const DISK_BYTES = 64 * 1024 ** 2

let directory = ''
/** The test disk, or the reason why this machine cannot create one. */
let disk: FaultableDisk | string = ''

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'catenary-disk-test-'))
  disk = await FaultableDisk.open(join(directory, 'mounted'), join(directory, 'image'), DISK_BYTES).catch(
    (error: Error) => error.message,
  )
})

afterEach(async () => {
  if (disk instanceof FaultableDisk) await disk.close()
  rmSync(directory, { recursive: true, force: true })
})

/** Runs a test with a disk. If this machine cannot create one, it only checks the reported reason. */
async function withDisk(check: (disk: FaultableDisk, file: string) => Promise<void> | void): Promise<void> {
  if (disk instanceof FaultableDisk) await check(disk, join(disk.path, 'file'))
  else expect(disk).toMatch(/root|mkfs|mount|perl|loop/)
}

describe('a disk with injected faults', () => {
  test('loses by a power cut what was not synced, and nothing else', () =>
    withDisk(async (mounted, file) => {
      const fd = openSync(file, 'w')
      writeSync(fd, 'synced')
      fsyncSync(fd)
      writeSync(fd, ' unsynced')
      closeSync(fd)
      writeFileSync(join(mounted.path, 'never-synced'), 'x')
      expect(readFileSync(file, 'utf8')).toBe('synced unsynced')
      await mounted.cutPower()
      expect(readFileSync(file, 'utf8')).toBe('synced')
      expect(existsSync(join(mounted.path, 'never-synced'))).toBe(false)
    }))

  test('tears the end of a long file', () =>
    withDisk(async (mounted, file) => {
      const [syncedBytes, endBytes] = [8 * 1024 ** 2, 1024 ** 2]
      let isTorn = false
      for (let seed = 1; seed <= 20 && !isTorn; seed++) {
        const fd = openSync(file, 'w')
        writeSync(fd, Buffer.alloc(syncedBytes + endBytes))
        fsyncSync(fd)
        writeSync(fd, Buffer.alloc(endBytes, 1), 0, endBytes, syncedBytes)
        closeSync(fd)
        await mounted.cutPower(new Rng(seed))
        const end = readFileSync(file).subarray(syncedBytes)
        isTorn = end.includes(0) && end.includes(1)
      }
      expect(isTorn).toBe(true)
    }))

  test('is full until it is freed, also after a power cut', () =>
    withDisk(async (mounted, file) => {
      await mounted.fill()
      expect(() => writeFileSync(file, Buffer.alloc(1024 ** 2))).toThrow('ENOSPC')
      mounted.free()
      await mounted.cutPower()
      writeFileSync(file, Buffer.alloc(1024 ** 2))
    }))
})
