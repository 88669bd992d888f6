/** Tests the identity file, the lock and the permissions of a data directory, on real files. */
import { once } from 'node:events'
import fs from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { packageVersion } from '../../runtime/package-version.ts'
import { startDevStore } from '../../server/node/local/dev-store.ts'
import { NodeDirectory } from '../../server/node/node-directory.ts'
import { newTokenRecord } from '../../server/node/token.ts'
import { openDataDirectory } from '../../storage/directory/data-directory.ts'
import { READABLE_DIRECTORY_FORMATS } from '../../storage/directory/directory-format.ts'
import { FormatError } from '../../storage/files/format-error.ts'
import { startLockHolder } from './lock-holder.ts'

let path: string

beforeEach(() => {
  path = fs.mkdtempSync(join(os.tmpdir(), 'catenary-data-'))
})

afterEach(() => fs.rmSync(path, { recursive: true, force: true }))

const openAsN1 = () => openDataDirectory({ path, kind: 'server', id: 'n1' })
/** Returns the identity without its checksum, as an operator would write it. */
const identity = (): Record<string, unknown> => ({
  ...JSON.parse(fs.readFileSync(join(path, 'identity.json'), 'utf8')),
  checksum: undefined,
})

/** Changes fields of the identity file, as an operator would in an editor. */
const editIdentity = (fields: Record<string, unknown>) =>
  fs.writeFileSync(join(path, 'identity.json'), JSON.stringify({ ...identity(), ...fields }))

describe('identity', () => {
  test('is created once and kept', () => {
    const first = openAsN1()
    const { dataId } = first
    first.close()
    const second = openAsN1()
    expect(second.dataId).toBe(dataId)
    expect(second.clusterId).toBeNull()
    second.close()
  })

  test('another server’s or another kind’s directory is refused, and stays free', () => {
    openAsN1().close()
    expect(() => openDataDirectory({ path, kind: 'server', id: 'n2' })).toThrow(
      'belongs to server "n1", not to server "n2"',
    )
    expect(() => openDataDirectory({ path, kind: 'coordinator', id: 'n1' })).toThrow('belongs to server "n1"')
    openAsN1().close()
  })

  test('the error for a log of a newer format names the release that last used the directory', () => {
    // When the data has been opened, the identity's field `version` names this release.
    const first = openAsN1()
    expect(first.openAndRecordRelease(() => 'the data')).toBe('the data')
    first.close()
    const { version } = identity()
    expect(version).toBe(packageVersion())

    // Pretend that release 9.8.7 has used the directory since, and has left a log that we cannot read.
    editIdentity({ version: '9.8.7' })
    const later = openAsN1()
    const openNewerLog = () => {
      const [foundFormat, expectedFormat] = [99, 4]
      throw new FormatError('log segment 00000001.wal', foundFormat, expectedFormat)
    }
    expect(() => later.openAndRecordRelease(openNewerLog)).toThrow(
      new RegExp(`start that one.*last used by version 9.8.7; this is version ${version}`),
    )
    later.close()
    expect(identity()['version']).toBe('9.8.7')
  })

  test('a cluster is adopted once; another is refused, also after a restart', () => {
    const first = openAsN1()
    first.adoptCluster('blue')
    first.adoptCluster('blue')
    expect(() => first.adoptCluster('green')).toThrow('holds data of cluster "blue"')
    first.close()
    const second = openAsN1()
    expect(second.clusterId).toBe('blue')
    expect(() => second.adoptCluster('green')).toThrow('cluster "green"')
    second.close()
  })

  test('incarnations only grow, are at least the clock, and survive a clock that went back', () => {
    const first = openAsN1()
    const before = Date.now()
    const incarnation = first.nextIncarnation()
    expect(incarnation).toBeGreaterThanOrEqual(before)
    expect(first.nextIncarnation()).toBeGreaterThan(incarnation)
    first.close()

    // An incarnation far in the future has the same effect as a clock that went back.
    editIdentity({ incarnation: 9e15 })
    const second = openAsN1()
    expect(second.nextIncarnation()).toBe(9e15 + 1)
    expect(identity()['incarnation']).toBe(9e15 + 1)
    second.close()
  })

  test('a directory with files but without an identity is refused', () => {
    fs.writeFileSync(join(path, 'data.mdb'), '')
    expect(() => openAsN1()).toThrow('is not empty (data.mdb)')
  })

  test('a truncated identity is refused', () => {
    openAsN1().close()
    fs.writeFileSync(join(path, 'identity.json'), '{"format": 1, "ki')
    expect(() => openAsN1()).toThrow('is damaged')
  })

  test('a newer format is refused', () => {
    openAsN1().close()
    editIdentity({ format: 99 })
    expect(() => openAsN1()).toThrow(/format 99 .* Start the newer version/)
  })

  test('a changed digit that leaves valid JSON is found, and the advice is to keep the directory', () => {
    openAsN1().close()
    const file = join(path, 'identity.json')
    fs.writeFileSync(file, fs.readFileSync(file, 'utf8').replace('"incarnation": 0', '"incarnation": 1'))
    expect(() => openAsN1()).toThrow(/checksum does not match. Keep the directory/)
  })

  test('a lost identity is recognised by the other files of a server, and the advice is to keep them', () => {
    fs.writeFileSync(join(path, 'wal-extent'), '')
    expect(() => openAsN1()).toThrow(/that file is lost. Keep the directory/)
  })

  test.each([6, 7, 8])(
    'format %i is marked as format 9 when its owner opens it, and by nobody else',
    (format) => {
      openAsN1().close()
      expect(identity()['format']).toBe(9)
      editIdentity({ format })
      const before = identity()
      expect(() => openDataDirectory({ path, kind: 'server', id: 'n2' })).toThrow('belongs to server "n1"')
      expect(identity()).toEqual(before)
      const data = openAsN1()
      expect(identity()).toEqual({ ...before, format: 9 })
      data.close()
    },
  )

  test.each([
    { kind: 'server', identityFile: 'identity.json', open: openAsN1 },
    {
      kind: 'coordinator',
      identityFile: 'identity.json',
      open: () => openDataDirectory({ path, kind: 'coordinator', id: 'n1' }),
    },
    { kind: 'node', identityFile: 'node.json', open: () => new NodeDirectory(path) },
  ])(
    'a $kind refuses every format that is too old, and does not even replace a stale lock',
    ({ identityFile, open }) => {
      // A successful opening would replace this lock file, and restrict these permissions.
      fs.writeFileSync(join(path, 'lock'), JSON.stringify({ pid: 999_999_999, started: 'another-boot:1' }))
      fs.chmodSync(path, 0o755)
      const state = () => [
        fs.statSync(path).mode,
        fs.readdirSync(path).map((file) => [file, fs.readFileSync(join(path, file), 'utf8')]),
      ]
      for (let format = 1; format < READABLE_DIRECTORY_FORMATS[0]; format++) {
        fs.writeFileSync(join(path, identityFile), JSON.stringify({ format }))
        const before = state()
        // Formats 4 and 5 were never released.
        const how = format <= 3 ? `take all.backup --directory ${path}\`` : 'take all.backup`'
        expect(open).toThrow(new RegExp(`has format ${format},.*catenary backup ${how}.*catenary restore`))
        expect(state()).toEqual(before)
      }
    },
  )
})

