/** Tests which directories of earlier builds a server refuses, and when it may upgrade the others. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, test } from 'vitest'
import { MEMBERS, partsOf, tombstoneOf } from '../../../protocol/collections.ts'
import { asKey, asSeq } from '../../../protocol/ids.ts'
import { hasOldLayout } from '../../../protocol/old-layout.ts'
import { VERSIONS } from '../../../protocol/versions.ts'
import { protocolNamed } from '../../../replication/hosts.ts'
import { checkOldDirectory } from '../../../server/upgrade/old-directory.ts'
import { obstaclesIn, type UpgradeView } from '../../../server/upgrade/whole-cluster.ts'
import { Rng } from '../../../sim/kernel/rng.ts'
import { config, server } from '../../coordinator/manager/sketch.ts'

const scratch = mkdtempSync(join(tmpdir(), 'catenary-old-'))
afterAll(() => rmSync(scratch, { recursive: true }))

/** Checks the server's directory of a recorded release, without one of its folders. */
function check(release: string, without: 'wal' | 'chains' | 'nothing'): Promise<void> {
  const directory = mkdtempSync(join(scratch, release))
  execFileSync('tar', [
    '-xzf',
    join(import.meta.dirname, `../../releases/${release}.tar.gz`),
    '-C',
    directory,
  ])
  const path = join(directory, 'n1')
  rmSync(join(path, without), { recursive: true, force: true })
  const read = (file: string) => JSON.parse(readFileSync(join(path, file), 'utf8'))
  const protocol = protocolNamed(read('cluster.json').replication, () => new Rng(1))
  return checkOldDirectory('n1', { path, dataId: read('identity.json').dataId }, protocol)
}

describe('a directory of an earlier build', () => {
  test.each(['0.2.0', '0.2.0-raft', '0.2.0-89aab723', '0.2.0-8099c27b-sets'])('is accepted: %s', (release) =>
    check(release, 'nothing'),
  )

  test.each([
    ['0.2.0-8099c27b', 'wal', /a list or a sorted set .* in the store of c/],
    ['0.2.0-8099c27b', 'chains', /a list or a sorted set .* in the log of c/],
    ['0.2.0-8099c27b-raft', 'chains', /commands that would be run again .* in the log of c/],
  ] as const)('is refused: %s without %s', (release, without, reason) =>
    expect(check(release, without)).rejects.toThrow(reason),
  )

  test('is refused for a part whose root is gone or has not been copied yet', () => {
    const [key, born] = [asKey('k'), asSeq(7)]
    const isRefused = (name: string) => hasOldLayout({ key: asKey(name), value: new Uint8Array(0) })
    const letters = ['l', 'o', 'z', MEMBERS.hash, MEMBERS.set]
    expect(letters.filter((letter) => isRefused(`${partsOf(key, born)}${letter}1234`))).toEqual([
      'l',
      'o',
      'z',
    ])
    expect(isRefused(tombstoneOf(key, born))).toBe(false)
  })
})

describe('the upgrade of a directory', () => {
  const chain = config(4, 'n1 n2')
  const waitsFor = (ready: string, view: Partial<UpgradeView> = {}) =>
    obstaclesIn({
      replication: 'craq',
      chains: [chain],
      servers: [],
      isReady: (id) => ready.includes(id),
      ...view,
    })
  const upgraded = { ...server('n2'), protocolVersion: VERSIONS.newest }

  test('waits until one serving member of each chain can be opened', () => {
    expect(waitsFor('n3')).toEqual(['c0 needs n1 or n2 with this version'])
    expect(waitsFor('n2 n3')).toEqual([])
  })

  test('counts a member that has been upgraded, but not one that has lost its data', () => {
    const holds = { [chain.chain]: { epoch: chain.epoch, last: asSeq(1), commit: asSeq(1) } }
    expect(waitsFor('n3', { servers: [{ ...upgraded, holds }] })).toEqual([])
    expect(waitsFor('n3', { servers: [upgraded] })).toHaveLength(1)
  })

  test('waits for all members of a quorum', () => {
    expect(waitsFor('n1', { replication: 'raft' })).toEqual(['c0 needs n2 with this version'])
    expect(waitsFor('n1 n2', { replication: 'raft' })).toEqual([])
  })

  test('waits while an earlier build runs, which could still write a list', () => {
    for (const old of [server('n2'), { ...upgraded, protocolVersion: VERSIONS.oldest - 1 }])
      expect(waitsFor('n1', { servers: [old] })).toEqual(['stop n2, where an earlier build still runs'])
  })
})
