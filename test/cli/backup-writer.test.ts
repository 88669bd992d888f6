/** Tests backups on file systems that fill up or have no hard links, and backups whose counts are wrong. */
import fs, { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { syncBuiltinESMExports } from 'node:module'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { openBackup, readAndVerifyBackup } from '../../cli/backup/backup-file.ts'
import { BackupWriter } from '../../cli/backup/backup-writer.ts'
import { takeBackup } from '../../cli/backup/take-backup.ts'
import { asChainId, asEpoch, asIncarnation, asServerId } from '../../protocol/ids.ts'
import {
  BACKUP_FORMAT_VERSION,
  type BackupChainTrailer,
  encodeJsonBlock,
} from '../../server/data/backup/format.ts'

/** The simulated file system. A write beyond `capacityBytes` fails, and so may hard links and renames. */
const disk = { capacityBytes: 0, hasLinks: true, mayRename: true }

function useFaultyDisk(): void {
  const { writeSync, linkSync, renameSync } = fs
  const fail = (code: string): never => {
    throw Object.assign(new Error(code), { code })
  }
  const write = (fd: number, bytes: Uint8Array, from: number, count: number, at: number) =>
    at < disk.capacityBytes
      ? writeSync(fd, bytes, from, Math.min(count, disk.capacityBytes - at), at)
      : fail('ENOSPC')
  vi.spyOn(fs, 'writeSync').mockImplementation(write as typeof writeSync)
  vi.spyOn(fs, 'linkSync').mockImplementation((from, to) =>
    disk.hasLinks ? linkSync(from, to) : fail('EIO'),
  )
  vi.spyOn(fs, 'renameSync').mockImplementation((from, to) =>
    disk.mayRename ? renameSync(from, to) : fail('ENOSYS'),
  )
  syncBuiltinESMExports()
}

let directory = ''
let file = ''
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'catenary-writer-'))
  file = join(directory, 'test.backup')
  Object.assign(disk, { capacityBytes: Number.POSITIVE_INFINITY, hasLinks: true, mayRename: true })
  useFaultyDisk()
})
afterEach(() => {
  vi.restoreAllMocks()
  syncBuiltinESMExports()
  rmSync(directory, { recursive: true })
})

/** Writes an empty backup, and returns its size. `meanwhile` runs before the backup gets its final name. */
async function backUp(meanwhile = () => {}): Promise<number> {
  const writer = new BackupWriter(file)
  try {
    writer.begin({
      format: BACKUP_FORMAT_VERSION,
      clusterId: 'one',
      begunAt: '2030-01-31T12:00:00Z',
      chains: [],
    })
    meanwhile()
    await writer.finish()
    return writer.bytes
  } finally {
    writer.close()
  }
}

/** Rejects unless the file is a complete backup. */
const verify = async (path: string) => readAndVerifyBackup(await openBackup(path))

test('at whichever byte the disk becomes full, the backup fails and leaves no file', async () => {
  const bytes = await backUp()
  expect(bytes).toBe(statSync(file).size)
  rmSync(file)
  for (let room = 0; room < bytes; room++) {
    disk.capacityBytes = room
    await expect(backUp(), `room for ${disk.capacityBytes} bytes`).rejects.toThrow(
      /cannot be written.*ENOSPC/,
    )
    expect(readdirSync(directory)).toEqual([])
  }

  disk.capacityBytes = bytes
  await backUp()
  await verify(file)
})

test('a backup is written to a file system without hard links', async () => {
  disk.hasLinks = false
  await backUp()
  expect(readdirSync(directory)).toEqual(['test.backup'])
  await verify(file)
})

test('without hard links, a backup does not replace a file that has appeared meanwhile', async () => {
  disk.hasLinks = false
  await expect(backUp(() => writeFileSync(file, 'mine'))).rejects.toThrow(/by another program/)
  expect(readFileSync(file, 'utf8')).toBe('mine')
})

test('a complete backup that cannot get its final name is kept, and the error says where', async () => {
  Object.assign(disk, { hasLinks: false, mayRename: false })
  const message = await backUp().then(String, (error: Error) => error.message)
  const keptPath = /the backup is in (.*)$/.exec(message)?.[1] ?? expect.fail(message)
  await verify(keptPath)
})

/**
 * Encodes the chain c0 without any item. Its header claims `keys` keys. Its trailer repeats the chain's name,
 * and claims a number of items.
 */
const encodeEmptyChain = (keys: number, trailer: BackupChainTrailer): Buffer =>
  Buffer.concat([
    encodeJsonBlock('chain', { chain: 'c0', clusterId: 'one', server: 'n1', epoch: 1, seq: 0, keys }),
    encodeJsonBlock('chain-end', trailer),
  ])

test.each([
  { keys: 0, chain: 'c0', items: 2, message: 'c0 has 0 items; it should have 2' },
  { keys: 2, chain: 'c0', items: 0, message: 'c0 has 0 keys; it should have 2' },
  { keys: 0, chain: 'c1', items: 0, message: 'the end of c1 has no matching beginning' },
])('a file with a wrong header or trailer is refused: $message', async ({ keys, chain, items, message }) => {
  const writer = new BackupWriter(file)
  writer.begin({
    format: BACKUP_FORMAT_VERSION,
    clusterId: 'one',
    begunAt: '2030-01-31T12:00:00Z',
    chains: ['c0'],
  })
  writer.write(encodeEmptyChain(keys, { chain, items }))
  await writer.finish()
  writer.close()
  await expect(verify(file)).rejects.toThrow(message)
})

test('a backup fails if a server sends the wrong number of keys', async () => {
  const http = createServer((_, response) => response.end(encodeEmptyChain(2, { chain: 'c0', items: 0 })))
  onTestFinished(() => void http.close())
  await new Promise<void>((resolve) => http.listen(0, '127.0.0.1', resolve))
  const chain = asChainId('c0')
  const member = { server: asServerId('n1'), incarnation: asIncarnation(1), serving: true, leaving: false }
  const cluster = {
    options: { clusterId: 'one', protocolVersion: 11 },
    chains: [{ chain, config: { chain, epoch: asEpoch(1), members: [member], joining: null, slots: [] } }],
    servers: new Map([['n1', { host: '127.0.0.1', httpPort: (http.address() as AddressInfo).port }]]),
  }
  await expect(takeBackup(file, async () => cluster)).rejects.toThrow('c0 has 0 keys; it should have 2')
})
