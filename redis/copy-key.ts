import { rootOf } from '../protocol/collections.ts'
import type { Key } from '../protocol/ids.ts'
import { Collection } from './collection.ts'
import { List, putList } from './list.ts'
import { SortedSet, storeSorted } from './sorted/sorted-set.ts'
import { refuseLargeCopy, type Space } from './space.ts'

/** Copies a key's value and time to live to another key. Watchers are shown each member of the copy. */
export function copyKey(space: Space, from: Key, to: Key): void {
  const source = space.item(from)
  if (source === null) return
  const root = rootOf(source.value)
  if (root?.type === 'list' || root?.type === 'zset') {
    // These are built again from their members, because a trim may have left parts that they no longer have.
    refuseLargeCopy(root)
    if (root.type === 'zset') storeSorted(space, to, new SortedSet(space, from, root).byPosition())
    else putList(space, to, new List(space, from, root).between(0, root.counts[0] ?? 0))
    return space.expire(to, { type: 'set', atWallMs: source.expiresAtWallMs })
  }
  space.copy(from, to)
  if (root?.isPacked) new Collection(space, to, { ...root, born: space.seq }).noteAll()
}
