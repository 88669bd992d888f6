/** Tests `backup take --directory` on directories that are missing, damaged or mixed up. */
import fs from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { backUpDirectories } from '../../cli/backup/directories/back-up-directories.ts'
import { findProcesses, watchForChanges } from '../../cli/backup/directories/find-processes.ts'
import { lockDirectory } from '../../storage/directory/directory-lock.ts'
import { unpack } from '../support/recordings.ts'

function open(recording: string) {
  const { directory, contents } = unpack(recording)
  const path = (name: string) => join(directory, name)
  const warnings: string[] = []
  const backUp = (names: string[], allowsStale = false) =>
    backUpDirectories(path('new.backup'), {
      directories: names.map((name) => (name.startsWith('/') ? name : path(name))),
      allowsStale,
      warn: (text) => warnings.push(text),
    })
  /** Changes one bit wherever a file has this text. */
  const damage = (name: string, text: string) => {
    const bytes = fs.readFileSync(path(name))
    expect(bytes.includes(text), `${name} has "${text}"`).toBe(true)
    for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text)) bytes[at] ^= 1
    fs.writeFileSync(path(name), bytes)
  }
  return { path, contents, warnings, backUp, damage }
}

describe('of three nodes', () => {
  const RECORDING = 'three-nodes/0.3.0'

  test('any two are enough', async () => {
    const { head, chains } = await open(RECORDING).backUp(['b', 'c'])
    expect(head.isStale).toBeUndefined()
    expect(chains).toMatchObject([{ chain: 'c0', server: expect.stringMatching(/n[23]/) }])
  })

  test('one is no majority, even if it is named twice, and gives only a stale backup', async () => {
    const { backUp, path } = open(RECORDING)
    await expect(backUp(['a', 'a'])).rejects.toThrow(/coordinators n2, n3 were not read.*--allow-stale/s)
    expect(fs.readdirSync(path('.')).sort()).toEqual(['a', 'b', 'c', 'contents.json'])
    expect((await backUp(['a'], true)).head).toMatchObject({ format: 4, isStale: true })
  })

  test('servers without coordinators give a stale backup without znodes', async () => {
    const { backUp } = open(RECORDING)
    await expect(backUp(['a/server', 'b/server'])).rejects.toThrow('no coordinator was read')
    expect(await backUp(['a/server', 'b/server'], true)).toMatchObject({ head: { isStale: true }, znodes: 0 })
  })

  test.each([
    ['a damaged row', 'chains/c0/data.mdb', 'until 2200'],
    ['a damaged record of its log', 'wal/00000001.wal', 'second/expiring'],
  ])('a member with %s is left out, and without the others nothing is saved', async (_, file, text) => {
    const { backUp, damage, warnings } = open(RECORDING)
    for (const node of ['a', 'b']) damage(`${node}/server/${file}`, text)
    await expect(backUp(['a', 'b'], true)).rejects.toThrow('no complete copy')
    expect(warnings).toEqual(Array(2).fill(expect.stringMatching(/^left out .*server: .* is damaged/)))
    expect((await backUp(['a', 'b', 'c'])).chains).toMatchObject([{ server: 'n3' }])
  })

  test('a member that is marked as damaged gives only a stale backup', async () => {
    const { backUp, path } = open(RECORDING)
    fs.mkdirSync(path('a/server/damaged'))
    fs.writeFileSync(path('a/server/damaged/c0'), 'its log was lost')
    await expect(backUp(['a', 'b/coordinator'])).rejects.toThrow('no sound copy of c0')
    expect((await backUp(['a', 'b'])).chains).toMatchObject([{ server: 'n2' }])
  })
})

test('damage in the middle of a log without sync marks is not taken for its end', async () => {
  const { backUp, damage, warnings } = open('0.1.0')
  damage('n1/wal/00000001.wal', 'second/expiring')
  await expect(backUp(['.'], true)).rejects.toThrow('no complete copy')
  expect(warnings).toEqual([expect.stringMatching(/record \d+ of .* is damaged/)])
})

test('directories that are no stopped cluster are refused', async () => {
  const { backUp, path } = open('0.2.0')
  await expect(backUp(['missing'])).rejects.toThrow('missing is not a directory')
  await expect(backUp(['n1/wal'])).rejects.toThrow('holds no data of a node')
  await expect(backUp(['coordinator-1'], true)).rejects.toThrow('no complete copy')
  await expect(backUp(['n1', open('0.1.0').path('coordinator-1')])).rejects.toThrow('several clusters')

  const checkUnchanged = watchForChanges(findProcesses(path('n1')))
  checkUnchanged()
  fs.appendFileSync(path('n1/wal/00000001.wal'), '\0')
  expect(checkUnchanged).toThrow('n1 is in use')
  const lock = lockDirectory(path('n1'))
  await expect(backUp(['.']).finally(lock.release)).rejects.toThrow('n1 is in use')

  const identity = JSON.parse(fs.readFileSync(path('n1/identity.json'), 'utf8'))
  fs.writeFileSync(path('n1/identity.json'), JSON.stringify({ ...identity, format: 99 }))
  await expect(backUp(['.'])).rejects.toThrow('has format 99')
})
