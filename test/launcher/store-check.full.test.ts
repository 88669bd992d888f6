/** A store that crashes LMDB is imitated by killing the child process that is about to read it. */
import fs from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { checkStoresAfterDeaths, recordCleanStop } from '../../launcher/store-check.ts'
import { asEpoch, asKey, asMillis, asSeq } from '../../protocol/ids.ts'
import { openLmdbStore } from '../../storage/lmdb/lmdb-store.ts'

const CHAINS = ['c0', 'c1', 'c2']
let dataPath: string
const storePath = (chain: string) => join(dataPath, 'chains', chain)
const namesIn = (folder: string) =>
  fs.existsSync(join(dataPath, folder)) ? fs.readdirSync(join(dataPath, folder)) : []

beforeEach(async () => {
  dataPath = fs.mkdtempSync(join(os.tmpdir(), 'catenary-store-check-'))
  for (const chain of CHAINS) {
    const store = openLmdbStore({ path: storePath(chain) })
    const value = Buffer.from('balance=1000')
    store.putSnapshotItem({ key: asKey('a'), value, version: asSeq(1), expiresAtWallMs: asMillis(0) })
    store.setMeta({ applied: { epoch: asEpoch(1), seq: asSeq(1) } })
    await store.close()
  }
})
afterEach(() => fs.rmSync(dataPath, { recursive: true }))

/** @param signal - is sent to the child before it reads c1. @returns the chains that were checked. */
async function start(signal?: NodeJS.Signals, maySetAside = true): Promise<string[]> {
  const checked: string[] = []
  const write = (line: string) => {
    const { event, chain, childPid } = JSON.parse(line)
    if (event !== 'store-check') return
    checked.push(chain)
    if (chain === 'c1' && signal !== undefined) process.kill(childPid, signal)
  }
  await checkStoresAfterDeaths({ dataPath, maySetAside, logger: pino({}, { write }) })
  return checked
}

async function dieTwice(): Promise<void> {
  expect([await start(), await start()]).toEqual([[], []])
}

async function rowCounts(): Promise<number[]> {
  const stores = CHAINS.map((chain) => openLmdbStore({ path: storePath(chain) }))
  await Promise.all(stores.map((store) => store.close()))
  return stores.map(({ rowCount }) => rowCount)
}

test('stores are checked only after two deaths in a row, and sound ones stay', async () => {
  await dieTwice()
  recordCleanStop(dataPath)
  await dieTwice()
  expect(await start()).toEqual(CHAINS)
  expect([namesIn('damaged'), await rowCounts()]).toEqual([[], [1, 1, 1]])
})

test('only the store at which the child dies is set aside', async () => {
  await dieTwice()
  expect(await start('SIGKILL')).toEqual(CHAINS)
  expect([namesIn('damaged'), await rowCounts()]).toEqual([['c1'], [1, 0, 1]])
  expect(namesIn('aside').map((name) => namesIn(join('aside', name)))).toEqual([['data.mdb']])
})

test('a file that is cut short goes to the child at the first start', async () => {
  const file = join(storePath('c1'), 'data.mdb')
  fs.truncateSync(file, fs.statSync(file).size - 1)
  expect(await start('SIGKILL')).toEqual(['c1'])
  expect([namesIn('damaged'), await rowCounts()]).toEqual([['c1'], [1, 0, 1]])
})

test('a protocol that cannot rebuild a member keeps the store', async () => {
  await dieTwice()
  await start('SIGKILL', false)
  expect([namesIn('damaged'), await rowCounts()]).toEqual([['c1'], [1, 1, 1]])
})

test('a damaged row only marks its store, and a stopped child blames none', async () => {
  const file = join(storePath('c2'), 'data.mdb')
  fs.writeFileSync(file, fs.readFileSync(file, 'latin1').replace('=1000', '=9000'), 'latin1')
  await dieTwice()
  await start('SIGTERM')
  expect([namesIn('damaged'), await rowCounts()]).toEqual([['c2'], [1, 1, 1]])
})
