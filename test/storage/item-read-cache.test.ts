import { expect, onTestFinished, test, vi } from 'vitest'
import type { CleanStore } from '../../chain/store/clean-store.ts'
import { KEYS_ONLY_EMPTY_VALUE } from '../../chain/store/memory-store.ts'
import { asKey, asSeq, NEVER_EXPIRES } from '../../protocol/ids.ts'
import { ItemReadCache } from '../../storage/lmdb/item-read-cache.ts'

test('reads without the value load a long row only once, until its key is written', () => {
  const readFromFile = vi.fn<CleanStore['get']>(() => ({
    value: KEYS_ONLY_EMPTY_VALUE,
    version: asSeq(1),
    expiresAtWallMs: NEVER_EXPIRES,
  }))
  const cache = new ItemReadCache(readFromFile)
  onTestFinished(() => cache.close())
  const key = asKey('long')
  for (let i = 0; i < 3; i++) cache.read(key, 'without-value')
  expect(readFromFile).toHaveBeenCalledTimes(1)
  cache.forget(key)
  cache.read(key, 'without-value')
  expect(readFromFile).toHaveBeenCalledTimes(2)
})
