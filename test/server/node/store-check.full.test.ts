/** A store that crashes LMDB is imitated by killing the child process that is about to read it. */
import fs from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { asEpoch, asKey, asMillis, asSeq } from '../../../protocol/ids.ts'
import { checkStoresAfterDeaths } from '../../../server/node/process/store-check.ts'
import { type LmdbStore, openLmdbStore } from '../../../storage/lmdb/lmdb-store.ts'

const CHAINS = ['c0', 'c1', 'c2']
let dataPath: string
let recordCleanStop: () => void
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

interface StartOptions {
  /** The child process gets this signal before it reads c1. */
  readonly signal?: NodeJS.Signals
  readonly maySetAside?: boolean
}

/** Runs the check of a starting server, and returns the chains that were checked. */
async function start({ signal, maySetAside = true }: StartOptions = {}): Promise<string[]> {
  const checked: string[] = []
  const write = (line: string) => {
    const { event, chain, childPid } = JSON.parse(line)
    if (event !== 'store-check') return
    checked.push(chain)
    if (chain === 'c1' && signal !== undefined) process.kill(childPid, signal)
  }
  recordCleanStop = await checkStoresAfterDeaths({ dataPath, maySetAside, logger: pino({}, { write }) })
  return checked
}

/** Starts twice without recording a clean stop, which counts as two deaths of the server. */
async function dieTwice(): Promise<void> {
  expect(await start(), 'the first start checks no store').toEqual([])
  expect(await start(), 'the second start checks no store').toEqual([])
}

/** Returns the number of rows in the store of each chain. A store that was set aside has none. */
async function rowCounts(): Promise<Record<string, number>> {
  const counts: Record<string, number> = {}
  for (const chain of CHAINS) {
    const store = openLmdbStore({ path: storePath(chain) })
    counts[chain] = store.rowCount
    await store.close()
  }
  return counts
}

test('stores are checked only after two deaths in a row, and undamaged ones are kept', async () => {
  await dieTwice()
  recordCleanStop()
  await dieTwice()
  expect(await start()).toEqual(CHAINS)
  expect(namesIn('damaged')).toEqual([])
  expect(await rowCounts()).toEqual({ c0: 1, c1: 1, c2: 1 })
})

test('only the store that the child process was reading when it died is set aside', async () => {
  await dieTwice()
  expect(await start({ signal: 'SIGKILL' })).toEqual(CHAINS)
  expect(namesIn('damaged')).toEqual(['c1'])
  expect(await rowCounts()).toEqual({ c0: 1, c1: 0, c2: 1 })
  expect(namesIn('aside').map((name) => namesIn(join('aside', name)))).toEqual([['data.mdb']])
})

test('a file that is cut short is checked at the first start', async () => {
  const file = join(storePath('c1'), 'data.mdb')
  fs.truncateSync(file, fs.statSync(file).size - 1)
  expect(await start({ signal: 'SIGKILL' })).toEqual(['c1'])
  expect(namesIn('damaged')).toEqual(['c1'])
  expect(await rowCounts()).toEqual({ c0: 1, c1: 0, c2: 1 })
})

test('a damaged store is marked but kept if it may not be set aside', async () => {
  await dieTwice()
  await start({ signal: 'SIGKILL', maySetAside: false })
  expect(namesIn('damaged')).toEqual(['c1'])
  expect(await rowCounts()).toEqual({ c0: 1, c1: 1, c2: 1 })
})

const keyOf = (i: number) => asKey(`key ${String(i).padStart(5, '0')}`)
const itemOf = (i: number) => ({
  key: keyOf(i),
  value: Buffer.of(1),
  version: asSeq(1),
  expiresAtWallMs: asMillis(0),
})

/** Opens the store of c2, runs `work`, and closes it. */
async function useStore(work: (store: LmdbStore) => unknown): Promise<void> {
  const store = openLmdbStore({ path: storePath('c2') })
  await work(store)
  await store.close()
}

// A damaged key stands in for a page that crashes LMDB. The store is marked as damaged only if the child
// process reads that row.
test.each<[string, (store: LmdbStore, i: number) => unknown]>([
  ['read', (store, i) => store.get(keyOf(i))],
  ['scanned', (store, i) => store.scan({ prefix: asKey(''), after: keyOf(i - 1000), limit: 1000 })],
  [
    'written',
    async (store, i) => {
      store.putSnapshotItem(itemOf(i))
      store.get(keyOf(0))
      await store.flush()
    },
  ],
])('the check reads only the rows around the key that was %s last', async (_, use) => {
  await useStore((store) => {
    for (let i = 0; i < 5000; i++) store.putSnapshotItem(itemOf(i))
  })
  const file = join(storePath('c2'), 'data.mdb')
  fs.writeFileSync(file, fs.readFileSync(file, 'latin1').replaceAll('key 04000', 'key 0400/'), 'latin1')
  await dieTwice()
  await start()

  // This key is far from the damaged key 4000.
  await useStore((store) => use(store, 2000))
  await start()
  expect(namesIn('damaged')).toEqual([])

  // This key is near the damaged key.
  await useStore((store) => use(store, 3900))
  await start({ signal: 'SIGTERM' }) // this signal means a normal stop, so c1 is not marked
  expect(namesIn('damaged')).toEqual(['c2'])
  expect(await rowCounts()).toEqual({ c0: 1, c1: 1, c2: 1 + 5000 }) // the damaged store is marked, and kept

  // After a clean stop, the record of the last keys is removed.
  expect(namesIn('chains/c2')).toContain('last-keys')
  recordCleanStop()
  await start()
  expect(namesIn('chains/c2')).not.toContain('last-keys')
})

test('free pages that LMDB has not written do not make a file look cut short', async () => {
  const truncate = vi.spyOn(fs, 'truncateSync')
  fs.rmSync(storePath('c2'), { recursive: true })
  await useStore(async (store) => {
    // The second batch takes new pages at the end of the file, and frees them again.
    for (const [i, value] of [Buffer.of(1), null].entries()) {
      const writes = Array.from({ length: 3000 }, (_, key) => ({ ...itemOf(key), value }))
      store.apply({ epoch: asEpoch(1), seq: asSeq(1 + i), origin: null, writes, sessions: null })
      await store.flush()
    }
  })
  // The store has had to extend its file to the length that LMDB believes it has.
  expect(truncate).toHaveBeenCalled()
  expect(await start()).toEqual([])
})
