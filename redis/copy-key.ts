import { rootOf } from '../protocol/collections.ts'
import type { Key } from '../protocol/ids.ts'
import { Collection } from './collection.ts'
import { List, putList } from './list.ts'
import { refuseLargeCopy, type Space } from './space.ts'

/** Copies a key's value and time to live to another key. Watchers are shown each member of the copy. */
export function copyKey(space: Space, from: Key, to: Key): void {
  const source = space.item(from)
  const original = source === null ? null : rootOf(source.value)
  // A list is built again from its items, because a trim may have left parts that it no longer has.
  if (source !== null && original?.type === 'list') {
    refuseLargeCopy(original)
    const list = new List(space, from, original)
    putList(space, to, list.between(0, list.size))
    return space.expire(to, { type: 'set', atWallMs: source.expiresAtWallMs })
  }
  space.copy(from, to)
  const copy = space.item(to)
  const root = copy === null ? null : rootOf(copy.value)
  if (root?.body === undefined) return
  switch (root.type) {
    case 'hash':
    case 'set':
      return new Collection(space, to, root).noteAll()

    case 'zset':
      return
  }
}
