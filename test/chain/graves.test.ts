/** The parts of a dead collection are deleted some at a time. */
import { expect, test } from 'vitest'
import { deadKeys } from '../../chain/graves.ts'
import { MemoryStore } from '../../chain/memory-store.ts'
import { graveOf, partsOf } from '../../protocol/collections.ts'
import { emptyEntry } from '../../protocol/entry.ts'
import { asEpoch, asKey, asMillis, asSeq, type Key } from '../../protocol/ids.ts'
import { VALUE_BYTES_MAX } from '../../protocol/limits.ts'

test('few large parts are read at a time, and their grave stays until the last one is deleted', () => {
  const store = new MemoryStore()
  const write = (seq: number, keys: readonly Key[], value: Uint8Array | null) => {
    const writes = keys.map((key) => ({ key, value, expiresAtWallMs: asMillis(0) }))
    store.apply({ ...emptyEntry(asEpoch(1), asSeq(seq)), writes })
  }
  const grave = graveOf(asKey('hash'), asSeq(1))
  const parts = [0, 1, 2].map((i) => asKey(`${partsOf(asKey('hash'), asSeq(1))}m${i}`))
  write(1, parts, new Uint8Array(VALUE_BYTES_MAX))
  write(2, [grave], new Uint8Array(0))
  expect(deadKeys(store, () => false)).toEqual(parts.slice(0, 2))
  write(3, parts.slice(0, 2), null)
  expect(deadKeys(store, () => false)).toEqual([parts[2], grave])
})
