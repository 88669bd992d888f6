/** Checks the size estimates that keep the pages of a scan, and batches of entries, within one frame. */
import { describe, expect, test } from 'vitest'
import { scanWithinSizeLimits } from '../../../../chain/extensions/scans/visible-keys.ts'
import { MemoryStore } from '../../../../chain/store/memory-store.ts'
import { type Entry, entryBytes } from '../../../../protocol/entry.ts'
import {
  asEpoch,
  asKey,
  asMillis,
  asSeq,
  asSessionId,
  asSessionRequestNumber,
  type Key,
} from '../../../../protocol/ids.ts'

const MIB = 1024 * 1024
const NO_EXPIRY = asMillis(0)

describe('a page of a scan', () => {
  const SMALL_VALUES = 500
  const LARGE_VALUES = 100
  const store = new MemoryStore()
  for (let n = 0; n < SMALL_VALUES + LARGE_VALUES; n++) {
    const value = new Uint8Array(n < SMALL_VALUES ? 1 : MIB)
    store.putSnapshotItem({
      key: asKey(`key/${1000 + n}`), // four digits each, so that the keys sort like the numbers
      value,
      version: asSeq(n + 1),
      expiresAtWallMs: NO_EXPIRY,
    })
  }

  test('ends at the value that fills it, however many small ones came before', () => {
    const bytesMax = 4 * MIB
    const pageLengths: number[] = []
    let after: Key | null = null
    for (;;) {
      const { items, more } = scanWithinSizeLimits(store, {
        prefix: asKey('key/'),
        after,
        limit: 10_000,
        bytesMax,
      })
      pageLengths.push(items.length)
      const bytes = items.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
      expect(bytes).toBeLessThanOrEqual(bytesMax + MIB)
      after = items.at(-1)?.key ?? null
      if (!more) break
    }
    // The fourth large value fills a page. The first page also has all the small values.
    const largePerPage = 4
    const [firstPage, ...laterPages] = pageLengths
    expect(firstPage).toBe(SMALL_VALUES + largePerPage)
    expect(laterPages).toEqual(Array(LARGE_VALUES / largePerPage - 1).fill(largePerPage))
  })
})

test('the size of an entry includes the values in its result', () => {
  const current = { value: new Uint8Array(MIB), version: asSeq(1), expiresAtWallMs: NO_EXPIRY }
  const entry = (result: NonNullable<Entry['origin']>['result']): Entry => ({
    epoch: asEpoch(1),
    seq: asSeq(2),
    writes: [],
    sessions: null,
    origin: {
      session: asSessionId(1),
      requestNumber: asSessionRequestNumber(1),
      answeredBelow: asSessionRequestNumber(1),
      result,
    },
  })
  // A write whose condition has failed returns the current value of its key.
  expect(entryBytes(entry({ type: 'unmatched', current }))).toBeGreaterThan(MIB)
  expect(entryBytes(entry({ type: 'unmatched', current: null }))).toBeLessThan(1000)
  // This write has also read three keys, of which two exist.
  const reads = [current, null, current]
  const readBack = { type: 'read-back', applied: true, version: asSeq(2), reads } as const
  expect(entryBytes(entry(readBack))).toBeGreaterThan(2 * MIB)
})
