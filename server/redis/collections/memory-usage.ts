/** Estimates the size of a key, for `MEMORY USAGE`. */
import { type CollectionRoot, decodeCollectionRoot } from '../../../protocol/collections.ts'
import type { Key } from '../../../protocol/ids.ts'
import type { ProgramKeyspace } from '../programs/program-keyspace.ts'
import { HashOrSetCollection } from './hash-or-set.ts'
import { RedisList } from './list.ts'
import { SortedSet } from './sorted/sorted-set.ts'

/** The estimated overhead of a stored item, in addition to its key and value. */
const OVERHEAD_BYTES = 64
/** The estimated overhead of an item in a chunk of a list. */
const LIST_ITEM_BYTES = 8
/** The most members that are sampled, even if the client asks for all. */
const SAMPLES_MAX = 1000

/**
 * Returns the estimated bytes of a key, or null if it is absent. The members of a large collection are
 * assumed to be as large as the first few.
 *
 * @param samples - how many members to look at, or 0 for as many as possible.
 */
export function estimateKeyMemoryBytes(keyspace: ProgramKeyspace, key: Key, samples: number): number | null {
  const found = keyspace.item(key)
  if (found === null) return null
  const bytes = OVERHEAD_BYTES + key.length + found.value.length
  const root = decodeCollectionRoot(found.value)
  if (root === null || root.isPacked) return bytes
  const [size = 0] = root.counts
  const count = Math.min(samples || SAMPLES_MAX, SAMPLES_MAX, size)
  return bytes + Math.round((size * sampledBytes(keyspace, key, root, count)) / count)
}

function sampledBytes(keyspace: ProgramKeyspace, key: Key, root: CollectionRoot, count: number): number {
  const partBytes = OVERHEAD_BYTES + key.length
  let bytes = 0
  if (root.type === 'list')
    for (const item of new RedisList(keyspace, key, root).between(0, count))
      bytes += LIST_ITEM_BYTES + item.length
  else if (root.type === 'zset') {
    const zset = new SortedSet(keyspace, key, root)
    // The name is stored in the tree, and in the key of the part that has the score.
    for (let rank = 0; rank < count; rank++) bytes += partBytes + 2 * zset.at(rank).name.length
  } else {
    let left = count
    for (const { name, value } of new HashOrSetCollection(keyspace, key, root).members(0, count)) {
      bytes += partBytes + name.length + value.length
      if (--left === 0) break
    }
  }
  return bytes
}
