/**
 * After two deaths (runs without a clean stop) in a row, a starting server lets a child process read its
 * stores first. The tests imitate a store that crashes LMDB by killing that child.
 */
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
/** Ends the run of the last `start` with a clean stop. */
let recordCleanStop: () => void
const storePath = (chain: string) => join(dataPath, 'chains', chain)
const namesIn = (folder: string) =>
  fs.existsSync(join(dataPath, folder)) ? fs.readdirSync(join(dataPath, folder)) : []
const chainsMarkedAsDamaged = () => namesIn('damaged')

// Each test begins with three undamaged stores of one row each.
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
  /** The child process gets this signal just before it reads c1. */
  readonly signalAtC1?: NodeJS.Signals
  /** Whether a store that has crashed the child may be moved to the folder `aside`. */
  readonly maySetAside?: boolean
}

/** Runs the check of a starting server, and returns the chains that were checked. */
async function start({ signalAtC1, maySetAside = true }: StartOptions = {}): Promise<string[]> {
  const checked: string[] = []
  const write = (line: string) => {
    const { event, chain, childPid } = JSON.parse(line)
    if (event !== 'store-check') return
    checked.push(chain)
    if (chain === 'c1' && signalAtC1 !== undefined) process.kill(childPid, signalAtC1)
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
  expect(chainsMarkedAsDamaged()).toEqual([])
  expect(await rowCounts()).toEqual({ c0: 1, c1: 1, c2: 1 })
})

test('only the store that the child process was reading when it died is set aside', async () => {
  await dieTwice()
  expect(await start({ signalAtC1: 'SIGKILL' })).toEqual(CHAINS)
  expect(chainsMarkedAsDamaged()).toEqual(['c1'])
  expect(await rowCounts()).toEqual({ c0: 1, c1: 0, c2: 1 })
  const [keptFolder = '', ...otherFolders] = namesIn('aside')
  expect(namesIn(join('aside', keptFolder))).toEqual(['data.mdb'])
  expect(otherFolders).toEqual([])
})

test('a file that is cut short is checked at the first start', async () => {
  const file = join(storePath('c1'), 'data.mdb')
  fs.truncateSync(file, fs.statSync(file).size - 1)
  expect(await start({ signalAtC1: 'SIGKILL' })).toEqual(['c1'])
  expect(chainsMarkedAsDamaged()).toEqual(['c1'])
  expect(await rowCounts()).toEqual({ c0: 1, c1: 0, c2: 1 })
})

test('a damaged store is marked but kept if it may not be set aside', async () => {
  await dieTwice()
  await start({ signalAtC1: 'SIGKILL', maySetAside: false })
  expect(chainsMarkedAsDamaged()).toEqual(['c1'])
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
async function useStoreOfC2(work: (store: LmdbStore) => unknown): Promise<void> {
  const store = openLmdbStore({ path: storePath('c2') })
  await work(store)
  await store.close()
}

// A damaged key stands in for a page that crashes LMDB. The store is marked as damaged only if the child
// process reads that row. The child reads 256 rows on each side of a key. Each case uses key `i` last.
test.each<[string, (store: LmdbStore, i: number) => unknown]>([
  ['read', (store, i) => store.get(keyOf(i))],
  ['scanned', (store, i) => store.scan({ prefix: asKey(''), after: keyOf(i - 1000), limit: 1000 })],
  [
    'written',
    async (store, i) => {
      store.putSnapshotItem(itemOf(i))
      store.get(keyOf(0)) // a later read must not hide the written key
      await store.flush()
    },
  ],
])('the check reads only the rows around the key that was %s last', async (_, use) => {
  await useStoreOfC2((store) => {
    for (let i = 0; i < 5000; i++) store.putSnapshotItem(itemOf(i))
  })
  // Damage key 4000 in the file.
  const file = join(storePath('c2'), 'data.mdb')
  fs.writeFileSync(file, fs.readFileSync(file, 'latin1').replaceAll('key 04000', 'key 0400/'), 'latin1')
  await dieTwice()
  await start() // from now on, the stores note their last keys in the file `last-keys`

  // This key is far from the damaged key 4000.
  await useStoreOfC2((store) => use(store, 2000))
  await start()
  expect(chainsMarkedAsDamaged()).toEqual([])

  // This key is near the damaged key.
  await useStoreOfC2((store) => use(store, 3900))
  await start({ signalAtC1: 'SIGTERM' }) // this signal is no crash, so c1 is not marked
  expect(chainsMarkedAsDamaged()).toEqual(['c2'])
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
  await useStoreOfC2(async (store) => {
    // The first entry puts 3,000 keys, and the second deletes them. For that, LMDB takes new pages at the end
    // of the file, and frees them again without writing them.
    for (const [i, value] of [Buffer.of(1), null].entries()) {
      const writes = Array.from({ length: 3000 }, (_, key) => ({ ...itemOf(key), value }))
      store.apply({ epoch: asEpoch(1), seq: asSeq(1 + i), origin: null, writes, sessions: null })
      await store.flush()
    }
  })
  // The store has had to extend its file to the length that LMDB believes it has.
  expect(truncate).toHaveBeenCalled()
  expect(await start(), 'the checked chains').toEqual([])
})