describe('lock', () => {
  test('a second opening is refused with the process id of the holder, until the holder closes', () => {
    const first = openAsN1()
    expect(() => openAsN1()).toThrow(`in use by process ${process.pid}`)
    first.close()
    openAsN1().close()
    expect(fs.readdirSync(path)).toEqual(['identity.json'])
  })

  test('adding a first token returns false if the directory is locked, and throws if it is missing', () => {
    const addToken = (to: string) => new NodeDirectory(to).addFirstToken(newTokenRecord())
    const holder = openAsN1()
    expect(addToken(path)).toBe(false)
    holder.close()
    expect(() => addToken(join(path, 'missing'))).toThrow('cannot be used: ENOENT')
  })

  test('a frozen process keeps the lock until it dies, even if the lock file is deleted', async () => {
    const holder = await startLockHolder(path)
    try {
      holder.kill('SIGSTOP')
      expect(() => openAsN1()).toThrow(`in use by process ${holder.pid}`)
      fs.rmSync(join(path, 'lock'))
      expect(() => openAsN1()).toThrow('in use by another process')

      // A node and a development store are refused too, and write nothing.
      expect(() => new NodeDirectory(path).lock()).toThrow('in use')
      await expect(startDevStore({ directory: path, logger: pino({ level: 'silent' }) })).rejects.toThrow(
        'in use',
      )
      expect(fs.readdirSync(path)).toEqual([])

      holder.kill('SIGKILL')
      await once(holder, 'exit')
      openAsN1().close()
    } finally {
      holder.kill('SIGKILL')
    }
  })

  test('a lock file alone does not lock the directory, even if it names a running process', () => {
    fs.writeFileSync(join(path, 'lock'), JSON.stringify({ pid: process.ppid, host: os.hostname() }))
    expect(() => openAsN1().close()).not.toThrow()
  })
})

test('a directory that other accounts could read is closed to them, with all that is in it', () => {
  openAsN1().close()
  fs.mkdirSync(join(path, 'wal'))
  fs.writeFileSync(join(path, 'wal', '1.wal'), 'x')
  const elsewhere = `${path}-elsewhere`
  fs.writeFileSync(elsewhere, 'x')
  fs.symlinkSync(elsewhere, join(path, 'link'))
  for (const name of ['', 'wal']) fs.chmodSync(join(path, name), 0o755)
  for (const name of ['wal/1.wal', 'identity.json', 'link']) fs.chmodSync(join(path, name), 0o644)

  const data = openAsN1()

  const modeOf = (name: string) => (fs.statSync(join(path, name)).mode & 0o777).toString(8)
  for (const folder of ['', 'wal']) expect(modeOf(folder), folder).toBe('700')
  for (const file of ['wal/1.wal', 'identity.json']) expect(modeOf(file), file).toBe('600')
  expect(modeOf('link')).toBe('644') // the target is unchanged: an attacker may have created the link
  data.close()
  fs.rmSync(elsewhere)
})
